//! A worker and its roles, as the leader sees them.

use std::collections::HashMap;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::link::{self, Inbox, Outbox};
use super::protocol::{Answer, Order, Report, RoleId, WorkerCommand, orders_of, reports_of};
use super::{GRACE, Registration, RunPrefix, locked};
use crate::base::exit::Failure;
use crate::console::process::child::ChildEvent;
use crate::results::events::{Event, Requests};
use crate::run::launch::Worker;
use crate::spec::role::{Instruction, Role};

/// A worker that the leader has admitted.
pub(super) struct Member {
    pub(super) hello: Registration,
    outbox: Arc<Outbox>,
    routes: Arc<Mutex<Routes>>,
    answers: tokio::sync::Mutex<mpsc::UnboundedReceiver<Answer>>,
    /// The requests that the worker has reported.
    requests: Mutex<Requests>,
    task: JoinSet<()>,
}

/// The channels through which a worker's reports reach the handles of its roles.
#[derive(Default)]
struct Routes {
    last_id: RoleId,
    running: HashMap<RoleId, mpsc::UnboundedSender<io::Result<ChildEvent>>>,
    /// The reason why the worker was lost; `None` while it is connected.
    why_lost: Option<String>,
}

impl Member {
    pub(super) fn new(run: &RunPrefix, hello: Registration) -> Self {
        let name = format!("worker {}", hello.host.name);
        let (outbox, inbox) =
            link::open(run, name.clone(), orders_of(hello.id), reports_of(hello.id));
        let routes = Arc::default();
        let (answer_sender, answers) = mpsc::unbounded_channel();
        let mut task = JoinSet::new();
        task.spawn(route_reports(
            name,
            inbox,
            Arc::clone(&routes),
            answer_sender,
        ));
        Self {
            hello,
            outbox,
            routes,
            answers: answers.into(),
            requests: Mutex::default(),
            task,
        }
    }

    /// Sends an order, and waits for no answer.
    pub(super) fn send(&self, order: Order) {
        self.outbox.send(&order);
    }

    /// Sends an order and waits for its answer. Not cancel safe: after a cancellation, the answer
    /// would be mistaken for the answer to the next order.
    pub(super) async fn ask(&self, order: Order) -> Result<Answer, Failure> {
        let mut answers = self.answers.lock().await;
        self.send(order);
        let Some(answer) = answers.recv().await else {
            let why_lost = locked(&self.routes).why_lost.clone().unwrap_or_default();
            return Err(Failure::runtime(why_lost));
        };
        locked(&self.requests).add(&answer.requests);
        Ok(answer)
    }

    pub(super) fn requests(&self) -> Requests {
        locked(&self.requests).clone()
    }

    /// Orders the worker to start a role. `offset_us` is how far the worker's clock is ahead of the
    /// leader's clock, `role.anchor`.
    pub(super) fn start(&self, role: &Role, offset_us: i64) -> io::Result<Box<dyn Worker>> {
        let mut routes = locked(&self.routes);
        if let Some(why_lost) = &routes.why_lost {
            return Err(io::Error::other(why_lost.clone()));
        }
        routes.last_id += 1;
        let id = routes.last_id;
        let (event_sender, events) = mpsc::unbounded_channel();
        routes.running.insert(id, event_sender);

        let has_raw_output = role.paths.results.raw_output_path.is_some();
        self.send(Order::Start {
            id,
            role: Box::new(role.portable()),
            offset_us,
            has_raw_output,
        });
        Ok(Box::new(RemoteRole {
            id,
            outbox: self.outbox.clone(),
            events,
        }))
    }

    /// Orders the worker to leave, and waits briefly until it has.
    pub(super) async fn dismiss(mut self) {
        self.send(Order::Leave);
        let _ = tokio::time::timeout(GRACE, self.task.join_next()).await;
    }
}

/// Dispatches a worker's reports until the worker leaves or is lost. Then reports an error for each
/// of its roles that was still running.
async fn route_reports(
    name: String,
    mut inbox: Inbox<Report>,
    routes: Arc<Mutex<Routes>>,
    answers: mpsc::UnboundedSender<Answer>,
) {
    let why_lost = loop {
        match inbox.next().await {
            Ok(Report::Answer(answer)) => {
                let _ = answers.send(answer);
            }
            Ok(Report::Event(id, mut event)) => {
                if let Event::Failed { error, .. } = &mut *event {
                    *error = format!("on {name}: {error}");
                }
                if let Some(role) = locked(&routes).running.get(&id) {
                    let _ = role.send(Ok(ChildEvent::Event(*event)));
                }
            }
            Ok(Report::Ended(id, status)) => {
                let end = match status.map(ExitStatus::from_raw) {
                    Ok(status) if status.code().is_some() => Ok(ChildEvent::Ended(status)),
                    Ok(status) => Err(format!("on {name}: it was killed ({status})")),
                    Err(problem) => Err(format!("on {name}: {problem}")),
                };
                if let Some(role) = locked(&routes).running.remove(&id) {
                    let _ = role.send(end.map_err(io::Error::other));
                }
            }
            Ok(Report::Left(reason)) => break format!("{name} has left: {reason}"),
            Err(failure) => break failure.message,
        }
    };

    let mut routes = locked(&routes);
    for (_, role) in routes.running.drain() {
        let _ = role.send(Err(io::Error::other(why_lost.clone())));
    }
    routes.why_lost = Some(why_lost);
}

/// The leader's handle on a role that runs on a worker.
struct RemoteRole {
    id: RoleId,
    outbox: Arc<Outbox>,
    events: mpsc::UnboundedReceiver<io::Result<ChildEvent>>,
}

impl RemoteRole {
    fn send(&self, command: WorkerCommand) {
        self.outbox.send(&Order::Tell(self.id, command));
    }

    /// Discards the role's events until it has ended.
    async fn drain_events(&mut self) {
        while self.events.recv().await.is_some() {}
    }
}

#[async_trait]
impl Worker for RemoteRole {
    async fn next(&mut self) -> io::Result<ChildEvent> {
        self.events
            .recv()
            .await
            .unwrap_or_else(|| Err(io::Error::other("it has ended")))
    }

    async fn instruct(&mut self, instruction: Instruction) {
        let command = match instruction {
            Instruction::StartAt { unix_us } => WorkerCommand::StartAt(unix_us),
            Instruction::EndAfter { messages } => WorkerCommand::EndAfter(messages),
            Instruction::Stop => WorkerCommand::AskToEnd,
        };
        self.send(command);
    }

    async fn end(mut self: Box<Self>) {
        self.send(WorkerCommand::End);
        let _ = tokio::time::timeout(GRACE, self.drain_events()).await;
    }
}
