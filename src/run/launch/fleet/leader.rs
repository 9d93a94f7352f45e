//! The launcher that spreads the roles of each rate over the workers of a run.

use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use tokio_util::sync::CancellationToken;

use super::claim::Claim;
use super::clock_comparison::ClockComparison;
use super::clocks::ClockSync;
use super::member::Member;
use super::protocol::{FILES, Order, RoleFile, files_of};
use super::results::{Published, TRANSFERS};
use super::run::PAYLOAD;
use super::{POLL, RunPrefix, locked};
use crate::base::exit::{Failure, interrupted};
use crate::console::advice::{on_same_store, quoted};
use crate::console::terminal::print_verbatim;
use crate::results::files::partial_name;
use crate::results::fleet::{FleetArgs, FleetReport, HostReport, Side};
use crate::results::hosts::{HostFacts, RateHosts, StoreAccess};
use crate::results::record::Record;
use crate::run::launch::{Launcher, Worker};
use crate::spec::TransportKind;
use crate::spec::info::{RunInfo, WorkerSettings};
use crate::spec::role::{Kind, Role};
use crate::spec::variant::distinct;
use s3mq_clock::Anchor;
use s3mq_queue::storage::{Requests, Store};

pub(crate) struct Leader {
    run: RunPrefix,
    claim: Claim,
    members: Vec<Member>,
    /// Each member's share of the current rate.
    shares: Mutex<Vec<Share>>,
    /// The clock of the current rate.
    anchor: Mutex<Anchor>,
    /// The comparison of that clock before the rate.
    clock_before: Mutex<ClockSync>,
    /// The requests, summed over all hosts, that the reports of earlier rates already include.
    recorded_requests: Mutex<Requests>,
    published: tokio::sync::Mutex<Published>,
    /// The command that fetches what is published.
    report_command: Option<String>,
}

/// One member's part in a rate.
#[derive(Clone, Default)]
struct Share {
    roles: Vec<Role>,
    /// The comparison of the member's clock before the rate.
    clock_before: ClockSync,
    /// The offset by which the member's times are corrected.
    offset_us: i64,
}

/// The cost of giving a role to a member. The member with the lowest cost gets the role. The fields
/// are compared in the order of their declaration.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PlacementCost {
    roles: usize,
    /// Whether the member can run both producers and consumers. Such a member is best kept free for
    /// the roles that a restricted member can't run.
    takes_both_sides: bool,
    /// Whether the member would run both a producer and a consumer. This is avoided, because their
    /// messages would not cross hosts.
    has_peer: bool,
}

impl PlacementCost {
    fn new(role: &Role, member: &Member, share: &Share) -> Self {
        Self {
            roles: share.roles.len(),
            takes_both_sides: member.hello.only.is_none(),
            has_peer: share.roles.iter().any(|other| other.kind != role.kind),
        }
    }
}

impl Leader {
    /// Becomes the leader of a run, and waits for its workers to join.
    ///
    /// Every request through `store` is reported as the fleet's coordination overhead, separately
    /// from the queue's requests.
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
        let worker = format!("s3mq worker --run {}", quoted(&place.to_string()));
        let kafka = if has_kafka {
            " --kafka-bootstrap HOST:PORT"
        } else {
            ""
        };
        print_verbatim(&format!(
            "waiting for {workers} worker(s); start each with: {}{kafka}",
            on_same_store(&worker, &[])
        ));

        store.probe_key_lock(&place.prefix);
        let timeout = args.join_timeout_seconds.as_duration();
        let leader = Self::gather_workers(
            RunPrefix::new(store, &place.prefix),
            &info.origin.version,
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

    /// Claims the run and admits its workers. If admitting fails, the run is ended.
    pub(super) async fn gather_workers(
        run: RunPrefix,
        build: &str,
        workers: usize,
        timeout: Duration,
        payload: Option<&Path>,
        stop: &CancellationToken,
    ) -> Result<Self, Failure> {
        let Some(claim) = stop.run_until_cancelled(Claim::take(&run, build)).await else {
            return Err(interrupted());
        };
        let mut leader = Self {
            claim: claim?,
            run,
            members: Vec::new(),
            shares: Mutex::new(vec![Share::default(); workers]),
            anchor: Mutex::new(Anchor::now()),
            clock_before: Mutex::default(),
            recorded_requests: Mutex::default(),
            published: Default::default(),
            report_command: None,
        };

        let gathered = stop
            .run_until_cancelled(leader.admit_members(workers, timeout, payload))
            .await;
        if let Err(failure) = gathered.unwrap_or_else(|| Err(interrupted())) {
            Box::new(leader).end().await;
            return Err(failure);
        }
        Ok(leader)
    }

    /// Sets the command for fetching the report, which the leader prints when it ends. Users need
    /// the command on Kubernetes, where a Pod's files are deleted with the Pod.
    pub(crate) fn reported_by(self, command: String) -> Self {
        Self {
            report_command: Some(command),
            ..self
        }
    }

    /// Ends the run if a worker was given no Kafka address. Without this check, the mistake would
    /// only be noticed when the worker starts its first role.
    pub(super) async fn require_kafka(self) -> Result<Self, Failure> {
        let Some(member) = self
            .members
            .iter()
            .find(|member| member.hello.kafka.is_none())
        else {
            return Ok(self);
        };
        let failure = Failure::usage(format!(
            "worker {} has no address of Kafka; give each worker --kafka-bootstrap, and choose \
             another --run",
            member.hello.host.name
        ));
        Box::new(self).end().await;
        Err(failure)
    }

    /// Waits for the workers, opens a link to each, and has the producers fetch the payload file.
    async fn admit_members(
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
            try_join_all(producers.map(|member| member.ask(Order::FetchPayload))).await?;
        }
        Ok(())
    }

    /// Downloads the consumers' files, and marks them as partial, as a local consumer would.
    async fn collect_files(&self, shares: &[Share]) -> Result<(), Failure> {
        let files: Vec<_> = shares
            .iter()
            .flat_map(|share| &share.roles)
            .flat_map(files_of)
            .collect();

        let downloads = stream::iter(files).map(|RoleFile { name, path }| async move {
            self.run.download(&name, &partial_name(&path)).await
        });
        downloads
            .buffer_unordered(TRANSFERS)
            .try_collect::<()>()
            .await?;
        self.run.delete_directory(FILES).await?;
        Ok(())
    }

    /// Returns the requests of all hosts since the previous call.
    fn take_unrecorded_requests(&self) -> Requests {
        let mut total = self.run.bucket.requests();
        for member in &self.members {
            total.add(&member.requests());
        }

        let mut recorded = locked(&self.recorded_requests);
        let unrecorded = total.since(&recorded);
        *recorded = total;
        unrecorded
    }

    /// The index of the member that should run `role`; `None` if no member takes its side.
    fn choose_member(&self, role: &Role, shares: &[Share]) -> Option<usize> {
        let side = if role.kind == Kind::Consumer {
            Side::Consumer
        } else {
            Side::Producer
        };

        // Among members of equal cost, consumer 1 prefers the first member, consumer 2 the second,
        // and so on. Producers begin with the second member, so that messages cross hosts.
        let preferred = match side {
            Side::Consumer => usize::from(role.number) - 1,
            Side::Producer => usize::from(role.number),
        };

        let mut candidates = Vec::new();
        for step in 0..shares.len() {
            let index = (preferred + step) % shares.len();
            if self.members[index].hello.takes(side) {
                candidates.push(index);
            }
        }
        // `min_by_key` returns the first of equal candidates.
        candidates
            .into_iter()
            .min_by_key(|&index| PlacementCost::new(role, &self.members[index], &shares[index]))
    }
}

#[async_trait]
impl Launcher for Leader {
    fn start(&self, role: &Role) -> io::Result<Box<dyn Worker>> {
        let mut shares = locked(&self.shares);
        let Some(index) = self.choose_member(role, &shares) else {
            return Err(io::Error::other("no worker takes this kind of role"));
        };
        let share = &mut shares[index];
        if role.kind != Kind::Preload {
            share.roles.push(role.clone());
        }
        self.members[index].start(role, share.offset_us)
    }

    async fn begin_rate(&self, anchor: &Anchor) -> Result<(), Failure> {
        *locked(&self.anchor) = anchor.clone();
        let members: Vec<_> = self.members.iter().collect();
        let clocks = ClockComparison::measure(&self.run, &members, anchor).await?;

        let mut shares = Vec::new();
        for (offset_us, clock_before) in clocks.offsets_us().into_iter().zip(clocks.workers) {
            shares.push(Share {
                roles: Vec::new(),
                clock_before,
                offset_us,
            });
        }
        *locked(&self.shares) = shares;
        *locked(&self.clock_before) = clocks.leader;
        Ok(())
    }

    fn start_lead(&self) -> Duration {
        let own_read = locked(&self.clock_before).slowest_read();
        let slowest_read = locked(&self.shares)
            .iter()
            .map(|share| share.clock_before.slowest_read())
            .fold(own_read, Duration::max);
        let request_time = slowest_read.min(Duration::from_secs(5));

        // The start time may take four requests to reach a worker: a write and a read that are
        // already in flight, and then the write and the read that carry it.
        4 * (POLL + request_time)
    }

    async fn end_rate(&self) -> Result<RateHosts, Failure> {
        let all_shares = locked(&self.shares).clone();
        let mut members = Vec::new();
        let mut shares = Vec::new();
        for (member, share) in self.members.iter().zip(all_shares) {
            if !share.roles.is_empty() {
                members.push(member);
                shares.push(share);
            }
        }

        let anchor = locked(&self.anchor).clone();
        let after = ClockComparison::measure(&self.run, &members, &anchor).await?;
        // The files are sent only now, so that they don't compete with the consumers for the store.
        let answers =
            try_join_all(members.iter().map(|member| member.ask(Order::SendFiles))).await?;
        self.collect_files(&shares).await?;

        let mut hosts = Vec::new();
        let mut fleet = FleetReport {
            hosts: Vec::new(),
            requests: self.take_unrecorded_requests(),
            uncertainty_us: uncertainty_us(&shares, &after.workers),
        };
        for (index, answer) in answers.into_iter().enumerate() {
            let hello = &members[index].hello;
            let share = &shares[index];
            hosts.push(HostFacts {
                worker: Some(hello.host.name.clone()),
                access: hello.access.clone(),
                cpu: answer.cpu,
            });
            fleet.hosts.push(HostReport {
                host: hello.host.clone(),
                roles: share.roles.iter().map(Role::name).collect(),
                offset_us: share.offset_us,
                offset_before: share
                    .clock_before
                    .bounds_against(&locked(&self.clock_before)),
                offset_after: after.workers[index].bounds_against(&after.leader),
            });
        }
        Ok(RateHosts {
            hosts,
            fleet: Some(fleet),
        })
    }

    fn store_access(&self) -> Vec<&StoreAccess> {
        let hellos = self.members.iter().map(|member| &member.hello);
        hellos
            .filter(|hello| hello.takes(Side::Producer))
            .map(|hello| &hello.access)
            .collect()
    }

    fn worker_settings(&self, transport: TransportKind) -> Option<WorkerSettings> {
        let hellos = || self.members.iter().map(|member| &member.hello);
        let stores = hellos().filter_map(|hello| match transport {
            TransportKind::Delta => Some(hello.access.description.clone()),
            TransportKind::Kafka => hello.kafka.clone(),
        });
        Some(WorkerSettings {
            machines: distinct(hellos().map(|hello| hello.host.machine.clone())),
            stores: stores.collect(),
        })
    }

    async fn publish(&self, output_dir: &Path, record: &Record) -> Result<(), Failure> {
        self.claim.check().await?;
        let mut published = self.published.lock().await;
        published.update(&self.run, output_dir, record).await
    }

    async fn end(self: Box<Self>) {
        join_all(self.members.into_iter().map(Member::dismiss)).await;
        self.claim.release().await;
        if let Some(command) = &self.report_command
            && self.published.lock().await.has_results()
        {
            print_verbatim(&format!(
                "to fetch the report, with the store's keys:\n    {command}"
            ));
        }
    }
}

/// The largest clock error that may remain, after correction, between the hosts of a producer and a
/// consumer. It is measured before and after the rate. If the clocks drift steadily, the error is
/// no larger during the rate.
fn uncertainty_us(shares: &[Share], clocks_after: &[ClockSync]) -> u64 {
    let consumers = hosts_with(shares, Kind::Consumer);
    let mut worst_us = 0;
    for producer in hosts_with(shares, Kind::Producer) {
        for &consumer in &consumers {
            if consumer == producer {
                continue;
            }
            let from = &shares[producer];
            let to = &shares[consumer];
            let ahead_us = from.offset_us - to.offset_us;
            let before_us = from.clock_before.max_error_us(&to.clock_before, ahead_us);
            let after_us = clocks_after[producer].max_error_us(&clocks_after[consumer], ahead_us);
            worst_us = worst_us.max(before_us).max(after_us);
        }
    }
    worst_us
}

/// The indexes of the shares that have a role of this kind.
fn hosts_with(shares: &[Share], kind: Kind) -> Vec<usize> {
    let mut hosts = Vec::new();
    for (host, share) in shares.iter().enumerate() {
        if share.roles.iter().any(|role| role.kind == kind) {
            hosts.push(host);
        }
    }
    hosts
}
