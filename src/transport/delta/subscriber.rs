//! A consumer of a subscription: its handlers take a while for each message, then acknowledge or
//! refuse it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::delivery::{Rows, lose};
use super::link::Link;
use super::queue_errors::ReceiveError;
use crate::measure::Follows;
use crate::model::config::{Subscribed, WorkTime};
use crate::model::events::{Ended, Event, SubscriptionSummary, progress_ticks};
use crate::model::role::Kind;
use crate::model::units::Seconds;
use crate::transport::{self, Closed, Health, Received, Seen, Until};
use s3mq_queue::command::{Dispatch, Inbox, OpenSubscription};
use s3mq_queue::{
    Delivery, Error, ErrorKind, Messages, Queue, SubscriptionHandle, SubscriptionType,
};

/// The resolution of tokio's timer.
const TIMER: Duration = Duration::from_millis(1);

/// How long an interrupted consumer goes on opening its subscription.
const OPENING_GRACE: Duration = Duration::from_secs(1);

/// How long an interrupted consumer waits for its handlers, and for all of its closing. A role has
/// 3 s to report.
const HANDLER_GRACE: Duration = Duration::from_secs(1);
const CLOSING_GRACE: Duration = Duration::from_millis(2_500);

pub(super) struct Subscriber {
    link: Link,
    /// The open subscription; `None` if the consumer was interrupted while opening it.
    active: Option<Active>,
    lease: Duration,
    /// The consumer's figures, if it has lost the lease.
    superseded: Option<Closed>,
}

struct Active {
    handle: Arc<SubscriptionHandle>,
    dispatcher: Dispatch,
    has_members: bool,
    first_version: u64,
    handlers: FuturesUnordered<BoxFuture<'static, (Handler, Next)>>,
    /// The handler whose messages are being counted.
    current: Option<Handler>,
    permits: Vec<u64>,
    ending: CancellationToken,
}

/// What a handler got; `None` if it is to get no more.
type Next = Option<Result<Delivery, Error>>;

impl Subscriber {
    pub(super) async fn open(
        queue: &Queue,
        subscribed: &Subscribed,
        commit_interval: Duration,
        stop: &CancellationToken,
        mut report: impl FnMut(Event),
    ) -> Result<Self, Error> {
        let (mut link, lease) = (
            Link::begin(queue, commit_interval),
            subscribed.options.lease,
        );
        // A standby is ready before it has the lease.
        let is_standby = subscribed.options.subscription_type == SubscriptionType::Failover;
        if is_standby {
            report(Event::Ready);
        }
        let mut opened = std::pin::pin!(
            queue.subscription_with(subscribed.name.clone(), subscribed.options.clone())
        );
        let mut tick = progress_ticks();
        let subscription = loop {
            tokio::select! {
                opened = &mut opened => break opened?,
                () = stop.cancelled() => {
                    // The consumer may have its lease by now. Unless it gives the lease back,
                    // others would think that it has crashed. A standby has no lease.
                    if !is_standby
                        && let Ok(Ok(subscription)) = timeout(OPENING_GRACE, &mut opened).await
                    {
                        subscription.close().await?;
                    }
                    return Ok(Self { link, active: None, lease, superseded: None });
                }
                _ = tick.tick() => {
                    // Waiting is a standby's steady state. Its takeover at the end of a run isn't.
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
        })
    }
}

impl Active {
    fn new(subscription: OpenSubscription, subscribed: &Subscribed) -> Self {
        let handle = subscription.handle();
        let first_version = handle.mark_delete_position().version;
        let (dispatcher, receivers) =
            subscription.dispatch(subscribed.receivers, subscribed.receiver_queue_size);
        let (permits, ending) = (vec![0; receivers.len()], CancellationToken::new());
        let handlers = receivers
            .into_iter()
            .enumerate()
            .map(|(number, receiver)| {
                Handler::new(number, receiver, subscribed, &ending)
                    .next(None)
                    .boxed()
            })
            .collect();
        let has_members = subscribed.options.subscription_type.has_members();
        Self {
            handle,
            dispatcher,
            has_members,
            first_version,
            handlers,
            current: None,
            permits,
            ending,
        }
    }

    /// Lets the current handler work on `messages`, and wait for more.
    fn resume(&mut self, messages: Option<Messages>) {
        if let Some(handler) = self.current.take() {
            self.permits[handler.number] = handler.receiver.permits() as u64;
            self.handlers.push(handler.next(messages).boxed());
        }
    }

    async fn close(mut self, ended: Ended) -> Result<Closed, Error> {
        // Handlers finish their messages, so that these aren't delivered again.
        self.ending.cancel();
        let mut receivers = Vec::new();
        let given_up = Instant::now()
            + if ended == Ended::Interrupted {
                HANDLER_GRACE
            } else {
                Seconds::MAX.as_duration()
            };
        while let Ok(Some((handler, _))) = timeout_at(given_up, self.handlers.next()).await {
            receivers.push(handler.receiver);
        }
        let subscription = self.dispatcher.end().await?;
        // Only ends of streams can be left when everything is acknowledged.
        let mut ends = Vec::new();
        for receiver in receivers.iter_mut().filter(|_| ended == Ended::EndOfStream) {
            while let Some(Ok(Delivery::End(end))) = receiver.receive(1).now_or_never() {
                ends.push(end);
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
        let Some((handler, Some(delivery))) = active.handlers.next().await else {
            return std::future::pending().await;
        };
        active.current = Some(handler);
        let received = match delivery? {
            Delivery::Messages(messages) => {
                if !active.has_members {
                    self.link.sample();
                }
                return Ok(Received::Batch(Rows::OfSubscription(messages)));
            }
            Delivery::End(end) => Received::End(end),
            Delivery::Lost(file) => Received::Lost(lose(&file)),
            Delivery::Removed(versions) => {
                let (first, last) = (versions.start(), versions.end());
                tracing::error!(
                    "versions {first}-{last} were removed from the table before they were acknowledged; what they held isn't \
                     known (s3mq maintain --keep-unacknowledged keeps such versions)"
                );
                Received::Nothing
            }
        };
        active.resume(None);
        Ok(received)
    }

    fn acknowledge(&mut self, batch: Rows) {
        if let (Some(active), Rows::OfSubscription(messages)) = (&mut self.active, batch) {
            active.resume(Some(messages));
        }
    }

    fn subscription(&self) -> Option<SubscriptionSummary> {
        let active = self.active.as_ref()?;
        Some(SubscriptionSummary {
            activity: active.handle.activity(),
            permits: active.permits.clone(),
        })
    }

    fn is_standby(&self) -> bool {
        self.active
            .as_ref()
            .is_some_and(|active| active.handle.is_standby())
    }

    async fn has_all(&mut self, until: Until, seen: Seen) -> Result<bool, ReceiveError> {
        let Some(Active {
            handle,
            dispatcher,
            has_members,
            ..
        }) = &mut self.active
        else {
            return Ok(false);
        };
        // A member follows every commit, but gets too few of the batches to be measured by them.
        if *has_members && seen.is_tick && handle.ended_streams() == 0 {
            self.link.sample();
        }
        Ok(match until {
            Until::Messages(count) => handle.acknowledged_messages() >= count,
            // Other consumers may still have some of the last messages, which takes requests to
            // find out.
            Until::Producers(count) => {
                handle.ended_streams() >= count as u64
                    && (seen.is_tick || !*has_members)
                    && dispatcher.has_drained().await?
            }
        })
    }

    async fn fail(&mut self, error: ReceiveError) -> ReceiveError {
        let subscription = self.subscription();
        let Some(active) = self.active.take() else {
            return error;
        };
        // The dispatcher's own error says more.
        let error = active
            .dispatcher
            .end()
            .await
            .err()
            .map_or(error, Into::into);
        if matches!(&error, ReceiveError::Queue(error) if error.kind() == ErrorKind::TakenOver) {
            self.superseded = Some(Closed {
                first_position: active.first_version,
                subscription,
                ..Closed::default()
            });
        }
        error
    }

    fn lost_lease(&self) -> Option<Duration> {
        self.superseded.as_ref().map(|_| self.lease)
    }

    async fn close(self: Box<Self>, ended: Ended) -> Result<Closed, ReceiveError> {
        let subscription = self.subscription();
        let closed = match self.active {
            Some(active) if ended == Ended::Interrupted => {
                let so_far = Closed {
                    first_position: active.first_version,
                    subscription,
                    ..Closed::default()
                };
                timeout(CLOSING_GRACE, active.close(ended))
                    .await
                    .unwrap_or(Ok(so_far))?
            }
            Some(active) => active.close(ended).await?,
            None => self.superseded.unwrap_or_default(),
        };
        Ok(Closed {
            discovery: Some(self.link.queue.discovery()),
            traffic: self.link.traffic(Kind::Consumer),
            ..closed
        })
    }
}

/// A handler of messages.
struct Handler {
    number: usize,
    receiver: Inbox,
    work_time: WorkTime,
    nack_rate: f64,
    random: StdRng,
    /// When the handler has finished all messages so far.
    works_until: Instant,
    /// Cancelled when the handler is to get no more messages.
    ending: CancellationToken,
}

impl Handler {
    fn new(
        number: usize,
        receiver: Inbox,
        subscribed: &Subscribed,
        ending: &CancellationToken,
    ) -> Self {
        Self {
            number,
            receiver,
            work_time: subscribed.work_time,
            nack_rate: subscribed.nack_rate,
            random: StdRng::seed_from_u64(number as u64),
            works_until: Instant::now(),
            ending: ending.clone(),
        }
    }

    /// Processes messages and waits for the next delivery; `None` if it is to get no more.
    async fn next(mut self, messages: Option<Messages>) -> (Self, Next) {
        if let Some(messages) = messages {
            self.work(messages.len()).await;
            if self.nack_rate > 0.0 && self.random.random_bool(self.nack_rate) {
                self.receiver.nack(messages);
            } else {
                self.receiver.ack(&messages);
            }
        }
        let works_on_each = self.work_time.mean_us > 0.0 || self.nack_rate > 0.0;
        let delivery = tokio::select! {
            biased;
            () = self.ending.cancelled() => None,
            delivery = self.receiver.receive(if works_on_each { 1 } else { usize::MAX }) => Some(delivery),
        };
        (self, delivery)
    }

    async fn work(&mut self, messages: usize) {
        let WorkTime {
            mean_us,
            is_exponential,
        } = self.work_time;
        if mean_us == 0.0 {
            return;
        }
        let factor = match is_exponential {
            // Inverse transform sampling of the exponential distribution.
            true => -(1.0 - self.random.random::<f64>()).ln(),
            false => 1.0,
        };
        let now = Instant::now();
        // Oversleeping shortens the work on the next message. Idle time doesn't.
        let begins = if self.works_until + 2 * TIMER < now {
            now
        } else {
            self.works_until
        };
        self.works_until =
            begins + Duration::from_secs_f64(factor * mean_us * messages as f64 / 1e6);
        if self.works_until > now + TIMER {
            sleep_until(self.works_until).await;
        }
    }
}
