//! The processes of a rate's producers and consumers, and what each has reported so far.

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use futures::future::{join_all, select_all};
use tokio::time::Instant;

use super::deadlines::IdleTimeout;
use super::problem::Problem;
use crate::base::measure::{Commit, Lateness};
use crate::base::units::{Rate, grouped};
use crate::console::process::child::ChildEvent;
use crate::results::bandwidth::{BandwidthLimit, ClientLimit, Direction, Transfers};
use crate::results::cost::bill::{Loads, RoleLoads};
use crate::results::events::{Consumed, Ended, Produced, ProducerSummary};
use crate::results::groups::received_by_all;
use crate::results::lease::{LeaseLoss, LostLease};
use crate::results::result::Process;
use crate::run::launch::Worker;
use crate::run::roles::Timeout;
use crate::spec::RunSpec;
use crate::spec::role::{Instruction, Kind, Role, ready_timeout};

/// The final report of a process.
pub(super) enum FinalReport {
    Produced(Box<Produced>),
    Consumed(Box<Consumed>),
}

/// The final reports of all processes that have given one.
#[derive(Default)]
pub(super) struct FinalReports {
    pub(super) producers: Vec<Process<Produced>>,
    pub(super) consumers: Vec<Process<Consumed>>,
}

/// An event that a child process has reported, or its exit.
pub(super) struct ProcessEvent {
    /// The position of the process in [`Roles::processes`].
    pub(super) index: usize,
    pub(super) received: std::io::Result<ChildEvent>,
}

/// A producer or consumer process, and the state that it has reported so far.
pub(super) struct RoleProcess {
    pub(super) worker: Box<dyn Worker>,
    pub(super) name: String,
    pub(super) has_ended: bool,
    pub(super) kind: Kind,
    /// The process's number within its role, from 1.
    pub(super) number: u16,
    /// A consumer's group, from 0.
    pub(super) group: usize,
    pub(super) is_ready: bool,
    pub(super) idle: IdleTimeout,
    /// How many messages a producer has handed over, or a consumer has received.
    pub(super) messages: u64,
    /// The last interval of the timeline that the process reported.
    pub(super) interval: Option<i64>,
    /// The cumulative time for which the store was unresponsive, as this process saw it.
    pub(super) unanswered: Duration,
    /// A consumer's timeout for catching up after the producers have ended. If it expires, it is
    /// replaced with a timeout for exiting.
    pub(super) drain: Option<Timeout>,
    /// Whether the bench has asked the process to exit, either because it missed the drain deadline
    /// or because it was still running shortly after an interruption.
    pub(super) is_asked_to_end: bool,
    pub(super) lost_lease: Option<LeaseLoss>,
    /// How many lost messages a consumer has counted; `None` until it reports a loss.
    pub(super) lost_messages: Option<u64>,
    /// The commits that a consumer has received, with their lateness, for estimating the latency's
    /// trend.
    pub(super) commits: Vec<Commit>,
    pub(super) loads: Option<Box<RoleLoads>>,
    pub(super) transfers: Transfers,
    pub(super) final_report: Option<FinalReport>,
}

impl RoleProcess {
    pub(super) fn new(worker: Box<dyn Worker>, role: &Role) -> Self {
        Self {
            worker,
            name: role.name(),
            has_ended: false,
            kind: role.kind,
            number: role.number,
            group: role.spec.group_of(role.number),
            is_ready: false,
            idle: IdleTimeout::new(ready_timeout(&role.spec, role.deadlines)),
            messages: 0,
            interval: None,
            unanswered: Duration::ZERO,
            drain: None,
            is_asked_to_end: false,
            lost_lease: None,
            lost_messages: None,
            commits: Vec::new(),
            loads: None,
            transfers: Transfers::default(),
            final_report: None,
        }
    }

    /// The deadline by which the process must catch up or, if it was asked to, exit.
    pub(super) fn drain_deadline(&self) -> Option<Instant> {
        self.drain.as_ref().map(|drain| drain.ends(self.unanswered))
    }

    pub(super) async fn ask_to_end(&mut self) {
        self.is_asked_to_end = true;
        self.worker.instruct(Instruction::Stop).await;
    }

    /// The summary of a producer that has given its final report.
    fn producer_summary(&self) -> Option<&ProducerSummary> {
        match &self.final_report {
            Some(FinalReport::Produced(produced)) => Some(&produced.summary),
            _ => None,
        }
    }

    /// Whether the limit on bytes in flight held the process back for more than a third of the time
    /// that it spent on transfers.
    fn was_held_back(&self) -> bool {
        self.transfers.held_back_seconds > self.transfers.seconds / 3.0
    }

    /// Records the end of the process. Fails if it didn't end as expected.
    pub(super) fn record_exit(&mut self, status: ExitStatus) -> Result<(), Problem> {
        self.has_ended = true;
        if self.lost_lease.is_some() {
            return Ok(());
        }
        match &self.final_report {
            Some(FinalReport::Produced(_)) if status.success() || self.is_asked_to_end => Ok(()),
            Some(FinalReport::Consumed(consumed)) => match consumed.summary.ended {
                Ended::Interrupted if !self.is_asked_to_end => Err(Problem::Interrupted),
                Ended::StillSending => Err(Problem::NotAlone),
                _ => Ok(()),
            },
            _ => Err(Problem::from_early_exit(status)),
        }
    }
}

/// All producer and consumer processes of the run at one rate.
#[derive(Default)]
pub(super) struct Roles {
    pub(super) processes: Vec<RoleProcess>,
}

impl Roles {
    pub(super) fn with_kind(&self, kind: Kind) -> impl Iterator<Item = &RoleProcess> {
        self.processes
            .iter()
            .filter(move |process| process.kind == kind)
    }

    /// The processes that have not ended.
    pub(super) fn running(&mut self) -> impl Iterator<Item = &mut RoleProcess> {
        self.processes
            .iter_mut()
            .filter(|process| !process.has_ended)
    }

    /// Whether all processes that were started are ready.
    pub(super) fn are_ready(&self) -> bool {
        self.processes.iter().all(|process| process.is_ready)
    }

    pub(super) fn is_any_asked_to_end(&self) -> bool {
        self.processes.iter().any(|process| process.is_asked_to_end)
    }

    /// Whether the producers were started.
    pub(super) fn have_producers(&self) -> bool {
        self.with_kind(Kind::Producer).next().is_some()
    }

    /// Whether producers were started, and all of them have ended.
    pub(super) fn have_sent(&self) -> bool {
        let mut producers = self.with_kind(Kind::Producer);
        self.have_producers() && producers.all(|producer| producer.has_ended)
    }

    /// Whether all processes have ended.
    pub(super) fn have_ended(&self) -> bool {
        self.have_sent() && self.processes.iter().all(|process| process.has_ended)
    }

    /// Waits for the next event, or the end, of a running process. Cancel safe.
    pub(super) async fn next(&mut self) -> ProcessEvent {
        let mut next_events = Vec::new();
        for (index, process) in self.processes.iter_mut().enumerate() {
            if process.has_ended {
                continue;
            }
            next_events.push(Box::pin(async move {
                let received = process.worker.next().await;
                ProcessEvent { index, received }
            }));
        }
        let (first, _, _) = select_all(next_events).await;
        first
    }

    /// The earliest deadline by which a running consumer must catch up or exit.
    pub(super) fn drain_deadline(&mut self) -> Option<Instant> {
        self.running()
            .filter_map(|process| process.drain_deadline())
            .min()
    }

    /// The last interval that all running processes have reported.
    pub(super) fn reported_by_all(&self) -> Option<i64> {
        let running = self.processes.iter().filter(|process| !process.has_ended);
        // `None` sorts before `Some`, so the result is `None` until every process has reported.
        running.map(|process| process.interval).min().flatten()
    }

    /// The number of messages that every consumer group has received.
    pub(super) fn received(&self) -> u64 {
        received_by_all(
            self.with_kind(Kind::Consumer)
                .map(|consumer| (consumer.group, consumer.messages)),
        )
    }

    /// Collects how late the commits arrived, in one series per consumer group.
    pub(super) fn lateness(&self, spec: &RunSpec) -> Vec<Lateness> {
        let pacing = spec.topic.arrival.pacing();
        let mut by_group = BTreeMap::new();
        for consumer in self.with_kind(Kind::Consumer) {
            let lateness = by_group
                .entry(consumer.group)
                .or_insert_with(|| Lateness::new(spec.batch_interval(), pacing));
            for &commit in &consumer.commits {
                lateness.add(commit);
            }
        }
        by_group.into_values().collect()
    }

    /// Describes the largest loss that a consumer has reported, if any has.
    pub(super) fn reported_loss(&self) -> Option<String> {
        let processes = self.processes.iter();
        let consumer = processes.max_by_key(|process| process.lost_messages)?;
        let what = match consumer.lost_messages? {
            0 => "committed messages".to_owned(),
            count => format!("at least {} committed messages", grouped(count)),
        };
        Some(format!(
            "the {} had found that {what} were lost",
            consumer.name
        ))
    }

    pub(super) fn lost_leases(&self) -> Vec<LostLease> {
        let mut lost_leases = Vec::new();
        for process in &self.processes {
            if let Some(loss) = process.lost_lease {
                lost_leases.push(LostLease {
                    consumer: process.number,
                    loss,
                });
            }
        }
        lost_leases
    }

    /// The total requests per second of all processes; `None` if they use no object store.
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

    /// Applies `part` to each process's request loads, and sums the results; `None` if a process
    /// has reported no loads.
    fn summed_loads(&self, part: impl Fn(&RoleLoads) -> Loads) -> Option<Loads> {
        self.processes
            .iter()
            .map(|process| process.loads.as_deref().map(&part))
            .sum()
    }

    /// How long the slowest producer was sending.
    fn sending_seconds(&self) -> f64 {
        self.producer_summaries()
            .map(|summary| summary.sending_seconds)
            .fold(0.0, f64::max)
    }

    fn producer_summaries(&self) -> impl Iterator<Item = &ProducerSummary> {
        self.processes
            .iter()
            .filter_map(RoleProcess::producer_summary)
    }

    /// The processor time that the producers took to hash their uploads, if they did.
    pub(super) fn hashing_seconds(&self) -> Option<f64> {
        let producers = self.with_kind(Kind::Producer);
        let seconds: f64 = producers
            .map(|process| process.transfers.hashing_seconds)
            .sum();
        (seconds > 0.0).then_some(seconds)
    }

    /// The limit on bytes in flight that held a producer or a consumer back, if any did.
    pub(super) fn window_limit(&self) -> Option<ClientLimit> {
        let was_held_back = |kind| self.with_kind(kind).any(RoleProcess::was_held_back);
        if was_held_back(Kind::Producer) {
            Some(ClientLimit::UploadWindow)
        } else if was_held_back(Kind::Consumer) {
            Some(ClientLimit::DownloadWindow)
        } else {
            None
        }
    }

    /// Lists the possible bandwidth bottlenecks: uploads, then downloads, if they were too slow for
    /// `rate`.
    pub(super) fn bandwidth_limits(&self, rate: Rate) -> Vec<BandwidthLimit> {
        let committed: u64 = self
            .producer_summaries()
            .map(|summary| summary.committed)
            .sum();
        let scheduled_seconds = committed as f64 / rate.per_second();

        let mut limits = Vec::new();
        for (kind, direction) in [
            (Kind::Producer, Direction::Uploads),
            (Kind::Consumer, Direction::Downloads),
        ] {
            let transfers: Vec<_> = self
                .with_kind(kind)
                .map(|process| process.transfers)
                .collect();
            limits.extend(BandwidthLimit::find(
                direction,
                &transfers,
                scheduled_seconds,
            ));
        }
        limits
    }

    /// Asks the running processes of a kind to end.
    pub(super) async fn ask_to_end(&mut self, kind: Kind) {
        for process in self.running().filter(|process| process.kind == kind) {
            process.ask_to_end().await;
        }
    }

    /// Ends all processes that have not ended.
    pub(super) async fn end(self) {
        join_all(
            self.processes
                .into_iter()
                .map(|process| process.worker.end()),
        )
        .await;
    }

    /// Drops the processes, and keeps only their final reports.
    pub(super) fn into_final_reports(self) -> FinalReports {
        let mut reports = FinalReports::default();
        for process in self.processes {
            let name = process.name;
            let number = process.number;
            match process.final_report {
                Some(FinalReport::Produced(produced)) => reports.producers.push(Process {
                    name,
                    number,
                    table: 1,
                    account: *produced,
                }),
                Some(FinalReport::Consumed(consumed)) => reports.consumers.push(Process {
                    name,
                    number,
                    table: 1,
                    account: *consumed,
                }),
                None => {}
            }
        }
        reports
    }
}
