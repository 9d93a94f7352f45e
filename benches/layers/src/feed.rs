//! Generates the batches for the raw loop and the queue loop. The schedule and the batch boundaries
//! are the same as in the producer role, but there is no pacer thread, no file of records and no
//! timeline.

use std::time::Duration;

use super::job::{Job, Load};
use s3mq::layers::Payload;
use s3mq_clock::{Timer, monotonic_ns};

const PAYLOAD_SEED: u64 = 1;

/// Produces the messages of a job, batch by batch.
#[derive(Debug)]
pub(super) struct Feed {
    job: Job,
    payload: Payload,
    start_ns: u64,
    interval_ns: u64,
    /// The number of the next message.
    next_message: u64,
    /// When the next batch of a paced job is closed.
    boundary_ns: u64,
    timer: Timer,
}

impl Feed {
    /// Starts the schedule: the first message is due now. A paced job has a batch for each
    /// `interval`.
    pub(super) fn start(job: &Job, interval: Duration) -> Self {
        let start_ns = monotonic_ns();
        let interval_ns = interval.as_nanos() as u64;
        let boundary_ns = start_ns + interval_ns;
        let payload = job.args.message.generator(PAYLOAD_SEED);
        Self {
            job: job.clone(),
            payload,
            start_ns,
            interval_ns,
            next_message: 0,
            boundary_ns,
            timer: Timer::new(),
        }
    }

    /// Waits until the next batch is closed, and calls `push` with the due time of each of its
    /// messages. Returns whether there was a batch.
    pub(super) async fn next(&mut self, push: impl FnMut(&mut Payload, i64)) -> bool {
        let first_message = self.next_message;
        match self.job.load {
            Load::Flood => self.push_flood_batch(push),
            Load::Paced => self.push_paced_batch(push).await,
        }
        self.next_message > first_message
    }

    /// Pushes a full batch, or the job's remaining messages if they are fewer. Their due time is
    /// now.
    fn push_flood_batch(&mut self, mut push: impl FnMut(&mut Payload, i64)) {
        let now_us = self.job.anchor.now_us();
        let end = (self.next_message + self.job.batch_messages()).min(self.job.messages);
        for _ in self.next_message..end {
            push(&mut self.payload, now_us);
        }
        self.next_message = end;
    }

    /// Waits for the end of the next interval in which a message is due, and pushes all due
    /// messages.
    async fn push_paced_batch(&mut self, mut push: impl FnMut(&mut Payload, i64)) {
        let rate = self.job.args.rate;
        let messages = self.job.messages;
        let first_message = self.next_message;
        let start_us = self.job.anchor.at_us(self.start_ns);
        // The last batch is closed when its last message is due, not at the end of its interval.
        let last_due_ns = self.start_ns + rate.due_us(messages - 1) as u64 * 1_000;

        while self.next_message == first_message && self.next_message < messages {
            self.timer.until_ns(self.boundary_ns.min(last_due_ns)).await;

            let elapsed_ns = monotonic_ns() - self.start_ns;
            let elapsed_us = (elapsed_ns / 1_000) as i64;
            while self.next_message < messages && rate.due_us(self.next_message) <= elapsed_us {
                push(&mut self.payload, start_us + rate.due_us(self.next_message));
                self.next_message += 1;
            }

            let elapsed_intervals = elapsed_ns / self.interval_ns;
            self.boundary_ns = self.start_ns + (elapsed_intervals + 1) * self.interval_ns;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::job::tests::job;
    use super::*;
    use s3mq::layers::Rate;

    async fn batches(job: &Job) -> Vec<Vec<i64>> {
        let mut feed = Feed::start(job, job.args.commit_interval());
        let mut batches = Vec::new();
        loop {
            let mut due = Vec::new();
            if !feed.next(|_, due_us| due.push(due_us)).await {
                assert!(due.is_empty());
                return batches;
            }
            batches.push(due);
        }
    }

    #[tokio::test]
    async fn a_flood_comes_in_equal_batches_and_a_rest() {
        let flood = job(Load::Flood, 250, "--batch-messages 100");
        let sizes: Vec<_> = batches(&flood).await.iter().map(Vec::len).collect();
        assert_eq!(sizes, [100, 100, 50]);
    }

    #[tokio::test]
    async fn paced_messages_are_due_by_the_schedule_however_batches_fall() {
        let rate: Rate = "2000".parse().unwrap();
        let paced = job(Load::Paced, 101, "--rate 2000 --autocommit-duration-ms 10");
        let due = batches(&paced).await.concat();
        assert_eq!(due.len(), 101);
        assert!(
            due.iter()
                .enumerate()
                .all(|(i, us)| us - due[0] == rate.due_us(i as u64))
        );
    }
}
