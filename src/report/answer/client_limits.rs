//! The caveats of a run that s3mq, its hosts or Kafka's client may have held back.

use crate::base::system::machine::MachineLoad;
use crate::judge::doubt::Doubt;
use crate::judge::run::Run;
use crate::results::hosts::{HostLoad, HostNames};

pub(super) fn client_caveats(run: &Run) -> Vec<Doubt> {
    let mut caveats = Vec::new();
    caveats.extend(overload_caveat(run));
    caveats.extend(slow_client_caveat(run).or_else(|| busy_caveat(run)));
    caveats.extend(hashing_caveat(run));
    caveats.extend(kafka_caveat(run));
    caveats
}

/// A caveat if other programs overloaded a host. A rate that is too expensive gets none, because a
/// busy machine can't be the reason for a high bill.
fn overload_caveat(run: &Run) -> Option<Doubt> {
    if run.assessment.is_too_expensive() {
        return None;
    }
    let hosts = run
        .measured
        .hosts_with(MachineLoad::is_overloaded_by_others);
    let share = hosts
        .iter()
        .map(|host| host.load.others_share)
        .reduce(f64::max)?;
    Some(Doubt::BusyMachine {
        hosts: names_of(&hosts),
        cpu_percent: 100.0 * share,
        may_include_server: hosts.iter().any(|host| may_run_server(host, run)),
    })
}

fn may_run_server(host: &HostLoad, run: &Run) -> bool {
    match host.worker {
        Some(name) => run
            .measured
            .workers
            .iter()
            .any(|worker| worker.name == name && worker.is_on_loopback),
        None => !run.measured.has_store() || run.info.environment.store_traits.is_on_loopback,
    }
}

/// A caveat if busy processors are the only sign that a host limited a rate.
fn busy_caveat(run: &Run) -> Option<Doubt> {
    let assessment = &run.assessment;
    if assessment.is_too_expensive() || !assessment.is_machine_limited() {
        return None;
    }
    let hosts = run
        .measured
        .hosts_with(|load| load.is_busy() && !load.is_overloaded_by_others());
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
    Some(Doubt::Machine {
        hosts,
        evidence: Some(evidence),
    })
}

/// A caveat if the verdict says that s3mq or a host may have limited a rate.
fn slow_client_caveat(run: &Run) -> Option<Doubt> {
    if !run.measured.verdict.harness_bound {
        return None;
    }
    if let Some(sign) = run.assessment.strongest_machine_sign() {
        let worker = sign
            .process()
            .and_then(|process| run.measured.worker_of(process));
        return Some(Doubt::Machine {
            hosts: HostNames::of_workers(worker),
            evidence: Some(sign.to_string()),
        });
    }

    // A slow Kafka client also sets `harness_bound`, but `kafka_caveat` reports that case.
    if run.measured.client_limit.is_none() && run.measured.kafka_limits.held_back_ms != 0 {
        return None;
    }
    let busy = run.measured.hosts_with(MachineLoad::is_overloaded_by_us);
    let hosts = if busy.is_empty() {
        run.measured.host_names()
    } else {
        names_of(&busy)
    };
    Some(Doubt::Machine {
        hosts,
        evidence: run.measured.client_limit.map(|limit| limit.to_string()),
    })
}

fn hashing_caveat(run: &Run) -> Option<Doubt> {
    Some(Doubt::Hashing {
        cpu_percent: 100.0 * run.assessment.limiting_hash_share?,
        is_for_signature: !run.info.environment.unsigned_payload,
    })
}

/// A caveat if Kafka's client or a quota held messages back.
fn kafka_caveat(run: &Run) -> Option<Doubt> {
    Some(Doubt::Kafka {
        limits: run.measured.kafka_limits.in_words()?,
        may_explain_failure: run.assessment.is_kafka_limited(),
    })
}

fn names_of(hosts: &[HostLoad]) -> HostNames {
    HostNames::of_workers(hosts.iter().filter_map(|host| host.worker))
}
