//! A launcher for tests. A role is a task, which is the real one or follows a script.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use async_trait::async_trait;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{Launcher, Worker, WorkerEvent};
use crate::exit::Failure;
use crate::model::events::Event;
use crate::model::json;
use crate::model::role::{Kind, Role};
use crate::roles::{consumer, producer};
use crate::transport::Topic;
use crate::transport::memory::Memory;

/// Runs each role with this function.
pub(crate) struct Fake<Script>(pub(crate) Script);

/// A role and its connection to the bench.
pub(crate) struct Actor {
    pub(crate) role: Role,
    pub(crate) stop: CancellationToken,
    start_us: watch::Receiver<i64>,
    end: producer::EarlyEnd,
    events: mpsc::UnboundedSender<Event>,
}

impl Actor {
    pub(crate) fn say(&self, event: Event) {
        let _ = self.events.send(event);
    }

    /// The bench sees no end of the role until this is dropped too.
    pub(crate) fn connection(&self) -> mpsc::UnboundedSender<Event> {
        self.events.clone()
    }

    /// Waits for the start of a producer's schedule, on the monotonic clock.
    pub(crate) async fn start_ns(&mut self) -> u64 {
        self.role
            .anchor
            .ns_at(*self.start_us.wait_for(|us| *us > 0).await.unwrap())
            .unwrap()
    }

    /// Moves the start of a producer's schedule to now, so that a late producer doesn't give it up.
    pub(crate) fn starting_now(self) -> Self {
        Self {
            start_us: watch::channel(self.role.anchor.at_us(s3mq_clock::monotonic_ns())).1,
            ..self
        }
    }

    /// Runs the real role, and returns its events too.
    pub(crate) async fn record(mut self, memory: Memory) -> Vec<Event> {
        let (tap, mut tapped) = mpsc::unbounded_channel();
        let (bench, mut events) = (std::mem::replace(&mut self.events, tap), Vec::new());
        tokio::join!(self.play(memory), async {
            while let Some(event) = tapped.recv().await {
                events.push(event.clone());
                let _ = bench.send(event);
            }
        });
        events
    }

    /// Runs the real role on its topic in memory.
    pub(crate) async fn play(self, memory: Memory) {
        let topic = memory.topics.lock().unwrap()[&self.role.topic].clone();
        self.play_on(&topic).await.unwrap();
    }

    /// Runs the real role.
    pub(crate) async fn play_on(mut self, topic: &impl Topic) -> Result<(), Failure> {
        let (role, stop, events) = (self.role.clone(), self.stop.clone(), self.events.clone());
        let report = move |event| drop(events.send(event));
        if role.kind == Kind::Consumer {
            let files = consumer::Files::create(&role.consumer(), report).unwrap();
            let first_due = Box::pin(async move {
                self.start_us
                    .wait_for(|us| *us > 0)
                    .await
                    .ok()
                    .map(|us| *us)
            });
            consumer::run(
                &role.consumer(),
                topic,
                &role.anchor,
                &stop,
                Some(first_due),
                files,
            )
            .await
            .map(drop)
        } else {
            let settings = producer::Settings::new(&role.producer(), role.anchor.clone())?;
            let settings = producer::Settings {
                end: self.end.clone(),
                ..settings
            };
            let start = async { Ok(self.start_ns().await) };
            producer::run(&role.producer(), &settings, topic, &stop, start, report)
                .await
                .map(drop)
        }
    }
}

impl<Script: Fn(Actor) -> Play + Send + Sync, Play: Future<Output = ()> + Send + 'static> Launcher
    for Fake<Script>
{
    fn start(&self, role: &Role) -> io::Result<Box<dyn Worker>> {
        // Serialize the role, as on the way to another process.
        let role = json::parse(&serde_json::to_vec(role)?)?;
        let ((events, heard), (start, start_us), stop) = (
            mpsc::unbounded_channel(),
            watch::channel(0),
            CancellationToken::new(),
        );
        let end = producer::EarlyEnd::default();
        let task = JoinSet::from_iter([self.0(Actor {
            role,
            stop: stop.clone(),
            start_us,
            end: end.clone(),
            events,
        })]);
        Ok(Box::new(Task {
            heard,
            start,
            end,
            stop,
            task,
        }))
    }
}

struct Task {
    heard: mpsc::UnboundedReceiver<Event>,
    start: watch::Sender<i64>,
    end: producer::EarlyEnd,
    stop: CancellationToken,
    task: JoinSet<()>,
}

#[async_trait]
impl Worker for Task {
    async fn next(&mut self) -> io::Result<WorkerEvent> {
        Ok(self.heard.recv().await.map_or(
            WorkerEvent::Ended(ExitStatus::from_raw(0)),
            WorkerEvent::Event,
        ))
    }

    async fn start_at(&mut self, start_us: i64) {
        self.start.send_replace(start_us);
    }

    async fn end_after(&mut self, messages: u64) {
        self.end.after(messages);
    }

    fn ask_to_end(&mut self) {
        self.stop.cancel();
    }

    async fn end(mut self: Box<Self>) {
        self.stop.cancel();
        self.task.shutdown().await;
    }
}
