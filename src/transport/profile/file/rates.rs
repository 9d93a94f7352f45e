//! Writes `rate` and `average-rate`, with warnings if they may be inaccurate.

use super::File;
use super::format::{number, rough_duration, utc};
use crate::base::units::grouped;
use crate::transport::profile::peak::Peak;
use crate::transport::profile::{DAY_MS, Profile, SECOND_MS, length, per_second};

/// A burst is mentioned only if its rate exceeds the peak's mean rate by this factor.
const NOTABLE_BURST_FACTOR: f64 = 1.5;

impl Profile {
    pub(super) fn write_rates(&self, file: &mut File) {
        let Some(peak) = &self.peak else {
            let why = self.why_window_is_empty();
            let current = self.current_rate_clause();
            file.leave_open(
                "rate",
                &format!("messages a second at the peak; {why}{current}"),
            );
            file.leave_open("average-rate", "messages a second on average");
            return;
        };
        self.warn_of_hidden_records(file, peak);
        self.write_peak_rate(file, peak);
        self.write_average_rate(file);
    }

    fn why_window_is_empty(&self) -> String {
        let duration = rough_duration(length(&self.window.times_ms));
        if self.is_empty {
            "the topic is empty".to_owned()
        } else if self.sample.percentage(|record| record.mark.time_ms < 0) == Some(100) {
            "the records have no timestamps".to_owned()
        } else if let Some(problem) = &self.sample.problem {
            format!("the broker finds no record of the last {duration}, and {problem}")
        } else {
            format!("no record is stamped with a time in the last {duration}")
        }
    }

    /// Warns if look-ups by time could not find all records.
    fn warn_of_hidden_records(&self, file: &mut File, peak: &Peak) {
        let estimated = "so the rates are estimated from a sample, and the peak may be too low";
        if self.strays > 0 && peak.is_in_order {
            file.warn(&format!(
                "a few records are stamped ahead of their time and hide later ones, {estimated}"
            ));
        }
        if self.has_unsearchable_partitions {
            file.warn(&format!(
                "the broker can't find old records by their time, {estimated}"
            ));
        }
        if self.unread_partitions > 0 {
            file.warn(&format!(
                "{} partitions were not read in time, so the rates assume that they filled at the \
                 same times as a partition that was read",
                grouped(self.unread_partitions as u64)
            ));
        }
    }

    fn write_peak_rate(&self, file: &mut File, peak: &Peak) {
        if !peak.is_in_order {
            let why = self.out_of_order_clause(peak.rate);
            file.leave_open("rate", &format!("messages a second at the peak; {why}"));
            return;
        }

        let duration = rough_duration(length(&peak.times_ms));
        let start = utc(peak.times_ms.start);
        let mut comment = format!("Messages a second in the busiest {duration}, from {start}.");
        if peak.burst.rate > NOTABLE_BURST_FACTOR * peak.rate && peak.burst.length_ms >= SECOND_MS {
            comment += &format!(
                " For {} of it, there were {} a second.",
                rough_duration(peak.burst.length_ms),
                self.message_rate(peak.burst.rate)
            );
        }
        file.comment(&comment);
        file.line(&format!("rate = {}", self.message_rate(peak.rate)));
    }

    fn write_average_rate(&self, file: &mut File) {
        let window = &self.window;
        if !window.is_in_order(&self.sample) {
            let why = self.out_of_order_clause(window.rate());
            file.leave_open("average-rate", &format!("the average; {why}"));
            return;
        }
        self.warn_of_biases(file);
        self.warn_of_assumed_idle_time(file);

        let messages = grouped(self.message_count().round() as u64);
        let duration = rough_duration(length(&window.times_ms));
        let mut comment = format!("{messages} messages in the last {duration}.");
        if window.is_truncated() {
            comment += " Earlier ones have been removed.";
        }
        if self.message_share() < 1.0 {
            comment +=
                " Transaction markers are left out; their share is estimated from the sample.";
        }
        file.comment(&comment);
        let rate = self.message_rate(window.rate());
        file.line(&format!("average-rate = {rate}"));
    }

    /// Warns if the rates may miss some traffic, or may count offsets that hold no message.
    fn warn_of_biases(&self, file: &mut File) {
        let window_ms = length(&self.window.times_ms);
        if window_ms < DAY_MS {
            file.warn(&format!(
                "the rates cover the last {} only, and may lack the daily peak",
                rough_duration(window_ms)
            ));
        }
        if self.window.early_outliers > 0 {
            file.warn(&format!(
                "the rates leave out the first {} records, since the oldest are stamped long \
                 before the rest",
                grouped(self.window.early_outliers as u64)
            ));
        }
        if self.is_compacted {
            file.warn(
                "the rates include messages that compaction has removed, spread evenly, so the \
                 peak may be too low",
            );
        }
        if self.is_compacted && self.sample.has_markers {
            file.warn(
                "the rates are too high, since they include the markers that end transactions",
            );
        }
        if self.sample.records.is_empty() {
            file.warn(
                "if the topic is written in transactions, the rates include their markers, and \
                 are too high",
            );
        }
    }

    /// Warns if the average rate includes a long time before the topic's oldest record. The topic
    /// is assumed to have been idle then, which is wrong if records were deleted by hand.
    fn warn_of_assumed_idle_time(&self, file: &mut File) {
        let Some(oldest_ms) = self.window.trimmed_ms else {
            return;
        };
        if self.window.is_truncated() {
            return;
        }

        let active_ms = (self.window.times_ms.end - oldest_ms).max(SECOND_MS);
        let duration = rough_duration(active_ms);
        let active_rate = number(per_second(self.message_count(), active_ms));
        file.warn(&format!(
            "`average-rate` takes the topic as idle until the last {duration}; if earlier records \
             were deleted by hand, write {active_rate}"
        ));
    }

    /// The estimated fraction of offsets that hold messages. The other offsets hold transaction
    /// markers.
    fn message_share(&self) -> f64 {
        // In a compacted topic, an offset without a record may be a marker or a removed message.
        // They can't be told apart, so all offsets count as messages.
        if self.sample.has_markers && !self.is_compacted {
            self.sample.density()
        } else {
            1.0
        }
    }

    /// The estimated number of messages in the window.
    fn message_count(&self) -> f64 {
        self.window.count() as f64 * self.message_share()
    }

    /// Converts offsets a second to messages a second, and formats them.
    fn message_rate(&self, offset_rate: f64) -> String {
        number(offset_rate * self.message_share())
    }

    /// Explains that the user must fill in a rate, because timestamps that are out of order make
    /// the calculated rate unreliable.
    fn out_of_order_clause(&self, offset_rate: f64) -> String {
        format!(
            "timestamps are out of order, so the rate of {} that they give may be far off{}",
            self.message_rate(offset_rate),
            self.current_rate_clause()
        )
    }

    /// Formats a clause with the rate that was observed during profiling, as a hint for the user.
    /// The clause is empty if no record arrived in that time.
    fn current_rate_clause(&self) -> String {
        if self.current_rate > 0.0 {
            format!(
                "; while s3mq looked, about {} a second arrived",
                number(self.current_rate)
            )
        } else {
            String::new()
        }
    }
}
