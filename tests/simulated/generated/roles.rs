//! Plays producers and consumers that are started by hand, and has the judge look at each.

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::path::Path;
use std::time::Duration;

use futures::future::{join, join_all};
use s3mq_clock::wall_us;
use tokio::time::{sleep, timeout};

use super::evidence::{RawOutput, Reported, Table};
use super::judge;
use super::scenario::{Roles, Scenario};
use crate::support::common::TestStore;
use crate::support::harness::Finished;

const TABLE: &str = "t";

/// Returns what is wrong with the results of the roles.
pub(super) async fn play(scenario: &Scenario, roles: &Roles) -> Vec<String> {
    let workload = &scenario.workload;
    let directory = tempfile::tempdir().unwrap();
    let player = Player {
        scenario,
        roles,
        store_started_us: wall_us(),
        store: scenario.store.start(workload).await,
        results: directory.path(),
    };
    let producers_started_us = wall_us() + (1e6 * roles.producers_start) as i64;
    let producers = join_all((1..=workload.producers).map(|number| player.producer(number)));
    let consumers = join_all((0..roles.consumer_starts.len()).map(|index| player.consumer(index)));
    let (producers, consumers) = join(producers, consumers).await;

    let mut objections = Vec::new();
    for role in producers.iter().chain(consumers.iter().flatten()) {
        if !role.status.success() {
            objections.push(format!("{} fails: {}", role.command, role.stderr));
        }
    }
    if !objections.is_empty() {
        return objections;
    }
    let table = Table::read(&player.store, TABLE).await;
    let produced: Vec<_> = producers
        .iter()
        .map(|producer| Reported {
            json: producer.event("produced"),
        })
        .collect();
    objections.extend(judge::producers_by_hand(workload, &produced, &table).err());

    objections.extend(player.judge_consumers(&consumers, &table, producers_started_us));
    objections
}

struct Player<'a> {
    scenario: &'a Scenario,
    roles: &'a Roles,
    store: TestStore,
    store_started_us: i64,
    results: &'a Path,
}

impl Player<'_> {
    /// Waits for so many seconds, and then for the end of any restart of the store.
    async fn wait_until(&self, seconds: f64) {
        sleep(Duration::from_secs_f64(seconds)).await;
        self.scenario
            .store
            .await_restart(self.store_started_us)
            .await;
    }

    async fn producer(&self, number: u32) -> Finished {
        let workload = &self.scenario.workload;
        self.wait_until(self.roles.producers_start).await;
        let command = format!(
            "producer --lake-path {TABLE} --rate {} --duration {}s {} --producer-id {number} \
             --schedule-share {number}/{}",
            workload.rate,
            workload.seconds,
            workload.sending_options(),
            workload.producers
        );
        self.store.run(&command).await
    }

    /// Runs a consumer to its end; `None` if it is killed before that.
    async fn consumer(&self, index: usize) -> Option<Finished> {
        let workload = &self.scenario.workload;
        let start = self.roles.consumer_starts[index];
        self.wait_until(start).await;
        let files = self.results.join(index.to_string());
        let files = files.display();
        let command = format!(
            "consumer --start earliest --lake-path {TABLE} --commit-interval {}s --producers {} {} {} \
             --warmup-seconds {} --output-path {files}.csv --raw-output-path {files}.raw.csv",
            workload.interval,
            workload.producers,
            workload.subscription_options(),
            self.scenario.store.handler_option(workload),
            self.roles.warmup_seconds
        );
        let running = self.store.run(&command);
        match self.roles.kill_at {
            Some(kill_at) if index == 0 => {
                let life = Duration::from_secs_f64(kill_at - start);
                timeout(life, running).await.ok()
            }
            _ => Some(running.await),
        }
    }

    /// Returns what is wrong with the results of the consumers. A killed consumer is `None`.
    fn judge_consumers(
        &self,
        consumers: &[Option<Finished>],
        table: &Table,
        producers_started_us: i64,
    ) -> Vec<String> {
        let mut objections = Vec::new();
        let mut delivered = BTreeSet::new();
        for (index, consumer) in consumers.iter().enumerate() {
            let raw = self.raw_output(index);
            delivered.extend(raw.first_deliveries.iter().map(|delivery| delivery.due_us));
            delivered.extend(&raw.redelivered_due_us);
            let Some(consumer) = consumer else { continue };
            let by_hand = judge::ConsumerByHand {
                reported: Reported {
                    json: consumer.event("consumed"),
                },
                csv: read_to_string(self.results.join(format!("{index}.csv"))).unwrap(),
                delivered: raw.first_deliveries,
                run_start_us: producers_started_us..=self.latest_start_us(table),
                warmup_seconds: self.roles.warmup_seconds,
            };
            objections.extend(judge::consumer_by_hand(&by_hand).err());
        }
        if !table.due_us.iter().all(|due| delivered.contains(due)) {
            objections.push("a message was not delivered".to_owned());
        }
        objections
    }

    fn raw_output(&self, index: usize) -> RawOutput {
        let whole = self.results.join(format!("{index}.raw.csv"));
        if whole.exists() {
            RawOutput::read(&whole)
        } else {
            RawOutput::read(&whole.with_extension("csv.partial"))
        }
    }

    /// The latest time at which a consumer may take the run to have begun. It may go by the first
    /// message of any producer, and each producer begins once it has opened the table.
    fn latest_start_us(&self, table: &Table) -> i64 {
        let workload = &self.scenario.workload;
        if workload.producers == 1 {
            return table.due_us[0];
        }
        let first_round_end_us = table.due_us[workload.producers as usize - 1];
        let opening_us = 20_000 * i64::from(self.scenario.store.latency_ms);
        first_round_end_us + opening_us + (1e6 * workload.interval) as i64
    }
}
