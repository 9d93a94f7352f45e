//! Receives the messages of a subscription through several [`Handler`]s. The consumer counts each
//! delivery before its handler works on it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::delivery::{Rows, report_loss};
use super::handler::{Handler, ReadyHandler};
use super::link::Link;
use super::queue_errors::ReceiveError;
use super::test_messages::are_test_messages;
use crate::base::measure::Follows;
use crate::base::units::Seconds;
use crate::results::events::{Ended, Event, SubscriptionSummary, progress_ticks};
use crate::spec::options::Subscribed;
use crate::spec::role::Kind;
use crate::transport::{self, Closed, Health, Received, Seen, Until};
use s3mq_queue::command::{Delivery, Dispatch, Messages, OpenSubscription, SubscriptionHandle};
use s3mq_queue::{Error, ErrorKind, Queue};

/// How long an interrupted consumer waits for its subscription to finish opening, so that it can
/// release the lease.
const OPENING_GRACE: Duration = Duration::from_secs(1);

/// How long an interrupted consumer waits for its handlers.
const HANDLER_GRACE: Duration = Duration::from_secs(1);

/// How long an interrupted consumer may take to close, including the wait for its handlers. This
/// must be less than the 3 s that a role has for reporting its results after a signal.
const CLOSING_GRACE: Duration = Duration::from_millis(2_500);

pub(super) struct Subscriber {
    link: Link,
    /// The subscription and its handlers. This is `None` if the consumer was stopped before the
    /// subscription had opened, and after the subscription has failed.
    active: Option<Active>,
    lease: Duration,
    /// The consumer's final statistics, saved when another consumer took over its lease.
    superseded: Option<Closed>,
    /// Cancelled when the consumer is asked to end.
    stop: CancellationToken,
}

/// An open subscription and its handlers.
struct Active {
    handle: Arc<SubscriptionHandle>,
    dispatcher: Dispatch,
    has_members: bool,
    first_version: u64,
    /// The latest version that was known to have messages at the latest tick.
    last_version_with_data: u64,
    /// Whether the subscription had work at the latest tick, even if this member had none.
    is_subscription_busy: bool,
    /// The handlers that are working, or waiting for a delivery.
    handlers: FuturesUnordered<BoxFuture<'static, ReadyHandler>>,
    /// The handler that received the latest delivery. It is parked here while the consumer measures
    /// those messages.
    current: Option<Handler>,
    /// How many more messages each handler's inbox could accept, as of its latest delivery.
    permits: Vec<u64>,
    /// Cancelled to make the handlers stop receiving messages.
    ending: CancellationToken,
}

impl Subscriber {
    pub(super) async fn open(
        queue: &Queue,
        subscribed: &Subscribed,
        commit_interval: Duration,
        stop: &CancellationToken,
        mut report: impl FnMut(Event),
    ) -> Result<Self, Error> {
        let mut link = Link::begin(queue, commit_interval);
        let lease = subscribed.options.lease;
        let found_held = Notify::new();
        let mut is_standby = false;

        let opening = queue.subscription_or_standby(
            subscribed.name.clone(),
            subscribed.options.clone(),
            || found_held.notify_one(),
        );
        let mut opening = std::pin::pin!(opening);
        let mut tick = progress_ticks();
        let subscription = loop {
            tokio::select! {
                biased;
                opened = &mut opening => break opened?,
                // A standby is ready before it has opened the subscription, since that takes until
                // the active consumer ends.
                () = found_held.notified(), if !is_standby => {
                    is_standby = true;
                    report(Event::Ready);
                }
                () = stop.cancelled() => {
                    // The consumer may already have acquired its lease. Finish opening and then
                    // close, so that the lease is released and others don't assume a crash. A
                    // standby has no lease to release.
                    if !is_standby
                        && let Ok(Ok(subscription)) = timeout(OPENING_GRACE, &mut opening).await
                    {
                        subscription.close().await?;
                    }
                    let stop = stop.clone();
                    return Ok(Self { link, active: None, lease, superseded: None, stop });
                }
                _ = tick.tick() => {
                    // Sample a standby's requests while it waits. Waiting is its steady state,
                    // unlike the takeover at the end of a run.
                    if is_standby {
                        link.sample();
                    }
                    report(Event::progress(0, link.unanswered()));
                }
            }
        };

        if !is_standby {
            report(Event::Ready);
            link = Link::begin(queue, commit_interval);
        }
        Ok(Self {
            link,
            active: Some(Active::new(subscription, subscribed)),
            lease,
            superseded: None,
            stop: stop.clone(),
        })
    }
}

impl Active {
    fn new(subscription: OpenSubscription, subscribed: &Subscribed) -> Self {
        let handle = subscription.handle();
        let first_version = handle.mark_delete_position().version;
        let (dispatcher, inboxes) =
            subscription.dispatch(subscribed.receivers, subscribed.receiver_queue_size);
        let permits = vec![0; inboxes.len()];
        let ending = CancellationToken::new();

        let handlers = FuturesUnordered::new();
        for (number, inbox) in inboxes.into_iter().enumerate() {
            let handler = Handler::new(number, inbox, subscribed, &ending);
            let previous_messages = None;
            handlers.push(handler.process_and_receive(previous_messages).boxed());
        }

        let has_members = subscribed.options.subscription_type.has_members();
        Self {
            handle,
            dispatcher,
            has_members,
            first_version,
            last_version_with_data: 0,
            is_subscription_busy: false,
            handlers,
            current: None,
            permits,
            ending,
        }
    }

    /// Resumes the handler in `self.current`, which processes `messages` and then waits for its
    /// next delivery.
    fn resume(&mut self, messages: Option<Messages>) {
        if let Some(handler) = self.current.take() {
            self.permits[handler.number] = handler.inbox.permits() as u64;
            self.handlers
                .push(handler.process_and_receive(messages).boxed());
        }
    }

    /// Fails unless these are test messages, and then undoes their delivery.
    fn refuse_real_messages(&mut self, messages: &Messages) -> Result<(), ReceiveError> {
        let rows = Rows::OfSubscription(messages.clone());
        if are_test_messages(&rows) {
            return Ok(());
        }
        if let Some(handler) = &self.current {
            handler.inbox.take_back(messages);
        }
        let version = messages.part().batch.version;
        Err(ReceiveError::RealMessage { version })
    }

    /// Notes whether the subscription has work. It has while new messages are committed. Once
    /// this member has finished its part of the streams, it waits for the others like a standby.
    fn note_work(&mut self, until: Until) {
        let version = self.dispatcher.last_version_with_data();
        let has_new_messages = version > self.last_version_with_data;
        self.last_version_with_data = version;

        let have_streams_ended = match until {
            Until::Producers(count) => self.handle.ended_streams() >= count as u64,
            Until::Messages(_) => false,
        };
        let has_finished = have_streams_ended && self.handle.activity().unacknowledged == 0;
        self.is_subscription_busy = has_new_messages || has_finished;
    }

    fn summary(&self) -> SubscriptionSummary {
        SubscriptionSummary {
            activity: self.handle.activity(),
            permits: self.permits.clone(),
        }
    }

    /// The figures to report if the subscription can't be closed cleanly.
    fn figures_so_far(&self) -> Closed {
        Closed {
            first_position: self.first_version,
            subscription: Some(self.summary()),
            ..Closed::default()
        }
    }

    /// Closes the subscription, but gives up soon after `stop`, so that the consumer can still
    /// report its figures. The stop may also come while a slow store is delaying the close.
    async fn close_in_time(self, ended: Ended, stop: &CancellationToken) -> Result<Closed, Error> {
        let so_far = self.figures_so_far();
        let grace_ended = async {
            stop.cancelled().await;
            tokio::time::sleep(CLOSING_GRACE).await;
        };
        tokio::select! {
            biased;
            closed = self.close(ended) => closed,
            () = grace_ended => {
                if ended != Ended::Interrupted {
                    tracing::warn!("this consumer was stopped while it closed its subscription");
                }
                Ok(so_far)
            }
        }
    }

    async fn close(mut self, ended: Ended) -> Result<Closed, Error> {
        // Let the handlers finish their current messages, which would otherwise be redelivered.
        self.ending.cancel();
        let grace = if ended == Ended::Interrupted {
            HANDLER_GRACE
        } else {
            Seconds::MAX.as_duration()
        };
        let deadline = Instant::now() + grace;
        let mut inboxes = Vec::new();
        while let Ok(Some(ready)) = timeout_at(deadline, self.handlers.next()).await {
            let handler = ready.handler;
            inboxes.push(handler.inbox);
        }
        let subscription = self.dispatcher.end().await?;

        let mut ends = Vec::new();
        if ended == Ended::EndOfStream {
            // Every message is acknowledged, so only end-of-stream markers can be left in the
            // inboxes.
            for inbox in &mut inboxes {
                while let Some(Ok(Delivery::End(end))) = inbox.receive(1).now_or_never() {
                    ends.push(end);
                }
            }
        }

        let summary = SubscriptionSummary {
            activity: self.handle.activity(),
            permits: self.permits,
        };
        match ended {
            Ended::EndOfStream => subscription.finish().await?,
            _ => subscription.close().await?,
        }
        Ok(Closed {
            ends,
            first_position: self.first_version,
            subscription: Some(summary),
            ..Closed::default()
        })
    }
}

#[async_trait]
impl transport::Receiver for Subscriber {
    type Batch = Rows;
    type Error = ReceiveError;

    fn health(&self) -> &dyn Health {
        &self.link
    }

    fn follows(&self) -> Follows {
        Follows::APart
    }

    async fn next(&mut self) -> Result<Received<Rows>, ReceiveError> {
        let Some(active) = &mut self.active else {
            return std::future::pending().await;
        };
        let Some(ReadyHandler {
            handler,
            delivery: Some(delivery),
        }) = active.handlers.next().await
        else {
            return std::future::pending().await;
        };
        active.current = Some(handler);

        let received = match delivery? {
            Delivery::Messages(messages) => {
                // A bench has checked its table, and saves the time of checking each message.
                if !self.link.queue.is_for_test_messages() {
                    active.refuse_real_messages(&messages)?;
                }
                if !active.has_members {
                    self.link.sample();
                }
                return Ok(Received::Batch(Rows::OfSubscription(messages)));
            }
            Delivery::End(end) => Received::End(end),
            Delivery::Lost(file) => Received::Lost(report_loss(&file)),
            Delivery::Removed(versions) => {
                let first = versions.start();
                let last = versions.end();
                tracing::error!(
                    "versions {first}-{last} were removed from the table before they were \
                     acknowledged; what they held isn't known"
                );
                Received::Nothing
            }
        };
        active.resume(None);
        Ok(received)
    }

    fn acknowledge(&mut self, batch: Rows) {
        if let Some(active) = &mut self.active
            && let Rows::OfSubscription(messages) = batch
        {
            active.resume(Some(messages));
        }
    }

    fn subscription(&self) -> Option<SubscriptionSummary> {
        self.active.as_ref().map(Active::summary)
    }

    fn waits_for_others(&self) -> bool {
        self.active
            .as_ref()
            .is_some_and(|active| active.handle.is_standby() || active.is_subscription_busy)
    }

    async fn has_all(&mut self, until: Until, seen: Seen) -> Result<bool, ReceiveError> {
        let Some(active) = &mut self.active else {
            return Ok(false);
        };
        // A member of a shared subscription reads every commit, but receives only some of the
        // batches. Sampling its requests per batch would give too few samples, so sample once a
        // second.
        if active.has_members && seen.is_tick && active.handle.ended_streams() == 0 {
            self.link.sample();
        }
        if active.has_members && seen.is_tick {
            active.note_work(until);
        }

        match until {
            Until::Messages(count) => Ok(active.handle.acknowledged_messages() >= count),
            Until::Producers(count) => {
                if active.handle.ended_streams() < count as u64 {
                    return Ok(false);
                }
                // Other members may still be processing the last messages. Checking that costs
                // requests, so do it only once a second.
                if active.has_members && !seen.is_tick {
                    return Ok(false);
                }
                Ok(active.dispatcher.has_drained().await?)
            }
        }
    }

    async fn fail(&mut self, mut error: ReceiveError) -> ReceiveError {
        let Some(active) = self.active.take() else {
            return error;
        };
        if matches!(error, ReceiveError::RealMessage { .. }) {
            // Without a clean close, the next consumer would suspect the messages of a crash.
            if let Err(cause) = active.close_in_time(Ended::Interrupted, &self.stop).await {
                tracing::warn!("the subscription could not be closed: {cause}");
            }
            return error;
        }
        let so_far = active.figures_so_far();
        // The dispatcher's error replaces the handler's error, because it has more detail.
        if let Err(cause) = active.dispatcher.end().await {
            error = cause.into();
        }
        if let ReceiveError::Queue(error) = &error
            && error.kind() == ErrorKind::TakenOver
        {
            self.superseded = Some(so_far);
        }
        error
    }

    fn lost_lease(&self) -> Option<Duration> {
        self.superseded.is_some().then_some(self.lease)
    }

    async fn close(self: Box<Self>, ended: Ended) -> Result<Closed, ReceiveError> {
        let closed = match self.active {
            Some(active) => active.close_in_time(ended, &self.stop).await?,
            None => self.superseded.unwrap_or_default(),
        };
        Ok(Closed {
            discovery: Some(self.link.queue.discovery()),
            traffic: self.link.traffic(Kind::Consumer),
            ..closed
        })
    }
}
