//! How the leader compares the clocks of a fleet.
//!
//! The writer's round trip is a part of every bound. So the worker that is nearest to the store
//! writes the beacons, and the leader only reads. The leader's distance then blurs only its own
//! offset, which is the same for all workers and cancels out of each latency.

use std::collections::BTreeMap;

use futures::TryStreamExt;
use futures::stream::FuturesUnordered;

use super::RunPrefix;
use super::clocks::{self, Beacon, BeaconWrites, ClockSync, Probe};
use super::member::Member;
use super::protocol::Order;
use crate::base::exit::Failure;
use crate::results::hosts::RoundTrips;
use s3mq_clock::Anchor;

/// The maximum number of attempts to compare clocks. An attempt may read stale counts, because a
/// write that timed out may reach the store after later writes.
const CLOCK_ATTEMPTS: usize = 3;

pub(super) struct ClockComparison {
    pub(super) leader: ClockSync,
    pub(super) workers: Vec<ClockSync>,
}

impl ClockComparison {
    /// Compares the clocks of `members` and the leader's `clock`.
    pub(super) async fn measure(
        run: &RunPrefix,
        members: &[&Member],
        clock: &Anchor,
    ) -> Result<Self, Failure> {
        let mut stale_host = String::new();
        for _ in 0..CLOCK_ATTEMPTS {
            let probes = FleetProbes::take(run, members, clock).await?;
            match probes.compare(members) {
                Ok(comparison) => return Ok(comparison),
                Err(host) => stale_host = host,
            }
        }
        Err(Failure::runtime(format!(
            "cannot compare clocks with {stale_host}: it reads stale objects; is a cache in front \
             of the store?"
        )))
    }

    /// How far each worker's clock is taken to be ahead of the leader's. Clocks that may all agree
    /// aren't corrected against each other, because NTP is more exact than these bounds.
    pub(super) fn offsets_us(&self) -> Vec<i64> {
        let workers_agree = self.workers.iter().all(ClockSync::may_be_exact);
        if workers_agree && self.leader.may_be_exact() {
            return vec![0; self.workers.len()];
        }

        let mut offsets_us = Vec::new();
        for worker in &self.workers {
            let worker_us = if workers_agree { 0 } else { worker.middle_us() };
            offsets_us.push(worker_us - self.leader.middle_us());
        }
        offsets_us
    }
}

/// One host's timed reads of a beacon.
struct BeaconReads {
    beacon: Beacon,
    probes: Vec<Probe>,
}

/// The timed requests of all hosts in one attempt.
struct FleetProbes {
    writes: Vec<BeaconWrites>,
    leader: BeaconReads,
    workers: Vec<BeaconReads>,
}

impl FleetProbes {
    async fn take(run: &RunPrefix, members: &[&Member], clock: &Anchor) -> Result<Self, Failure> {
        let nearest = members.iter().min_by_key(|member| {
            member
                .hello
                .access
                .round_trips
                .map_or(u64::MAX, RoundTrips::total_us)
        });
        let writer = nearest.ok_or_else(|| Failure::runtime("no worker has a role"))?;
        let beacon_count = clocks::beacon_count(members.len());
        let beacons: Vec<_> = (0..beacon_count).map(|_| Beacon::new(run)).collect();
        writer.send(Order::StartBeacons(beacons.clone()));

        let pause = clocks::read_pause(members.len());
        // The answers are taken in any order. Otherwise, the failure of the writer would be hidden
        // by the workers that wait for its beacons.
        let workers_reading = FuturesUnordered::new();
        for (index, member) in members.iter().enumerate() {
            let beacon = beacons[index * beacon_count / members.len()];
            workers_reading.push(async move {
                let probes = member
                    .ask(Order::ReadBeacon { beacon, pause })
                    .await?
                    .probes;
                Ok((index, BeaconReads { beacon, probes }))
            });
        }
        let beacon = beacons[0];
        let leader_reading = clocks::read(run, beacon, clock, pause);
        let workers_reading = workers_reading.try_collect::<BTreeMap<_, _>>();
        let (probes, workers) = tokio::try_join!(leader_reading, workers_reading)?;

        Ok(Self {
            writes: writer.ask(Order::FinishBeacons).await?.writes,
            leader: BeaconReads { beacon, probes },
            workers: workers.into_values().collect(),
        })
    }

    /// The error names the first host whose reads were stale.
    fn compare(&self, members: &[&Member]) -> Result<ClockComparison, String> {
        let mut workers = Vec::new();
        for (member, reads) in members.iter().zip(&self.workers) {
            let name = &member.hello.host.name;
            workers.push(self.sync(reads).ok_or_else(|| format!("worker {name}"))?);
        }
        let leader = self.sync(&self.leader).ok_or("the leader")?;
        Ok(ClockComparison { leader, workers })
    }

    fn sync(&self, reads: &BeaconReads) -> Option<ClockSync> {
        let writes = self
            .writes
            .iter()
            .find(|writes| writes.beacon == reads.beacon)?;
        ClockSync::new(reads.beacon, &writes.probes, reads.probes.clone())
    }
}
