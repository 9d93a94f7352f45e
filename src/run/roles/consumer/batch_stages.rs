//! Breaks the latency of a batch's messages down into stages.

use std::ops::Range;

use crate::base::measure::{Meter, Repeats, Stage};
use crate::transport::Stamps;

/// Records how long the messages of one batch spent in each stage. To save histogram updates, a
/// duration is recorded only once, with a count, if the whole batch or consecutive messages have it
/// in common.
pub(super) struct BatchStages<'a> {
    stamps: &'a Stamps,
    /// The index of the entry in `stamps.producer.handed_over` that covers the current message.
    hand_over: usize,
    runs: Runs,
    /// The number of messages recorded since the last flush.
    measured: u64,
}

/// Repeats-length encoders for the durations that vary between the messages of a batch.
#[derive(Default)]
struct Runs {
    handed_over: Repeats,
    sealed: Repeats,
    delivered: Repeats,
    since_handed_over: Repeats,
}

impl<'a> BatchStages<'a> {
    pub(super) fn new(stamps: &'a Stamps) -> Self {
        Self {
            stamps,
            hand_over: 0,
            runs: Runs::default(),
            measured: 0,
        }
    }

    /// Records the stages of the batch's messages at `indices`, which were all due at `due_us` and
    /// received at `received_us`. The indices must ascend from call to call.
    pub(super) fn record(
        &mut self,
        meter: &mut Meter,
        indices: Range<u64>,
        due_us: i64,
        received_us: i64,
    ) {
        self.measured += indices.end - indices.start;
        let sealed_us = self.stamps.producer.sealed_us;
        let decoded_us = self.stamps.decoded_us;

        let mut index = indices.start;
        while index < indices.end {
            let end = self.seek_hand_over(index).min(indices.end);
            let count = end - index;
            let handed_over_us = self.handed_over_us();
            let runs = &mut self.runs;

            if let Some((us, messages)) = runs.handed_over.add(handed_over_us - due_us, count) {
                meter.record_stage(Stage::HandedOver, us, messages);
            }
            if let Some((us, messages)) = runs.sealed.add(sealed_us - handed_over_us, count) {
                meter.record_stage(Stage::Sealed, us, messages);
            }
            if let Some((us, messages)) = runs.delivered.add(received_us - decoded_us, count) {
                meter.record_stage(Stage::Delivered, us, messages);
            }
            let since_handed_over_us = received_us - handed_over_us;
            if let Some((us, messages)) = runs.since_handed_over.add(since_handed_over_us, count) {
                meter.record_since_handed_over(us, messages);
            }
            index = end;
        }
    }

    /// Advances to the entry of `handed_over` that covers the message `index`. Returns the index of
    /// the next entry's first message, or `u64::MAX` if there is no next entry.
    #[inline]
    fn seek_hand_over(&mut self, index: u64) -> u64 {
        let hand_overs = &self.stamps.producer.handed_over;
        while let Some(&(first_index, _)) = hand_overs.get(self.hand_over + 1) {
            if first_index > index {
                return first_index;
            }
            self.hand_over += 1;
        }
        u64::MAX
    }

    /// When the producer handed the current message over. If that wasn't recorded, this falls back
    /// on the time at which the batch was closed.
    #[inline]
    fn handed_over_us(&self) -> i64 {
        let producer = &self.stamps.producer;
        match producer.handed_over.get(self.hand_over) {
            Some(&(_, at_us)) => at_us,
            None => producer.sealed_us,
        }
    }

    /// Writes the pending durations to `meter`. Call this at the end of the batch, and before an
    /// interval of the timeline ends.
    pub(super) fn flush(&mut self, meter: &mut Meter) {
        self.runs.flush(meter);

        let Stamps {
            producer,
            commit_sent_us,
            discovered_us,
            fetched_us,
            decoded_us,
        } = self.stamps;
        let measured = std::mem::take(&mut self.measured);
        for (stage, us) in [
            (Stage::Queued, producer.queued_us - producer.sealed_us),
            (Stage::Encoded, producer.encoded_us - producer.queued_us),
            (Stage::Stored, producer.stored_us - producer.encoded_us),
            (Stage::CommitSent, commit_sent_us - producer.stored_us),
            (Stage::Discovered, discovered_us - commit_sent_us),
            (Stage::Fetched, fetched_us - discovered_us),
            (Stage::Decoded, decoded_us - fetched_us),
        ] {
            meter.record_stage(stage, us, measured);
        }
    }
}

impl Runs {
    /// Writes each encoder's pending duration to `meter`.
    fn flush(&mut self, meter: &mut Meter) {
        for (stage, run) in [
            (Stage::HandedOver, &mut self.handed_over),
            (Stage::Sealed, &mut self.sealed),
            (Stage::Delivered, &mut self.delivered),
        ] {
            if let Some((us, messages)) = run.end() {
                meter.record_stage(stage, us, messages);
            }
        }
        if let Some((us, messages)) = self.since_handed_over.end() {
            meter.record_since_handed_over(us, messages);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use s3mq_queue::measure::ProducerStamps;
    use strum::VariantArray;

    /// The means of the stages of one message with these ten stamps after it was due.
    fn stages_of(at: [i64; 10]) -> Vec<f64> {
        let [
            handed_over_us,
            sealed_us,
            queued_us,
            encoded_us,
            stored_us,
            commit_sent_us,
            discovered_us,
            fetched_us,
            decoded_us,
            delivered_us,
        ] = at;
        let producer = ProducerStamps {
            handed_over: vec![(0, handed_over_us)],
            sealed_us,
            queued_us,
            encoded_us,
            stored_us,
        };
        let stamps = Stamps {
            producer,
            commit_sent_us,
            discovered_us,
            fetched_us,
            decoded_us,
        };
        let mut meter = Meter::new(0..i64::MAX);
        let mut stages_of_batch = BatchStages::new(&stamps);
        assert!(meter.record(0, delivered_us, 1));
        stages_of_batch.record(&mut meter, 0..1, 0, delivered_us);
        stages_of_batch.flush(&mut meter);
        meter
            .into_total()
            .stages
            .summary()
            .iter()
            .map(|stage| stage.mean_us)
            .collect()
    }

    #[test]
    fn a_delay_at_one_stage_moves_that_stage_alone() {
        let at = [10, 20, 30, 40, 50, 60, 70, 80, 90, 100];
        assert_eq!(stages_of(at), [10.0; 10]);
        for delayed in 0..Stage::VARIANTS.len() {
            let mut later = at;
            for us in &mut later[delayed..] {
                *us += 1_000;
            }
            let mut expected = [10.0; 10];
            expected[delayed] = 1_010.0;
            assert_eq!(stages_of(later), expected, "{:?}", Stage::VARIANTS[delayed]);
        }
    }

    #[test]
    fn the_stages_of_each_message_add_up_to_its_latency() {
        let stamps = Stamps {
            producer: ProducerStamps {
                handed_over: vec![(0, 1_000), (3, 2_000)],
                sealed_us: 2_500,
                queued_us: 2_550,
                encoded_us: 2_600,
                stored_us: 3_600,
            },
            commit_sent_us: 3_650,
            discovered_us: 5_000,
            fetched_us: 5_700,
            decoded_us: 5_750,
        };
        let mut meter = Meter::new(0..i64::MAX);
        let mut stages_of_batch = BatchStages::new(&stamps);

        // The second run goes across two hand-overs.
        for (indices, due_us) in [(0..2, 900), (2..4, 950), (4..5, 2_000)] {
            let received_us = 5_800 + indices.start as i64 / 2;
            assert!(meter.record(due_us, received_us, indices.end - indices.start));
            stages_of_batch.record(&mut meter, indices.clone(), due_us, received_us);
            if indices.end == 4 {
                stages_of_batch.flush(&mut meter);
                meter.end_interval();
            }
        }
        stages_of_batch.flush(&mut meter);

        let total = meter.into_total();
        let stages = total.stages.summary();
        assert_eq!(stages.len(), Stage::VARIANTS.len());
        for (index, stage) in stages.iter().enumerate() {
            assert_eq!(stage.count, 5, "stage {index}");
            assert_eq!(stage.negative, 0, "stage {index}");
        }

        let mean_us = total.latencies.summary().unwrap().mean_us;
        let sum: f64 = stages.iter().map(|stage| stage.mean_us).sum();
        assert!((sum - mean_us).abs() < 1e-9);
        let since = total.since_handed_over.summary().unwrap();
        assert!((since.mean_us + stages[0].mean_us - mean_us).abs() < 1e-9);
        assert_eq!(
            stages[0].mean_us,
            (100.0 + 100.0 + 50.0 + 1_050.0 + 0.0) / 5.0
        );
    }
}
