//! A worker: carries out the leader's orders with a launcher of its own.

use std::collections::HashMap;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::clocks::{self, Probe};
use super::join::is_over;
use super::link::{self, Inbox, Outbox};
use super::protocol::{
    Answer, Order, Report, RoleId, WorkerCommand, files_of, orders_of, reports_of,
};
use super::run::{PAYLOAD, unwritable};
use super::{GRACE, Registration, Run};
use crate::exit::{Failure, interrupted};
use crate::launch::{Launcher, Worker, WorkerEvent};
use crate::model::config::ConsumerFiles;
use crate::model::events::{Event, Requests};
use crate::model::role::{Instruction, Kind, Paths, Role};
use crate::output;
use s3mq_clock::Anchor;

/// Joins a run, and works until its leader ends it. `clock` is this host's.
pub(crate) async fn work(
    run: &Run,
    hello: &Registration,
    launcher: &dyn Launcher,
    clock: Anchor,
    join_timeout: Duration,
    stop: &CancellationToken,
) -> Result<(), Failure> {
    // A container may have no /tmp.
    let directory = tempfile::tempdir()
        .or_else(|_| tempfile::tempdir_in("."))
        .map_err(|error| {
            Failure::usage(format!(
                "cannot create a directory for the roles' files ({error}); set TMPDIR"
            ))
        })?;
    let Some(leader) = stop
        .run_until_cancelled(hello.join(run, join_timeout))
        .await
    else {
        let _ = timeout(GRACE, hello.withdraw(run)).await;
        return Err(interrupted());
    };
    let (outbox, mut inbox) = link::open(run, leader?, reports_of(hello.id), orders_of(hello.id));
    let mut session = Session {
        run,
        launcher,
        clock,
        directory: directory.path(),
        outbox,
        cues: HashMap::new(),
        roles: JoinSet::new(),
        files: Vec::new(),
        reported: Requests::default(),
    };
    let served = stop
        .run_until_cancelled(session.serve(&mut inbox))
        .await
        .unwrap_or_else(|| Err(interrupted()));
    let is_broken = inbox.is_broken();
    if !is_broken {
        let reason = served
            .as_ref()
            .err()
            .map_or("the run is over", |failure| &failure.message);
        let _ = timeout(
            GRACE,
            session.outbox.send_last(&Report::Left(reason.to_owned())),
        )
        .await;
    }
    // Closing a role's channel of commands ends the role.
    drop((inbox, session.cues));
    session.roles.join_all().await;
    // After a freeze, the leader is silent because it has given up on this worker.
    if is_broken && timeout(GRACE, is_over(run)).await == Ok(true) {
        return Err(Failure::runtime(format!(
            "{run} has ended without this worker; see the leader's output"
        )));
    }
    served
}

struct Session<'a> {
    run: &'a Run,
    launcher: &'a dyn Launcher,
    clock: Anchor,
    directory: &'a Path,
    outbox: Arc<Outbox>,
    cues: HashMap<RoleId, mpsc::UnboundedSender<WorkerCommand>>,
    roles: JoinSet<()>,
    /// The files that the leader has yet to get.
    files: Vec<(String, PathBuf)>,
    reported: Requests,
}

impl Session<'_> {
    async fn serve(&mut self, inbox: &mut Inbox<Order>) -> Result<(), Failure> {
        loop {
            match inbox.next().await? {
                Order::FetchPayload => {
                    self.run.download(PAYLOAD, &self.payload()).await?;
                    self.answer(Vec::new());
                }
                Order::ReadBeacon { beacon, pause } => {
                    let probes = clocks::read(self.run, beacon, &self.clock, pause).await?;
                    self.answer(probes);
                }
                Order::Start {
                    id,
                    role,
                    offset_us,
                    has_raw_output,
                } => {
                    if let Err(error) = self.start(id, *role, offset_us, has_raw_output) {
                        self.outbox.send(&Report::Ended(
                            id,
                            Err(format!("it could not be started: {error}")),
                        ));
                    }
                }
                Order::Tell(id, cue) => {
                    // The role may have ended meanwhile.
                    let _ = self.cues.get(&id).map(|role| role.send(cue));
                }
                Order::SendFiles => {
                    for (name, path) in std::mem::take(&mut self.files) {
                        // The consumers of a bench leave their files marked as partial.
                        output::promote(&path).map_err(unwritable)?;
                        self.run.upload(&path, &name).await?;
                        output::discard(&path).map_err(unwritable)?;
                    }
                    self.answer(Vec::new());
                }
                Order::Leave => return Ok(()),
            }
            self.cues.retain(|_, role| !role.is_closed());
            while self.roles.try_join_next().is_some() {}
        }
    }

    fn answer(&mut self, probes: Vec<Probe>) {
        let requests = self.run.bucket.requests().since(&self.reported);
        self.reported.add(&requests);
        self.outbox
            .send(&Report::Answer(Answer { probes, requests }));
    }

    fn payload(&self) -> PathBuf {
        self.directory.join("payload")
    }

    fn start(
        &mut self,
        id: RoleId,
        role: Role,
        offset_us: i64,
        has_raw_output: bool,
    ) -> io::Result<()> {
        let file = |ending| {
            (role.kind == Kind::Consumer).then(|| self.directory.join(format!("{id}.{ending}")))
        };
        let results = ConsumerFiles {
            output_path: file("csv"),
            raw_output_path: file("raw.csv").filter(|_| has_raw_output),
            hlog_output_path: file("hlog"),
        };
        let paths = Paths {
            payload: role.info.payload_file.as_ref().map(|_| self.payload()),
            results,
        };
        let anchor = match role.kind {
            // A preload runs before clocks are compared, and measures nothing.
            Kind::Preload => self.clock.clone(),
            _ => self.anchor_at(role.anchor.origin_us(), offset_us)?,
        };
        let role = Role {
            anchor,
            paths,
            ..role
        };
        let mut worker = self.launcher.start(&role)?;
        self.files.extend(files_of(&role));
        let (outbox, (cue, cues)) = (self.outbox.clone(), mpsc::unbounded_channel());
        self.cues.insert(id, cue);
        self.roles.spawn(async move {
            let ended = relay(id, &mut *worker, &role, cues, &outbox).await;
            worker.end().await;
            outbox.send(&Report::Ended(id, ended));
        });
        Ok(())
    }

    /// An anchor of this host that tells the leader's time, and has the same origin as the
    /// leader's.
    fn anchor_at(&self, origin_us: i64, offset_us: i64) -> io::Result<Anchor> {
        let monotonic_ns = (self.clock.ns_at(origin_us.saturating_add(offset_us)))
            .ok_or_else(|| io::Error::other("the rate began before this host booted"))?;
        format!("{origin_us}:{monotonic_ns}:{}", s3mq_system::boot_id())
            .parse()
            .map_err(io::Error::other)
    }
}

/// Passes cues to a role and its events to the leader. Returns its wait status.
async fn relay(
    id: RoleId,
    role: &mut dyn Worker,
    Role { anchor, kind, .. }: &Role,
    mut cues: mpsc::UnboundedReceiver<WorkerCommand>,
    outbox: &Outbox,
) -> Result<i32, String> {
    // To the role, the correction looks like a step of its wall clock.
    let correction_us = anchor.wall_clock_step_us();
    loop {
        tokio::select! {
            cue = cues.recv() => match cue {
                // The delay would count as latency of the first messages.
                Some(WorkerCommand::StartAt(start_us)) if *kind == Kind::Producer && anchor.now_us() > start_us => {
                    let late_ms = (anchor.now_us() - start_us) / 1_000;
                    return Err(format!("it got its start time {late_ms} ms too late; is the host or the store overloaded?"));
                }
                Some(WorkerCommand::StartAt(unix_us)) => {
                    role.instruct(Instruction::StartAt { unix_us }).await;
                }
                Some(WorkerCommand::EndAfter(messages)) => {
                    role.instruct(Instruction::EndAfter { messages }).await;
                }
                Some(WorkerCommand::AskToEnd) => role.ask_to_end(),
                Some(WorkerCommand::End) | None => return Err("it was ended".to_owned()),
            },
            said = role.next() => match said.map_err(|error| error.to_string())? {
                WorkerEvent::Ended(status) => return Ok(status.into_raw()),
                WorkerEvent::Event(Event::Ready) => outbox.send(&Report::Event(id, Box::new(Event::Ready))),
                WorkerEvent::Event(mut event) => {
                    match &mut event {
                        Event::Produced(produced) => produced.summary.wall_clock_step_us -= correction_us,
                        Event::Consumed(consumed) => consumed.summary.wall_clock_step_us -= correction_us,
                        _ => {}
                    }
                    outbox.queue(&Report::Event(id, Box::new(event)));
                }
            },
        }
    }
}
