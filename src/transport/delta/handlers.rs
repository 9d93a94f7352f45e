//! Simulates a program's pool of handlers on top of a subscription. A handler spends some time on
//! each message, and then acknowledges or refuses it.
//!
//! Any free handler takes the subscription's next message. With `key_shared`, each key has one
//! handler instead, and its messages wait in that handler's queue. All handlers run in the caller's
//! task, since their work is only a wait.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep_until};

use crate::spec::options::{Subscribed, WorkTime};
use s3mq_queue::measure::Received;
use s3mq_queue::{Error, MessageBatch, QueueSubscription, SubscriptionType, WaitReason};

/// The resolution of tokio's timer.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

pub(super) struct Handlers {
    handlers: Vec<Handler>,
    /// The handlers that take the next messages: the free ones, or with `routes_by_key` the free
    /// ones whose queues have messages.
    ready: VecDeque<usize>,
    /// The handlers that work, by the time at which they finish.
    working: BinaryHeap<Reverse<(Instant, usize)>>,
    /// The handler that has got the latest delivery.
    starting: usize,
    routes_by_key: bool,
    /// The number of batches in all queues.
    queued: usize,
    /// The handler whose queue has no room, so that nothing more is received.
    full: Option<usize>,
    /// How long messages have waited in the handlers' queues, by the reason.
    waited: BTreeMap<WaitReason, Duration>,
    /// The time up to which `waited` is counted.
    counted_until: Instant,
    queue_size: usize,
    work_time: WorkTime,
    nack_rate: f64,
    random: StdRng,
}

struct Handler {
    queue: VecDeque<MessageBatch>,
    /// The messages that the handler works on.
    current: Option<MessageBatch>,
    /// The time at which the simulated work on all messages so far ends.
    works_until: Instant,
}

impl Handlers {
    pub(super) fn new(subscribed: &Subscribed) -> Self {
        let count = subscribed.receivers;
        let handler = |_| Handler {
            queue: VecDeque::new(),
            current: None,
            works_until: Instant::now(),
        };
        let routes_by_key =
            subscribed.subscription_type == SubscriptionType::KeyShared && count > 1;
        let mut ready = VecDeque::new();
        if !routes_by_key {
            ready.extend(0..count);
        }
        Self {
            handlers: (0..count).map(handler).collect(),
            ready,
            working: BinaryHeap::new(),
            starting: 0,
            routes_by_key,
            queued: 0,
            full: None,
            waited: BTreeMap::new(),
            counted_until: Instant::now(),
            queue_size: subscribed.receiver_queue_size,
            work_time: subscribed.work_time,
            nack_rate: subscribed.nack_rate,
            random: StdRng::seed_from_u64(0),
        }
    }

    /// Waits until a handler gets messages, or the subscription delivers something else. The caller
    /// passes such messages to [`Self::work_on`] before it calls again. Cancel safe.
    pub(super) async fn next(
        &mut self,
        subscription: &mut QueueSubscription,
    ) -> Result<Received, Error> {
        loop {
            self.finish_due();
            if let Some(batch) = self.take_queued() {
                return Ok(Received::Batch(batch));
            }
            if !self.has_room() {
                self.wait_for_handler().await;
                continue;
            }

            let received = tokio::select! {
                biased;
                received = subscription.receive_stamped(self.max_batch()) => received?,
                () = self.wait_for_handler() => continue,
            };
            match received {
                Received::Batch(batch) => self.enqueue(batch),
                other => return Ok(other),
            }
        }
    }

    /// Lets the handler that has got these messages begin its work.
    pub(super) fn work_on(&mut self, batch: MessageBatch) {
        let number = self.starting;
        let work_time = self.draw_work_time();
        let handler = &mut self.handlers[number];
        handler.current = Some(batch);
        if work_time.is_zero() {
            return self.finish(number);
        }

        // Count from when the previous work should have ended, so that late timers don't
        // accumulate. If the gap is too long for a late timer, the handler was idle, so count from
        // now.
        let now = Instant::now();
        if handler.works_until + 2 * TIMER_RESOLUTION < now {
            handler.works_until = now;
        }
        handler.works_until += work_time;
        if handler.works_until > now + TIMER_RESOLUTION {
            self.working.push(Reverse((handler.works_until, number)));
        } else {
            self.finish(number);
        }
    }

    /// Lets the handlers finish their current messages, which would otherwise be redelivered.
    /// Cancel safe.
    pub(super) async fn finish_work(&mut self) {
        while !self.working.is_empty() {
            self.wait_for_handler().await;
            self.finish_due();
        }
    }

    /// Gives the messages back that no handler has begun.
    pub(super) fn empty_queues(&mut self) {
        self.queued = 0;
        for handler in &mut self.handlers {
            for batch in handler.queue.drain(..) {
                batch.into_receipt().take_back();
            }
        }
    }

    /// How many more messages each handler has room for.
    pub(super) fn permits(&self) -> Vec<u64> {
        let mut permits = Vec::new();
        for handler in &self.handlers {
            let room = if self.routes_by_key {
                self.queue_size.saturating_sub(handler.queue.len())
            } else if handler.current.is_none() {
                self.max_batch()
            } else {
                0
            };
            permits.push(room as u64);
        }
        permits
    }

    /// Corrects the subscription's reasons for its waits. While messages wait in the handlers'
    /// queues, it believes that it waits for data, or for permits if a queue is full.
    pub(super) fn correct_waits(&self, waited_seconds: &mut BTreeMap<WaitReason, f64>) {
        if !self.routes_by_key {
            return;
        }
        let mut data_seconds = waited_seconds.remove(&WaitReason::Data).unwrap_or(0.0);
        data_seconds += waited_seconds.remove(&WaitReason::Permits).unwrap_or(0.0);
        for (&reason, time) in &self.waited {
            let seconds = time.as_secs_f64().min(data_seconds);
            data_seconds -= seconds;
            *waited_seconds.entry(reason).or_default() += seconds;
        }
        waited_seconds.insert(WaitReason::Data, data_seconds);
    }

    /// Counts the time since the last call. Each wait is followed by a call, before anything changes.
    fn count_time(&mut self) {
        let now = Instant::now();
        let time = now - std::mem::replace(&mut self.counted_until, now);
        if self.queued == 0 {
            return;
        }
        let reason = if self.working.len() == self.handlers.len() {
            WaitReason::Permits
        } else {
            WaitReason::Keys
        };
        *self.waited.entry(reason).or_default() += time;
    }

    /// Handlers that neither work nor refuse take whole batches.
    fn max_batch(&self) -> usize {
        if self.work_time.mean_us > 0.0 || self.nack_rate > 0.0 {
            return 1;
        }
        self.queue_size
    }

    fn has_room(&self) -> bool {
        if self.routes_by_key {
            return self.full.is_none();
        }
        !self.ready.is_empty()
    }

    fn enqueue(&mut self, batch: MessageBatch) {
        self.count_time();
        self.queued += 1;
        if !self.routes_by_key {
            // `has_room` has found a free handler.
            self.handlers[self.ready[0]].queue.push_back(batch);
            return;
        }
        // A batch has several keys only if its handler takes no time and refuses nothing.
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key_of(&batch));
        let number = (hash % self.handlers.len() as u64) as usize;
        let handler = &mut self.handlers[number];
        if handler.current.is_none() && handler.queue.is_empty() {
            self.ready.push_back(number);
        }
        handler.queue.push_back(batch);
        if handler.queue.len() >= self.queue_size {
            self.full = Some(number);
        }
    }

    /// The next messages of a free handler.
    fn take_queued(&mut self) -> Option<MessageBatch> {
        let number = *self.ready.front()?;
        let batch = self.handlers[number].queue.pop_front()?;
        self.queued -= 1;
        self.ready.pop_front();
        self.full.take_if(|full| *full == number);
        self.starting = number;
        Some(batch)
    }

    /// Sleeps until the first of the working handlers is done, or for ever if none works.
    async fn wait_for_handler(&self) {
        match self.working.peek() {
            Some(&Reverse((end, _))) => sleep_until(end).await,
            None => std::future::pending().await,
        }
    }

    fn finish_due(&mut self) {
        self.count_time();
        while let Some(&Reverse((at, number))) = self.working.peek()
            && at <= Instant::now()
        {
            self.working.pop();
            self.finish(number);
        }
    }

    /// Acknowledges or refuses a handler's current messages, and frees the handler.
    fn finish(&mut self, number: usize) {
        let Some(batch) = self.handlers[number].current.take() else {
            return;
        };
        if self.nack_rate > 0.0 && self.random.random_bool(self.nack_rate) {
            batch.nack();
            self.hold_back(number, key_of(&batch));
        } else {
            batch.ack();
        }
        if !self.routes_by_key || !self.handlers[number].queue.is_empty() {
            self.ready.push_back(number);
        }
    }

    /// Keeps a handler's queued messages from overtaking a refused message with their key.
    ///
    /// They go back to the subscription. If they waited here, they could wait for ever: the refused
    /// message may become a dead letter, or move to another consumer once they are answered.
    fn hold_back(&mut self, number: usize, key: Option<&str>) {
        let queue = &mut self.handlers[number].queue;
        for batch in std::mem::take(queue) {
            if key.is_some() && key_of(&batch) == key {
                batch.into_receipt().take_back();
                self.queued -= 1;
                self.full.take_if(|full| *full == number);
            } else {
                queue.push_back(batch);
            }
        }
    }

    /// The simulated processing time of one message.
    fn draw_work_time(&mut self) -> Duration {
        let mut us = self.work_time.mean_us;
        if self.work_time.is_exponential {
            // This is inverse transform sampling of the exponential distribution.
            us *= -(1.0 - self.random.random::<f64>()).ln();
        }
        Duration::from_secs_f64(us / 1e6)
    }
}

/// The key of a batch's first message.
fn key_of(batch: &MessageBatch) -> Option<&str> {
    batch.keys().next().flatten()
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use s3mq_queue::Queue;
    use s3mq_server::Server;
    use s3mq_testkit::S3;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::spec::tests::info_of;
    use crate::transport::delta::builders;

    const KEYS: usize = 20;
    const MESSAGES_PER_KEY: u64 = 200;

    /// The numbers of each key's messages, in the order in which handlers have got them.
    type Handled = RefCell<BTreeMap<String, Vec<u64>>>;

    async fn open_queue(server: &Server) -> Queue {
        let keys = server.credentials();
        let builder = Queue::builder("s3://s3mq/t").options([
            ("endpoint_url", server.endpoint().to_string()),
            ("access_key_id", keys.access_key.clone()),
            ("secret_access_key", keys.secret_key.clone()),
        ]);
        builder.open().await.unwrap()
    }

    /// Runs the handlers of one consumer until nothing comes any more.
    async fn consume(queue: &Queue, subscribed: &Subscribed, handled: &Handled) {
        let builder = builders::subscription(queue.subscription("a"), subscribed);
        let mut subscription = builder.open().await.unwrap();
        let mut handlers = Handlers::new(subscribed);
        let patience = Duration::from_secs(30);
        while let Ok(received) = timeout(patience, handlers.next(&mut subscription)).await {
            let Received::Batch(batch) = received.unwrap() else {
                continue;
            };
            let key = key_of(&batch).unwrap().to_owned();
            let text = str::from_utf8(batch.data().next().unwrap()).unwrap();
            let number = text.parse().unwrap();
            handled.borrow_mut().entry(key).or_default().push(number);
            handlers.work_on(batch);
        }
        subscription.close().await.unwrap();
    }

    #[s3mq_testkit::test]
    async fn no_message_overtakes_a_refused_one_of_its_key() {
        // With a limit of 1, some refused messages become dead letters, and never come again.
        for flags in ["--nack-rate 0.01", "--nack-rate 0.1 --max-redeliveries 1"] {
            let info = info_of(&format!(
                "--subscription a --subscription-type key_shared --receivers 8 \
                 --work-time-us 20000 --nack-delay-ms 50 {flags}"
            ));
            let subscribed = info.spec.subscribed().remove(0);
            let server = S3::default().start().await;
            let queue = open_queue(&server).await;
            let producer = queue.producer().open().await.unwrap();
            for number in 0..MESSAGES_PER_KEY {
                for key in 0..KEYS {
                    let key = key.to_string();
                    producer.send_keyed(&key, number.to_string()).await.unwrap();
                }
            }
            producer.close().await.unwrap();

            let handled = Handled::default();
            let joins_later = async {
                sleep(Duration::from_secs(2)).await;
                consume(&queue, &subscribed, &handled).await;
            };
            tokio::join!(consume(&queue, &subscribed, &handled), joins_later);

            let mut redeliveries = 0;
            assert_eq!(handled.borrow().len(), KEYS);
            for (key, mut numbers) in handled.into_inner() {
                redeliveries += numbers.len() as u64 - MESSAGES_PER_KEY;
                numbers.dedup();
                let in_order = Vec::from_iter(0..MESSAGES_PER_KEY);
                assert_eq!(numbers, in_order, "{flags}: key {key}");
            }
            assert!(redeliveries > 10, "{flags}: {redeliveries}");
            assert_eq!(queue.statistics("a").await.unwrap().backlog, 0, "{flags}");
        }
    }

    #[s3mq_testkit::test]
    async fn giving_back_a_message_that_has_timed_out_makes_no_further_copy() {
        let server = S3::default().start().await;
        let queue = open_queue(&server).await;
        let producer = queue.producer().open().await.unwrap();
        producer.send_keyed("k", "only").await.unwrap();
        producer.close().await.unwrap();
        let builder = queue.subscription("a").ack_timeout(Duration::from_secs(60));
        let mut subscription = builder.open().await.unwrap();
        let timed_out = subscription.receive_batch(1).await.unwrap();
        let _current = subscription.receive_batch(1).await.unwrap();

        timed_out.into_receipt().take_back();

        let copy = timeout(Duration::from_secs(30), subscription.receive()).await;
        assert!(copy.is_err());
    }
}
