//! The details of a plan as text: the bench, and the bill of the same rates in production.

use std::collections::HashSet;
use std::fmt;
use std::time::Duration;

use indicatif::HumanDuration;

use super::answer::text_width;
use super::cost_table::{NO_NAT, billed_at};
use super::table::{Row, text_table};
use super::wrap::wrapped;
use crate::analysis::plan::{Plan, RatePlan, Replay};
use crate::analysis::{Stored, significant};
use crate::model::units::grouped;
use crate::model::variant::{COMMIT_INTERVAL, distinct};

const MINIMUM_COST: &str =
    "The minimum cost is what the data files and one commit per interval would cost alone.";
const EXTRA_DAY: &str = "Data files are stored a day longer than the retention, so that \
                         readers of older versions can finish.";
const NEEDS_WORKERS: &str = "The bench has too many processes for one host, so it needs --workers.";

/// The plans of a bench, one for each variant.
pub(crate) struct PlanDetails<'a>(pub(crate) &'a [Plan]);

impl fmt::Display for PlanDetails<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The prices and the place can't be varied, so any plan has them.
        let Some(plan) = self.0.first() else {
            return Ok(());
        };
        if plan.shows_dollars {
            self.write_costs(f, plan)?;
        } else if let Some(average) = plan.average_rate
            && plan.rates.iter().any(|planned| planned.rate > average)
        {
            let average = average.grouped();
            let sentence = format!("The stored amounts assume the average rate of {average}/s.");
            write_wrapped(f, &sentence)?;
        }
        write_wrapped(f, &self.bench_sentence(plan))?;
        if self.0.iter().any(|plan| plan.lacks_workers) {
            write_wrapped(f, NEEDS_WORKERS)?;
        }
        Ok(())
    }
}

impl PlanDetails<'_> {
    /// Writes the bills, the assumptions of `plan`, and the cost of a replay.
    fn write_costs(&self, f: &mut fmt::Formatter<'_>, plan: &Plan) -> fmt::Result {
        for plan in self.0 {
            plan.write_bills(f, &self.variant_note(plan))?;
        }
        write_wrapped(f, &billed_at(plan.average_rate))?;
        writeln!(f)?;

        write_wrapped(f, MINIMUM_COST)?;
        if self.0.iter().any(|plan| plan.retention_seconds.is_some()) {
            write_wrapped(f, EXTRA_DAY)?;
        }
        write_wrapped(f, NO_NAT)?;
        if plan.broker_usd.is_none() {
            for assumptions in distinct(self.0.iter().map(|plan| plan.kafka.assumptions())) {
                write_wrapped(f, &format!("{assumptions}."))?;
            }
        }
        for plan in self.0 {
            if let Some(highest_rate) = plan.rates.last() {
                let sentence = plan.replay_sentence(highest_rate, &self.variant_note(plan));
                write_wrapped(f, &sentence)?;
            }
        }
        Ok(())
    }

    /// Names the variant of a plan in brackets; empty if there is only one plan.
    fn variant_note(&self, plan: &Plan) -> String {
        if plan.variant.has_only(COMMIT_INTERVAL) {
            return format!(" (commit interval {})", plan.variant);
        }
        plan.variant.qualify("")
    }

    /// Says how much time, money and storage the bench itself needs. The variants replace each
    /// other's tables, so the largest decides the storage.
    fn bench_sentence(&self, plan: &Plan) -> String {
        let seconds = self.sum_over_runs(|_, rate| rate.seconds);
        let min_usd = self.sum_over_runs(|plan, rate| rate.usd[0] + plan.preload_usd);
        let max_usd = self.sum_over_runs(|plan, rate| rate.usd[1] + plan.preload_usd);
        let peak_bytes = self.0.iter().map(Plan::peak_bytes).max().unwrap_or(0);
        let cost = if plan.shows_dollars {
            let usd = range(format!("${min_usd:.2}"), " to ", format!("${max_usd:.2}"));
            format!(", {usd} for requests,")
        } else {
            String::new()
        };
        format!(
            "The bench takes {}{cost} and up to {} MB in {}.",
            HumanDuration(Duration::from_secs_f64(seconds)),
            grouped(peak_bytes / 1_000_000 + 1),
            plan.place
        )
    }

    /// Adds up a figure over all variants, rates and repeats.
    fn sum_over_runs(&self, figure: impl Fn(&Plan, &RatePlan) -> f64) -> f64 {
        let mut sum = 0.0;
        for plan in self.0 {
            let one_sweep: f64 = plan.rates.iter().map(|rate| figure(plan, rate)).sum();
            sum += one_sweep * f64::from(plan.repeat);
        }
        sum
    }
}

impl Plan {
    /// The most bytes that the store holds at one time during the bench.
    fn peak_bytes(&self) -> u64 {
        let bytes = self.rates.iter().map(|rate| rate.file_bytes);
        if self.keeps_data {
            bytes.sum()
        } else {
            bytes.max().unwrap_or(0)
        }
    }

    /// Writes the table with the bill of each rate, and its title.
    fn write_bills(&self, f: &mut fmt::Formatter<'_>, variant_note: &str) -> fmt::Result {
        let kms = if self.has_kms {
            ", with a call to KMS for each object"
        } else {
            ""
        };
        let title = format!(
            "$/month {}{kms}{variant_note}:",
            Stored::retention_phrase(self.retention_seconds)
        );
        let charges = self.charges();
        let table = text_table(self.rates.iter().map(|rate| bill_row(rate, &charges)), &[]);
        write_wrapped(f, &title)?;
        write!(f, "{table}")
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
    fn replay_sentence(&self, rate: &RatePlan, variant_note: &str) -> String {
        let seconds = rate.replay.seconds;
        let time = match seconds {
            ..100.0 => format!("{seconds:.1} s"),
            ..6_000.0 => format!("{:.1} min", seconds / 60.0),
            _ => format!("{:.1} h", seconds / 3_600.0),
        };
        let period = if self.retention_seconds.is_some() {
            "the retention"
        } else {
            "a month"
        };
        format!(
            "At {}/s{variant_note}, replaying {period} takes {time}, {} GETs and ${:.2} \
             (assumed: {} GETs and {} MB a second for each table).",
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
    row.push(("minimum cost", format!("{:.0}", min_bill.floor.total())));
    let total = usd_cell(min_bill.usd_per_month, max_bill.usd_per_month);
    row.push(("all", total));
    row
}

fn write_wrapped(f: &mut fmt::Formatter<'_>, sentence: &str) -> fmt::Result {
    writeln!(f, "{}", wrapped(sentence, text_width()))
}

/// A range of whole dollars, such as `12-15`.
fn usd_cell(min_usd: f64, max_usd: f64) -> String {
    range(format!("{min_usd:.0}"), "-", format!("{max_usd:.0}"))
}

/// A range, or a single value if both ends read the same.
fn range(low: String, separator: &str, high: String) -> String {
    if low == high {
        low
    } else {
        format!("{low}{separator}{high}")
    }
}
