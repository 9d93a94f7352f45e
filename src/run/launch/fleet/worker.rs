//! A worker of a fleet, which carries out the leader's orders and starts roles on its host.

use std::collections::HashMap;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::clocks::BeaconWriter;
use super::link::{self, Inbox, Outbox};
use super::manifest::is_over;
use super::protocol::{
    Answer, Order, Report, RoleFile, RoleId, WorkerCommand, files_of, orders_of, reports_of,
};
use super::run::{PAYLOAD, unwritable};
use super::{GRACE, Registration, RunPrefix, clocks};
use crate::base::exit::{Failure, interrupted};
use crate::base::system::machine::CpuUsage;
use crate::console::process::child::ChildEvent;
use crate::results::events::{Event, Requests};
use crate::results::files::{finish_partial, remove_with_partial};
use crate::run::launch::{Launcher, Worker};
use crate::spec::options::ConsumerFiles;
use crate::spec::role::{Instruction, Kind, Paths, Role};
use s3mq_clock::Anchor;

/// Joins a run, and carries out orders until the leader ends the run. `clock` is this host's clock.
pub(crate) async fn work(
    run: &RunPrefix,
    hello: &Registration,
    launcher: &dyn Launcher,
    clock: Anchor,
    join_timeout: Duration,
    stop: &CancellationToken,
) -> Result<(), Failure> {
    let directory = create_scratch_directory()?;
    let joining = hello.join(run, join_timeout);
    let Some(joined) = stop.run_until_cancelled(joining).await else {
        let _ = timeout(GRACE, hello.withdraw(run)).await;
        return Err(interrupted());
    };
    let leader = joined?;

    let (outbox, mut inbox) = link::open(run, leader, reports_of(hello.id), orders_of(hello.id));
    let mut session = Session {
        run,
        launcher,
        clock,
        directory: directory.path(),
        outbox,
        command_senders: HashMap::new(),
        roles: JoinSet::new(),
        files: Vec::new(),
        starts_at: None,
        cpu: None,
        offset_us: 0,
        reported_requests: Requests::default(),
    };
    let served = stop
        .run_until_cancelled(session.serve(&mut inbox))
        .await
        .unwrap_or_else(|| Err(interrupted()));

    let is_broken = inbox.is_broken();
    if !is_broken {
        let reason = match &served {
            Ok(()) => "the run is over",
            Err(failure) => &failure.message,
        };
        let report = Report::Left(reason.to_owned());
        let _ = timeout(GRACE, session.outbox.send_last(&report)).await;
    }
    drop(inbox);
    // Closing a role's channel of commands ends the role.
    drop(session.command_senders);
    session.roles.join_all().await;

    // The link may have broken because this worker was frozen, and the leader ended the run without
    // it. In that case, don't blame the leader for being silent.
    if is_broken && timeout(GRACE, is_over(run)).await == Ok(true) {
        return Err(Failure::runtime(format!(
            "{run} has ended without this worker; see the leader's output"
        )));
    }
    served
}

/// Creates the directory for the roles' files. It falls back on the working directory, because a
/// container may have no /tmp.
fn create_scratch_directory() -> Result<TempDir, Failure> {
    tempfile::tempdir()
        .or_else(|_| tempfile::tempdir_in("."))
        .map_err(|error| {
            Failure::usage(format!(
                "cannot create a directory for the roles' files ({error}); set TMPDIR"
            ))
        })
}

/// The state of a worker that has joined a run.
struct Session<'a> {
    run: &'a RunPrefix,
    launcher: &'a dyn Launcher,
    clock: Anchor,
    directory: &'a Path,
    outbox: Arc<Outbox>,
    command_senders: HashMap<RoleId, mpsc::UnboundedSender<WorkerCommand>>,
    roles: JoinSet<()>,
    /// The result files that haven't been uploaded for the leader yet.
    files: Vec<RoleFile>,
    /// How far this host's clock is ahead of the leader's during the current rate.
    offset_us: i64,
    /// When the schedule starts; `None` once it has.
    starts_at: Option<Instant>,
    /// The load from the start of the schedule until this worker's last role ended. The waits for
    /// the leader are left out, since they would make a busy machine look idle.
    cpu: Option<CpuUsage>,
    /// The cumulative requests that were already reported to the leader.
    reported_requests: Requests,
}

impl Session<'_> {
    /// Carries out orders until the leader dismisses this worker.
    async fn serve(&mut self, inbox: &mut Inbox<Order>) -> Result<(), Failure> {
        let mut writer = BeaconWriter::default();
        loop {
            match self.next_order(inbox).await? {
                Order::FetchPayload => {
                    self.run.download(PAYLOAD, &self.payload()).await?;
                    self.answer(Answer::default());
                }
                Order::StartBeacons(beacons) => {
                    writer = BeaconWriter::start(self.run, &beacons, &self.clock);
                }
                Order::FinishBeacons => {
                    let writes = std::mem::take(&mut writer).finish().await?;
                    self.answer(Answer {
                        writes,
                        ..Answer::default()
                    });
                }
                Order::ReadBeacon { beacon, pause } => {
                    let probes = tokio::select! {
                        biased;
                        probes = clocks::read(self.run, beacon, &self.clock, pause) => probes?,
                        // The beacon never appears if its writer is lost.
                        left = order_to_leave(inbox) => return left,
                    };
                    self.answer(Answer {
                        probes,
                        ..Answer::default()
                    });
                }
                Order::Start {
                    id,
                    role,
                    offset_us,
                    has_raw_output,
                } => {
                    self.offset_us = offset_us;
                    if let Err(error) = self.start(id, *role, has_raw_output) {
                        let problem = format!("it could not be started: {error}");
                        self.outbox.send(&Report::Ended(id, Err(problem)));
                    }
                }
                Order::Tell(id, command) => {
                    if let WorkerCommand::StartAt(unix_us) = command {
                        self.starts_at = Some(self.instant_at(unix_us));
                    }
                    // The role may have ended meanwhile.
                    if let Some(sender) = self.command_senders.get(&id) {
                        let _ = sender.send(command);
                    }
                }
                Order::SendFiles => {
                    self.upload_files().await?;
                    let cpu = self.cpu.take();
                    self.answer(Answer {
                        cpu,
                        ..Answer::default()
                    });
                }
                Order::Leave => return Ok(()),
            }
        }
    }

    /// Waits for an order. Meanwhile, it begins and ends the rate on this host.
    async fn next_order(&mut self, inbox: &mut Inbox<Order>) -> Result<Order, Failure> {
        loop {
            let start = OptionFuture::from(self.starts_at.map(sleep_until));
            tokio::select! {
                biased;
                Some(()) = start => {
                    self.starts_at = None;
                    self.launcher.begin_rate(&self.clock).await?;
                }
                Some(_) = self.roles.join_next() => {
                    self.command_senders.retain(|_, sender| !sender.is_closed());
                    if self.roles.is_empty() {
                        self.starts_at = None;
                        let this_host = self.launcher.end_rate().await?.hosts.pop();
                        self.cpu = this_host.and_then(|host| host.cpu);
                    }
                }
                order = inbox.next() => return order,
            }
        }
    }

    /// When the leader's clock will show `unix_us`.
    fn instant_at(&self, unix_us: i64) -> Instant {
        let local_us = unix_us.saturating_add(self.offset_us);
        let wait_us = local_us.saturating_sub(self.clock.now_us()).max(0);
        Instant::now() + Duration::from_micros(wait_us.unsigned_abs())
    }

    /// Moves the consumers' files from this host to the bucket.
    async fn upload_files(&mut self) -> Result<(), Failure> {
        for RoleFile { name, path } in std::mem::take(&mut self.files) {
            // The consumers of a bench leave their files with the suffix `.partial`, so rename the
            // file first.
            finish_partial(&path).map_err(unwritable)?;
            self.run.upload(&path, &name).await?;
            remove_with_partial(&path).map_err(unwritable)?;
        }
        Ok(())
    }

    /// Tells the leader that its order was carried out, and adds the requests since the last answer.
    fn answer(&mut self, mut answer: Answer) {
        answer.requests = self.run.bucket.requests().since(&self.reported_requests);
        self.reported_requests.add(&answer.requests);
        self.outbox.send(&Report::Answer(answer));
    }

    fn payload(&self) -> PathBuf {
        self.directory.join("payload")
    }

    /// Starts a role with this host's paths and clock, and a task that relays its events.
    fn start(&mut self, id: RoleId, role: Role, has_raw_output: bool) -> io::Result<()> {
        let mut results = ConsumerFiles::default();
        if role.kind == Kind::Consumer {
            let path = |extension| self.directory.join(format!("{id}.{extension}"));
            results.output_path = Some(path("csv"));
            results.hlog_output_path = Some(path("hlog"));
            if has_raw_output {
                results.raw_output_path = Some(path("raw.csv"));
            }
        }
        let paths = Paths {
            payload: role
                .spec
                .topic
                .payload_file
                .as_ref()
                .map(|_| self.payload()),
            results,
        };
        let anchor = match role.kind {
            // A preload runs before the clock offset is known. It measures no latency, so the local
            // clock will do.
            Kind::Preload => self.clock.clone(),
            _ => self.anchor_at(role.anchor.origin_us())?,
        };
        let role = Role {
            anchor,
            paths,
            ..role
        };
        let mut worker = self.launcher.start(&role)?;
        self.files.extend(files_of(&role));

        let outbox = self.outbox.clone();
        let (command_sender, commands) = mpsc::unbounded_channel();
        self.command_senders.insert(id, command_sender);
        self.roles.spawn(async move {
            let ended = relay(id, &mut *worker, &role, commands, &outbox).await;
            worker.end().await;
            outbox.send(&Report::Ended(id, ended));
        });
        Ok(())
    }

    /// Builds an anchor that converts this host's monotonic clock to the leader's time, with the
    /// same origin as the leader's anchor. `origin_us` is a time on the leader's clock.
    fn anchor_at(&self, origin_us: i64) -> io::Result<Anchor> {
        let local_origin_us = origin_us.saturating_add(self.offset_us);
        let monotonic_ns = self
            .clock
            .ns_at(local_origin_us)
            .ok_or_else(|| io::Error::other("the rate began before this host booted"))?;
        format!("{origin_us}:{monotonic_ns}:{}", s3mq_system::boot_id())
            .parse()
            .map_err(io::Error::other)
    }
}

/// Waits for the order to leave, which is the leader's only order while it awaits an answer.
async fn order_to_leave(inbox: &mut Inbox<Order>) -> Result<(), Failure> {
    match inbox.next().await? {
        Order::Leave => Ok(()),
        _ => Err(Failure::runtime(
            "the leader has sent an unexpected order; use one build on all hosts",
        )),
    }
}

/// Passes the leader's commands to a role, and the role's events to the leader. Returns the role's
/// wait status, or the problem to report.
async fn relay(
    id: RoleId,
    worker: &mut dyn Worker,
    role: &Role,
    mut commands: mpsc::UnboundedReceiver<WorkerCommand>,
    outbox: &Outbox,
) -> Result<i32, String> {
    let correction_us = role.anchor.wall_clock_step_us();
    loop {
        tokio::select! {
            biased;
            command = commands.recv() => {
                let command = command.unwrap_or(WorkerCommand::End);
                apply_command(command, worker, role).await?;
            }
            next = worker.next() => match next {
                Ok(ChildEvent::Event(event)) => report_event(id, event, correction_us, outbox),
                Ok(ChildEvent::Ended(status)) => return Ok(status.into_raw()),
                Err(error) => return Err(error.to_string()),
            },
        }
    }
}

/// Passes one command to a role. An error says why the role must end.
async fn apply_command(
    command: WorkerCommand,
    worker: &mut dyn Worker,
    role: &Role,
) -> Result<(), String> {
    match command {
        WorkerCommand::StartAt(unix_us) => {
            // A producer must not start late, because the delay would count as latency of its first
            // messages.
            if role.kind == Kind::Producer && role.anchor.now_us() > unix_us {
                let late_ms = (role.anchor.now_us() - unix_us) / 1_000;
                return Err(format!(
                    "it got its start time {late_ms} ms too late; is the host or the store \
                     overloaded?"
                ));
            }
            worker.instruct(Instruction::StartAt { unix_us }).await;
        }
        WorkerCommand::EndAfter(messages) => {
            worker.instruct(Instruction::EndAfter { messages }).await;
        }
        WorkerCommand::AskToEnd => worker.instruct(Instruction::Stop).await,
        WorkerCommand::End => return Err("it was ended".to_owned()),
    }
    Ok(())
}

/// Sends a role's event to the leader: `Ready` at once, and any other with the next heartbeat.
fn report_event(id: RoleId, mut event: Event, correction_us: i64, outbox: &Outbox) {
    // The role's clock was corrected to match the leader's, and the role reports that correction as
    // a jump of the wall clock. Subtract it, so that only real jumps remain.
    match &mut event {
        Event::Produced(produced) => produced.summary.wall_clock_step_us -= correction_us,
        Event::Consumed { consumed, .. } => consumed.summary.wall_clock_step_us -= correction_us,
        _ => {}
    }

    let is_urgent = matches!(event, Event::Ready);
    let report = Report::Event(id, Box::new(event));
    if is_urgent {
        outbox.send(&report);
    } else {
        outbox.queue(&report);
    }
}
