//! The open-loop pacer: hands messages over when they are due and cuts them into batches.
//!
//! The pacer runs on a dedicated thread and sleeps to absolute deadlines, so that one late wake-up
//! doesn't shift the rest of the schedule. Each millisecond it hands over all messages that have
//! become due, and records the delay as `send_delay`. Messages that became due during a pause are
//! handed over right after it, and keep their original due times.

use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::cutter::{Content, CutPolicy, Cutter, QueueClosed};
use super::timeline::Timeline;
use crate::base::measure::{Latencies, Repeats};
use crate::run::roles::bench_link::EarlyEnd;
use crate::spec::GroupCommit;
use crate::spec::settings::ProducerSettings;
use crate::spec::workload::{Arrivals, Schedule, Share};
use crate::transport::{Batch, Batcher, Cadence};

/// How often due messages are handed over.
const TICK_NS: u64 = 1_000_000;
/// Replaces [`TICK_NS`] for a sender that does its own batching. If messages are further apart than
/// this, each is handed over at its due time.
const EAGER_TICK_NS: u64 = 200_000;
/// The maximum length of one sleep, so that the pacer notices a request to stop promptly.
const LONGEST_SLEEP_NS: u64 = 100_000_000;
/// In a flood, which sends as fast as possible, the clock is read once per this many messages.
const FLOOD_CHUNK: u64 = 1_000;

pub(super) struct Pacer {
    pub settings: ProducerSettings,
    /// The time after which a batch is closed.
    pub interval: Duration,
    pub early_end: EarlyEnd,
    /// The start of the schedule on the monotonic clock, for which the pacer waits.
    pub start_ns: u64,
    pub timeline: Timeline,
    pub content: Content,
    pub stop: CancellationToken,
    pub batches: mpsc::Sender<Batch>,
    /// The transport's backpressure signal: the number of batches that are committed or being
    /// committed (with group commit: uploaded). A batch that isn't full is closed only once this
    /// count includes all earlier batches.
    pub committing: watch::Receiver<u64>,
}

/// The statistics of a pacer that has finished.
pub(super) struct Paced {
    pub handed_over: u64,
    /// Whether the whole schedule was handed over.
    pub is_complete: bool,
    /// The time from the start to the last hand-over.
    pub elapsed_ns: u64,
    /// The delay from each message's due time to its hand-over; empty in a flood.
    pub send_delays: Latencies,
    /// The cumulative time for which backpressure from the queue blocked the pacer.
    pub held_up_ns: u64,
}

impl Pacer {
    /// An empty batcher for this pacer's messages.
    pub(super) fn batcher(&self) -> Batcher {
        let max_bytes = self.settings.max_batch_bytes;
        Batcher::new(self.content.batch(), self.first_cadence(), max_bytes)
    }

    /// Hands messages over until the schedule is complete, its grace period is over, the pacer is
    /// stopped, or the queue takes no more batches.
    pub(super) fn run(self, batcher: Batcher) -> Paced {
        self.run_with(batcher, CutPolicy::EachInterval)
    }

    /// Like [`run`](Self::run), but no message waits for the end of a commit interval.
    pub(super) fn run_eagerly(mut self, mut batcher: Batcher) -> Paced {
        self.interval = Duration::from_nanos(EAGER_TICK_NS);
        batcher.cadence = self.first_cadence();
        self.run_with(batcher, CutPolicy::Eager)
    }

    fn run_with(self, batcher: Batcher, policy: CutPolicy) -> Paced {
        let interval_ns = self.interval_ns();
        let ahead_ns = self.start_ns - batcher.cadence.start_ns();
        let mut cutter = self.cutter(batcher, policy);
        let stop = self.stop.clone();
        let takes_turns = !self.is_in_group() && ahead_ns > 0 && self.shares_schedule();

        wait_until(self.start_ns, &stop);
        let mut is_sparse = false;
        let paced = match self.settings.schedule.clone() {
            Schedule::Paced {
                rate,
                messages,
                arrival,
                seed,
                share,
            } => {
                let mut arrivals = Arrivals::new(rate, messages, arrival, seed, share);
                is_sparse = arrivals.spread_over(interval_ns, ahead_ns);
                self.follow_schedule(&mut cutter, arrivals)
            }
            Schedule::Flood { messages } => self.flood(&mut cutter, messages, u64::MAX),
            Schedule::FloodFor(seconds) => {
                let until_ns = self.start_ns + seconds.as_duration().as_nanos() as u64;
                self.flood(&mut cutter, u64::MAX, until_ns)
            }
        };

        // The last batch is normally closed at once. In two cases it waits for the end of its
        // commit interval:
        //
        // - The producers commit in turns. An early commit would take another producer's turn, and
        //   a consumer that polls once a turn would find that producer's commit late.
        //
        // - The schedule is sparse. The last batch then holds a large fraction of all messages, so
        //   closing it early would lower the measured latency.
        let keeps_interval = (takes_turns || is_sparse) && paced.elapsed_ns > interval_ns;
        let has_last_messages = paced.is_complete && !cutter.batcher.batch.is_empty();
        if keeps_interval && has_last_messages {
            wait_until(cutter.batcher.cadence.boundary_ns(), &stop);
        }
        cutter.cut_last(&stop);
        Paced {
            held_up_ns: cutter.held_up_ns,
            ..paced
        }
    }

    fn interval_ns(&self) -> u64 {
        self.interval.as_nanos() as u64
    }

    /// Whether the producer takes part in group commit from the start.
    fn is_in_group(&self) -> bool {
        self.settings.spec.group_commit() == GroupCommit::On
    }

    /// The commit intervals until the producer joins a group by itself. Those of producers that
    /// share a schedule are staggered, so that they commit in turns.
    fn first_cadence(&self) -> Cadence {
        let interval_ns = self.interval_ns();
        if self.is_in_group() {
            return Cadence::of_group(&self.settings.anchor, self.start_ns, interval_ns);
        }
        let ahead_ns = match &self.settings.schedule {
            Schedule::Paced { share, .. } => share.commit_offset_ns(interval_ns),
            Schedule::Flood { .. } | Schedule::FloodFor(_) => 0,
        };
        let mut cadence = Cadence::new(self.start_ns.saturating_sub(ahead_ns), interval_ns);
        cadence.is_fixed = self.shares_schedule();
        cadence
    }

    /// Whether other producers send parts of the same schedule.
    fn shares_schedule(&self) -> bool {
        match &self.settings.schedule {
            Schedule::Paced { share, .. } => *share != Share::WHOLE,
            Schedule::Flood { .. } | Schedule::FloodFor(_) => false,
        }
    }

    fn cutter(&self, batcher: Batcher, policy: CutPolicy) -> Cutter {
        Cutter {
            batcher,
            handed_over_us: 0,
            held_up_ns: 0,
            anchor: self.settings.anchor.clone(),
            keys: self.settings.spec.keys(self.settings.records.as_deref()),
            policy,
            batches: self.batches.clone(),
            cut_batches: 0,
            committing: self.committing.clone(),
        }
    }

    /// Hands over the messages that are due, tick by tick.
    fn follow_schedule(mut self, cutter: &mut Cutter, mut arrivals: Arrivals) -> Paced {
        let start_us = self.settings.anchor.at_us(self.start_ns);
        let tick_ns = TICK_NS.min(self.interval_ns());
        let grace_ns = self.settings.grace.as_nanos() as u64;
        let mut last_hand_over_ns = self.start_ns;

        while !arrivals.is_over() && !self.stop.is_cancelled() {
            let now_ns = s3mq_clock::monotonic_ns();
            let length_ns = arrivals.end_after(self.early_end.messages()) as u64 * 1_000;
            if now_ns > self.start_ns + length_ns + grace_ns {
                break;
            }

            let taken_before = arrivals.taken;
            let held_up_before_ns = cutter.held_up_ns;
            let hand_over_result = self.hand_over_due(cutter, &mut arrivals, start_us, now_ns);
            if arrivals.taken > taken_before {
                last_hand_over_ns = now_ns;
            }
            if hand_over_result.is_err() {
                break;
            }
            if let Err(QueueClosed) = cutter.cut_if_due(now_ns) {
                break;
            }

            let was_held_up = cutter.held_up_ns != held_up_before_ns;
            if !was_held_up && !arrivals.is_over() {
                let next_due_ns = self.start_ns + arrivals.next.us as u64 * 1_000;
                let next_hand_over_ns = next_due_ns.max(now_ns + tick_ns);
                let wake_ns = cutter.next_cut_ns().min(next_hand_over_ns);
                s3mq_clock::sleep_until_ns(wake_ns.min(now_ns + LONGEST_SLEEP_NS));
            }
        }

        let elapsed_us = self.settings.anchor.now_us() - start_us;
        self.timeline.overdue = arrivals.overdue_at(elapsed_us);
        Paced {
            handed_over: arrivals.taken,
            is_complete: arrivals.is_over(),
            elapsed_ns: last_hand_over_ns - self.start_ns,
            send_delays: self.timeline.delays(),
            held_up_ns: 0,
        }
    }

    /// Hands over the messages that are due at `now_ns`, and records their delays. Returns early if
    /// backpressure has blocked it, because `now_ns` is then stale.
    #[inline]
    fn hand_over_due(
        &mut self,
        cutter: &mut Cutter,
        arrivals: &mut Arrivals,
        start_us: i64,
        now_ns: u64,
    ) -> Result<(), QueueClosed> {
        let elapsed_us = ((now_ns - self.start_ns) / 1_000) as i64;
        self.timeline
            .advance(now_ns, |us| arrivals.overdue_at(us - start_us));
        cutter.hand_over_at(self.settings.anchor.at_us(now_ns));

        let held_up_before_ns = cutter.held_up_ns;
        let mut equal_delays = Repeats::default();
        let mut pushed = Ok(());
        while cutter.held_up_ns == held_up_before_ns
            && let Some(due) = arrivals.take_due(elapsed_us)
        {
            pushed = cutter.push(&mut self.content, due.number, start_us + due.us);
            if pushed.is_err() {
                break;
            }
            if let Some((delay_us, count)) = equal_delays.add(elapsed_us - due.us, 1) {
                self.timeline.record(delay_us, count);
            }
        }
        if let Some((delay_us, count)) = equal_delays.end() {
            self.timeline.record(delay_us, count);
        }
        pushed
    }

    /// Hands messages over as fast as the queue takes them, up to `messages` or until `until_ns`.
    fn flood(mut self, cutter: &mut Cutter, messages: u64, until_ns: u64) -> Paced {
        let mut next = 0;
        let mut now_ns = s3mq_clock::monotonic_ns();
        'flood: while next < messages && now_ns < until_ns && !self.stop.is_cancelled() {
            let stamp_us = self.settings.anchor.at_us(now_ns);
            self.timeline.advance(now_ns, |_| 0);
            cutter.hand_over_at(stamp_us);

            let chunk = FLOOD_CHUNK.min(messages - next);
            let chunk_end = next + chunk;
            while next < chunk_end {
                if let Err(QueueClosed) = cutter.push(&mut self.content, next, stamp_us) {
                    break 'flood;
                }
                next += 1;
            }
            self.timeline.record_unscheduled(chunk);

            now_ns = s3mq_clock::monotonic_ns();
            if let Err(QueueClosed) = cutter.cut_if_due(now_ns) {
                break;
            }
        }

        let elapsed_ns = now_ns.saturating_sub(self.start_ns);
        Paced {
            handed_over: next,
            is_complete: next == messages || now_ns >= until_ns,
            elapsed_ns,
            send_delays: Latencies::default(),
            held_up_ns: 0,
        }
    }
}

/// Sleeps until `until_ns` of the monotonic clock, or until `stop` is cancelled.
fn wait_until(until_ns: u64, stop: &CancellationToken) {
    loop {
        let now_ns = s3mq_clock::monotonic_ns();
        if now_ns >= until_ns || stop.is_cancelled() {
            return;
        }
        s3mq_clock::sleep_until_ns(until_ns.min(now_ns + LONGEST_SLEEP_NS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Rate;
    use crate::spec::tests::info_of;
    use crate::spec::workload::{Arrival, MAX_BATCH_BYTES, Padding, Payload, STAMP_BYTES};
    use s3mq_clock::Anchor;

    fn paced(rate: Rate, messages: u64) -> Schedule {
        Schedule::Paced {
            rate,
            messages,
            arrival: Arrival::Uniform,
            seed: 0,
            share: Share::WHOLE,
        }
    }

    fn pacer(
        schedule: Schedule,
        interval_ms: u64,
        batches: mpsc::Sender<Batch>,
    ) -> (Pacer, CancellationToken) {
        let stop = CancellationToken::new();
        let anchor = Anchor::now();
        let (intervals, _) = mpsc::unbounded_channel();
        let start_ns = s3mq_clock::monotonic_ns();
        let timeline = Timeline::new(&anchor, start_ns, Duration::from_secs(1), intervals);
        let settings = ProducerSettings::new(info_of("").spec, anchor, schedule);
        let pacer = Pacer {
            content: Content::new(&settings),
            interval: Duration::from_millis(interval_ms),
            settings,
            timeline,
            early_end: EarlyEnd::default(),
            start_ns,
            stop: stop.clone(),
            batches,
            // Pretend that every batch is already being committed, so that none is held up.
            committing: watch::channel(u64::MAX).1,
        };
        (pacer, stop)
    }

    fn start(pacer: Pacer) -> tokio::task::JoinHandle<Paced> {
        let batcher = pacer.batcher();
        s3mq_seam::spawn_blocking(move || pacer.run(batcher))
    }

    #[s3mq_testkit::test]
    async fn exactly_the_messages_of_the_schedule_are_handed_over() {
        let (sender, mut batches) = mpsc::channel(1000);
        let schedule = paced("5000".parse().unwrap(), 321);
        let (pacer, _stop) = pacer(schedule, 10, sender);

        let paced = start(pacer).await.unwrap();

        let mut count = 0;
        while let Ok(batch) = batches.try_recv() {
            count += batch.len();
        }
        assert_eq!(paced.handed_over, 321);
        assert_eq!(count, 321);
        assert_eq!(paced.send_delays.count(), 321);
    }

    #[s3mq_testkit::test]
    async fn a_part_of_a_schedule_begins_when_the_schedule_does() {
        let (sender, _batches) = mpsc::channel(1000);
        let schedule = Schedule::Paced {
            rate: "1000".parse().unwrap(),
            messages: 10,
            arrival: Arrival::Uniform,
            seed: 0,
            share: "2/3".parse().unwrap(),
        };
        let (mut pacer, _stop) = pacer(schedule, 1, sender);
        pacer.start_ns += 30_000_000;
        let last_due_ns = pacer.start_ns + 7_000_000;

        assert_eq!(start(pacer).await.unwrap().handed_over, 3);
        assert!(s3mq_clock::monotonic_ns() >= last_due_ns);
    }

    #[s3mq_testkit::test]
    async fn the_last_batch_of_a_second_producer_waits_for_its_turn() {
        let (sender, _batches) = mpsc::channel(1000);
        let schedule = Schedule::Paced {
            rate: "1000".parse().unwrap(),
            messages: 1_200,
            arrival: Arrival::Uniform,
            seed: 0,
            share: "2/2".parse().unwrap(),
        };
        let (pacer, _stop) = pacer(schedule, 1_000, sender);
        let turn_ns = pacer.start_ns + 1_500_000_000;

        assert_eq!(start(pacer).await.unwrap().handed_over, 600);
        assert!(s3mq_clock::monotonic_ns() >= turn_ns);
    }

    #[s3mq_testkit::test]
    async fn a_lost_race_moves_only_intervals_without_a_chosen_offset() {
        for (arrival, share, moves) in [
            (Arrival::Uniform, "1/1", true),
            (Arrival::Uniform, "1/2", false),
            (Arrival::Burst, "1/1", true),
        ] {
            let (sender, _batches) = mpsc::channel(1);
            let schedule = Schedule::Paced {
                rate: "1000".parse().unwrap(),
                messages: 1,
                arrival,
                seed: 0,
                share: share.parse().unwrap(),
            };
            let (pacer, _stop) = pacer(schedule, 10, sender);

            let is_fixed = pacer.batcher().cadence.is_fixed;

            assert_eq!(is_fixed, !moves, "{arrival:?} {share:?}");
        }
    }

    #[s3mq_testkit::test]
    async fn one_message_in_a_long_interval_is_handed_over_at_once() {
        let (sender, mut batches) = mpsc::channel(1);
        let schedule = paced("0.001".parse().unwrap(), 1);
        let (pacer, _stop) = pacer(schedule, 3_600_000, sender);
        assert_eq!(start(pacer).await.unwrap().handed_over, 1);
        assert_eq!(batches.try_recv().unwrap().len(), 1);
    }

    #[s3mq_testkit::test]
    async fn a_slow_store_makes_batches_larger_and_loses_nothing() {
        let (sender, mut batches) = mpsc::channel(1);
        let schedule = paced("100000".parse().unwrap(), 20_000);
        let (mut pacer, _stop) = pacer(schedule, 5, sender);
        let (committing, received) = watch::channel(0);
        pacer.committing = received;
        let pacer = start(pacer);
        let mut sizes = Vec::new();
        while let Some(batch) = batches.recv().await {
            sizes.push(batch.len());
            tokio::time::sleep(Duration::from_millis(50)).await;
            committing.send_modify(|batches| *batches += 1);
        }
        assert_eq!(pacer.await.unwrap().handed_over, 20_000);
        assert_eq!(sizes.iter().sum::<usize>(), 20_000);
        // 200 ms of messages in batches of 5 ms would have been 40.
        assert!(sizes.len() < 20, "{sizes:?}");
    }

    #[s3mq_testkit::test]
    async fn a_schedule_that_can_not_be_kept_ends_after_its_grace() {
        let (sender, mut batches) = mpsc::channel(1);
        let schedule = paced("1000".parse().unwrap(), 1_000);
        let (mut pacer, _stop) = pacer(schedule, 5, sender);
        // Each message fills 1/32 of a batch. The queue takes a tenth of what is due.
        pacer.content =
            Content::Stamped(Payload::new(Some(MAX_BATCH_BYTES / 32), Padding::Text, 1));
        pacer.settings.grace = Duration::from_millis(50);
        let (committing, received) = watch::channel(0);
        pacer.committing = received;

        let pacer = start(pacer);
        let mut count = 0;
        while let Some(batch) = batches.recv().await {
            count += batch.len() as u64;
            tokio::time::sleep(Duration::from_millis(300)).await;
            committing.send_modify(|batches| *batches += 1);
        }
        let paced = pacer.await.unwrap();

        assert!(paced.handed_over < 1_000, "{}", paced.handed_over);
        assert!(paced.held_up_ns > 0, "{}", paced.handed_over);
        assert_eq!(count, paced.handed_over);
    }

    #[s3mq_testkit::test]
    async fn a_flood_has_no_schedule_and_ends_at_its_count() {
        let (sender, mut batches) = mpsc::channel(1000);
        let (pacer, _stop) = pacer(Schedule::Flood { messages: 12_345 }, 1, sender);

        let paced = start(pacer).await.unwrap();

        let mut count = 0;
        while let Ok(batch) = batches.try_recv() {
            count += batch.len();
        }
        assert_eq!(paced.handed_over, 12_345);
        assert_eq!(count, 12_345);
        assert_eq!(paced.send_delays.count(), 0);
    }

    #[s3mq_testkit::test]
    async fn a_flood_is_cut_where_a_batch_is_full() {
        let (sender, mut batches) = mpsc::channel(1000);
        let (mut pacer, _stop) = pacer(Schedule::Flood { messages: 2_500 }, 3_600_000, sender);
        pacer.settings.max_batch_bytes = 1_000 * STAMP_BYTES;
        start(pacer).await.unwrap();
        let sizes: Vec<_> = std::iter::from_fn(|| batches.try_recv().ok())
            .map(|batch| batch.len())
            .collect();
        assert_eq!(sizes, [1_000, 1_000, 500]);
    }

    #[s3mq_testkit::test]
    async fn a_batch_grows_beyond_the_usual_size_only_until_the_previous_commit_is_done() {
        let (sender, mut batches) = mpsc::channel(1000);
        let (mut pacer, stop) = pacer(paced("10".parse().unwrap(), 100), 3_600_000, sender);
        let (commits, committed) = watch::channel(0);
        pacer.committing = committed;
        pacer.settings.max_batch_bytes = 10 * MAX_BATCH_BYTES;
        let payload = Payload::new(Some(MAX_BATCH_BYTES / 4), Padding::Text, 1);
        pacer.content = Content::Stamped(payload);
        let pacer = start(pacer);

        assert_eq!(batches.recv().await.unwrap().len(), 4);
        tokio::time::sleep(Duration::from_millis(650)).await;
        commits.send_replace(1);
        assert_eq!(batches.recv().await.unwrap().len(), 7);
        commits.send_replace(2);
        assert_eq!(batches.recv().await.unwrap().len(), 4);

        stop.cancel();
        pacer.await.unwrap();
    }

    #[s3mq_testkit::test]
    async fn cancelling_flushes_the_due_messages() {
        let (sender, mut batches) = mpsc::channel(1000);
        let schedule = paced("1000".parse().unwrap(), 1_000_000);
        let (pacer, stop) = pacer(schedule, 10, sender);

        let pacer = start(pacer);
        tokio::time::sleep(Duration::from_millis(100)).await;
        stop.cancel();
        let handed_over = pacer.await.unwrap().handed_over;

        let mut count = 0;
        while let Ok(batch) = batches.try_recv() {
            count += batch.len() as u64;
        }
        assert!(handed_over > 0);
        assert!(handed_over < 1_000_000);
        assert_eq!(count, handed_over);
    }
}
