//! Writes messages into a pipe or a Unix socket, and acknowledges those that the reader has handled.
//!
//! A message is begun only when there is room for all of it. So no write waits, acknowledgements
//! follow a slow reader, and the process can end at any time without leaving half a message.
//!
//! A reader takes a buffer of bytes, handles it, and comes back for more. So bytes count as handled
//! once the reader has taken later bytes. The last message before a pause has no later bytes. It is
//! written only when the pipe is empty, so that taking it confirms all earlier messages, and it
//! counts as handled itself once it is taken.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use s3mq_queue::Receipt;
use s3mq_system::{Capacity, Reader, Stream, Unread};
use tokio::time::Instant;

/// No system call waits for room or for an empty pipe, so it is polled. A quick reader takes less
/// time than the shortest sleep, so the first polls only yield.
const YIELDING: Duration = Duration::from_micros(200);
/// The later pauses grow between these limits.
const MIN_PAUSE: Duration = Duration::from_micros(20);
const MAX_PAUSE: Duration = Duration::from_millis(10);
/// How long one call of [`Pipe::wait_for_reader`] waits at most.
const WAIT: Duration = Duration::from_millis(100);

/// Positions are counts of the bytes since the first write.
pub(super) struct Pipe {
    stream: Stream,
    reader: Reader,
    capacity: Capacity,
    /// The writes that the reader may not have taken in full.
    writes: VecDeque<Range<u64>>,
    /// Whether only a part of a message is written. Only one that is larger than the pipe can be.
    is_within_message: Arc<AtomicBool>,
    /// The end of each unacknowledged message, including those that aren't written yet.
    ends: VecDeque<u64>,
    /// The receipts of the same messages, in the same order.
    receipts: VecDeque<Receipt>,
    last_message_bytes: usize,
    written: u64,
    /// How far the reader had come at the last check that could tell.
    taken: u64,
    unread: Unread,
    /// How long [`Self::wait_for_reader`] has waited since anything was written or taken.
    stalled_for: Duration,
}

impl Pipe {
    /// Returns `None` unless standard output has a reader whose progress can be seen.
    pub(super) fn of_stdout() -> io::Result<Option<Self>> {
        let stream = Stream::output()?;
        let Some(reader) = Reader::of(&stream)? else {
            return Ok(None);
        };
        Ok(Some(Self {
            stream,
            capacity: reader.capacity(),
            reader,
            writes: VecDeque::new(),
            is_within_message: Arc::default(),
            ends: VecDeque::new(),
            receipts: VecDeque::new(),
            last_message_bytes: 0,
            written: 0,
            taken: 0,
            unread: Unread::Exactly(0),
            stalled_for: Duration::ZERO,
        }))
    }

    /// A flag that can be read while another thread writes.
    pub(super) fn is_within_message(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_within_message)
    }

    /// Keeps the receipt of the messages that are added next.
    pub(super) fn add_receipt(&mut self, receipt: Receipt) {
        self.receipts.push_back(receipt);
    }

    /// Notes that the caller has added a message of this size to its buffer.
    #[inline]
    pub(super) fn add_message(&mut self, bytes: usize) {
        let start = self.ends.back().copied().unwrap_or(self.written);
        self.ends.push_back(start + bytes as u64);
        self.last_message_bytes = bytes;
    }

    pub(super) fn has_unacknowledged(&self) -> bool {
        !self.ends.is_empty()
    }

    pub(super) fn stalled_for(&self) -> Duration {
        self.stalled_for
    }

    /// Writes the messages in `buffer`, except for the last one, which stays there.
    pub(super) fn write_all_but_last(&mut self, buffer: &mut Vec<u8>) -> io::Result<()> {
        let count = buffer.len().saturating_sub(self.last_message_bytes);
        self.write(&buffer[..count])?;
        buffer.drain(..count);
        Ok(())
    }

    /// Hands over the message that is left in `buffer`, and acknowledges everything once the reader
    /// has taken it. Returns earlier if the reader is slow, since new messages may have come.
    pub(super) fn wait_for_reader(&mut self, buffer: &mut Vec<u8>) -> io::Result<()> {
        while self.wait_for_room(self.capacity.pages)? {
            if buffer.is_empty() {
                self.acknowledge_until(self.written);
                return Ok(());
            }
            self.write(buffer)?;
            buffer.clear();
        }
        // Measured time would include a suspension of this process and its reader, as by Ctrl-Z.
        self.stalled_for += WAIT;
        Ok(())
    }

    /// Writes the next whole messages.
    pub(super) fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let (messages, rest) = bytes.split_at(self.next_write_bytes(bytes.len()));
            bytes = rest;
            let pages = (messages.len() as u64).div_ceil(self.capacity.page_bytes);
            while !self.wait_for_room(pages.min(self.capacity.pages))? {}

            self.is_within_message
                .store(pages > self.capacity.pages, Relaxed);
            self.stream.write_all(messages)?;
            self.is_within_message.store(false, Relaxed);
            let end = self.written + messages.len() as u64;
            self.writes.push_back(self.written..end);
            self.written = end;
            self.stalled_for = Duration::ZERO;
        }
        Ok(())
    }

    /// The size of the next message, and of as many further ones as fit into half of the pipe. The
    /// reader can then take one write while the next is made.
    fn next_write_bytes(&self, available: usize) -> usize {
        let half = self.capacity.pages * self.capacity.page_bytes / 2;
        let limit = self.written + half.min(available as u64);
        let first = self.ends.partition_point(|end| *end <= self.written);
        let count = self.ends.partition_point(|end| *end <= limit);
        (self.ends[count.saturating_sub(1).max(first)] - self.written) as usize
    }

    /// The most pages that the unread bytes can take.
    fn used_pages(&self) -> u64 {
        let pages = |bytes: u64| bytes.div_ceil(self.capacity.page_bytes);
        let mut used = 0;
        for write in &self.writes {
            // The reader may be in the middle of a page.
            used += pages(write.end - write.start).min(pages(write.end - self.taken) + 1);
        }
        used
    }

    /// Returns whether this many pages are free within [`WAIT`]. Fails if the reader has left.
    fn wait_for_room(&mut self, pages: u64) -> io::Result<bool> {
        let began = Instant::now();
        loop {
            // A reader may take the last bytes and leave, so the check comes after this question.
            let has_left = self.reader.has_left();
            self.check_reader()?;
            if self.used_pages() + pages <= self.capacity.pages {
                return Ok(true);
            }
            if has_left {
                return Err(ErrorKind::BrokenPipe.into());
            }
            let waited = began.elapsed();
            if waited >= WAIT {
                return Ok(false);
            }
            if waited < YIELDING {
                std::thread::yield_now();
            } else {
                std::thread::sleep((waited / 8).clamp(MIN_PAUSE, MAX_PAUSE));
            }
        }
    }

    /// If the reader has come back for more, acknowledges what it had taken before.
    fn check_reader(&mut self) -> io::Result<()> {
        let unread = self.reader.unread()?;
        if unread != self.unread {
            self.unread = unread;
            self.stalled_for = Duration::ZERO;
        }
        let Unread::Exactly(unread_bytes) = unread else {
            return Ok(());
        };
        // With `2>&1`, the pipe also has warnings. They can only make this position too low.
        let taken = self.written.saturating_sub(unread_bytes);
        if taken > self.taken {
            self.acknowledge_until(self.taken);
            self.taken = taken;
            self.writes.retain(|write| write.end > taken);
        }
        Ok(())
    }

    /// Acknowledges the messages that end at or before `position`.
    fn acknowledge_until(&mut self, position: u64) {
        let mut count = self.ends.partition_point(|end| *end <= position);
        self.ends.drain(..count);
        while count > 0
            && let Some(receipt) = self.receipts.front_mut()
        {
            count -= receipt.ack_first(count);
            if !receipt.is_open() {
                self.receipts.pop_front();
            }
        }
    }
}
