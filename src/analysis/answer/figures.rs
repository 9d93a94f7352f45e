//! The key figures of a rate, which the report shows with their context.

use std::fmt;

use super::Side;
use crate::analysis::doubt::{cost_mark, interval, marked_cost, marked_latency};
use crate::analysis::figure::{Figure, dollars, latency};
use crate::analysis::{CatchUp, Footprint, RunContext, Stored, Traffic};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::grouped;

#[derive(Clone, Debug)]
pub(crate) struct KeyFigure {
    pub(crate) name: String,
    pub(crate) value: String,
    /// What the value is compared with, or consists of.
    pub(crate) note: String,
    /// The costs of the store and of the broker with their names, to be drawn beside each other.
    pub(crate) bars: Option<[(&'static str, f64); 2]>,
    /// The index of the figure's side, if there are several sides.
    pub(crate) side: Option<usize>,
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

    /// The p99, or the maximum if there are too few messages. `None` for a collapsed rate, which
    /// lacks its slow messages.
    fn latency(step: &StepReport, context: &RunContext) -> Option<Self> {
        let summary = step
            .consumer
            .latency
            .as_ref()
            .filter(|_| step.verdict.outcome != Outcome::Collapsed)?;
        let p50 = marked_latency(step, 50.0, summary.p50_us as f64 / 1e6);
        let p99 = marked_latency(step, 99.0, summary.p99_us as f64 / 1e6);
        let max = latency(summary.max_us as f64 / 1e6);
        let margin = step
            .uncertainty_seconds()
            .map(|seconds| format!(" ± {}", latency(seconds)))
            .unwrap_or_default();
        let margin = match step.consumer.negative_latencies {
            0 => margin,
            // The fastest messages seemed to come before they were due, and are in no percentile.
            _ => margin + " or less",
        };
        if summary.unsupported_percentiles.contains(&99) {
            let note = format!("of {} measured, too few for a p99", grouped(summary.count));
            return Some(Self::new("highest latency", max + &margin, note));
        }
        let floor = context
            .floor_seconds(step, 99.0)
            .map(|floor| format!("floor about {}; ", latency(floor)));
        let sure = Self::confidence(step, 99.0)
            .map(|sure| sure + "; ")
            .unwrap_or_default();
        let median = step.bounds(50.0).filter(|bounds| bounds.low_us > 0);
        let median = median
            .map(|bounds| format!(", {}", interval(bounds)))
            .unwrap_or_default();
        let note = format!("{sure}{}median {p50}{median}", floor.unwrap_or_default());
        Some(Self::new("p99 latency", p99 + &margin, note))
    }

    /// The confidence interval of a percentile, if anything is known of it.
    fn confidence(step: &StepReport, percentile: f64) -> Option<String> {
        let bounds = step.bounds(percentile).filter(|bounds| bounds.low_us > 0)?;
        Some(format!("95 % sure: {}", interval(bounds)))
    }

    /// The percentiles of the objective other than p99.
    fn objective_percentiles(
        step: &StepReport,
        context: &RunContext,
    ) -> impl Iterator<Item = Self> {
        context
            .percentiles(step)
            .into_iter()
            .filter(|&percentile| percentile != 99.0)
            .filter_map(|percentile| {
                let seconds = Figure::Percentile(percentile).value(step).ok()?;
                let value = marked_latency(step, percentile, seconds);
                Some(Self::new(
                    format!("p{percentile} latency"),
                    value,
                    Self::confidence(step, percentile)?,
                ))
            })
    }

    /// How many times as fast as the producers a consumer read after its pause; `None` if no
    /// consumer paused.
    fn catch_up(step: &StepReport) -> Option<Self> {
        let (catch_up, pause) = (CatchUp::new(step)?, step.consumer.pause?);
        let pause = format!("a pause of {:.0} s", pause.seconds);
        let note = match catch_up.is_full_speed {
            true => format!("the producers' rate, after {pause}"),
            false => format!("the producers' rate; {pause} is too short to reach full speed"),
        };
        Some(Self::new("catching up", catch_up.to_string(), note))
    }

    /// The requests at the rate that ran, and what the store holds.
    fn footprint(step: &StepReport, context: &RunContext) -> [Self; 2] {
        let Footprint { load, stored } = Footprint::new(step, &context.deployment);
        let kinds = format!(
            "{:.1} PUT, {:.1} GET, {:.1} LIST",
            load.puts, load.gets, load.lists
        );
        let (when, average) = (
            Stored::when(context.retention_seconds),
            context.on_average(step),
        );
        let copies = if context.store.kind.is_own() {
            "; parity or replicas come on top"
        } else {
            ""
        };
        let checkpoints = context
            .deployment
            .checkpoints(&Traffic::billed(step, &context.deployment))
            .size();
        let objects = format!(
            "{} objects, {when}{average}; includes {checkpoints} of checkpoints{copies}",
            stored.count()
        );
        [
            Self::new(
                "requests a second",
                format!("{:.1}", load.requests()),
                kinds,
            ),
            Self::new("stored", stored.size(), objects),
        ]
    }

    /// What a store costs, beside the price of a broker if there is one.
    fn store_cost(step: &StepReport, context: &RunContext, broker_usd: Option<f64>) -> Self {
        let name = if context.is_billed {
            "cost a month"
        } else {
            "would cost a month"
        };
        let mut note = format!("on {}{}", context.prices, context.on_average(step));
        if !step.has_steady_state() {
            note += ", with the run's start and end";
        }
        if step.cost.requests_usd_per_month > 0.0 {
            let storage = step
                .bill
                .map_or(step.cost.storage_usd_per_month, |bill| bill.parts.storage);
            let requests = step.total_usd() - storage - step.cost.machines_usd_per_month;
            note += &format!("; {}{} for requests", cost_mark(step), dollars(requests));
            if context.retention_seconds.is_some()
                && step.retention.is_empty()
                && step.bill.is_none()
            {
                note += ", not counting the requests of retention";
            }
            if context.bill_lacks_polls(step) {
                note += ", plus the polling that a cloud store needs";
            }
            note.extend(
                step.bill
                    .map(|bill| format!("; minimum cost {}", dollars(bill.floor.total()))),
            );
        }
        note.extend(
            context
                .other_region
                .iter()
                .map(|region| format!("; {region} has prices of its own")),
        );
        note.extend(broker_usd.map(|usd| format!("; the broker costs {}", dollars(usd))));
        let bars = broker_usd.map(|usd| {
            [
                (context.label(step), step.usd_with_polling()),
                ("broker", usd),
            ]
        });
        Self {
            bars,
            ..Self::new(name, marked_cost(step), note)
        }
    }

    /// What the topic would cost on Kafka; `None` if a price was given, or nobody asked.
    fn estimate(name: &str, step: &StepReport, context: &RunContext) -> Option<Self> {
        let cost = context.requested_estimate(step)?;
        let value = format!("{} + machines", dollars(cost.usd_per_month()));
        Some(Self::new(
            name,
            value,
            cost.parts() + &context.on_average(step),
        ))
    }

    /// The figures of a rate. A rate that isn't sustained has no steady state, and so no footprint
    /// or cost. `beside_kafka` says that Kafka was measured too, and shows its cost among its own
    /// figures.
    pub(super) fn all(step: &StepReport, context: &RunContext, beside_kafka: bool) -> Vec<Self> {
        let mut figures = Vec::from_iter(Self::latency(step, context));
        figures.extend(Self::objective_percentiles(step, context).chain(Self::catch_up(step)));
        if step.verdict.outcome != Outcome::Sustained {
            let note = format!(
                "of {}; {} lost",
                grouped(step.to_receive()),
                grouped(step.consumer.lost())
            );
            figures.push(Self::new(
                "messages received",
                grouped(step.consumer.received),
                note,
            ));
        } else if step.has_store() {
            figures.extend(Self::footprint(step, context));
            figures.push(Self::store_cost(
                step,
                context,
                context.broker_usd.filter(|_| !beside_kafka),
            ));
            figures.extend(
                Self::estimate("on Kafka, estimated", step, context).filter(|_| !beside_kafka),
            );
        } else {
            let (usd, how) = context
                .broker_usd
                .map_or(("unknown".to_owned(), "give"), |usd| (dollars(usd), "from"));
            let given = Self::new(
                "cost a month",
                usd,
                format!("{how} --broker-cost-per-month"),
            );
            figures.push(Self::estimate("cost a month, estimated", step, context).unwrap_or(given));
        }
        figures
    }

    /// The figures of several sides, each prefixed with the name of its side.
    pub(super) fn by_side(sides: &[(&Side, &StepReport)], beside_kafka: bool) -> Vec<Self> {
        let figures = sides.iter().enumerate().flat_map(|(index, (side, step))| {
            Self::all(step, side.context, beside_kafka)
                .into_iter()
                .map(move |figure| Self {
                    name: format!(
                        "{}: {}",
                        side.name.as_deref().unwrap_or_default(),
                        figure.name
                    ),
                    side: Some(index),
                    ..figure
                })
        });
        figures.collect()
    }
}

impl fmt::Display for KeyFigure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.name, self.value, self.note)
    }
}
