//! Reads a figure from a run's result, or says why it has no value.

use crate::base::measure::LatencySummary;
use crate::cost::MonthlyCost;
use crate::results::result::{Outcome, StepReport};
use crate::spec::figure::{Figure, Unit};

/// The warning shown when `--assert` or `--fail-on` checks `achieved` (the send rate) on a run that
/// isn't sustained. Producers can send faster than the store delivers, so the check may mislead.
pub(crate) const SENT_NOT_CARRIED: &str =
    "`achieved` counts what was sent, not what the store carried";

/// Why a figure of a rate has no meaningful value.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum NoValue {
    #[error("nothing was measured")]
    NothingMeasured,
    #[error("nothing was sent")]
    NothingSent,
    #[error("fewer than ten messages lie beyond it")]
    TooFewMessages,
    #[error("it isn't among --percentiles")]
    PercentileNotChosen,
    #[error("it is unknown without --broker-cost-per-month")]
    UnknownBrokerCost,
    #[error("deltalake's cost holds only at the pace of its run")]
    AgingClient,
}

impl Figure {
    /// Returns the reason why this figure covers only some of the run's messages, if that is so. An
    /// incomplete figure may look too good, so every assertion on it fails.
    pub(crate) fn gap(self, step: &StepReport) -> Option<&'static str> {
        let outcome = step.verdict.outcome;
        if outcome == Outcome::Collapsed {
            return Some("the rate collapsed");
        }
        if outcome == Outcome::Lossy && self.unit() != Unit::Messages {
            return Some("messages were lost, duplicated or reordered");
        }

        if self == Self::Lost && step.consumer.removed_versions() > 0 {
            return Some("versions were deleted unread");
        }

        // The remaining checks apply only to latencies, and only if the run wasn't interrupted.
        if self.unit() != Unit::Seconds || step.producer.interrupted {
            return None;
        }
        if outcome == Outcome::Degrading && step.unsent > 0 {
            return Some("a producer gave up");
        }
        if let Some(pause) = &step.consumer.pause
            && pause.caught_up_seconds.is_none()
        {
            return Some("the paused consumer never caught up");
        }
        None
    }

    /// The figure's value in its unit.
    pub(crate) fn value(self, step: &StepReport) -> Result<f64, NoValue> {
        match self {
            Self::Percentile(percentile) => percentile_seconds(step, percentile),
            Self::Max => Ok(measured_latency(step)?.max_us as f64 / 1e6),
            Self::Mean => Ok(measured_latency(step)?.mean_us / 1e6),
            Self::Achieved => step.producer.achieved_rate.ok_or(NoValue::NothingSent),
            // Such a client seems cheaper the more it slows, so its cost decides nothing.
            Self::Cost if step.ages() => Err(NoValue::AgingClient),
            Self::Cost => match MonthlyCost::if_known(step) {
                Some(cost) => Ok(cost.ranked_usd()),
                None => Err(NoValue::UnknownBrokerCost),
            },
            Self::Lost => Ok(step.consumer.lost() as f64),
            Self::Duplicated => Ok(step.consumer.integrity.duplicated() as f64),
            Self::Unsent => Ok(step.unsent as f64),
        }
    }
}

fn measured_latency(step: &StepReport) -> Result<&LatencySummary, NoValue> {
    step.consumer
        .latency
        .as_ref()
        .ok_or(NoValue::NothingMeasured)
}

fn percentile_seconds(step: &StepReport, percentile: f64) -> Result<f64, NoValue> {
    if step.consumer.latency.is_none() {
        return Err(NoValue::NothingMeasured);
    }
    let chosen = step
        .consumer
        .percentiles
        .iter()
        .find(|chosen| chosen.percentile == percentile)
        .ok_or(NoValue::PercentileNotChosen)?;
    if !chosen.supported {
        return Err(NoValue::TooFewMessages);
    }
    Ok(chosen.us as f64 / 1e6)
}
