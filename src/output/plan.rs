//! The details of a plan as text: the bench, and the bill of the same rates in production.

use std::fmt;
use std::time::Duration;

use indicatif::HumanDuration;

use super::answer::text_columns;
use super::cost_table::{NO_NAT, billed_at};
use super::table::{Row, aligned};
use super::wrap::wrapped;
use crate::analysis::Stored;
use crate::analysis::plan::{Plan, RatePlan, Replay};
use crate::model::units::grouped;

const MINIMUM_COST: &str =
    "The minimum cost is what the data files and one commit per interval would cost alone.";
const EXTRA_DAY: &str = "Data files are stored a day longer than the retention, so that readers of older versions can finish.";

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kms = if self.has_kms {
            ", with a call to KMS for each object"
        } else {
            ""
        };
        let title = format!("$/month {}{kms}:", Stored::when(self.retention_seconds));
        let table = aligned(self.rates.iter().map(|rate| self.bill_row(rate)), &[]);
        let fitted = |text: &str| wrapped(text, text_columns());
        write!(
            f,
            "{}\n{table}{}\n\n",
            fitted(&title),
            fitted(&billed_at(self.average_rate))
        )?;
        let assumptions = self
            .broker_usd
            .is_none()
            .then(|| self.kafka.assumptions() + ".");
        let sentences = [
            Some(MINIMUM_COST.to_owned()),
            self.retention_seconds.map(|_| EXTRA_DAY.to_owned()),
            Some(NO_NAT.to_owned()),
            assumptions,
            self.rates.last().map(|highest| self.replay(highest)),
            Some(self.bench()),
        ];
        sentences
            .iter()
            .flatten()
            .try_for_each(|sentence| writeln!(f, "{}", fitted(sentence)))
    }
}

impl Plan {
    /// The bill by what it pays for, without the parts that no rate has.
    fn bill_row(&self, rate: &RatePlan) -> Row {
        let usd = |ends: [f64; 2]| span(ends.map(|usd| format!("{usd:.0}")), "-");
        let [least, most] = rate.bill.map(|bill| bill.parts.named());
        let is_used = |&part: &usize| {
            self.rates
                .iter()
                .any(|rate| rate.bill[1].parts.named()[part].1 > 0.0)
        };
        let mut row = vec![("rate/s", rate.rate.grouped())];
        let parts = (0..least.len()).filter(is_used);
        row.extend(parts.map(|part| (least[part].0, usd([least[part].1, most[part].1]))));
        row.push(("minimum cost", usd([rate.bill[0].floor.total(); 2])));
        row.push(("all", usd(rate.bill.map(|bill| bill.usd_per_month))));
        row
    }

    fn replay(&self, rate: &RatePlan) -> String {
        let Replay {
            gets, seconds, usd, ..
        } = rate.replay;
        let time = match seconds {
            ..100.0 => format!("{seconds:.1} s"),
            ..6_000.0 => format!("{:.1} min", seconds / 60.0),
            _ => format!("{:.1} h", seconds / 3_600.0),
        };
        format!(
            "At {}/s, replaying {} takes {time}, {} GETs and ${usd:.2} (assumed: {} GETs and {} MB a second for each table).",
            rate.rate.grouped(),
            if self.retention_seconds.is_some() {
                "the retention"
            } else {
                "a month"
            },
            grouped(gets),
            grouped(Replay::GETS_PER_SECOND as u64),
            Replay::BYTES_PER_SECOND / 1e6
        )
    }

    fn bench(&self) -> String {
        let total = |of: &dyn Fn(&RatePlan) -> f64| {
            self.rates.iter().map(of).sum::<f64>() * f64::from(self.repeat)
        };
        let usd =
            [0, 1].map(|end| format!("${:.2}", total(&|rate| rate.usd[end] + self.preload_usd)));
        let bytes = self.rates.iter().map(|rate| rate.file_bytes);
        let most = if self.keeps_data {
            bytes.sum()
        } else {
            bytes.max().unwrap_or(0)
        };
        format!(
            "The bench takes {}, {} for requests, and up to {} MB in {}.",
            HumanDuration(Duration::from_secs_f64(total(&|rate| rate.seconds))),
            span(usd, " to "),
            grouped(most / 1_000_000 + 1),
            self.place
        )
    }
}

/// A range, or its one value if both ends read the same.
fn span([low, high]: [String; 2], between: &str) -> String {
    if low == high {
        low
    } else {
        format!("{low}{between}{high}")
    }
}
