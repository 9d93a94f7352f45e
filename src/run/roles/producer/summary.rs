//! Builds the summary of a producer's run.

use super::pacer::Paced;
use crate::base::measure::Latencies;
use crate::base::system::machine::ResourceUsage;
use crate::results::events::{Produced, ProducerSummary, ProducerTimes, Purpose};
use crate::spec::workload::Schedule;
use crate::transport::Sent;
use s3mq_clock::Anchor;

/// The raw results of a finished producer, from which its summary is built.
pub(super) struct FinishedRun {
    /// The schedule, which is shortened if the bench has ended it early.
    pub(super) schedule: Schedule,
    /// The number of messages that the schedule assigns to this producer.
    pub(super) planned: u64,
    pub(super) paced: Paced,
    pub(super) sent: Sent,
    pub(super) commit_times: Latencies,
    pub(super) store_server: Option<String>,
    pub(super) is_interrupted: bool,
}

impl FinishedRun {
    pub(super) fn into_summary(self, anchor: &Anchor) -> Produced {
        let sending_seconds = self.sending_seconds();
        let appended = self.sent.appended;
        let traffic = self.sent.traffic;
        let requests = traffic.running_requests;
        let data_puts = requests.attempts(Purpose::DataPut) + requests.attempts(Purpose::HedgedPut);
        let commit_puts = requests.attempts(Purpose::CommitPut);
        let times = ProducerTimes {
            send_delay: self.paced.send_delays,
            commit_time: self.commit_times,
        };

        let summary = ProducerSummary {
            planned: self.planned,
            committed: appended.messages,
            sending_seconds,
            achieved_rate: (sending_seconds > 0.0)
                .then(|| appended.messages as f64 / sending_seconds),
            send_delay: times.send_delay.summary(),
            held_up_seconds: self.paced.held_up_ns as f64 / 1e9,
            files: appended.files,
            grouped_files: appended.grouped_files,
            data_bytes: appended.data_bytes,
            file_bytes: appended.file_bytes,
            commits: appended.commits,
            commit_retries: appended.commit_retries,
            conflicts: appended.conflicts,
            wasted_data_puts: data_puts.saturating_sub(appended.files),
            wasted_commit_puts: commit_puts.saturating_sub(appended.commits),
            commit_time: times.commit_time.summary(),
            cold_open_seconds: self.sent.cold_open.as_secs_f64(),
            checkpoints: self.sent.checkpoints,
            checkpoint_requests: self.sent.checkpoint_requests,
            resources: ResourceUsage::so_far(),
            interrupted: self.is_interrupted,
            store_server: self.store_server,
            wall_clock_step_us: anchor.wall_clock_step_us(),
            store_clock: traffic.clock,
            store_stalls: traffic.stalls,
            running_requests: requests,
            requests: traffic.requests,
            steady_load: traffic.steady_load,
        };
        Produced {
            by: self.sent.by,
            summary,
            times: Some(times),
        }
    }

    /// How long the producer was sending. A complete schedule of n messages counts as at least n /
    /// rate seconds, although its last message is due a little earlier.
    fn sending_seconds(&self) -> f64 {
        let scheduled_seconds = match self.schedule {
            Schedule::Paced { rate, messages, .. } if self.paced.handed_over == self.planned => {
                messages as f64 / rate.per_second()
            }
            _ => 0.0,
        };
        scheduled_seconds.max(self.paced.elapsed_ns as f64 / 1e9)
    }
}
