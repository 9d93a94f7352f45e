//! What `bench --dry-run` prints: the time, the requests and the bytes of the bench itself.

use std::time::Duration;

use indicatif::HumanDuration;
use serde_json::{Value, json};

use super::cells::range;
use crate::base::amounts::significant;
use crate::base::units::grouped;
use crate::cost::plan::{Plan, RatePlan};
use crate::spec::options::MAX_LOCAL_PROCESSES;

const NEEDS_WORKERS: &str = "The bench has too many processes for one host, so it needs --workers.";
const ON_AGING: &str = "The requests of the client deltalake depend on how much its commits slow, \
                        so only the bench can tell them. Its log and its checkpoints take further \
                        space.";
const MAY_END_EARLY: &str =
    "The bench may take less, since a rate ends once its objective is decided.";
const ON_FIT: &str = "These figures leave out the fit. It adds up to two minutes of trials for \
                      each variant, may choose a shorter commit interval, and may repeat a run.";
const ON_KAFKA: &str =
    "These figures cover only the Delta side; the runs on Kafka take as long again.";

pub(crate) struct DryRun<'a> {
    /// A plan for each variant on Delta. Of a client that ages, only the time and the bytes hold.
    pub(crate) plans: &'a [Plan],
    pub(crate) repeat: u16,
    pub(crate) is_embedded: bool,
    /// Whether the messages stay in the store after the bench.
    pub(crate) keeps_data: bool,
    pub(crate) shows_dollars: bool,
    pub(crate) has_kafka: bool,
}

impl DryRun<'_> {
    pub(crate) fn paragraphs(&self) -> Vec<String> {
        let mut paragraphs = vec![self.bench_sentence()];
        if self.has_aging_client() {
            paragraphs.push(ON_AGING.to_owned());
        }
        if let Some(puts) = self.plans.iter().map(Plan::preload_puts).max()
            && puts > 0
        {
            paragraphs.push(format!(
                "These figures leave out the preload, which takes at least {} PUTs before a run.",
                grouped(puts)
            ));
        }
        if self.plans.iter().any(lacks_workers) {
            paragraphs.push(NEEDS_WORKERS.to_owned());
        }
        if self
            .plans
            .iter()
            .any(|plan| plan.info.spec.timing.until_decided)
        {
            paragraphs.push(MAY_END_EARLY.to_owned());
        }
        if self.plans.iter().any(|plan| plan.info.origin.fit.is_some()) {
            paragraphs.push(ON_FIT.to_owned());
        }
        if self.has_kafka {
            paragraphs.push(ON_KAFKA.to_owned());
        }
        paragraphs
    }

    /// A line for each variant and rate, with the figures of one run.
    pub(crate) fn json_lines(&self) -> Vec<Value> {
        let mut lines = Vec::new();
        for plan in self.plans {
            let spec = &plan.info.spec;
            for rate in &plan.rates {
                let mut line = json!({
                    "rate": rate.rate,
                    "messages": rate.messages,
                    "seconds": rate.seconds,
                    "file_bytes": rate.file_bytes,
                    "client": spec.client(),
                    "autocommit_duration_ms": spec.commit_interval(),
                    "variant": plan.info.origin.variant.to_text(),
                });
                if !spec.ages() {
                    line["puts"] = json!(rate.puts);
                    line["gets"] = json!(rate.gets);
                    line["lists"] = json!(rate.lists);
                    line["usd"] = json!(rate.usd);
                }
                lines.push(line);
            }
        }
        lines
    }

    fn has_aging_client(&self) -> bool {
        self.plans.iter().any(|plan| plan.info.spec.ages())
    }

    /// The variants replace each other's tables, so the largest decides the storage.
    fn bench_sentence(&self) -> String {
        let seconds = self.sum_over_runs(|rate| rate.seconds);
        let time = HumanDuration(Duration::from_secs_f64(seconds));
        let peaks = self.plans.iter().map(|plan| self.peak_bytes(plan));
        let megabytes = grouped(peaks.max().unwrap_or(0) / 1_000_000 + 1);
        let place = if self.is_embedded {
            "the embedded store"
        } else {
            "the bucket"
        };

        if self.has_aging_client() {
            return format!("The bench takes {time} and up to {megabytes} MB in {place}.");
        }
        let requests = self.requests();
        format!("The bench takes {time}, {requests}, and up to {megabytes} MB in {place}.")
    }

    /// The range of the requests, with their price if the bench would show dollars.
    fn requests(&self) -> String {
        let [fewest, most] = [0, 1].map(|end| {
            let count =
                self.sum_over_runs(|rate| (rate.puts + rate.gets[end] + rate.lists[end]) as f64);
            grouped(significant(count, 2).round() as u64)
        });
        let count = range(fewest, " to ", most);
        if !self.shows_dollars {
            return format!("{count} requests");
        }

        let [lowest, highest] = [0, 1].map(|end| {
            let usd = self.sum_over_runs(|rate| rate.usd[end]);
            format!("${usd:.2}")
        });
        format!("{count} requests for {}", range(lowest, " to ", highest))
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
    fn sum_over_runs(&self, figure: impl Fn(&RatePlan) -> f64) -> f64 {
        let mut sum = 0.0;
        for plan in self.plans {
            let one_sweep: f64 = plan.rates.iter().map(&figure).sum();
            sum += one_sweep * f64::from(self.repeat);
        }
        sum
    }
}

/// Whether the bench has too many processes for one host, and no workers.
fn lacks_workers(plan: &Plan) -> bool {
    let fits_one_host = plan.info.spec.check_processes(MAX_LOCAL_PROCESSES).is_ok();
    !fits_one_host && plan.info.environment.workers.is_none()
}
