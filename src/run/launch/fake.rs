//! A launcher for tests. Each role is a task, which either runs the real role or follows a script.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use async_trait::async_trait;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{Launcher, Worker};
use crate::base::exit::Failure;
use crate::base::json;
use crate::console::process::child::ChildEvent;
use crate::results::events::Event;
use crate::run::roles::bench_link::{self, BenchLink, InstructionSender};
use crate::run::roles::{consumer, producer};
use crate::spec::role::{Instruction, Kind, Role};
use crate::transport::Topic;
use crate::transport::memory::Memory;

/// A launcher that runs each role by calling the function that it wraps.
pub(crate) struct Fake<Script>(pub(crate) Script);

/// A role and its connection to the bench.
pub(crate) struct Actor {
    pub(crate) role: Role,
    pub(crate) stop: CancellationToken,
    bench: BenchLink,
    events: mpsc::UnboundedSender<Event>,
}

impl Actor {
    /// Reports an event to the bench.
    pub(crate) fn report(&self, event: Event) {
        let _ = self.events.send(event);
    }

    /// Clones the sender of the role's events. The bench considers the role running until every
    /// sender is dropped.
    pub(crate) fn connection(&self) -> mpsc::UnboundedSender<Event> {
        self.events.clone()
    }

    /// Waits until the bench announces the start of the producer's schedule, and returns that time
    /// on the monotonic clock.
    pub(crate) async fn start_ns(&mut self) -> u64 {
        let start_us = self.bench.start_us().await.unwrap();
        self.role.anchor.ns_at(start_us).unwrap()
    }

    /// Moves the start of a producer's schedule to now, so that a producer that starts late doesn't
    /// abandon its schedule.
    pub(crate) fn starting_now(self) -> Self {
        let (instructions, mut bench) = bench_link::channel(self.stop.clone());
        let unix_us = self.role.anchor.at_us(s3mq_clock::monotonic_ns());
        instructions.send(Instruction::StartAt { unix_us });
        bench.early_end = self.bench.early_end;
        Self { bench, ..self }
    }

    /// Runs the real role, and returns a copy of the events that it reported to the bench.
    pub(crate) async fn record(mut self, memory: Memory) -> Vec<Event> {
        let (tap, mut tapped) = mpsc::unbounded_channel();
        let bench = std::mem::replace(&mut self.events, tap);
        let mut events = Vec::new();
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
    pub(crate) async fn play_on(self, topic: &impl Topic) -> Result<(), Failure> {
        let events = self.connection();
        let report = move |event| drop(events.send(event));
        if self.role.kind == Kind::Consumer {
            let settings = self.role.consumer();
            let files = consumer::Files::create(&settings, report).unwrap();
            consumer::run(&settings, topic, &self.stop, Some(self.bench), files).await?;
        } else {
            let settings = self.role.producer()?;
            let start = producer::Start::ByBench(self.bench);
            producer::run(&settings, topic, &self.stop, start, report).await?;
        }
        Ok(())
    }
}

impl<Script, Play> Launcher for Fake<Script>
where
    Script: Fn(Actor) -> Play + Send + Sync,
    Play: Future<Output = ()> + Send + 'static,
{
    fn start(&self, role: &Role) -> io::Result<Box<dyn Worker>> {
        // Round-trip the role through JSON, as happens when it is passed to another process.
        let role = json::parse(&serde_json::to_vec(role)?)?;
        let (events, reported) = mpsc::unbounded_channel();
        let stop = CancellationToken::new();
        let (instructions, bench) = bench_link::channel(stop.clone());
        let actor = Actor {
            role,
            stop: stop.clone(),
            bench,
            events,
        };
        let mut task = JoinSet::new();
        task.spawn(self.0(actor));
        Ok(Box::new(Task {
            reported,
            instructions,
            stop,
            task,
        }))
    }
}

/// The bench's handle on an [`Actor`].
struct Task {
    reported: mpsc::UnboundedReceiver<Event>,
    instructions: InstructionSender,
    stop: CancellationToken,
    task: JoinSet<()>,
}

#[async_trait]
impl Worker for Task {
    async fn next(&mut self) -> io::Result<ChildEvent> {
        match self.reported.recv().await {
            Some(event) => Ok(ChildEvent::Event(event)),
            None => Ok(ChildEvent::Ended(ExitStatus::from_raw(0))),
        }
    }

    async fn instruct(&mut self, instruction: Instruction) {
        self.instructions.send(instruction);
    }

    async fn end(mut self: Box<Self>) {
        self.stop.cancel();
        self.task.shutdown().await;
    }
}
