//! The timeline of a consumer that hasn't opened its topic yet.
//!
//! A bench closes an interval only once all roles have reported it. A standby may wait for the
//! whole run, so it reports empty intervals meanwhile.

use crate::base::measure::Latencies;
use crate::base::system::machine::rss_bytes;
use crate::results::events::ReceivedInterval;
use crate::spec::settings::ConsumerSettings;

pub(super) struct EmptyIntervals<'a> {
    settings: &'a ConsumerSettings,
    /// The interval that was running at the last look.
    index: i64,
}

impl<'a> EmptyIntervals<'a> {
    pub(super) fn begin(settings: &'a ConsumerSettings) -> Self {
        let index = current_interval(settings);
        Self { settings, index }
    }

    /// The latest interval that has ended; `None` if none has ended since the last call.
    pub(super) fn take_ended(&mut self) -> Option<ReceivedInterval> {
        let index = current_interval(self.settings);
        if index == self.index {
            return None;
        }
        self.index = index;
        Some(ReceivedInterval {
            index: index - 1,
            messages: 0,
            latencies: Latencies::default(),
            lag_us: None,
            is_behind: false,
            rss_bytes: rss_bytes(),
        })
    }
}

/// The index of the timeline's interval that is running now.
pub(super) fn current_interval(settings: &ConsumerSettings) -> i64 {
    let interval_us = settings.interval_us();
    let anchor = &settings.anchor;
    anchor.since_us(anchor.now_us()).div_euclid(interval_us)
}
