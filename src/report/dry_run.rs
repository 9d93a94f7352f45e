//! What `bench --dry-run` prints before its answer: what the bench will take, and the details of
//! the same rates in production.

use std::collections::HashSet;
use std::fmt;
use std::time::Duration;

use indicatif::HumanDuration;

use super::short_answer::text_width;
use super::table::{Row, text_table};
use crate::base::amounts::significant;
use crate::base::units::{Rate, Seconds, grouped};
use crate::console::wrap::wrapped;
use crate::cost::Stored;
use crate::cost::plan::{Plan, RatePlan, Replay};
use crate::spec::options::MAX_LOCAL_PROCESSES;
use crate::spec::setting::Setting;

const MINIMUM_COST: &str =
    "The minimum cost is what the data files and one commit per interval would cost alone.";
const EXTRA_DAY: &str = "Data files are stored a day longer than the retention, so that \
                         readers of older versions can finish.";
const NEEDS_WORKERS: &str = "The bench has too many processes for one host, so it needs --workers.";

const ON_AGING: &str = "The requests and the cost of the client deltalake depend on how much its \
                        commits slow, so only the bench can tell them. Its log and its checkpoints \
                        take further space.";

pub(crate) struct DryRun<'a> {
    /// A plan for each variant whose requests can be calculated.
    pub(crate) plans: &'a [Plan],
    /// The plans of a client that ages. Only their time and their bytes hold.
    pub(crate) aging_plans: &'a [Plan],
    pub(crate) repeat: u16,
    pub(crate) is_embedded: bool,
    /// Whether the messages stay in the store after the bench.
    pub(crate) keeps_data: bool,
    pub(crate) shows_dollars: bool,
}

/// Formats what the rates would need and cost in production.
impl fmt::Display for DryRun<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(first) = self.plans.first() else {
            return Ok(());
        };
        for plan in self.plans {
            plan.write_resources(f, &self.variant_note(plan))?;
            if self.shows_dollars {
                plan.write_bills(f, &self.variant_note(plan))?;
            }
        }

        // The average rate can't be varied, so any plan has it.
        write_wrapped(f, &billed_at(first.info.spec.topic.average_rate))?;
        writeln!(f)?;
        if self.shows_dollars {
            self.write_notes_on_costs(f)?;
        }
        Ok(())
    }
}

impl DryRun<'_> {
    /// Says what the bench itself takes.
    pub(crate) fn about_the_bench(&self) -> String {
        let mut lines = vec![self.bench_sentence()];
        if !self.aging_plans.is_empty() {
            lines.push(ON_AGING.to_owned());
        }
        if self.all_plans().any(Plan::lacks_workers) {
            lines.push(NEEDS_WORKERS.to_owned());
        }
        wrapped(&lines.join("\n"), text_width())
    }

    fn all_plans(&self) -> impl Iterator<Item = &Plan> {
        self.plans.iter().chain(self.aging_plans)
    }

    fn write_notes_on_costs(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_wrapped(f, MINIMUM_COST)?;
        if self
            .plans
            .iter()
            .any(|plan| plan.retention_seconds().is_some())
        {
            write_wrapped(f, EXTRA_DAY)?;
        }
        for plan in self.plans {
            if let Some(highest_rate) = plan.rates.last() {
                let sentence = plan.replay_sentence(highest_rate, &self.variant_note(plan));
                write_wrapped(f, &sentence)?;
            }
        }
        Ok(())
    }

    /// Names the variant of a plan in brackets; empty if there is only one plan.
    fn variant_note(&self, plan: &Plan) -> String {
        if plan.variant.has_only(Setting::CommitInterval) {
            return format!(" (commit interval {})", plan.variant);
        }
        plan.variant.qualify("")
    }

    /// Says how much time, money and storage the bench itself needs. The variants replace each
    /// other's tables, so the largest decides the storage.
    fn bench_sentence(&self) -> String {
        let seconds = self.sum_over_runs(|_, rate| rate.seconds);
        let min_usd = self.sum_over_runs(|plan, rate| rate.usd[0] + plan.preload_usd());
        let max_usd = self.sum_over_runs(|plan, rate| rate.usd[1] + plan.preload_usd());
        let peak_bytes = self
            .all_plans()
            .map(|plan| self.peak_bytes(plan))
            .max()
            .unwrap_or(0);
        let cost = if self.shows_dollars && self.aging_plans.is_empty() {
            let usd = range(format!("${min_usd:.2}"), " to ", format!("${max_usd:.2}"));
            format!(", {usd} for requests,")
        } else {
            String::new()
        };
        let place = if self.is_embedded {
            "the embedded store"
        } else {
            "the bucket"
        };
        format!(
            "The bench takes {}{cost} and up to {} MB in {place}.",
            HumanDuration(Duration::from_secs_f64(seconds)),
            grouped(peak_bytes / 1_000_000 + 1),
        )
    }

    /// The most bytes that the store holds at one time during the bench.
    fn peak_bytes(&self, plan: &Plan) -> u64 {
        let bytes = plan.rates.iter().map(|rate| rate.file_bytes);
        if self.keeps_data {
            bytes.sum()
        } else {
            bytes.max().unwrap_or(0)
        }
    }

    /// Adds up a figure over all variants, rates and repeats.
    fn sum_over_runs(&self, figure: impl Fn(&Plan, &RatePlan) -> f64) -> f64 {
        let mut sum = 0.0;
        for plan in self.all_plans() {
            let one_sweep: f64 = plan.rates.iter().map(|rate| figure(plan, rate)).sum();
            sum += one_sweep * f64::from(self.repeat);
        }
        sum
    }
}

impl Plan {
    fn retention_seconds(&self) -> Option<f64> {
        self.info.spec.retention().map(Seconds::as_f64)
    }

    /// Whether the bench has too many processes for one host, and no workers.
    fn lacks_workers(&self) -> bool {
        let fits_one_host = self.info.spec.check_processes(MAX_LOCAL_PROCESSES).is_ok();
        !fits_one_host && self.info.environment.workers.is_none()
    }

    /// Writes the table of what each rate needs of a store, and its title.
    fn write_resources(&self, f: &mut fmt::Formatter<'_>, variant_note: &str) -> fmt::Result {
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
        write_wrapped(f, &format!("In production, {period}{variant_note}:"))?;
        write!(f, "{}", text_table(rows, &[]))
    }

    /// Writes the table with the bill of each rate, and its title.
    fn write_bills(&self, f: &mut fmt::Formatter<'_>, variant_note: &str) -> fmt::Result {
        let kms = if self.info.price_basis.kms_per_million.is_some() {
            ", with a call to KMS for each object"
        } else {
            ""
        };
        let title = format!(
            "$/month {}{kms}{variant_note}:",
            Stored::retention_phrase(self.retention_seconds())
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
        let period = if self.retention_seconds().is_some() {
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
    row.push(("minimum cost", whole_usd(min_bill.floor.total())));
    let total = usd_cell(min_bill.usd_per_month, max_bill.usd_per_month);
    row.push(("all", total));
    row
}

fn write_wrapped(f: &mut fmt::Formatter<'_>, sentence: &str) -> fmt::Result {
    writeln!(f, "{}", wrapped(sentence, text_width()))
}

/// A range of whole dollars, such as `12-15`.
fn usd_cell(min_usd: f64, max_usd: f64) -> String {
    range(whole_usd(min_usd), "-", whole_usd(max_usd))
}

fn whole_usd(usd: f64) -> String {
    grouped(usd.round() as u64)
}

/// A range, or a single value if both ends read the same.
fn range(low: String, separator: &str, high: String) -> String {
    if low == high {
        low
    } else {
        format!("{low}{separator}{high}")
    }
}

/// A line that says for which rate storage and cost are calculated.
fn billed_at(average: Option<Rate>) -> String {
    match average {
        Some(rate) => format!(
            "storage and cost assume the average of {} messages/s, or the row's rate if that is \
             lower",
            rate.grouped()
        ),
        None => "storage and cost assume this rate all month long; if it is your peak, give \
                 --average-rate"
            .to_owned(),
    }
}
