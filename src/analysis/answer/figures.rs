//! The key figures of a rate, which the report shows with their context.

use std::fmt;

use super::explain::Focus;
use crate::analysis::figure::estimated_dollars;
use crate::analysis::figure::{Figure, dollars, latency};
use crate::analysis::marks::{cost_mark, interval, marked_cost, marked_latency, marked_requests};
use crate::analysis::{CatchUp, RunContext, Stored, Traffic};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::grouped;

/// What a small object takes on MinIO with ext4: one block for its directory, and one for its file.
const MIN_BYTES_ON_DISK: f64 = 8192.0;

#[derive(Clone, Debug)]
pub(crate) struct KeyFigure {
    pub(crate) name: String,
    pub(crate) value: String,
    /// Context for the value, such as a comparison or a breakdown.
    pub(crate) note: String,
    pub(crate) bars: Option<CostBars>,
    /// The index of the store, cluster or run that the figure describes, if several are compared.
    pub(crate) side: Option<usize>,
}

/// The monthly costs of the store and of the broker, to be drawn beside each other.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CostBars {
    pub(crate) store_name: &'static str,
    pub(crate) store_usd: f64,
    pub(crate) broker_usd: f64,
}

/// Selects which list of key figures shows the broker's cost.
#[derive(Clone, Copy)]
pub(super) enum BrokerCost {
    /// The store's figures include the broker's price, or the estimate for Kafka.
    BesideStore,
    /// Kafka was measured too, so its cost is among its own figures.
    OnKafkaSide,
}

impl KeyFigure {
    pub(super) fn new(name: impl Into<String>, value: String, note: String) -> Self {
        Self {
            name: name.into(),
            value,
            note,
            bars: None,
            side: None,
        }
    }

    /// The figures of a rate.
    pub(super) fn of_rate(
        step: &StepReport,
        context: &RunContext,
        broker_cost: BrokerCost,
    ) -> Vec<Self> {
        let mut figures = Vec::new();
        figures.extend(Self::latency(step, context));
        for percentile in context.percentiles(step) {
            if percentile != 99.0 {
                figures.extend(Self::percentile(step, percentile));
            }
        }
        figures.extend(Self::catch_up(step));

        // A rate that isn't sustained has no steady state, and so no footprint or cost.
        if step.verdict.outcome != Outcome::Sustained {
            figures.push(Self::messages_received(step));
            return figures;
        }
        if !step.has_store() {
            figures.push(Self::kafka_cost(step, context));
            return figures;
        }

        figures.push(Self::requests(step, context));
        if let Some(stored) = Stored::predicted(step, &context.deployment) {
            figures.push(Self::stored(stored, step, context));
        }

        let store_cost = Self::store_cost(step, context);
        match broker_cost {
            BrokerCost::BesideStore => {
                figures.push(store_cost.with_broker_price(step, context));
                figures.extend(Self::kafka_estimate("on Kafka, estimated", step, context));
            }
            BrokerCost::OnKafkaSide => figures.push(store_cost),
        }
        figures
    }

    /// The figures of several sides, each prefixed with the name of its side.
    pub(super) fn by_side(sides: &[Focus], broker_cost: BrokerCost) -> Vec<Self> {
        let mut figures = Vec::new();
        for (index, focus) in sides.iter().enumerate() {
            let side_name = focus.side.name().unwrap_or_default();
            for mut figure in Self::of_rate(focus.shown, focus.side.context, broker_cost) {
                figure.name = format!("{side_name}: {}", figure.name);
                figure.side = Some(index);
                figures.push(figure);
            }
        }
        figures
    }

    /// The p99, or the maximum if there are too few messages. A collapsed rate has no such figure,
    /// because its slow messages never arrived.
    fn latency(step: &StepReport, context: &RunContext) -> Option<Self> {
        if step.verdict.outcome == Outcome::Collapsed {
            return None;
        }
        let summary = step.consumer.latency.as_ref()?;
        let margin = clock_margin(step);

        if summary.unsupported_percentiles.contains(&99) {
            let max = latency(summary.max_us as f64 / 1e6);
            let note = format!("of {} measured, too few for a p99", grouped(summary.count));
            return Some(Self::new("highest latency", max + &margin, note));
        }

        let p50 = marked_latency(step, 50.0, summary.p50_us as f64 / 1e6);
        let p99 = marked_latency(step, 99.0, summary.p99_us as f64 / 1e6);
        let mut note = String::new();
        if let Some(interval) = confidence_interval(step, 99.0) {
            note += &format!("95% CI: {interval}; ");
        }
        if let Some(floor) = context.floor_seconds(step, 99.0) {
            note += &format!("best case about {}; ", latency(floor));
        }
        note += &format!("median {p50}");
        if let Some(interval) = confidence_interval(step, 50.0) {
            note += &format!(", {interval}");
        }
        Some(Self::new("p99 latency", p99 + &margin, note))
    }

    /// A percentile of the latency; `None` if its value or its confidence interval is unknown.
    fn percentile(step: &StepReport, percentile: f64) -> Option<Self> {
        let seconds = Figure::Percentile(percentile).value(step).ok()?;
        let value = marked_latency(step, percentile, seconds);
        let note = format!("95% CI: {}", confidence_interval(step, percentile)?);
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
        let lost = grouped(step.consumer.lost());
        let note = format!("of {expected}; {lost} lost");
        Self::new("messages received", grouped(step.consumer.received), note)
    }

    fn requests(step: &StepReport, context: &RunContext) -> Self {
        let load = context.deployment.measured_load(step);
        let note = format!(
            "{:.1} PUT, {:.1} GET, {:.1} LIST",
            load.puts, load.gets, load.lists
        );
        Self::new("requests a second", marked_requests(step, context), note)
    }

    /// The key figure for the bytes and objects that the store would hold in production.
    fn stored(stored: Stored, step: &StepReport, context: &RunContext) -> Self {
        let traffic = Traffic::billed(step, &context.deployment);
        let checkpoints = context.deployment.checkpoints(&traffic);
        let mut note = format!(
            "{} objects, {}{}; includes {} of checkpoints",
            stored.count(),
            Stored::retention_phrase(context.retention_seconds),
            context.on_average(step),
            checkpoints.size()
        );
        if context.store.kind.may_be_self_hosted() {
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
        Self::new("stored", stored.size(), note)
    }

    fn store_cost(step: &StepReport, context: &RunContext) -> Self {
        let name = if !context.shows_dollars() {
            "the same traffic on S3, a month"
        } else if context.is_billed {
            "cost a month"
        } else {
            "would cost a month"
        };

        let mut note = format!("on {}{}", context.prices, context.on_average(step));
        if !step.has_steady_state() {
            note += ", with the run's start and end";
        }
        if step.cost.requests_usd_per_month > 0.0 {
            note += &format!("; {}", request_cost_note(step, context));
            if let Some(bill) = step.bill {
                note += &format!("; minimum cost {}", dollars(bill.floor.total()));
            }
        }
        if let Some(region) = &context.other_region {
            note += &format!("; {region} has prices of its own");
        }
        Self::new(name, marked_cost(step), note)
    }

    /// Adds the broker's price to the figure of the store's cost, if the user gave a price.
    fn with_broker_price(mut self, step: &StepReport, context: &RunContext) -> Self {
        if let Some(broker_usd) = context.broker_usd {
            self.note += &format!("; the broker costs {}", dollars(broker_usd));
            self.bars = Some(CostBars {
                store_name: context.label(step),
                store_usd: step.usd_with_polling(),
                broker_usd,
            });
        }
        self
    }

    /// The cost of a rate that ran on Kafka: the estimate, or the price that the user gave.
    fn kafka_cost(step: &StepReport, context: &RunContext) -> Self {
        if let Some(estimate) = Self::kafka_estimate("cost a month, estimated", step, context) {
            return estimate;
        }
        let (value, note) = match context.broker_usd {
            Some(usd) => (dollars(usd), "from --broker-cost-per-month"),
            None => ("unknown".to_owned(), "give --broker-cost-per-month"),
        };
        Self::new("cost a month", value, note.to_owned())
    }

    /// The estimated cost of the topic on Kafka; `None` if the user gave the broker's price, or
    /// didn't ask for an estimate.
    fn kafka_estimate(name: &str, step: &StepReport, context: &RunContext) -> Option<Self> {
        let cost = context.requested_estimate(step)?;
        let value = format!("{} + machines", estimated_dollars(cost.usd_per_month()));
        let note = cost.parts() + &context.on_average(step);
        Some(Self::new(name, value, note))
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
fn request_cost_note(step: &StepReport, context: &RunContext) -> String {
    let storage_usd = match step.bill {
        Some(bill) => bill.parts.storage,
        None => step.cost.storage_usd_per_month,
    };
    let requests_usd = step.total_usd() - storage_usd - step.cost.machines_usd_per_month;
    let mut note = format!("{}{} for requests", cost_mark(step), dollars(requests_usd));

    let counts_retention = step.bill.is_some() || !step.retention.is_empty();
    if context.retention_seconds.is_some() && !counts_retention {
        note += ", not counting the requests of retention";
    }
    if context.bill_lacks_polls(step) {
        note += "; polling on a cloud store would cost extra";
    }
    note
}

impl fmt::Display for KeyFigure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.name, self.value, self.note)
    }
}
