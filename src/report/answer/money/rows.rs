//! The cost in a table's row. It says where the bill is for another system than the one measured.

use crate::base::amounts::dollars_between;
use crate::base::units::Seconds;
use crate::cost::{KafkaCost, retention_in_words};
use crate::judge::run::Run;
use crate::results::result::Outcome;

/// The cost of a month. A rate that isn't sustained has no steady state, and so no cost.
pub(crate) fn cost_cell(run: &Run) -> Option<String> {
    if run.outcome() != Outcome::Sustained {
        return None;
    }
    if run.measured.has_store() {
        return Some(run.cost.to_string());
    }
    Some(run.kafka_cost()?.to_string())
}

/// The cost of a candidate, with its [`bill_remark`]. The notes name Kafka's two clusters.
pub(crate) fn candidate_cost(run: &Run) -> Option<String> {
    let mut amount = cost_cell(run)?;
    if !run.measured.has_store()
        && let cost @ KafkaCost::Estimated(_) = run.kafka_cost()?
    {
        let range = cost.range();
        amount = dollars_between(range.lowest, range.highest) + " + machines";
    }
    Some(amount + &bill_remark(run))
}

/// The words that follow an amount if it is for another store or cluster than the measured one, or
/// for more than this topic.
pub(crate) fn bill_remark(run: &Run) -> String {
    if !run.measured.has_store() {
        remark_on_kafka(run)
    } else if run.tariff.machines_usd() > 0.0 {
        " for all machines".to_owned()
    } else if !run.tariff.is_on_priced_store {
        format!(" if on {}", run.price_list())
    } else if run.other_region().is_some() {
        format!(" at {} prices", run.price_list())
    } else {
        String::new()
    }
}

fn remark_on_kafka(run: &Run) -> String {
    let mut remark = String::new();
    let Some(side) = &run.kafka_side else {
        return remark;
    };
    if side.given_usd.is_some() {
        if run.tariff.machines_usd() > 0.0 {
            remark += " for the topic's share";
        }
        return remark;
    }

    if unbilled_replicas(run).is_some() {
        remark += &format!(", for {}", replicas(side.cluster.replicas().into()));
    }
    if side.codec != run.info.codec() {
        remark += &format!(", with {}", side.codec.as_deref().unwrap_or("no codec"));
    }
    // Only `retention_days` in a price file gives Kafka another retention than the topic's.
    let of_topic = run.info.spec.topic.features.retention.map(Seconds::as_f64);
    let billed = retention_in_words(side.retention_seconds);
    if side.is_described() && billed != retention_in_words(of_topic) {
        remark += &format!(", kept {billed}");
    }
    remark
}

/// The replicas that a run on Kafka had, if its estimate is for another number.
pub(crate) fn unbilled_replicas(run: &Run) -> Option<String> {
    let side = run.kafka_side.as_ref()?;
    let measured = run.info.spec.kafka()?.replication_factor;
    let is_billed = side.given_usd.is_some() || measured == usize::from(side.cluster.replicas());
    (!is_billed).then(|| replicas(measured))
}

fn replicas(count: usize) -> String {
    match count {
        1 => "one replica".to_owned(),
        2 => "two replicas".to_owned(),
        3 => "three replicas".to_owned(),
        _ => format!("{count} replicas"),
    }
}
