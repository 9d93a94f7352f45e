//! Follows the log with one GET for each version. A missing entry usually means that there is
//! nothing new. But the log may also have a gap, or have been cleaned or replaced. So an idle log
//! is checked now and then. A message may be late, but is never skipped.
//!
//! The first check comes after ten commit intervals without a commit, and after at least a second.
//! Before each further check, the consumer waits as long as the log has been idle, but at least 5 s
//! and at most a minute.
//!
//! Up to version 1,000, a check is a LIST if the store lists in order. Otherwise it is 18 GETs. A
//! LIST then follows only if the GETs show something wrong, or before the consumer gives up.
//!
//! A consumer that is behind reads many entries at once (`log::backlog`). The schedule of the polls
//! is told of those versions, but doesn't learn any timing from them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use s3mq_clock::BootInstant;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::discovery::{PollSchedule, PrefetchedBytes, RequestTimes};
use super::options::ConsumerOptions;
use super::schema::CurrentSchema;
use crate::error::CoreError;
use crate::log::backlog::{Backlog, MIN_BACKLOG};
use crate::log::cleaned::held_no_message;
use crate::log::entry::Entry;
use crate::log::lake::Lake;
use crate::log::requests::PolledEntry;
use crate::table::commit::{LONG_PAUSE, TIP_MAY_BE_STALE, skip_if_late};
use crate::table::identity::{bind_to_new_table, check_entry, has_table, refuse_replaced};
use s3mq_clock::monotonic_ns;

#[derive(Debug)]
pub(crate) struct LogTail {
    lake: Lake,
    /// The latest version when the table was opened; `None` if it didn't exist yet.
    opened: Option<u64>,
    pub schema: CurrentSchema,
    /// The awaited version.
    next: u64,
    /// The version that was read last, and its entry.
    read: Option<(u64, Bytes)>,
    /// When the last entry was read, or the table opened.
    read_at: BootInstant,
    /// When the log last answered, with or without an entry.
    answered_at: BootInstant,
    /// A longer time between two answers is a pause, and no ordinary wait for the next poll.
    long_pause: Duration,
    /// Whether the consumer has paused since its last entry, for so long that retention may have
    /// deleted the awaited version.
    was_paused: bool,
    schedule: PollSchedule,
    /// The prefetched entries while the consumer catches up; `None` at the end of the log.
    backlog: Option<Backlog>,
    /// When a GET last confirmed that an entry of the backlog is still in the log.
    confirmed_at: BootInstant,
    /// How many versions in a row were found without a wait or a miss.
    found_at_once: u64,
    /// When `found_at_once` reaches this value, the consumer tries to read ahead. The value doubles
    /// with each try that finds no backlog, since such a try delays a message.
    look_after: u64,
    /// How long to wait for a new entry before the log is checked.
    idle_after: Duration,
    check_at: Instant,
    /// How often the log was probed since the last entry.
    probed: u64,
    /// Notified by `Consumer::ask`, to find out whether the log has anything more.
    check_now: Arc<Notify>,
    /// Whether `check_now` was notified and [`Self::next`] hasn't reported the end of the log since.
    is_asked: bool,
    /// Whether the store has said that the next version isn't there.
    pub is_at_end: watch::Sender<bool>,
    stops_at_removes: bool,
}

/// How often a consumer checks a log that has long been idle. A short log takes one LIST, and a
/// longer log takes GETs that cost as much as 1.5 LISTs.
pub(crate) const IDLE_LIST_INTERVAL: Duration = Duration::from_secs(60);

/// The shortest pause between two checks of an idle log. The pause grows with the idle time.
const MIN_CHECK_PAUSE: Duration = Duration::from_secs(5);

/// Up to this version, a consumer checks an idle log with a LIST. Beyond it, the consumer prefers
/// GETs, because MinIO reads all names in the directory for each LIST.
const SHORT_LOG: u64 = 1_000;

const MAX_LOOK_AFTER: u64 = 64;

/// The timeout of the listing that shows whether an unreadable entry exists.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(2);

/// How many later versions a check requests if a LIST would be too expensive. Each of them is about
/// twice as far ahead of the awaited version as the previous one.
const PROBES: u32 = 16;
const PROBES_AT_ONCE: usize = 4;

/// The result of checking the log, after a poll has missed the awaited version.
enum LogProbe {
    Nothing,
    Awaited(Bytes),
    /// The consumer has to poll again. Either the store doesn't return the awaited version yet, or
    /// the consumer has skipped ahead to a later version.
    Late,
}

impl LogTail {
    pub(crate) fn new(
        lake: Lake,
        opened: Option<u64>,
        next: u64,
        options: &ConsumerOptions,
        prefetches: bool,
        check_now: Arc<Notify>,
    ) -> Self {
        let &ConsumerOptions {
            poll,
            max_inflight_bytes,
            ..
        } = options;
        let idle_after = (poll.interval() * 10).max(Duration::from_secs(1));
        let prefetch_bytes = if prefetches {
            max_inflight_bytes as u64
        } else {
            0
        };
        Self {
            schedule: PollSchedule::new(&lake, poll, prefetch_bytes, &options.anchor),
            lake,
            opened,
            schema: CurrentSchema::new(options),
            next,
            read: None,
            read_at: BootInstant::now(),
            answered_at: BootInstant::now(),
            long_pause: LONG_PAUSE.max(2 * poll.interval()),
            was_paused: false,
            backlog: None,
            confirmed_at: BootInstant::now(),
            found_at_once: 0,
            look_after: MIN_BACKLOG,
            idle_after,
            check_at: Instant::now() + idle_after,
            probed: 0,
            check_now,
            is_asked: false,
            is_at_end: watch::Sender::new(false),
            stops_at_removes: !options.ignore_removes && !options.skip_change_commits,
        }
    }

    /// Starts to prefetch the entries up to `latest`, which must exist.
    pub(crate) fn read_ahead(&mut self, lake: &Lake, latest: u64) {
        if latest >= self.next {
            tracing::debug!(version = self.next, latest, "catching up with the log");
            self.backlog = Some(Backlog::of(lake, self.next..latest + 1));
        }
    }

    /// Whether the consumer is catching up: its last entry came from a long backlog.
    pub(crate) fn is_behind(&self) -> bool {
        self.backlog
            .as_ref()
            .is_some_and(|backlog| !backlog.is_short)
    }

    /// Waits for the next version, and returns it with its entry. Returns `None` if `check_now` was
    /// notified and the log has nothing more.
    pub(crate) async fn next(&mut self) -> Result<Option<(u64, Entry)>, CoreError> {
        if let Some(bytes) = self.next_of_backlog().await?
            && !self.skip_late_entry().await?
        {
            let (version, entry) = self.found(self.next, bytes).await?;
            self.schedule.passed(version, &entry);
            return Ok(Some((version, entry)));
        }
        self.backlog = None;
        loop {
            self.is_asked = self.is_asked || self.check_now.notified().now_or_never().is_some();
            if !self.is_asked && self.schedule.until_due(self.next).now_or_never().is_none() {
                self.found_at_once = 0;
                tokio::select! {
                    biased;
                    () = self.schedule.until_due(self.next) => {}
                    () = self.check_now.notified() => self.is_asked = true,
                }
            }

            let version = self.next;
            let at_ns = monotonic_ns();
            let PolledEntry {
                bytes: answer,
                was_overtaken,
            } = match self.lake.poll_entry(version).await {
                Ok(answer) => answer,
                Err(error) => return Err(self.unreadable_error(version, error).await),
            };
            let request = RequestTimes {
                at_ns,
                answered_ns: monotonic_ns(),
            };
            if let Some(bytes) = answer {
                if self.skip_late_entry().await? {
                    continue;
                }
                let (version, entry) = self.found(version, bytes).await?;
                self.schedule.hit(version, &entry, request, was_overtaken);
                self.found_at_once += 1;
                return Ok(Some((version, entry)));
            }
            self.note_answer();
            self.schedule.miss(version, request);
            self.is_at_end.send_replace(true);
            self.found_at_once = 0;
            if self.is_asked || Instant::now() >= self.check_at {
                match self.probe_log().await? {
                    LogProbe::Awaited(bytes) => {
                        if self.skip_late_entry().await? {
                            continue;
                        }
                        let (version, entry) = self.found(version, bytes).await?;
                        self.schedule.passed(version, &entry);
                        return Ok(Some((version, entry)));
                    }
                    LogProbe::Nothing if self.is_asked => {
                        self.is_asked = false;
                        self.verify_last_entry().await?;
                        return Ok(None);
                    }
                    LogProbe::Nothing | LogProbe::Late => {}
                }
            }
        }
    }

    /// Returns the next prefetched entry. `None` means that the caller has to poll for the entry.
    async fn next_of_backlog(&mut self) -> Result<Option<Bytes>, CoreError> {
        if self.found_at_once >= self.look_after {
            self.look_after = (2 * self.look_after).min(MAX_LOOK_AFTER);
            self.backlog = Some(Backlog::from(&self.lake, self.next));
            self.found_at_once = 0;
        }
        let Some(backlog) = &mut self.backlog else {
            return Ok(None);
        };
        let (bytes, requested_at) = match backlog.next().await {
            Ok(Some(read)) => read,
            Ok(None) => return Ok(None),
            Err(error) => return Err(self.unreadable_error(self.next, error).await),
        };
        self.look_after = MIN_BACKLOG;
        // Read the entry again if it was prefetched long ago, since the log may have been cleaned
        // or replaced meanwhile. If it has changed or is gone, fall back to polling, which reports
        // the cause; otherwise each data file would be reported as lost. A cleanup begins with the
        // oldest entries, so checking this entry covers the later ones.
        if requested_at.max(self.confirmed_at).elapsed() > TIP_MAY_BE_STALE {
            self.confirmed_at = BootInstant::now();
            return match self.lake.read_entry(self.next).await {
                Ok(Some(current)) if current == bytes => Ok(Some(current)),
                _ => Ok(None),
            };
        }
        Ok(Some(bytes))
    }

    /// Takes the prefetch of the data file at `path`, if one was started.
    pub(crate) fn prefetched(&mut self, path: &str) -> Option<PrefetchedBytes> {
        self.schedule.prefetched(path)
    }

    /// Parses and checks an entry that was read, and moves on to the next version.
    async fn found(&mut self, version: u64, bytes: Bytes) -> Result<(u64, Entry), CoreError> {
        self.is_at_end.send_replace(false);
        self.check_at = Instant::now() + self.idle_after;
        self.probed = 0;

        let entry = Entry::parse_version(version, &bytes)?;
        self.check_table(version, &entry).await?;
        self.schema.follow(&self.lake, version, &entry)?;
        if entry.removes_rows && self.stops_at_removes {
            return Err(CoreError::RowsRemoved { version });
        }

        self.next = version + 1;
        self.read = Some((version, bytes));
        Ok((version, entry))
    }

    /// Notes that the log has answered, and whether a long pause came before that.
    fn note_answer(&mut self) {
        self.was_paused |= self.answered_at.elapsed() > self.long_pause;
        self.answered_at = BootInstant::now();
    }

    /// Call this when the awaited version was found. If its entry is late, moves on to where the
    /// log really begins, and returns true. Only a consumer that has paused can be that far behind.
    async fn skip_late_entry(&mut self) -> Result<bool, CoreError> {
        self.note_answer();
        if !self.was_paused {
            return Ok(false);
        }
        let found = self.next;
        self.next = self.pass_cleaned(found).await?;
        self.was_paused = false;
        self.answered_at = BootInstant::now();
        Ok(self.next > found)
    }

    /// Returns the first version from `found` on that is part of the log, which a late entry isn't.
    /// Fails if the consumer has missed messages before that version.
    async fn pass_cleaned(&self, found: u64) -> Result<u64, CoreError> {
        let oldest = skip_if_late(&self.lake, found).await?;
        if oldest > self.next {
            let gone = self.next..=oldest - 1;
            if !held_no_message(&self.lake, &gone).await? {
                return Err(CoreError::CleanedAway { gone, oldest });
            }
        }
        Ok(oldest)
    }

    /// Fails if the entry belongs to a table which has replaced ours.
    async fn check_table(&mut self, version: u64, entry: &Entry) -> Result<(), CoreError> {
        let pause = std::mem::replace(&mut self.read_at, BootInstant::now()).elapsed();
        if self.lake.table_id().is_none() {
            bind_to_new_table(&self.lake, version, entry).await?;
        } else if entry.table_id.is_none() && pause > TIP_MAY_BE_STALE {
            self.verify_last_entry().await?;
        }
        check_entry(&self.lake, entry).await
    }

    /// The error for an entry that can't be read. If the store lists the entry, the error has the
    /// versions that can't be delivered.
    async fn unreadable_error(&self, version: u64, error: CoreError) -> CoreError {
        let detail = match &error {
            CoreError::Request { what, detail, .. } => format!("{what} failed: {detail}"),
            // A stall may also be caused by one entry: if the consumer sends no other requests, a
            // GET that always fails looks like an outage of the whole store.
            CoreError::Stalled {
                answer,
                seconds,
                detail,
                ..
            } => format!(
                "{detail} failed: the store {answer} to it for {seconds:.0} s, and answers other \
                 requests"
            ),
            _ => return error,
        };
        // The listing has a short timeout. If the store is down, the failed GET has already waited
        // long enough.
        let listed = self.lake.list_versions(version.checked_sub(1), usize::MAX);
        match tokio::time::timeout(DIAGNOSIS_TIMEOUT, listed).await {
            Ok(Ok(versions)) if versions.first() == Some(&version) => CoreError::Unreadable {
                lost: version..=versions[versions.len() - 1],
                detail,
            },
            _ => error,
        }
    }

    /// Returns a sample of the existing versions near `self.next`, found by a LIST or by GETs.
    /// Fails if the log has been deleted, or replaced by a shorter log.
    async fn nearby_versions(&mut self) -> Result<Vec<u64>, CoreError> {
        let awaited = self.next;
        // `known` is the latest version that is known to have existed. Its entry can only be
        // missing if the log was cleaned or replaced.
        let known = self.read.as_ref().map(|(read, _)| *read).max(self.opened);
        let from = known.map_or(awaited, |known| known.min(awaited.saturating_sub(1)));
        let lists = (self.is_asked || awaited <= SHORT_LOG) && self.lake.store().lists_in_order();

        let mut found = if lists {
            Vec::new()
        } else {
            self.probe(known).await?
        };
        if lists || known.is_some_and(|known| !found.contains(&known)) {
            found = self.lake.list_versions(from.checked_sub(1), 3).await?;
        }

        let Some(known) = known else { return Ok(found) };
        let expected = awaited.min(known);
        let ends_early = |versions: &[u64]| versions.iter().all(|&version| version < expected);
        // A listing may lack an entry that exists, so a GET and a second listing have to agree.
        if ends_early(&found)
            && self.lake.read_entry(known).await?.is_none()
            && ends_early(&self.lake.list_versions(from.checked_sub(1), 3).await?)
        {
            return Err(self.lake.made_anew(known));
        }
        Ok(found)
    }

    /// Checks whether the log is really idle after a poll has missed. The log may contain the
    /// awaited version after all, or a gap followed by later versions.
    async fn probe_log(&mut self) -> Result<LogProbe, CoreError> {
        let awaited = self.next;
        let idle_for = self.read_at.elapsed();
        self.check_at = Instant::now() + idle_for.clamp(MIN_CHECK_PAUSE, IDLE_LIST_INTERVAL);

        let found = self.nearby_versions().await?;
        if found.iter().all(|&version| version < awaited) {
            return Ok(LogProbe::Nothing);
        }
        if let Some(bytes) = self.lake.read_listed_entry(awaited).await? {
            tracing::debug!(
                version = awaited,
                "a check of the log found a version that the poll missed"
            );
            return Ok(LogProbe::Awaited(bytes));
        }
        let Some(&later) = found.iter().find(|&&version| version > awaited) else {
            if !self.is_asked {
                return Ok(LogProbe::Late);
            }
            let detail = format!(
                "GET of version {awaited} failed: the store lists it and says that it isn't there"
            );
            return Err(CoreError::Unreadable {
                lost: awaited..=awaited,
                detail,
            });
        };
        self.cross_gap(later).await
    }

    /// Handles a log that lacks the awaited version and has a `later` one. A confirmed gap is an
    /// error, unless its versions were cleaned away and held no messages.
    async fn cross_gap(&mut self, later: u64) -> Result<LogProbe, CoreError> {
        let awaited = self.next;
        refuse_replaced(&self.lake).await?;

        // If the store doesn't list in order, the whole listing has to be read anyway. Keep all of
        // it then, since it may show that the gap ends before the version that `probe` found.
        let most = if self.lake.store().lists_in_order() {
            1
        } else {
            usize::MAX
        };
        let listed = self.lake.list_versions(None, most).await?;
        let listed_later = listed.iter().find(|&&version| version > awaited);
        let nearest = listed_later.map_or(later, |&version| version.min(later));
        let later = self.lake.first_of_run(nearest).await?;
        if later <= awaited {
            return Ok(LogProbe::Late);
        }

        let begins_later = match listed.first() {
            Some(&first) => first > awaited || skip_if_late(&self.lake, first).await? > awaited,
            None => false,
        };
        // A log without a first entry or a checkpoint is the remains of a deleted table.
        let is_cleaned =
            begins_later && (self.lake.table_id().is_some() || has_table(&self.lake).await?);
        if !is_cleaned {
            return Err(CoreError::Gap {
                missing: awaited..=later - 1,
                next: later,
            });
        }
        self.next = self.pass_cleaned(later).await?;
        tracing::debug!(
            awaited,
            next = self.next,
            "passing over cleaned versions without messages"
        );
        Ok(LogProbe::Late)
    }

    /// Requests `known`, the awaited version and a sample of later versions, and returns those that
    /// exist. A gap of up to 2^15 versions is found at once if at least as many versions follow it.
    /// Each call takes another sample, so a gap with fewer versions after it is found eventually.
    async fn probe(&mut self, known: Option<u64>) -> Result<Vec<u64>, CoreError> {
        let lake = &self.lake;
        let next = self.next;
        let turn = self.probed;
        self.probed += 1;
        let mut versions = vec![next];
        versions.extend(known);
        for doublings in 0..PROBES {
            let distance = 1 << doublings;
            versions.push(next.saturating_add(distance + turn % distance));
        }
        versions.sort_unstable();
        versions.dedup();
        let is_there = |version| async move {
            let entry = lake.poll_entry(version).await?.bytes;
            Ok::<_, CoreError>(entry.is_some().then_some(version))
        };
        let found = stream::iter(versions)
            .map(is_there)
            .buffered(PROBES_AT_ONCE)
            .try_collect::<Vec<_>>();
        Ok(found.await?.into_iter().flatten().collect())
    }

    /// Fails if the entry that was read last has changed. This detects a recreated table whose log
    /// happens to end at the same version.
    async fn verify_last_entry(&self) -> Result<(), CoreError> {
        let Some((known, bytes)) = &self.read else {
            return refuse_replaced(&self.lake).await;
        };
        match self.lake.read_entry(*known).await? {
            Some(now) if now != bytes => Err(self.lake.made_anew(*known)),
            Some(_) => Ok(()),
            None => refuse_replaced(&self.lake).await,
        }
    }
}
