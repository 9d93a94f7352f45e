//! Spreads messages over several handlers in one process.
//!
//! Each handler grants one permit for each message that its queue has room for. A message goes to a
//! handler that is waiting, or else to the handler with the most permits. With `key_shared`, the
//! message's key alone chooses the handler.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::handle::SubscriptionHandle;
use super::progress::WaitReason;
use super::run::Subscription;
use crate::error::CoreError;
use crate::subscription::SubscriptionType;
use crate::subscription::delivery::Delivery;
use crate::subscription::messages::Messages;
use crate::subscription::slot::handler_by_key;

/// Dispatches the messages of a subscription to several receivers.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<Subscription, CoreError>>,
}

/// The queue of one handler.
#[derive(Debug)]
pub(crate) struct Receiver {
    shared: Arc<SubscriptionHandle>,
    incoming: mpsc::UnboundedReceiver<Delivery>,
    queue: VecDeque<Messages>,
    permits: Arc<AtomicUsize>,
    is_waiting: Arc<AtomicBool>,
    /// The most permits that the receiver grants.
    queue_size: usize,
    /// Messages that left the queue since permits were last granted.
    left: usize,
}

/// The dispatcher's end of a receiver's queue.
struct ReceiverQueue {
    sender: mpsc::UnboundedSender<Delivery>,
    permits: Arc<AtomicUsize>,
    /// Whether the handler waits for messages.
    is_waiting: Arc<AtomicBool>,
}

impl Subscription {
    /// Dispatches messages to this many receivers, each with a queue of `queue_size` messages.
    pub(crate) fn dispatch(
        self,
        receivers: usize,
        queue_size: usize,
    ) -> (Dispatcher, Vec<Receiver>) {
        let count = if self.shared.owner.options.subscription_type.has_members() {
            receivers.max(1)
        } else {
            1
        };
        let queue_size = queue_size.max(1);

        let mut queues = Vec::with_capacity(count);
        let mut receivers = Vec::with_capacity(count);
        for _ in 0..count {
            let (sender, incoming) = mpsc::unbounded_channel();
            let permits = Arc::new(AtomicUsize::new(queue_size));
            let is_waiting = Arc::new(AtomicBool::new(true));
            let receiver = Receiver {
                shared: self.shared.clone(),
                incoming,
                queue: VecDeque::new(),
                permits: permits.clone(),
                is_waiting: is_waiting.clone(),
                queue_size,
                left: 0,
            };
            receivers.push(receiver);
            queues.push(ReceiverQueue {
                sender,
                permits,
                is_waiting,
            });
        }

        let (stop, stopped) = oneshot::channel();
        let task = s3mq_seam::spawn(self.run(queues, queue_size, stopped));
        (Dispatcher { stop, task }, receivers)
    }

    async fn run(
        mut self,
        queues: Vec<ReceiverQueue>,
        queue_size: usize,
        mut stopped: oneshot::Receiver<()>,
    ) -> Result<Self, CoreError> {
        // With several handlers, a delivery fills at most a tenth of a queue, so that even a few
        // messages are spread over all handlers.
        let most = if queues.len() == 1 {
            queue_size
        } else {
            queue_size.div_ceil(10)
        };
        loop {
            let dispatched = tokio::select! {
                biased;
                _ = &mut stopped => return Ok(self),
                dispatched = self.dispatch_next(&queues, most) => dispatched,
            };
            if let Err(error) = dispatched {
                // Save the acknowledgements here, since the caller won't get the subscription back
                // to close it. An error of the save is ignored, since the first error says what is
                // wrong.
                let _ = self
                    .shared
                    .owner
                    .lease
                    .last_writes(self.shared.save())
                    .await;
                return Err(error);
            }
        }
    }

    async fn dispatch_next(
        &mut self,
        queues: &[ReceiverQueue],
        most: usize,
    ) -> Result<(), CoreError> {
        let shared = self.shared.clone();
        let since = Instant::now();
        wait_for_permits(&shared, queues, || least_busy(queues).permits() > 0).await?;
        shared
            .progress
            .lock()
            .activity
            .waited(WaitReason::Permits, since.elapsed());

        let max = most.min(least_busy(queues).permits());
        let mut messages = match self.next_delivery_unboxed(max).await? {
            Delivery::Messages(messages) => messages,
            other => return queues[0].send(other),
        };
        let routes_by_key = shared.owner.options.subscription_type == SubscriptionType::KeyShared
            && queues.len() > 1;
        while !messages.is_empty() {
            let (first, rest) = messages.split_at(if routes_by_key { 1 } else { usize::MAX });
            let queue = if routes_by_key {
                &queues[handler_by_key(first.part(), queues.len())]
            } else {
                least_busy(queues)
            };
            let since = Instant::now();
            wait_for_permits(&shared, queues, || queue.permits() > 0).await?;
            shared
                .progress
                .lock()
                .activity
                .waited(WaitReason::Keys, since.elapsed());
            let (accepted, overflow) = first.split_at(queue.permits());
            queue.permits.fetch_sub(accepted.len(), SeqCst);
            queue.is_waiting.store(false, SeqCst);
            queue.send(Delivery::Messages(accepted))?;
            // At most one of the two has messages: a single message never overflows, and without
            // routing by key there is no `rest`.
            messages = if overflow.is_empty() { rest } else { overflow };
        }
        Ok(())
    }
}

/// The queue that gets the next messages. Among the queues with permits, those whose handler waits
/// come first, and then the one with most permits.
fn least_busy(queues: &[ReceiverQueue]) -> &ReceiverQueue {
    let best = queues.iter().max_by_key(|queue| {
        let permits = queue.permits();
        let is_ready = permits > 0 && queue.is_waiting.load(SeqCst);
        (is_ready, permits)
    });
    best.unwrap_or(&queues[0])
}

impl ReceiverQueue {
    fn permits(&self) -> usize {
        self.permits.load(SeqCst)
    }

    fn send(&self, delivery: Delivery) -> Result<(), CoreError> {
        self.sender.send(delivery).map_err(|_| dropped())
    }
}

/// The error for a dropped receiver. The messages in its queue would reach nobody, so the consumer
/// ends, and the next consumer delivers them.
fn dropped() -> CoreError {
    CoreError::TaskEnded("a receiver was dropped before the dispatcher had ended".to_owned())
}

async fn wait_for_permits(
    shared: &SubscriptionHandle,
    queues: &[ReceiverQueue],
    has_some: impl Fn() -> bool,
) -> Result<(), CoreError> {
    while !has_some() {
        if queues.iter().any(|queue| queue.sender.is_closed()) {
            return Err(dropped());
        }
        shared.owner.changed.notified().await;
    }
    Ok(())
}

impl Dispatcher {
    /// Stops dispatching.
    pub(crate) async fn end(self) -> Result<Subscription, CoreError> {
        let _ = self.stop.send(());
        self.task.await.map_err(CoreError::from)?
    }
}

impl Deref for Receiver {
    type Target = SubscriptionHandle;

    fn deref(&self) -> &SubscriptionHandle {
        &self.shared
    }
}

impl Receiver {
    /// Waits for the next messages, and returns at most `max`. Cancel safe.
    pub(crate) async fn receive(&mut self, max: usize) -> Result<Delivery, CoreError> {
        loop {
            let next = self.shared.next(&mut self.queue, max, &mut self.left).await;
            self.grant();
            if let Some(messages) = next? {
                return Ok(Delivery::Messages(messages));
            }
            let _waiting = self.shared.waiting_handler(max);
            self.is_waiting.store(self.incoming.is_empty(), SeqCst);
            match self.incoming.recv().await {
                Some(Delivery::Messages(messages)) => self.queue.push_back(messages),
                Some(other) => return Ok(other),
                None => return Err(CoreError::TaskEnded("the dispatcher has ended".to_owned())),
            }
        }
    }

    /// Grants new permits once half of the queue was used.
    fn grant(&mut self) {
        if self.left * 2 >= self.queue_size {
            self.permits
                .fetch_add(std::mem::take(&mut self.left), SeqCst);
            self.shared.owner.changed.notify_one();
        }
    }

    /// The number of further messages that the dispatcher may send to this receiver.
    pub(crate) fn permits(&self) -> usize {
        self.permits.load(SeqCst)
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.incoming.close();
        self.shared.owner.changed.notify_one();
    }
}
