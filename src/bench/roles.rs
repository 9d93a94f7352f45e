//! The processes of a rate's producers and consumers, and what each has reported so far.

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use futures::future::{join_all, select_all};
use tokio::time::Instant;

use super::deadlines::IdleTimeout;
use super::problem::{Problem, ended_early};
use crate::launch::{Worker, WorkerEvent};
use crate::measure::{Commit, Lateness};
use crate::model::bandwidth::{BandwidthLimit, ClientLimit, Direction, Transfers};
use crate::model::bill::{Loads, RoleLoads};
use crate::model::config::RunArgs;
use crate::model::events::{Consumed, Ended, Produced};
use crate::model::groups::{Assignment, received_by_all};
use crate::model::lease::{LeaseLoss, LostLease};
use crate::model::result::Process;
use crate::model::role::{Kind, Role, ready_timeout};
use crate::model::units::Rate;
use crate::model::workload::Arrival;
use crate::roles::Timeout;

/// The final report of a process.
pub(super) enum FinalReport {
    Produced(Box<Produced>),
    Consumed(Box<Consumed>),
}

/// A process that was started.
pub(super) struct RoleProcess {
    pub(super) worker: Box<dyn Worker>,
    pub(super) name: String,
    pub(super) has_ended: bool,
    pub(super) kind: Kind,
    /// The process's number within its role, from 1.
    pub(super) number: u16,
    /// The table that the process writes to or reads, and a consumer's group.
    pub(super) assignment: Assignment,
    pub(super) is_ready: bool,
    pub(super) idle: IdleTimeout,
    /// Messages handed over or delivered.
    pub(super) messages: u64,
    /// The last interval of the timeline that the process reported.
    pub(super) interval: Option<i64>,
    /// How long the store did not answer the process.
    pub(super) unanswered: Duration,
    /// A consumer's timeout for catching up, once the producers have ended, and then for ending.
    pub(super) drain: Option<Timeout>,
    /// Whether the process was asked to end: it had not caught up when the drain deadline passed,
    /// or soon after an interruption.
    pub(super) is_asked_to_end: bool,
    pub(super) lost_lease: Option<LeaseLoss>,
    /// How late a consumer's commits have come.
    pub(super) commits: Vec<Commit>,
    pub(super) loads: Option<Box<RoleLoads>>,
    pub(super) transfers: Transfers,
    pub(super) account: Option<FinalReport>,
}

impl RoleProcess {
    pub(super) fn new(worker: Box<dyn Worker>, role: &Role) -> Self {
        Self {
            worker,
            name: role.name(),
            has_ended: false,
            kind: role.kind,
            number: role.number,
            assignment: role.info.run.assignment_of(role.number),
            is_ready: false,
            idle: IdleTimeout::new(ready_timeout(&role.info)),
            messages: 0,
            interval: None,
            unanswered: Duration::ZERO,
            drain: None,
            is_asked_to_end: false,
            lost_lease: None,
            commits: Vec::new(),
            loads: None,
            transfers: Transfers::default(),
            account: None,
        }
    }

    /// When the process's timeout for catching up, or for ending, passes.
    pub(super) fn drain_ends(&self) -> Option<Instant> {
        self.drain.as_ref().map(|drain| drain.ends(self.unanswered))
    }

    /// Records the end of the process. Fails if it didn't end as expected.
    pub(super) fn ended(&mut self, status: ExitStatus) -> Result<(), Problem> {
        self.has_ended = true;
        match &self.account {
            _ if self.lost_lease.is_some() => Ok(()),
            Some(FinalReport::Produced(_)) if status.success() || self.is_asked_to_end => Ok(()),
            Some(FinalReport::Consumed(consumed)) => match consumed.summary.ended {
                Ended::Interrupted if !self.is_asked_to_end => Err(Problem::Interrupted),
                Ended::StillSending => Err(Problem::NotAlone),
                _ => Ok(()),
            },
            _ => Err(ended_early(status)),
        }
    }
}

/// All processes of a rate.
#[derive(Default)]
pub(super) struct Roles(pub(super) Vec<RoleProcess>);

impl Roles {
    pub(super) fn with_kind(&self, kind: Kind) -> impl Iterator<Item = &RoleProcess> {
        self.0.iter().filter(move |process| process.kind == kind)
    }

    /// The processes that have not ended.
    pub(super) fn running(&mut self) -> impl Iterator<Item = &mut RoleProcess> {
        self.0.iter_mut().filter(|process| !process.has_ended)
    }

    /// Whether producers were started, and all of them have ended.
    pub(super) fn have_sent(&self) -> bool {
        let mut producers = self.with_kind(Kind::Producer).peekable();
        producers.peek().is_some() && producers.all(|producer| producer.has_ended)
    }

    /// Whether all processes have ended.
    pub(super) fn have_ended(&self) -> bool {
        self.have_sent() && self.0.iter().all(|process| process.has_ended)
    }

    /// Waits for the next event, or the end, of a running process. Returns it with the index of the
    /// process. Cancel safe.
    pub(super) async fn next(&mut self) -> (usize, std::io::Result<WorkerEvent>) {
        let running = self
            .0
            .iter_mut()
            .enumerate()
            .filter(|(_, process)| !process.has_ended);
        let next = running
            .map(|(index, process)| Box::pin(async move { (index, process.worker.next().await) }));
        select_all(next).await.0
    }

    /// When the first timeout of a consumer for catching up, or for ending, passes.
    pub(super) fn drain_ends(&mut self) -> Option<Instant> {
        self.running()
            .filter_map(|process| process.drain_ends())
            .min()
    }

    /// The last interval that all running processes have reported.
    pub(super) fn reported_by_all(&self) -> Option<i64> {
        let running = self.0.iter().filter(|process| !process.has_ended);
        running.map(|process| process.interval).min().flatten()
    }

    /// The number of messages that every group has received.
    pub(super) fn received(&self) -> u64 {
        received_by_all(
            self.with_kind(Kind::Consumer)
                .map(|consumer| (consumer.assignment, consumer.messages)),
        )
    }

    /// The lateness of each table's commits for each group.
    pub(super) fn lateness(&self, run: &RunArgs) -> Vec<Lateness> {
        let new = || Lateness::new(run.commit.interval(), run.arrival() != Arrival::Uniform);
        let mut all = BTreeMap::new();
        for consumer in self.with_kind(Kind::Consumer) {
            let lateness = all.entry(consumer.assignment).or_insert_with(new);
            consumer
                .commits
                .iter()
                .for_each(|&commit| lateness.add(commit));
        }
        all.into_values().collect()
    }

    pub(super) fn lost_leases(&self) -> Vec<LostLease> {
        self.0
            .iter()
            .filter_map(|one| {
                Some(LostLease {
                    consumer: one.number,
                    loss: one.lost_lease?,
                })
            })
            .collect()
    }

    /// The requests a second of all processes, if they use a store.
    pub(super) fn loads(&self) -> Option<Loads> {
        let seconds = self.sending_seconds();
        self.summed_loads(|loads| loads.per_second(seconds))
    }

    /// Like `loads`, for each third of the run.
    pub(super) fn loads_in_thirds(&self) -> Option<[Loads; 3]> {
        let seconds = self.sending_seconds();
        let in_third = |third| self.summed_loads(|loads| loads.per_second_in(third, seconds));
        Some([in_third(0)?, in_third(1)?, in_third(2)?])
    }

    fn summed_loads(&self, part: impl Fn(&RoleLoads) -> Loads) -> Option<Loads> {
        let of_process = |process: &RoleProcess| process.loads.as_deref().map(&part);
        self.0.iter().map(of_process).sum()
    }

    /// How long the slowest producer was sending.
    fn sending_seconds(&self) -> f64 {
        let mut longest = 0.0_f64;
        for process in &self.0 {
            if let Some(FinalReport::Produced(produced)) = &process.account {
                longest = longest.max(produced.summary.sending_seconds);
            }
        }
        longest
    }

    /// The window that held a role back for much of its time, if any did.
    pub(super) fn window_limit(&self) -> Option<ClientLimit> {
        let is_held_back = |kind| {
            self.with_kind(kind)
                .any(|one| one.transfers.held_back_seconds > one.transfers.seconds / 3.0)
        };
        let windows = [
            (Kind::Producer, ClientLimit::UploadWindow),
            (Kind::Consumer, ClientLimit::DownloadWindow),
        ];
        windows
            .into_iter()
            .find_map(|(kind, limit)| is_held_back(kind).then_some(limit))
    }

    /// The transfers that were too slow for `rate`, the uploads first.
    pub(super) fn bandwidth_limits(&self, rate: Rate) -> Vec<BandwidthLimit> {
        let [up, down] = [Kind::Producer, Kind::Consumer]
            .map(|kind| Vec::from_iter(self.with_kind(kind).map(|one| one.transfers)));
        let sent = self.0.iter().filter_map(|process| match &process.account {
            Some(FinalReport::Produced(produced)) => Some(produced.summary.committed),
            _ => None,
        });
        let seconds = sent.sum::<u64>() as f64 / rate.per_second();
        let uploads = BandwidthLimit::find(Direction::Uploads, &up, seconds);
        let downloads = BandwidthLimit::find(Direction::Downloads, &down, seconds);
        uploads.into_iter().chain(downloads).collect()
    }

    /// Asks the running processes of a kind to end.
    pub(super) fn ask_to_end(&mut self, kind: Kind) {
        for process in self.running().filter(|process| process.kind == kind) {
            process.is_asked_to_end = true;
            process.worker.ask_to_end();
        }
    }

    /// Ends all processes that have not ended.
    pub(super) async fn end(self) {
        join_all(self.0.into_iter().map(|process| process.worker.end())).await;
    }

    /// The final reports of the producers and of the consumers.
    pub(super) fn accounts(self) -> (Vec<Process<Produced>>, Vec<Process<Consumed>>) {
        let (mut producers, mut consumers) = (Vec::new(), Vec::new());
        for RoleProcess {
            name,
            number,
            assignment: Assignment { table, .. },
            account,
            ..
        } in self.0
        {
            match account {
                Some(FinalReport::Produced(account)) => {
                    producers.push(Process {
                        name,
                        number,
                        table,
                        account: *account,
                    });
                }
                Some(FinalReport::Consumed(account)) => {
                    consumers.push(Process {
                        name,
                        number,
                        table,
                        account: *account,
                    });
                }
                None => {}
            }
        }
        (producers, consumers)
    }
}
