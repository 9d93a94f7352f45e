//! An in-memory transport, for tests of roles and sweeps.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::base::measure::Follows;
use crate::results::events::{Ended, ProducerEpoch};

#[derive(Clone, Default)]
pub(crate) struct Memory {
    pub(crate) topics: Arc<Mutex<BTreeMap<String, Log>>>,
    /// An injected fault: each producer's second batch is delivered this many times.
    pub(crate) copies: Option<usize>,
    /// An injected fault: the subscription with this name never receives a topic's second entry.
    pub(crate) unlucky: Option<&'static str>,
    /// An injected fault: at each tick, a receiver takes this long to check whether it has all.
    pub(crate) check_time: Option<Duration>,
}

#[async_trait]
impl Transport for Memory {
    async fn prepare(&self, _: &RunSpec, rate: Rate) -> Result<String, Failure> {
        let log = Log {
            entries: watch::Sender::default(),
            copies: self.copies,
            unlucky: self.unlucky,
            check_time: self.check_time,
        };
        self.topics.lock().unwrap().insert(rate.to_string(), log);
        Ok(rate.to_string())
    }

    async fn clean_up(&self, spec: &RunSpec, rate: Rate) -> Result<(), Failure> {
        self.abandon(spec, rate).await;
        Ok(())
    }

    async fn abandon(&self, _: &RunSpec, rate: Rate) {
        self.topics.lock().unwrap().remove(&rate.to_string());
    }
}

/// An in-memory topic. Its injected faults are copied from [`Memory`].
#[derive(Clone)]
pub(crate) struct Log {
    entries: watch::Sender<Vec<Entry>>,
    copies: Option<usize>,
    unlucky: Option<&'static str>,
    check_time: Option<Duration>,
}

#[derive(Clone)]
enum Entry {
    Batch(Numbered),
    End(EndOfStream),
}

/// A batch with its stream, and the numbers of its messages in that stream.
#[derive(Clone)]
pub(crate) struct Numbered {
    by: ProducerEpoch,
    numbers: Vec<i64>,
    batch: Arc<Batch>,
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub(crate) struct Error(#[from] io::Error);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::runtime(error.to_string())
    }
}

impl Health for Log {}

impl Topic for Log {
    type Sender = Writer;
    type Batch = Numbered;
    type Error = Error;

    async fn sender(&self, settings: &ProducerSettings) -> Result<Writer, Failure> {
        let by = ProducerEpoch {
            producer: settings.producer_id,
            epoch: Default::default(),
        };
        Ok(Writer {
            log: self.clone(),
            by,
            appended: Appended::default(),
            sent: watch::Sender::new(0),
        })
    }

    async fn receiver(
        &self,
        settings: &ConsumerSettings,
        _: &CancellationToken,
        report: Report<'_>,
    ) -> Result<ReceiverOf<Self>, Failure> {
        report(Event::Ready);
        let is_unlucky = settings
            .subscription_name()
            .is_some_and(|name| self.unlucky == Some(&name.to_string()));
        Ok(Box::new(Reader {
            log: self.clone(),
            next: 0,
            is_unlucky,
        }))
    }
}

pub(crate) struct Writer {
    log: Log,
    by: ProducerEpoch,
    appended: Appended,
    sent: watch::Sender<u64>,
}

impl Sender for Writer {
    type Error = Error;

    fn health(&self) -> &dyn Health {
        &self.log
    }

    fn backpressure(&self) -> watch::Receiver<u64> {
        self.sent.subscribe()
    }

    async fn send(&mut self, batch: Batch) -> Result<(), Error> {
        let numbers = (self.appended.messages as i64..)
            .take(batch.len())
            .collect();
        self.appended.messages += batch.len() as u64;
        self.appended.files += 1;

        let is_second_batch = self.appended.files == 2;
        let copies = match self.log.copies {
            Some(copies) if is_second_batch => copies,
            _ => 1,
        };
        let entry = Entry::Batch(Numbered {
            by: self.by,
            numbers,
            batch: Arc::new(batch),
        });
        self.log
            .entries
            .send_modify(|entries| entries.extend(vec![entry; copies]));
        self.sent.send_replace(self.appended.files);
        Ok(())
    }

    fn acknowledged(&mut self) -> Acknowledged {
        Acknowledged::default()
    }

    async fn finish(&mut self) -> Result<(), Error> {
        let end = EndOfStream {
            by: self.by,
            count: self.appended.messages,
            committed_us: None,
            version: 0,
        };
        self.log
            .entries
            .send_modify(|entries| entries.push(Entry::End(end)));
        Ok(())
    }

    fn into_sent(self) -> Sent {
        Sent {
            by: self.by,
            appended: self.appended,
            acknowledged: Acknowledged::default(),
            cold_open: Duration::ZERO,
            checkpoints: Default::default(),
            checkpoint_requests: Requests::default(),
            traffic: Traffic::default(),
        }
    }
}

struct Reader {
    log: Log,
    next: usize,
    is_unlucky: bool,
}

#[async_trait]
impl Receiver for Reader {
    type Batch = Numbered;
    type Error = Error;

    fn health(&self) -> &dyn Health {
        &self.log
    }

    fn follows(&self) -> Follows {
        Follows::All
    }

    async fn next(&mut self) -> Result<Received<Numbered>, Error> {
        let mut log = self.log.entries.subscribe();
        let entries = log.wait_for(|entries| entries.len() > self.next).await;
        let entry = entries.unwrap()[self.next].clone();
        self.next += 1;
        if self.is_unlucky && self.next == 1 {
            self.next += 1;
        }
        Ok(match entry {
            Entry::Batch(batch) => Received::Batch(batch),
            Entry::End(end) => Received::End(end),
        })
    }

    async fn has_all(&mut self, until: Until, seen: Seen) -> Result<bool, Error> {
        if seen.is_tick
            && let Some(time) = self.log.check_time
        {
            tokio::time::sleep(time).await;
        }
        Ok(until.is_met_by(seen))
    }

    async fn close(self: Box<Self>, _: Ended) -> Result<Closed, Error> {
        Ok(Closed::default())
    }
}

impl Delivery for Numbered {
    fn head(&self) -> Head<'_> {
        Head {
            indexes: 0..self.numbers.len(),
            stream: Some(self.by),
            ..Head::default()
        }
    }

    fn messages(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.batch.len()).map(|index| self.batch.message(index))
    }

    fn due_us(&self) -> Option<impl Iterator<Item = Option<i64>>> {
        let has_due_column = self.batch.due_us(0).is_some();
        let due_times_us = (0..self.batch.len()).map(|index| self.batch.due_us(index));
        has_due_column.then_some(due_times_us)
    }

    fn numbers(&self) -> impl Iterator<Item = Cow<'_, [i64]>> {
        std::iter::once(Cow::from(&self.numbers))
    }
}
