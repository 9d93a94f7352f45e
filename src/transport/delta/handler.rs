//! Simulates an application's handler, which spends some time on each message of a subscription,
//! and then acks or nacks it.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::spec::options::{Subscribed, WorkTime};
use s3mq_queue::Error;
use s3mq_queue::command::{Delivery, Inbox, Messages};

/// The resolution of tokio's timer.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// A handler that has finished waiting, together with the delivery that it received.
pub(super) struct ReadyHandler {
    pub(super) handler: Handler,
    /// The next delivery; `None` if the handler was told to stop.
    pub(super) delivery: Option<Result<Delivery, Error>>,
}

pub(super) struct Handler {
    pub(super) number: usize,
    pub(super) inbox: Inbox,
    work_time: WorkTime,
    nack_rate: f64,
    random: StdRng,
    /// The time at which the simulated work on all messages so far ends.
    works_until: Instant,
    /// Cancelled to make the handler stop receiving messages.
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

    /// Sleeps for the simulated processing time of this many messages.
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

        // Count from when the previous work should have ended, so that late timers don't
        // accumulate. If the gap is too long for a late timer, the handler was idle, so count from
        // now.
        let now = Instant::now();
        let was_idle = self.works_until + 2 * TIMER_RESOLUTION < now;
        let begins = if was_idle { now } else { self.works_until };
        self.works_until = begins + work_time;
        if self.works_until > now + TIMER_RESOLUTION {
            sleep_until(self.works_until).await;
        }
    }
}
