//! The key figures of a rate, which a report lists with their context.

use std::fmt;

use super::explain::Focus;
use super::money::basis::{storage_in_words, storage_of_run};
use super::money::clusters;
use crate::base::amounts::{dollars, latency};
use crate::base::units::grouped;
use crate::cost::{Deployment, KafkaCost, Stored, Traffic, counted_requests_usd, minimum_usd};
use crate::judge::catch_up::CatchUp;
use crate::judge::run::Run;
use crate::report::answer::marks::{interval, marked_latency, marked_requests};
use crate::results::result::{Outcome, StepReport};
use crate::spec::figure::Figure;

/// What a small object takes on MinIO with ext4: one block for its directory, and one for its file.
const MIN_BYTES_ON_DISK: f64 = 8192.0;

#[derive(Clone, Debug)]
pub(crate) struct KeyFigure {
    name: String,
    value: String,
    /// Context for the value, such as a comparison or a breakdown.
    note: String,
}

impl KeyFigure {
    fn new(name: impl Into<String>, value: String, note: String) -> Self {
        Self {
            name: name.into(),
            value,
            note,
        }
    }

    /// The figures of a rate.
    pub(super) fn of_rate(run: &Run) -> Vec<Self> {
        let mut figures = Vec::new();
        figures.extend(Self::latency(run));
        for percentile in run.percentiles() {
            if percentile != 99.0 {
                figures.extend(Self::percentile(run, percentile));
            }
        }
        figures.extend(Self::catch_up(&run.measured));

        // A rate that isn't sustained has no steady state, and so no footprint or cost.
        if run.outcome() != Outcome::Sustained {
            figures.push(Self::messages_received(&run.measured));
            return figures;
        }
        let Some(deployment) = &run.deployment else {
            figures.extend(Self::kafka_cost(run));
            return figures;
        };

        figures.extend(Self::requests(run));
        figures.extend(Self::stored(run, deployment));
        figures.extend(Self::costs_beside_kafka(run));
        figures
    }

    /// The figures of several sweeps, each prefixed with the label of its sweep.
    pub(super) fn by_sweep(focuses: &[Focus]) -> Vec<Self> {
        let mut figures = Vec::new();
        for focus in focuses {
            let label = focus.sweep.label().unwrap_or_default();
            for mut figure in Self::of_rate(focus.shown) {
                figure.name = format!("{label}: {}", figure.name);
                figures.push(figure);
            }
        }
        figures
    }

    /// The p99, or the maximum if there are too few messages. A collapsed rate has no such figure,
    /// because its slow messages never arrived.
    fn latency(run: &Run) -> Option<Self> {
        if run.outcome() == Outcome::Collapsed {
            return None;
        }
        let summary = run.measured.consumer.latency.as_ref()?;
        let margin = clock_margin(&run.measured);

        if summary.unsupported_percentiles.contains(&99) {
            let max = latency(summary.max_us as f64 / 1e6);
            let note = format!("of {} measured, too few for a p99", grouped(summary.count));
            return Some(Self::new("highest latency", max + &margin, note));
        }

        let p50 = marked_latency(run, 50.0)?;
        let p99 = marked_latency(run, 99.0)?;
        let mut note = String::new();
        if let Some(interval) = confidence_interval(&run.measured, 99.0) {
            note += &format!("95% CI: {interval}; ");
        }
        if let Some(floor) = run.floor_seconds(99.0) {
            note += &format!("best case about {}; ", latency(floor));
        }
        note += &format!("median {p50}");
        if let Some(interval) = confidence_interval(&run.measured, 50.0) {
            note += &format!(", {interval}");
        }
        Some(Self::new("p99 latency", p99 + &margin, note))
    }

    /// A percentile of the latency; `None` if its value or its confidence interval is unknown.
    fn percentile(run: &Run, percentile: f64) -> Option<Self> {
        // A median or a p99 may have too few messages.
        Figure::Percentile(percentile).value(&run.measured).ok()?;
        let value = marked_latency(run, percentile)?;
        let note = format!(
            "95% CI: {}",
            confidence_interval(&run.measured, percentile)?
        );
        Some(Self::new(format!("p{percentile} latency"), value, note))
    }

    /// A consumer's speed after its pause, as a multiple of the producers' rate; `None` if no
    /// consumer paused.
    fn catch_up(step: &StepReport) -> Option<Self> {
        let catch_up = CatchUp::new(step)?;
        let pause = format!("a pause of {:.0} s", step.consumer.pause?.seconds);
        let note = if catch_up.is_full_speed {
            format!("the producers' rate, after {pause}")
        } else {
            format!("the producers' rate; {pause} is too short to reach full speed")
        };
        Some(Self::new("catching up", catch_up.to_string(), note))
    }

    fn messages_received(step: &StepReport) -> Self {
        let expected = grouped(step.to_receive());
        let lost = step.consumer.lost_in_words();
        let note = format!("of {expected}; {lost} lost");
        Self::new("messages received", grouped(step.consumer.received), note)
    }

    fn requests(run: &Run) -> Option<Self> {
        let load = run.load()?;
        let note = format!(
            "{:.1} PUT, {:.1} GET, {:.1} LIST",
            load.puts, load.gets, load.lists
        );
        Some(Self::new("requests a second", marked_requests(run)?, note))
    }

    /// The key figure for the bytes and objects that the store would hold in production.
    fn stored(run: &Run, deployment: &Deployment) -> Option<Self> {
        let stored = run.stored()?;
        let traffic = Traffic::billed(&run.measured, deployment);
        let checkpoints = deployment.checkpoints(&traffic);
        let mut note = format!(
            "{} objects, {}{}; includes {} of checkpoints",
            stored.count(),
            Stored::retention_phrase(deployment.retention_seconds()),
            run.on_average(),
            checkpoints.size()
        );
        if run.info.environment.store_traits.kind.may_be_self_hosted() {
            note += "; parity or replicas come on top";
            if stored.bytes < stored.objects * MIN_BYTES_ON_DISK {
                let on_disk = Stored {
                    bytes: stored.objects * MIN_BYTES_ON_DISK,
                    ..stored
                };
                note += &format!(
                    "; on MinIO with ext4, such small objects take at least {}",
                    on_disk.size()
                );
            }
        }
        Some(Self::new("stored", stored.size(), note))
    }

    fn store_cost(run: &Run) -> Self {
        let name = if !run.shows_dollars {
            "the same traffic on S3, a month"
        } else if run.tariff.is_billed {
            "cost a month"
        } else {
            "would cost a month"
        };

        let mut note = format!("on {}{}", run.info.pricing.prices.name, run.on_average());
        note += &format!(", {}", storage_of_run(run));
        if !run.measured.has_steady_state() {
            note += ", with the run's start and end";
        }
        if run.measured.cost.requests_usd_per_month > 0.0 {
            note += &format!("; {}", request_cost_note(run));
            if let Some(usd) = minimum_usd(&run.measured) {
                note += &format!("; minimum cost {}", dollars(usd));
            }
        }
        if let Some(region) = run.other_region() {
            note += &format!("; {region} has prices of its own");
        }
        Self::new(name, run.cost.to_string(), note)
    }

    /// The store's cost, followed by Kafka's unless Kafka has run and so has figures of its own.
    fn costs_beside_kafka(run: &Run) -> Vec<Self> {
        let mut store = Self::store_cost(run);
        let Some(costs) = run.cost_comparison() else {
            return vec![store];
        };
        if !costs.is_fair() || !run.kafka_runs.is_empty() {
            return vec![store];
        }

        if let Some(broker_usd) = costs.kafka.given_usd {
            store.note += &format!("; the broker costs {}", dollars(broker_usd));
        }
        let mut figures = vec![store];
        figures.extend(Self::estimates("on Kafka", run));
        figures
    }

    /// The cost of a rate that ran on Kafka: the estimates, or the price that the user gave.
    fn kafka_cost(run: &Run) -> Vec<Self> {
        const NAME: &str = "cost a month";
        let (value, note) = match run.kafka_cost() {
            Some(KafkaCost::Estimated(_)) => return Self::estimates(NAME, run),
            Some(KafkaCost::Given(usd)) => (dollars(usd), "from --broker-cost-per-month"),
            None => ("unknown".to_owned(), "give --broker-cost-per-month"),
        };
        vec![Self::new(NAME, value, note.to_owned())]
    }

    /// A figure for each cluster on which the run's topic is estimated.
    fn estimates(name: &str, run: &Run) -> Vec<Self> {
        let Some(side) = &run.kafka_side else {
            return Vec::new();
        };
        let rate = run.billed_rate();
        let average = run.on_average();

        let mut figures = Vec::new();
        for cost in side.cost(rate).estimates() {
            let messages = side.messages_on(cost.cluster.name, rate);
            let storage = storage_in_words(&messages, side.retention_seconds);
            let value = format!("{} + machines", dollars(cost.usd_per_month));
            let note = format!("estimated{average}, {storage}; {}", clusters::parts(cost));
            figures.push(Self::new(
                format!("{name}, {}", cost.cluster.name),
                value,
                note,
            ));
        }
        figures
    }
}

/// The text that follows a latency if the clocks were inexact, such as ` ± 2 ms`.
fn clock_margin(step: &StepReport) -> String {
    let mut margin = String::new();
    if let Some(seconds) = step.uncertainty_seconds() {
        margin += &format!(" ± {}", latency(seconds));
    }
    // The percentiles exclude messages with a negative latency, which seemed to arrive before they
    // were due. These messages were the fastest, so the true percentile may be lower.
    if step.consumer.negative_latencies > 0 {
        margin += " or less";
    }
    margin
}

/// The confidence interval of a percentile as text; `None` if not even its lower end is known.
fn confidence_interval(step: &StepReport, percentile: f64) -> Option<String> {
    let bounds = step.bounds(percentile).filter(|bounds| bounds.low_us > 0)?;
    Some(interval(bounds))
}

/// Describes how much of a store's cost is for requests, and which requests are not included in
/// that amount.
fn request_cost_note(run: &Run) -> String {
    let cost = &run.cost;
    let mut note = format!(
        "{}{} for the counted requests",
        cost.mark(),
        dollars(counted_requests_usd(&run.measured))
    );

    let counts_retention = run.measured.bill.is_some() || !run.measured.retention.is_empty();
    if run.info.spec.topic.features.retention.is_some() && !counts_retention {
        note += ", not counting the requests of retention";
    }
    if let Some(fewer) = run.measured.fewer_commits {
        let missing_usd = fewer.usd_per_month - cost.low_usd;
        note += &format!(
            "; {} for further commits that the higher bill includes",
            dollars(missing_usd)
        );
    }
    if run.tariff.bill_lacks_polls(&run.measured) {
        note += &format!(
            "; up to {} for polling on a cloud store",
            dollars(cost.polling_usd)
        );
    }
    note
}

impl fmt::Display for KeyFigure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.name, self.value, self.note)
    }
}
