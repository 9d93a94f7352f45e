//! Receives the messages of a subscription through its [`Handlers`]. The consumer counts each
//! delivery before its handler works on it.

use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::delivery::{Rows, report_loss};
use super::handlers::Handlers;
use super::link::Link;
use super::queue_errors::ReceiveError;
use super::test_messages::are_test_messages;
use crate::base::measure::Follows;
use crate::results::events::{Ended, Event, SubscriptionSummary, progress_ticks};
use crate::spec::TableSpec;
use crate::spec::options::Subscribed;
use crate::spec::role::Kind;
use crate::transport::{self, Closed, Health, Received, Seen, Until};
use s3mq_queue::measure::Received as Item;
use s3mq_queue::{
    Error, ErrorKind, Queue, QueueSubscription, SubscriptionBuilder, SubscriptionControl,
};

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
    subscription: QueueSubscription,
    control: SubscriptionControl,
    handlers: Handlers,
    has_members: bool,
    first_version: u64,
    /// The latest version that was known to have messages at the latest tick.
    last_version_with_data: u64,
    /// Whether the subscription had work at the latest tick, even if this member had none.
    is_subscription_busy: bool,
}

impl Subscriber {
    pub(super) async fn open(
        queue: &Queue,
        table: &TableSpec,
        builder: SubscriptionBuilder,
        subscribed: &Subscribed,
        stop: &CancellationToken,
        mut report: impl FnMut(Event),
    ) -> Result<Self, Error> {
        let mut link = Link::begin(queue, table);
        let lease = subscribed.lease_after(Duration::ZERO);
        let found_held = Notify::new();
        let mut is_standby = false;

        let mut opening = Box::pin(builder.open_or_stand_by(|| found_held.notify_one()));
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
            link = Link::begin(queue, table);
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
    fn new(subscription: QueueSubscription, subscribed: &Subscribed) -> Self {
        let control = subscription.control();
        Self {
            subscription,
            handlers: Handlers::new(subscribed),
            has_members: subscribed.subscription_type.has_members(),
            first_version: control.first_open_version(),
            last_version_with_data: 0,
            is_subscription_busy: false,
            control,
        }
    }

    /// Notes whether the subscription has work. It has while new messages are committed. Once
    /// this member has finished its part of the streams, it waits for the others like a standby.
    fn note_work(&mut self, until: Until) {
        let version = self.control.last_version_with_data();
        let has_new_messages = version > self.last_version_with_data;
        self.last_version_with_data = version;

        let have_streams_ended = match until {
            Until::Producers(count) => self.control.ended_streams() >= count as u64,
            Until::Messages(_) => false,
        };
        let has_finished = have_streams_ended && self.control.activity().unacknowledged == 0;
        self.is_subscription_busy = has_new_messages || has_finished;
    }

    fn summary(&self) -> SubscriptionSummary {
        let mut activity = self.control.activity();
        self.handlers.correct_waits(&mut activity.waited_seconds);
        SubscriptionSummary {
            activity,
            permits: self.handlers.permits(),
        }
    }

    /// The figures to report at the end.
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
        if ended == Ended::Interrupted {
            let _ = timeout(HANDLER_GRACE, self.handlers.finish_work()).await;
        } else {
            self.handlers.finish_work().await;
        }
        self.handlers.empty_queues();

        let figures = self.figures_so_far();
        match ended {
            Ended::EndOfStream => self.subscription.finish().await?,
            _ => self.subscription.close().await?,
        }
        Ok(figures)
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
        let batch = match active.handlers.next(&mut active.subscription).await {
            Ok(Item::Batch(batch)) => batch,
            Ok(Item::End(end)) => return Ok(Received::End(end)),
            Ok(Item::Lost(file)) => return Ok(Received::Lost(report_loss(&file))),
            Err(error) if error.kind() == ErrorKind::Lost => {
                tracing::error!("{error}; what they held isn't known");
                return Ok(Received::Nothing);
            }
            Err(error) => return Err(error.into()),
        };

        let rows = Rows::of_subscription(batch);
        // A bench has checked its table, and saves the time of checking each message.
        if !self.link.queue.is_for_test_messages() && !are_test_messages(&rows) {
            let version = rows.batch.position().version;
            rows.batch.into_receipt().take_back();
            return Err(ReceiveError::RealMessage { version });
        }
        if !active.has_members {
            self.link.sample();
        }
        Ok(Received::Batch(rows))
    }

    fn acknowledge(&mut self, rows: Rows) {
        if let Some(active) = &mut self.active {
            active.handlers.work_on(rows.batch);
        }
    }

    fn subscription(&self) -> Option<SubscriptionSummary> {
        self.active.as_ref().map(Active::summary)
    }

    fn waits_for_others(&self) -> bool {
        self.active
            .as_ref()
            .is_some_and(|active| active.control.is_standby() || active.is_subscription_busy)
    }

    async fn has_all(&mut self, until: Until, seen: Seen) -> Result<bool, ReceiveError> {
        let Some(active) = &mut self.active else {
            return Ok(false);
        };
        // A member of a shared subscription reads every commit, but receives only some of the
        // batches. Sampling its requests per batch would give too few samples, so sample once a
        // second.
        if active.has_members && seen.is_tick && active.control.ended_streams() == 0 {
            self.link.sample();
        }
        if active.has_members && seen.is_tick {
            active.note_work(until);
        }

        match until {
            Until::Messages(count) => Ok(active.control.acknowledged_messages() >= count),
            Until::Producers(count) => {
                if active.control.ended_streams() < count as u64 {
                    return Ok(false);
                }
                // Other members may still be processing the last messages. Checking that costs
                // requests, so do it only once a second.
                if active.has_members && !seen.is_tick {
                    return Ok(false);
                }
                Ok(active.control.has_drained().await?)
            }
        }
    }

    async fn fail(&mut self, error: ReceiveError) -> ReceiveError {
        let Some(active) = self.active.take() else {
            return error;
        };
        if let ReceiveError::Queue(cause) = &error
            && cause.kind() == ErrorKind::TakenOver
        {
            self.superseded = Some(active.figures_so_far());
            return error;
        }
        // Closing saves the acknowledgements, and keeps the next consumer from suspecting the
        // messages of a crash.
        if let Err(cause) = active.close_in_time(Ended::Interrupted, &self.stop).await {
            tracing::debug!("the subscription could not be closed: {cause}");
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
