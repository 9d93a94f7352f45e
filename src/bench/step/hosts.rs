//! Adds the load and the round trips of the hosts to a step's report.

use std::collections::HashMap;

use crate::model::hosts::{HostFacts, RateHosts, RoundTrips, StoreAccess, WorkerReport};
use crate::model::result::StepReport;
use crate::system::machine::CpuUsage;

pub(super) fn add_hosts(report: &mut StepReport, measured: RateHosts) {
    let RateHosts { hosts, fleet } = measured;
    report.fleet = fleet;
    if report.has_store() {
        report.round_trips_us = best_round_trips_us(report, &hosts);
    }

    let our_seconds = our_cpu_seconds(report, &hosts);
    for host in &hosts {
        let machine_load = host
            .cpu
            .as_ref()
            .map(|cpu| longest_usage(&hosts, cpu).load(our_seconds[&cpu.boot_id]));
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

/// The longest measurement of the machine of `cpu`, which covers the roles of all its workers.
fn longest_usage<'a>(hosts: &'a [HostFacts], cpu: &'a CpuUsage) -> &'a CpuUsage {
    let usages = hosts.iter().filter_map(|host| host.cpu.as_ref());
    usages
        .filter(|other| other.boot_id == cpu.boot_id)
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

/// The processor time of s3mq on each machine, by its boot id. Workers that share a machine are
/// summed up, so that they don't take each other for other programs.
fn our_cpu_seconds(report: &StepReport, hosts: &[HostFacts]) -> HashMap<String, f64> {
    let mut seconds_by_machine = HashMap::new();
    for cpu in hosts.iter().filter_map(|host| host.cpu.as_ref()) {
        *seconds_by_machine.entry(cpu.boot_id.clone()).or_default() += cpu.own_seconds;
    }
    let mut add = |role: &str, seconds: f64| {
        if let Some(host) = host_of(report, hosts, role)
            && let Some(cpu) = &host.cpu
        {
            *seconds_by_machine.entry(cpu.boot_id.clone()).or_default() += seconds;
        }
    };

    // The whole duration of a checkpoint counts as processor time. The producers share it evenly,
    // since a mark doesn't name its producer.
    let checkpoint_seconds: f64 = report.marks.iter().map(|mark| mark.seconds).sum();
    for producer in &report.producers {
        add(
            &producer.name,
            producer.account.summary.resources.cpu_seconds,
        );
        add(
            &producer.name,
            checkpoint_seconds / report.producers.len() as f64,
        );
    }
    for consumer in &report.consumers {
        add(
            &consumer.name,
            consumer.account.summary.resources.cpu_seconds,
        );
    }
    seconds_by_machine
}

fn host_of<'a>(report: &StepReport, hosts: &'a [HostFacts], role: &str) -> Option<&'a HostFacts> {
    let worker = report.worker_of(role);
    hosts.iter().find(|host| host.worker.as_deref() == worker)
}
