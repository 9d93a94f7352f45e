//! A stand-in for an application's handler: it takes a while for each message of a subscription,
//! and then acknowledges or refuses it.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::model::config::{Subscribed, WorkTime};
use s3mq_queue::command::Inbox;
use s3mq_queue::{Delivery, Error, Messages};

/// The resolution of tokio's timer.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// A handler whose wait for a delivery is over.
pub(super) struct ReadyHandler {
    pub(super) handler: Handler,
    /// What the handler got; `None` if it is to get no more.
    pub(super) delivery: Option<Result<Delivery, Error>>,
}

pub(super) struct Handler {
    pub(super) number: usize,
    pub(super) inbox: Inbox,
    work_time: WorkTime,
    nack_rate: f64,
    random: StdRng,
    /// When the handler has finished all messages so far.
    works_until: Instant,
    /// Cancelled when the handler is to get no more messages.
    ending: CancellationToken,
}

impl Handler {
    pub(super) fn new(
        number: usize,
        inbox: Inbox,
        subscribed: &Subscribed,
        ending: &CancellationToken,
    ) -> Self {
        Self {
            number,
            inbox,
            work_time: subscribed.work_time,
            nack_rate: subscribed.nack_rate,
            random: StdRng::seed_from_u64(number as u64),
            works_until: Instant::now(),
            ending: ending.clone(),
        }
    }

    /// Processes the `messages` of the previous delivery, if any, and waits for the next delivery.
    pub(super) async fn process_and_receive(mut self, messages: Option<Messages>) -> ReadyHandler {
        if let Some(messages) = messages {
            self.work(messages.len()).await;
            let refuses = self.nack_rate > 0.0 && self.random.random_bool(self.nack_rate);
            if refuses {
                self.inbox.nack(messages);
            } else {
                self.inbox.ack(&messages);
            }
        }

        let works_on_each = self.work_time.mean_us > 0.0 || self.nack_rate > 0.0;
        let max_messages = if works_on_each { 1 } else { usize::MAX };
        let delivery = tokio::select! {
            biased;
            () = self.ending.cancelled() => None,
            delivery = self.inbox.receive(max_messages) => Some(delivery),
        };
        ReadyHandler {
            handler: self,
            delivery,
        }
    }

    /// Sleeps for the time that the work on this many messages takes.
    async fn work(&mut self, messages: usize) {
        let WorkTime {
            mean_us,
            is_exponential,
        } = self.work_time;
        if mean_us == 0.0 {
            return;
        }
        let factor = if is_exponential {
            // This is inverse transform sampling of the exponential distribution.
            -(1.0 - self.random.random::<f64>()).ln()
        } else {
            1.0
        };
        let work_time = Duration::from_secs_f64(factor * mean_us * messages as f64 / 1e6);

        // The work begins when the previous work should have ended, which makes up for a timer that
        // fired late. A longer gap is idle time, and doesn't shorten the work.
        let now = Instant::now();
        let was_idle = self.works_until + 2 * TIMER_RESOLUTION < now;
        let begins = if was_idle { now } else { self.works_until };
        self.works_until = begins + work_time;
        if self.works_until > now + TIMER_RESOLUTION {
            sleep_until(self.works_until).await;
        }
    }
}
