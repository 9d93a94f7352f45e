//! Merges the events of two inputs by event time. Nothing here uses a store or a clock.
//!
//! The watermark is the newest event time of the slower input, minus the allowed lateness. Events
//! are buffered until the watermark reaches them. A checkpoint contains no events. It records how
//! far each input was read, the version of each input's oldest buffered event, and the event time
//! up to which events were emitted. After a restart, the inputs are replayed from those versions.
//! An event is skipped if it was read before and its time was already emitted.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::event::Event;

/// A message's position in a table: its version, and its index within that version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Offset {
    pub(crate) version: u64,
    pub(crate) message: u64,
}

/// The state from which a merge resumes after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// All events that were read and are no later than this time have been emitted. In Unix
    /// milliseconds.
    pub(crate) emitted_until_ms: i64,
    pub(crate) inputs: [InputCheckpoint; 2],
}

/// The state from which one input resumes after a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct InputCheckpoint {
    /// The oldest version with an event that isn't emitted.
    pub(crate) replay_from: u64,
    /// The next message to read.
    pub(crate) read_until: Offset,
}

impl Default for Checkpoint {
    fn default() -> Self {
        Self {
            emitted_until_ms: i64::MIN,
            inputs: [InputCheckpoint::default(); 2],
        }
    }
}

/// A buffered event that waits for the watermark. The derived `Ord` is the order in which events
/// are emitted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Waiting {
    time_ms: i64,
    input: usize,
    offset: Offset,
    message: String,
    /// When the event was read, in Unix microseconds.
    pub(crate) received_us: i64,
}

impl From<Waiting> for Event {
    fn from(waiting: Waiting) -> Self {
        Self {
            timestamp: waiting.time_ms,
            message: waiting.message,
        }
    }
}

/// Merges two inputs.
#[derive(Debug)]
pub(crate) struct Merge {
    allowed_lateness_ms: i64,
    /// The checkpoint that the merge started from.
    restored: Checkpoint,
    emitted_until_ms: i64,
    inputs: [Input; 2],
    waiting: BinaryHeap<Reverse<Waiting>>,
    /// The number of events that arrived too late to be sorted.
    pub(crate) late: u64,
}

#[derive(Clone, Copy, Debug)]
struct Input {
    read_until: Offset,
    newest_ms: Option<i64>,
    is_idle: bool,
}

/// The threshold for backpressure. With this many buffered events, an input is no longer read if it
/// is ahead of the other by more than the allowed lateness.
const MAX_WAITING: usize = 500_000;

impl Merge {
    pub(crate) fn new(restored: Checkpoint, allowed_lateness_ms: u32) -> Self {
        let input = |checkpoint: InputCheckpoint| Input {
            // All events before the version `replay_from` have been emitted.
            read_until: Offset {
                version: checkpoint.replay_from,
                message: 0,
            },
            newest_ms: None,
            is_idle: false,
        };
        Self {
            allowed_lateness_ms: allowed_lateness_ms.into(),
            restored,
            emitted_until_ms: restored.emitted_until_ms,
            inputs: restored.inputs.map(input),
            waiting: BinaryHeap::new(),
            late: 0,
        }
    }

    /// Returns the offset of an input's next message, given the `version` that contains the
    /// message.
    pub(crate) fn next_offset(&self, input: usize, version: u64) -> Offset {
        let read_until = self.inputs[input].read_until;
        if read_until.version == version {
            read_until
        } else {
            Offset {
                version,
                message: 0,
            }
        }
    }

    /// Advances an input by one message, and buffers the event unless it was emitted before a
    /// restart. `event` is `None` if the message was rejected.
    pub(crate) fn take(&mut self, input: usize, offset: Offset, event: Option<Event>, now_us: i64) {
        let state = &mut self.inputs[input];
        state.read_until = Offset {
            message: offset.message + 1,
            ..offset
        };
        state.is_idle = false;
        let Some(Event {
            timestamp: time_ms,
            message,
        }) = event
        else {
            return;
        };
        state.newest_ms = state.newest_ms.max(Some(time_ms));
        let restored = &self.restored;
        let was_emitted =
            offset < restored.inputs[input].read_until && time_ms <= restored.emitted_until_ms;
        if !was_emitted {
            self.waiting.push(Reverse(Waiting {
                time_ms,
                input,
                offset,
                message,
                received_us: now_us,
            }));
        }
    }

    /// Whether the number of waiting events has reached its limit.
    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_WAITING
    }

    /// Whether to read an input now.
    pub(crate) fn should_read(&self, input: usize) -> bool {
        let own = self.inputs[input];
        let other = self.inputs[1 - input];
        let limit_ms = other
            .newest_ms
            .map(|newest_ms| newest_ms + self.allowed_lateness_ms);
        !self.is_full() || other.is_idle || own.newest_ms <= limit_ms || self.is_replaying(input)
    }

    /// Whether an input is still being read again up to the checkpoint.
    fn is_replaying(&self, input: usize) -> bool {
        self.inputs[input].read_until < self.restored.inputs[input].read_until
    }

    /// Marks an input as idle, so that it doesn't hold back the watermark.
    pub(crate) fn set_idle(&mut self, input: usize) {
        self.inputs[input].is_idle = true;
    }

    /// The time up to which events may be emitted; `None` while an active input has had no event.
    fn watermark_ms(&self) -> Option<i64> {
        let active = self.inputs.iter().filter(|input| !input.is_idle);
        let Some(behind) = active.min_by_key(|input| input.newest_ms) else {
            // Both inputs are idle, so everything is emitted.
            return Some(i64::MAX);
        };
        Some(behind.newest_ms? - self.allowed_lateness_ms)
    }

    /// Removes and returns the events up to the watermark, at most about `max_events`. Nothing is
    /// emitted while an input is being replayed, because the next checkpoint would then be behind
    /// the restored checkpoint.
    pub(crate) fn emit(&mut self, max_events: usize) -> Vec<Waiting> {
        if self.is_replaying(0) || self.is_replaying(1) {
            return Vec::new();
        }
        let watermark_ms = self.watermark_ms();
        let mut emitted = Vec::new();
        let before_ms = self.emitted_until_ms;
        while let Some(Reverse(next)) = self.waiting.peek()
            && (Some(next.time_ms) <= watermark_ms || next.time_ms <= before_ms)
            // Exceed `max_events` rather than split events with the same time, which a checkpoint
            // can't tell apart.
            && (emitted.len() < max_events || next.time_ms <= self.emitted_until_ms)
        {
            if next.time_ms < before_ms {
                self.late += 1;
            }
            self.emitted_until_ms = self.emitted_until_ms.max(next.time_ms);
            emitted.extend(self.waiting.pop().map(|Reverse(next)| next));
        }
        emitted
    }

    /// The checkpoint after the events that were emitted last.
    pub(crate) fn checkpoint(&self) -> Checkpoint {
        let mut inputs = self.inputs.map(|Input { read_until, .. }| InputCheckpoint {
            replay_from: read_until.version,
            read_until,
        });
        for Reverse(waiting) in &self.waiting {
            let replay_from = &mut inputs[waiting.input].replay_from;
            *replay_from = waiting.offset.version.min(*replay_from);
        }
        Checkpoint {
            emitted_until_ms: self.emitted_until_ms,
            inputs,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const LATENESS_MS: u32 = 5;

    /// The versions of an input: the times of their messages, or none for what is no event.
    type Versions = Vec<Vec<Option<i64>>>;
    /// An event that was emitted: its time, its input and where it was.
    type Emitted = (i64, usize, Offset);

    fn event(timestamp: i64) -> Event {
        Event {
            timestamp,
            message: String::new(),
        }
    }

    /// Reads both inputs from a checkpoint on, step by step, and emits events, until it is killed.
    /// Gives the checkpoint of the last commit.
    fn run(
        inputs: &[Versions; 2],
        from: Checkpoint,
        steps: &[(usize, usize)],
        emitted: &mut Vec<Emitted>,
    ) -> Checkpoint {
        let mut merge = Merge::new(from, LATENESS_MS);
        let mut saved = from;
        let mut next = from.inputs.map(|input| input.replay_from as usize);
        for &(input, max_events) in steps {
            for time in inputs[input].get(next[input]).into_iter().flatten() {
                let offset = merge.next_offset(input, next[input] as u64);
                merge.take(input, offset, time.map(event), 0);
            }
            next[input] += 1;
            for (input, versions) in inputs.iter().enumerate() {
                if next[input] >= versions.len() {
                    merge.set_idle(input);
                }
            }
            let events = merge.emit(max_events);
            if !events.is_empty() {
                emitted.extend(
                    events
                        .iter()
                        .map(|event| (event.time_ms, event.input, event.offset)),
                );
                saved = merge.checkpoint();
            }
        }
        saved
    }

    /// Times that rise, now and then out of order by more than the allowed lateness.
    fn versions() -> impl Strategy<Value = Versions> {
        let message = prop_oneof![9 => (0i64..8).prop_map(Some), 1 => Just(None)];
        vec(vec(message, 0..6), 0..12).prop_map(|mut versions| {
            for (version, messages) in versions.iter_mut().enumerate() {
                for time in messages.iter_mut().flatten() {
                    *time += 3 * version as i64;
                }
            }
            versions
        })
    }

    fn all_events(inputs: &[Versions; 2]) -> Vec<Emitted> {
        let mut all = Vec::new();
        for (input, versions) in inputs.iter().enumerate() {
            for (version, messages) in versions.iter().enumerate() {
                for (message, time) in messages.iter().enumerate() {
                    let offset = Offset {
                        version: version as u64,
                        message: message as u64,
                    };
                    all.extend(time.map(|time| (time, input, offset)));
                }
            }
        }
        all.sort();
        all
    }

    proptest! {
        #[test]
        fn each_event_is_emitted_once_whenever_it_is_killed(
            inputs in [versions(), versions()],
            lives in vec(vec((0usize..2, 1usize..9), 0..12), 0..6),
        ) {
            let mut checkpoint = Checkpoint::default();
            let mut emitted = Vec::new();
            for steps in lives {
                checkpoint = run(&inputs, checkpoint, &steps, &mut emitted);
            }
            let to_the_end: Vec<_> = (0..200).map(|step| (step % 2, 9)).collect();
            run(&inputs, checkpoint, &to_the_end, &mut emitted);
            emitted.sort();
            prop_assert_eq!(emitted, all_events(&inputs));
        }
    }

    #[test]
    fn a_full_merge_goes_on_with_the_input_that_is_waited_for() {
        let offset = |version, message| Offset { version, message };
        let mut merge = Merge::new(Checkpoint::default(), LATENESS_MS);

        for message in 0..MAX_WAITING as u64 {
            merge.take(0, offset(1, message), Some(event(100)), 0);
        }
        assert!(merge.is_full());
        assert!(!merge.should_read(0));
        assert!(merge.should_read(1));

        merge.take(1, offset(1, 0), Some(event(98)), 0);
        assert!(
            merge.should_read(0),
            "events within the allowed lateness are needed to go on"
        );

        merge.take(0, offset(2, 0), Some(event(200)), 0);
        assert!(!merge.should_read(0));
        assert!(merge.should_read(1));

        merge.set_idle(1);
        assert!(merge.should_read(0));
    }

    #[test]
    fn events_come_in_order_within_the_allowed_lateness() {
        fn take(merge: &mut Merge, input: usize, time_ms: i64) {
            let offset = merge.next_offset(input, 1);
            merge.take(input, offset, Some(event(time_ms)), 0);
        }

        fn times(merge: &mut Merge) -> Vec<i64> {
            merge.emit(100).iter().map(|event| event.time_ms).collect()
        }

        let mut merge = Merge::new(Checkpoint::default(), LATENESS_MS);
        for time in [10, 7, 12] {
            take(&mut merge, 0, time);
        }
        assert!(
            times(&mut merge).is_empty(),
            "the other input may have older ones"
        );

        for time in [8, 16] {
            take(&mut merge, 1, time);
        }
        assert_eq!(times(&mut merge), [7]);

        take(&mut merge, 0, 17);
        assert_eq!(times(&mut merge), [8, 10]);

        take(&mut merge, 0, 9);
        assert_eq!(
            times(&mut merge),
            vec![9],
            "it comes too late, and all the same"
        );
        assert_eq!(merge.late, 1, "it comes too late, and all the same");

        merge.set_idle(1);
        assert_eq!(times(&mut merge), [12]);

        merge.set_idle(0);
        assert_eq!(times(&mut merge), [16, 17]);
    }
}
