//! The launcher that spreads the roles of each rate over the workers of a run.

use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use tokio_util::sync::CancellationToken;

use super::clocks::{self, Beacon, ClockSync, Probe};
use super::join::Claim;
use super::member::Member;
use super::protocol::{FILES, Order, files_of};
use super::results::{Published, TRANSFERS};
use super::run::PAYLOAD;
use super::{POLL, Run, locked};
use crate::exit::{Failure, interrupted};
use crate::launch::{Launcher, Worker};
use crate::model::fleet::{FleetArgs, FleetReport, HostReport, Side};
use crate::model::result::RunInfo;
use crate::model::role::{Kind, Role};
use crate::output::console::say;
use crate::output::partial_name;
use s3mq_clock::Anchor;
use s3mq_queue::storage::{Requests, Store};

pub(crate) struct Leader {
    run: Run,
    claim: Claim,
    members: Vec<Member>,
    /// Each member's share of the current rate.
    shares: Mutex<Vec<Share>>,
    /// The clock of the current rate.
    anchor: Mutex<Anchor>,
    /// The requests that workers have reported.
    requests: Mutex<Requests>,
    /// The requests of all hosts that earlier rates have recorded.
    recorded: Mutex<Requests>,
    published: tokio::sync::Mutex<Published>,
    /// The command that fetches what is published.
    report_command: Option<String>,
}

#[derive(Clone, Default)]
struct Share {
    roles: Vec<Role>,
    before: ClockSync,
    /// The offset by which the member's times are corrected.
    offset_us: i64,
}

impl Leader {
    /// Takes the lead of a run, and waits for its workers. All requests of `store` count as
    /// coordination.
    pub(crate) async fn assemble(
        store: Store,
        args: &FleetArgs,
        info: &RunInfo,
        payload: Option<&Path>,
        has_kafka: bool,
        stop: &CancellationToken,
    ) -> Result<Self, Failure> {
        let (Some(place), Some(workers)) = (&args.run, args.workers) else {
            return Err(Failure::usage("--run and --workers go together"));
        };
        let kafka = if has_kafka {
            " --kafka-bootstrap HOST:PORT"
        } else {
            ""
        };
        say(&format!(
            "waiting for {workers} worker(s); start each with: s3mq worker --run {place}{kafka}"
        ));
        store.probe_key_lock(&place.prefix);
        let timeout = args.join_timeout_seconds.as_duration();
        let leader = Self::gather_workers(
            Run::new(store, &place.prefix),
            &info.version,
            workers.into(),
            timeout,
            payload,
            stop,
        )
        .await?;
        if has_kafka {
            leader.require_kafka().await
        } else {
            Ok(leader)
        }
    }

    pub(super) async fn gather_workers(
        run: Run,
        build: &str,
        workers: usize,
        timeout: Duration,
        payload: Option<&Path>,
        stop: &CancellationToken,
    ) -> Result<Self, Failure> {
        let mut leader = Self {
            claim: stop
                .run_until_cancelled(Claim::take(&run, build))
                .await
                .ok_or_else(interrupted)??,
            run,
            members: Vec::new(),
            shares: Mutex::new(vec![Share::default(); workers]),
            anchor: Mutex::new(Anchor::now()),
            requests: Mutex::default(),
            recorded: Mutex::default(),
            published: Default::default(),
            report_command: None,
        };
        let gathered = stop
            .run_until_cancelled(leader.gather(workers, timeout, payload))
            .await;
        if let Err(failure) = gathered.unwrap_or_else(|| Err(interrupted())) {
            Box::new(leader).end().await;
            return Err(failure);
        }
        Ok(leader)
    }

    /// Makes the leader print this command at its end. It fetches the report, since a Pod's files
    /// are deleted with the Pod.
    pub(crate) fn reported_by(self, command: String) -> Self {
        Self {
            report_command: Some(command),
            ..self
        }
    }

    /// Ends the run if a worker has no address of Kafka, which would otherwise show only at its
    /// first role.
    pub(super) async fn require_kafka(self) -> Result<Self, Failure> {
        let Some(member) = self.members.iter().find(|member| !member.hello.has_kafka) else {
            return Ok(self);
        };
        let failure = Failure::usage(format!(
            "worker {} has no address of Kafka; give each worker --kafka-bootstrap, and choose another --run",
            member.hello.host.name
        ));
        Box::new(self).end().await;
        Err(failure)
    }

    async fn gather(
        &mut self,
        workers: usize,
        timeout: Duration,
        payload: Option<&Path>,
    ) -> Result<(), Failure> {
        let hellos = self.claim.gather(workers, timeout).await?;
        self.members = hellos
            .into_iter()
            .map(|hello| Member::new(&self.run, hello))
            .collect();
        if let Some(payload) = payload {
            self.run.upload(payload, PAYLOAD).await?;
            let producers = self
                .members
                .iter()
                .filter(|member| member.hello.takes(Side::Producer));
            try_join_all(producers.map(|member| self.ask(member, Order::FetchPayload))).await?;
        }
        Ok(())
    }

    async fn ask(&self, member: &Member, order: Order) -> Result<Vec<Probe>, Failure> {
        let answer = member.ask(order).await?;
        locked(&self.requests).add(&answer.requests);
        Ok(answer.probes)
    }

    /// Compares the clock of each of `members` with the rate's.
    async fn read_clocks(&self, members: &[&Member]) -> Result<Vec<ClockSync>, Failure> {
        let group = members
            .len()
            .div_ceil(clocks::beacons(members.len()).max(1))
            .max(1);
        let pause = clocks::read_pause(members.len());
        Ok(try_join_all(
            members
                .chunks(group)
                .map(|group| self.read_beacon(group, pause)),
        )
        .await?
        .concat())
    }

    async fn read_beacon(
        &self,
        group: &[&Member],
        pause: Duration,
    ) -> Result<Vec<ClockSync>, Failure> {
        let (anchor, mut stale) = (locked(&self.anchor).clone(), "");
        // A write that timed out may land after later ones.
        for _ in 0..3 {
            let beacon = Beacon::new(&self.run);
            let reading = try_join_all(
                group
                    .iter()
                    .map(|member| self.ask(member, Order::ReadBeacon { beacon, pause })),
            );
            let (writes, reads) = clocks::write_during(&self.run, beacon, &anchor, reading).await?;
            let readings: Vec<_> = reads
                .into_iter()
                .map_while(|reads| ClockSync::new(beacon, &writes, reads))
                .collect();
            let Some(member) = group.get(readings.len()) else {
                return Ok(readings);
            };
            stale = &member.hello.host.name;
        }
        Err(Failure::runtime(format!(
            "cannot compare clocks with worker {stale}: it reads stale objects; is a cache in front of the store?"
        )))
    }

    /// Fetches the consumers' files, marked as partial like local ones. This happens only after the
    /// rate, so that no consumer shares the store with an upload.
    async fn collect_files(&self, members: &[&Member], shares: &[Share]) -> Result<(), Failure> {
        try_join_all(
            members
                .iter()
                .map(|member| self.ask(member, Order::SendFiles)),
        )
        .await?;
        let files: Vec<_> = shares
            .iter()
            .flat_map(|share| &share.roles)
            .flat_map(files_of)
            .collect();
        if let Some(directory) = files.first().and_then(|(_, path)| path.parent()) {
            self.published
                .lock()
                .await
                .directories
                .insert(directory.to_owned());
        }
        let downloads = stream::iter(files).map(|(name, path)| async move {
            self.run.download(&name, &partial_name(&path)).await
        });
        downloads
            .buffer_unordered(TRANSFERS)
            .try_collect::<()>()
            .await?;
        self.run.empty(FILES).await.map(drop)
    }

    fn unrecorded_requests(&self) -> Requests {
        let mut all = self.run.bucket.requests();
        all.add(&locked(&self.requests));
        all.since(&std::mem::replace(&mut locked(&self.recorded), all.clone()))
    }
}

#[async_trait]
impl Launcher for Leader {
    fn start(&self, role: &Role) -> io::Result<Box<dyn Worker>> {
        let side = if role.kind == Kind::Consumer {
            Side::Consumer
        } else {
            Side::Producer
        };
        let mut shares = locked(&self.shares);
        // Producers are dealt one worker further than consumers, so that messages cross hosts.
        let (count, first) = (
            shares.len(),
            usize::from(role.number) - usize::from(side == Side::Consumer),
        );
        let index = ((first..first + count).map(|index| index % count))
            .filter(|&index| self.members[index].hello.takes(side))
            .min_by_key(|&index| {
                let roles = &shares[index].roles;
                let has_peer = roles
                    .iter()
                    .any(|other| other.kind != role.kind && other.table() == role.table());
                // Prefer workers that take only this side, so that the rest stay free for the other
                // side.
                (
                    roles.len(),
                    self.members[index].hello.only.is_none(),
                    has_peer,
                )
            })
            .ok_or_else(|| io::Error::other("no worker takes this kind of role"))?;
        let (member, share) = (&self.members[index], &mut shares[index]);
        if role.kind != Kind::Preload {
            share.roles.push(role.clone());
        }
        member.start(role, share.offset_us)
    }

    async fn begin_rate(&self, anchor: &Anchor) -> Result<(), Failure> {
        *locked(&self.anchor) = anchor.clone();
        let readings = self.read_clocks(&Vec::from_iter(&self.members)).await?;
        // NTP is more exact than these bounds, so clocks that may all be right are left alone.
        let agree = readings
            .iter()
            .all(|reading| (reading.bounds.min_us..=reading.bounds.max_us).contains(&0));
        let share = |before: ClockSync| Share {
            roles: Vec::new(),
            offset_us: if agree { 0 } else { before.middle_us() },
            before,
        };
        *locked(&self.shares) = readings.into_iter().map(share).collect();
        Ok(())
    }

    fn start_lead(&self) -> Duration {
        // An order may wait for a write and a read that are under way, and then takes one of each.
        let slowest = locked(&self.shares)
            .iter()
            .map(|share| share.before.slowest_read())
            .max();
        4 * (POLL + slowest.unwrap_or_default().min(Duration::from_secs(5)))
    }

    async fn end_rate(&self) -> Result<Option<FleetReport>, Failure> {
        let shares = locked(&self.shares).clone();
        let (members, shares): (Vec<_>, Vec<_>) = self
            .members
            .iter()
            .zip(shares)
            .filter(|(_, share)| !share.roles.is_empty())
            .unzip();
        let after = self.read_clocks(&members).await?;
        self.collect_files(&members, &shares).await?;
        let hosts = members
            .iter()
            .zip(&shares)
            .zip(&after)
            .map(|((member, share), after)| HostReport {
                host: member.hello.host.clone(),
                roles: share.roles.iter().map(Role::name).collect(),
                offset_us: share.offset_us,
                offset_before: share.before.bounds,
                offset_after: after.bounds,
            });
        Ok(Some(FleetReport {
            hosts: hosts.collect(),
            requests: self.unrecorded_requests(),
            uncertainty_us: uncertainty_us(&shares, &after),
        }))
    }

    async fn publish(&self, output_dir: &Path) -> Result<(), Failure> {
        self.claim.check().await?;
        self.published
            .lock()
            .await
            .update(&self.run, output_dir)
            .await
    }

    async fn end(self: Box<Self>) {
        join_all(self.members.into_iter().map(Member::dismiss)).await;
        self.claim.release().await;
        if let Some(command) = &self.report_command
            && !self.published.lock().await.is_empty()
        {
            say(&format!(
                "to fetch the report, with the store's keys:\n    {command}"
            ));
        }
    }
}

/// The worst error of the correction between the hosts of a producer and of a consumer of its
/// table, before or after the rate. Clocks that drift steadily have no worse one in between.
fn uncertainty_us(shares: &[Share], after: &[ClockSync]) -> u64 {
    let hosts_and_tables = |kind| -> Vec<_> {
        let roles = shares
            .iter()
            .enumerate()
            .flat_map(|(host, share)| share.roles.iter().map(move |role| (host, role)));
        roles
            .filter(|(_, role)| role.kind == kind)
            .map(|(host, role)| (host, role.table()))
            .collect()
    };
    let (consumers, mut worst_us) = (hosts_and_tables(Kind::Consumer), 0);
    for (from, table) in hosts_and_tables(Kind::Producer) {
        for &(to, _) in consumers
            .iter()
            .filter(|&&(to, read)| read == table && to != from)
        {
            let (producer, consumer) = (&shares[from].before, &shares[to].before);
            let ahead_us = shares[from].offset_us - shares[to].offset_us;
            worst_us = worst_us
                .max(producer.max_error_us(consumer, ahead_us))
                .max(after[from].max_error_us(&after[to], ahead_us));
        }
    }
    worst_us
}
