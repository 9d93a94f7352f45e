//! Measures throughput, processor time and latency as a layer's reader receives messages.

use super::job::{Job, Outcome, incomplete};
use s3mq::cli::Failure;
use s3mq::layers::cpu_seconds;
use s3mq::layers::due_us;
use s3mq::layers::{Latencies, LatencySummary};
use s3mq_clock::monotonic_ns;

/// The clock is read once for this many messages of a batch, and at least once a batch, as in the
/// consumer role.
const MESSAGES_PER_CLOCK_READ: u64 = 1_000;

/// A reading of the monotonic clock, with this process's cumulative processor time.
#[derive(Clone, Copy, Debug)]
struct Moment {
    monotonic_ns: u64,
    cpu_seconds: f64,
}

impl Moment {
    fn now() -> Self {
        Self {
            monotonic_ns: monotonic_ns(),
            cpu_seconds: cpu_seconds(),
        }
    }
}

/// Counts messages and their bytes, in the window from the first delivery to the last message.
#[derive(Debug)]
pub(super) struct Reading {
    job: Job,
    messages: u64,
    bytes: u64,
    window_start: Option<Moment>,
    window_end: Option<Moment>,
    /// Messages that are due before this time don't count for the latency.
    warmup_end_us: Option<i64>,
    latencies: Latencies,
}

impl Reading {
    pub(super) fn new(job: &Job) -> Self {
        Self {
            job: job.clone(),
            messages: 0,
            bytes: 0,
            window_start: None,
            window_end: None,
            warmup_end_us: None,
            latencies: Latencies::default(),
        }
    }

    /// Starts the measurement window, if this is the first delivery.
    pub(super) fn note_delivery(&mut self) {
        self.window_start.get_or_insert_with(Moment::now);
    }

    /// Counts messages that were read. The job's last message ends the measurement window.
    pub(super) fn count(&mut self, messages: u64) {
        self.messages += messages;
        if self.messages == self.job.messages {
            self.window_end = Some(Moment::now());
        }
    }

    /// Reads a batch that has just been delivered.
    pub(super) fn read<'a>(
        &mut self,
        batch: impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), Failure> {
        self.note_delivery();
        let mut messages = 0;
        let mut bytes = 0;
        if self.job.is_paced() {
            let warmup_us = self.job.args.warmup().as_micros() as i64;
            let mut now_us = 0;
            for message in batch {
                if messages % MESSAGES_PER_CLOCK_READ == 0 {
                    now_us = self.job.anchor.now_us();
                }
                let due_us =
                    due_us(message).ok_or_else(|| incomplete("a message has no readable stamp"))?;
                let warmup_end_us = *self.warmup_end_us.get_or_insert(due_us + warmup_us);
                if due_us >= warmup_end_us {
                    self.latencies.record(now_us - due_us, 1);
                }
                messages += 1;
                bytes += message.len() as u64;
            }
        } else {
            // A flood has no latencies, so its messages are only counted.
            for message in batch {
                messages += 1;
                bytes += message.len() as u64;
            }
        }
        self.bytes += bytes;
        self.count(messages);
        Ok(())
    }

    /// Whether all messages of the job have been read.
    pub(super) fn is_complete(&self) -> bool {
        self.messages >= self.job.messages
    }

    /// Computes the run's figures, with the latencies that `read` recorded. Fails if the number of
    /// messages or bytes differs from what was sent.
    pub(super) fn outcome(self) -> Result<Outcome, Failure> {
        let sent_bytes = self.job.messages * self.job.message_bytes() as u64;
        if self.messages != self.job.messages || self.bytes != sent_bytes {
            return Err(incomplete(format!(
                "{} messages of {} bytes in all came, {} of {sent_bytes} were sent",
                self.messages, self.bytes, self.job.messages
            )));
        }
        self.outcome_with(self.latencies.summary())
    }

    /// Computes the run's throughput and processor time, and adds the given `latency`.
    pub(super) fn outcome_with(&self, latency: Option<LatencySummary>) -> Result<Outcome, Failure> {
        let (Some(start), Some(end)) = (self.window_start, self.window_end) else {
            return Err(no_window());
        };
        // The first batch doesn't count, since it had already arrived when the measurement began.
        let messages = self.messages.saturating_sub(self.job.batch_messages());
        if end.monotonic_ns <= start.monotonic_ns || messages == 0 {
            return Err(no_window());
        }

        let seconds = (end.monotonic_ns - start.monotonic_ns) as f64 / 1e9;
        let cpu_us = (end.cpu_seconds - start.cpu_seconds) * 1e6;
        Ok(Outcome {
            seconds,
            messages_per_second: messages as f64 / seconds,
            cpu_us_per_message: cpu_us / messages as f64,
            latency,
        })
    }
}

fn no_window() -> Failure {
    incomplete("everything came at once; there is no window to measure")
}

#[cfg(test)]
mod tests {
    use super::super::job::Load;
    use super::super::job::tests::job;
    use super::*;
    use s3mq::layers::Exit;

    fn flood() -> Job {
        job(Load::Flood, 4, "--batch-messages 2")
    }

    const MESSAGE: &[u8] = b"1724403133.066217";

    fn reading(job: &Job, batches: &[usize]) -> Reading {
        let mut reading = Reading::new(job);
        for &count in batches {
            reading.read(std::iter::repeat_n(MESSAGE, count)).unwrap();
        }
        reading
    }

    #[test]
    fn what_came_whole_is_a_figure_without_the_batch_that_opened_the_window() {
        let outcome = reading(&flood(), &[2, 2]).outcome().unwrap();

        let messages = outcome.messages_per_second * outcome.seconds;
        assert_eq!(messages.round(), 2.0);
        assert_eq!(outcome.latency, None);
        assert!(outcome.seconds > 0.0);
    }

    #[test]
    fn what_is_incomplete_is_no_figure() {
        assert!(!reading(&flood(), &[2, 1]).is_complete());
        for batches in [&[2, 1][..], &[2, 3], &[]] {
            let error = reading(&flood(), batches).outcome().unwrap_err();
            assert_eq!(error.exit, Exit::Lossy, "{}", error.message);
        }
    }

    #[test]
    fn messages_of_another_length_are_no_figure() {
        let mut reading = Reading::new(&flood());
        reading
            .read([MESSAGE, MESSAGE, MESSAGE, b"short"].into_iter())
            .unwrap();
        assert!(reading.outcome().unwrap_err().message.contains("56 bytes"));
    }

    #[test]
    fn a_paced_job_has_latencies_after_its_warm_up_and_reads_stamps() {
        // The warm-up is a tenth of the seconds.
        let paced = |seconds| job(Load::Paced, 4, &format!("--rate 100 --seconds {seconds}"));
        let outcome = reading(&paced("0.000001"), &[2, 2]).outcome().unwrap();
        assert!(outcome.latency.unwrap().p50_us > 1_000_000);
        let outcome = reading(&paced("10"), &[2, 2]).outcome().unwrap();
        assert_eq!(outcome.latency, None);
        let mut unreadable = Reading::new(&paced("10"));
        assert!(
            unreadable
                .read([&b"no stamp, but long"[..]].into_iter())
                .is_err()
        );
    }
}
