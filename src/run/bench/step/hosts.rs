//! Adds the load and the round trips of the hosts to a step's report.

use crate::base::system::machine::CpuUsage;
use crate::results::hosts::{HostFacts, RateHosts, RoundTrips, StoreAccess, WorkerReport};
use crate::results::result::StepReport;

pub(super) fn add_hosts(report: &mut StepReport, measured: RateHosts) {
    let RateHosts { hosts, fleet } = measured;
    report.fleet = fleet;
    if report.has_store() {
        report.round_trips_us = best_round_trips_us(report, &hosts);
    }

    for host in &hosts {
        let machine_load = host
            .cpu
            .as_ref()
            .map(|cpu| longest_usage(&hosts, cpu).load(our_cpu_seconds(report, &hosts, cpu)));
        let Some(name) = host.worker.clone() else {
            report.machine_load = machine_load;
            continue;
        };
        // On Kafka, the way to the store has no part in the figures.
        let access = if report.has_store() {
            &host.access
        } else {
            &StoreAccess::default()
        };
        report.workers.push(WorkerReport {
            name,
            machine_load,
            round_trips_us: access.round_trips.map(RoundTrips::total_us),
            is_on_loopback: access.is_on_loopback,
        });
    }
}

/// The longest measurement of the processors of `cpu`, which covers the roles of all their workers.
fn longest_usage<'a>(hosts: &'a [HostFacts], cpu: &'a CpuUsage) -> &'a CpuUsage {
    let usages = hosts.iter().filter_map(|host| host.cpu.as_ref());
    usages
        .filter(|other| other.covers(cpu) && cpu.covers(other))
        .max_by(|a, b| a.available_seconds.total_cmp(&b.available_seconds))
        .unwrap_or(cpu)
}

/// The round trips of a message from the nearest producer to the nearest consumer.
fn best_round_trips_us(report: &StepReport, hosts: &[HostFacts]) -> Option<u64> {
    let trips_of = |role: &str| host_of(report, hosts, role)?.access.round_trips;
    let producers = report
        .producers
        .iter()
        .filter_map(|process| trips_of(&process.name));
    let consumers = report
        .consumers
        .iter()
        .filter_map(|process| trips_of(&process.name));
    let producer_us = producers.map(|trips| trips.producer_us).min()?;
    let consumer_us = consumers.map(|trips| trips.consumer_us).min()?;
    Some(producer_us + consumer_us)
}

/// The time that s3mq took on the processors of `cpu`. Workers that share these processors are
/// summed up, so that they don't take each other for other programs.
fn our_cpu_seconds(report: &StepReport, hosts: &[HostFacts], cpu: &CpuUsage) -> f64 {
    let mut seconds = 0.0;
    for usage in hosts.iter().filter_map(|host| host.cpu.as_ref()) {
        if cpu.covers(usage) {
            seconds += usage.own_seconds;
        }
    }
    let ran_here = |role: &str| {
        let usage = host_of(report, hosts, role).and_then(|host| host.cpu.as_ref());
        usage.is_some_and(|usage| cpu.covers(usage))
    };

    // The whole duration of a checkpoint counts as processor time. The producers share it evenly,
    // since a mark doesn't name its producer.
    let checkpoint_seconds: f64 = report.marks.iter().map(|mark| mark.seconds).sum();
    for producer in &report.producers {
        if ran_here(&producer.name) {
            seconds += producer.account.summary.resources.cpu_seconds;
            seconds += checkpoint_seconds / report.producers.len() as f64;
        }
    }
    for consumer in &report.consumers {
        if ran_here(&consumer.name) {
            seconds += consumer.account.summary.resources.cpu_seconds;
        }
    }
    seconds
}

fn host_of<'a>(report: &StepReport, hosts: &'a [HostFacts], role: &str) -> Option<&'a HostFacts> {
    let worker = report.worker_of(role);
    hosts.iter().find(|host| host.worker.as_deref() == worker)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::nothing_measured;

    #[test]
    fn workers_of_one_machine_that_are_pinned_apart_have_loads_of_their_own() {
        let worker = |processor: usize, busy_share, own_seconds| HostFacts {
            worker: Some(format!("on-{processor}")),
            access: StoreAccess::default(),
            cpu: Some(CpuUsage {
                boot_id: "shared".to_owned(),
                processors: vec![processor],
                busy_share,
                available_seconds: 8.0,
                own_seconds,
            }),
        };
        let hosts = vec![worker(0, 1.0, 2.0), worker(1, 0.5, 4.0)];
        let mut report = nothing_measured();

        add_hosts(&mut report, RateHosts { hosts, fleet: None });

        let loads = report.workers.iter().flat_map(|worker| worker.machine_load);
        let shares: Vec<_> = loads
            .map(|load| (load.busy_share, load.others_share))
            .collect();
        assert_eq!(shares, [(1.0, 0.75), (0.5, 0.0)]);
    }
}
