//! The caveats of a run that s3mq, its hosts or Kafka's client may have held back.

use super::caveat::Caveat;
use crate::analysis::judge::context::RunContext;
use crate::model::hosts::{HostLoad, HostNames};
use crate::model::result::StepReport;
use crate::system::machine::MachineLoad;

pub(super) fn client_caveats(step: &StepReport, context: &RunContext) -> Vec<Caveat> {
    let mut caveats = Vec::new();
    caveats.extend(overload_caveat(step, context));
    caveats.extend(slow_client_caveat(step, context).or_else(|| busy_caveat(step, context)));
    caveats.extend(hashing_caveat(step, context));
    caveats.extend(kafka_caveat(step, context));
    caveats
}

/// A caveat if other programs overloaded a host. A rate that is too expensive gets none, because a
/// busy machine can't be the reason for a high bill.
fn overload_caveat(step: &StepReport, context: &RunContext) -> Option<Caveat> {
    if context.assess(step).is_too_expensive() {
        return None;
    }
    let hosts = step.hosts_with(MachineLoad::is_overloaded_by_others);
    let share = hosts
        .iter()
        .map(|host| host.load.others_share)
        .reduce(f64::max)?;
    Some(Caveat::BusyMachine {
        hosts: names_of(&hosts),
        cpu_percent: 100.0 * share,
        may_include_server: hosts.iter().any(|host| may_run_server(host, step, context)),
    })
}

fn may_run_server(host: &HostLoad, step: &StepReport, context: &RunContext) -> bool {
    match host.worker {
        Some(name) => step
            .workers
            .iter()
            .any(|worker| worker.name == name && worker.is_on_loopback),
        None => !step.has_store() || context.store.is_on_loopback,
    }
}

/// A caveat if busy processors are the only sign that a host limited a rate.
fn busy_caveat(step: &StepReport, context: &RunContext) -> Option<Caveat> {
    let assessment = context.assess(step);
    if assessment.is_too_expensive() || !assessment.is_machine_limited() {
        return None;
    }
    let hosts = step.hosts_with(|load| load.is_busy() && !load.is_overloaded_by_others());
    let share = hosts
        .iter()
        .map(|host| host.load.busy_share)
        .reduce(f64::max)?;
    let hosts = names_of(&hosts);
    let evidence = format!(
        "{} processors were {:.0} % busy",
        hosts.possessive(),
        100.0 * share
    );
    Some(Caveat::Machine {
        hosts,
        evidence: Some(evidence),
    })
}

/// A caveat if the verdict says that s3mq or a host may have limited a rate.
fn slow_client_caveat(step: &StepReport, context: &RunContext) -> Option<Caveat> {
    if !step.verdict.harness_bound {
        return None;
    }
    if let Some(sign) = context.assess(step).strongest_machine_sign() {
        let worker = sign.process().and_then(|process| step.worker_of(process));
        return Some(Caveat::Machine {
            hosts: HostNames::of_workers(worker),
            evidence: Some(sign.to_string()),
        });
    }

    // A slow Kafka client also sets `harness_bound`, but `kafka_caveat` reports that case.
    if step.client_limit.is_none() && step.kafka_limits.held_back_ms != 0 {
        return None;
    }
    let busy = step.hosts_with(MachineLoad::is_overloaded_by_us);
    let hosts = if busy.is_empty() {
        step.host_names()
    } else {
        names_of(&busy)
    };
    Some(Caveat::Machine {
        hosts,
        evidence: step.client_limit.map(|limit| limit.to_string()),
    })
}

fn hashing_caveat(step: &StepReport, context: &RunContext) -> Option<Caveat> {
    Some(Caveat::Hashing {
        cpu_percent: 100.0 * context.assess(step).limiting_hash_share?,
        is_for_signature: context.signs_payloads,
    })
}

/// A caveat if Kafka's client or a quota held messages back.
fn kafka_caveat(step: &StepReport, context: &RunContext) -> Option<Caveat> {
    Some(Caveat::Kafka {
        limits: step.kafka_limits.in_words()?,
        may_explain_failure: context.assess(step).is_kafka_limited(),
    })
}

fn names_of(hosts: &[HostLoad]) -> HostNames {
    HostNames::of_workers(hosts.iter().filter_map(|host| host.worker))
}
