//! What `plan --verbose` prints below its answer: what each rate stores, and the parts of its bill.

use std::collections::HashSet;

use super::cells::range;
use super::short_answer::text_width;
use super::table::{Row, text_table};
use crate::base::amounts::significant;
use crate::base::units::{Seconds, grouped};
use crate::console::wrap::wrapped;
use crate::cost::Stored;
use crate::cost::plan::{Plan, RatePlan, Replay};
use crate::spec::setting::Setting;

const EXTRA_DAY: &str = "Data files are stored a day longer than the retention, so that \
                         readers of older versions can finish.";

pub(crate) fn plan_details(plans: &[Plan]) -> String {
    let mut text = String::new();
    for plan in plans {
        text += &plan.resources();
        text += &plan.bills();
        if let Some(highest_rate) = plan.rates.last() {
            text += &line(&plan.replay_sentence(highest_rate));
        }
        text += "\n";
    }
    // The average rate can't vary, so any plan has it.
    if let Some(plan) = plans.first()
        && let Some(average) = plan.info.spec.topic.average_rate
    {
        text += &line(&format!(
            "Storage, cost and replay are for the average of {} messages/s, or for the row's rate \
             if that is lower.",
            average.grouped()
        ));
    }
    if plans.iter().any(|plan| plan.retention_seconds().is_some()) {
        text += &line(EXTRA_DAY);
    }
    text
}

impl Plan {
    fn retention_seconds(&self) -> Option<f64> {
        self.info.spec.retention().map(Seconds::as_f64)
    }

    /// Names the variant in brackets; empty if there is only one.
    fn variant_note(&self) -> String {
        if self.variant.has_only(Setting::CommitInterval) {
            return format!(" (commit interval {})", self.variant);
        }
        self.variant.qualify("")
    }

    /// The table of what each rate needs of a store, with its title.
    fn resources(&self) -> String {
        let mut rows = Vec::new();
        for rate in &self.rates {
            let stored = rate.stored + rate.checkpoints;
            rows.push(vec![
                ("rate/s", rate.rate.grouped()),
                ("requests/s", rate.requests_in_words()),
                ("objects", stored.count()),
                ("stored", stored.size()),
            ]);
        }
        let period = Stored::retention_phrase(self.retention_seconds());
        let title = format!("In production, {period}{}:", self.variant_note());
        line(&title) + &text_table(rows, &[])
    }

    /// The table with the bill of each rate, with its title.
    fn bills(&self) -> String {
        let kms = if self.info.price_basis.kms_per_million.is_some() {
            ", with a call to KMS for each object"
        } else {
            ""
        };
        let period = Stored::retention_phrase(self.retention_seconds());
        let title = format!("$/month {period}{kms}{}:", self.variant_note());
        let charges = self.charges();
        let rows = self.rates.iter().map(|rate| bill_row(rate, &charges));
        line(&title) + &text_table(rows, &[])
    }

    /// The names of the charges that any rate may have to pay.
    fn charges(&self) -> HashSet<&'static str> {
        let mut charges = HashSet::new();
        for rate in &self.rates {
            let [_, max_bill] = &rate.bill;
            for (name, usd) in max_bill.parts.named() {
                if usd > 0.0 {
                    charges.insert(name);
                }
            }
        }
        charges
    }

    /// Says what it takes to read all stored messages again.
    fn replay_sentence(&self, rate: &RatePlan) -> String {
        let variant_note = self.variant_note();
        let seconds = rate.replay.seconds;
        let time = match seconds {
            ..100.0 => format!("{seconds:.1} s"),
            ..6_000.0 => format!("{:.1} min", seconds / 60.0),
            _ => format!("{:.1} h", seconds / 3_600.0),
        };
        let period = if self.retention_seconds().is_some() {
            "the retention"
        } else {
            "a month"
        };
        format!(
            "At {}/s{variant_note}, replaying {period} takes {time}, {} GETs and ${:.2} \
             (assumed: {} GETs and {} MB a second).",
            rate.rate.grouped(),
            grouped(significant(rate.replay.gets as f64, 3).round() as u64),
            rate.replay.usd,
            grouped(Replay::GETS_PER_SECOND as u64),
            Replay::BYTES_PER_SECOND / 1e6
        )
    }
}

/// The bill of a rate, with a column for each of the `charges`.
fn bill_row(rate: &RatePlan, charges: &HashSet<&str>) -> Row {
    let [min_bill, max_bill] = &rate.bill;
    let max_charges = max_bill.parts.named();

    let mut row = vec![("rate/s", rate.rate.grouped())];
    for (index, (name, min_usd)) in min_bill.parts.named().into_iter().enumerate() {
        if charges.contains(name) {
            let (_, max_usd) = max_charges[index];
            row.push((name, usd_cell(min_usd, max_usd)));
        }
    }
    let total = usd_cell(min_bill.usd_per_month, max_bill.usd_per_month);
    row.push(("all", total));
    row
}

fn line(sentence: &str) -> String {
    wrapped(sentence, text_width()) + "\n"
}

/// A range of whole dollars, such as `12-15`.
fn usd_cell(min_usd: f64, max_usd: f64) -> String {
    range(whole_usd(min_usd), "-", whole_usd(max_usd))
}

fn whole_usd(usd: f64) -> String {
    grouped(usd.round() as u64)
}
