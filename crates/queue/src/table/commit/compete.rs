//! The attempts of one commit: PUT the next version, find out who has won it, and try again.

use std::time::Duration;

use bytes::Bytes;
use s3mq_clock::BootInstant;

use super::late::{LONG_PAUSE, is_cleaned, take_back_if_late};
use super::tip::EarlierPut;
use super::waiting::Asking;
use super::{
    Committed, Committer, FIRST_PAUSE, Found, MAX_PAUSE_AFTER_A_CONFLICT, MAX_READS_AT_ONCE, stray,
};
use crate::error::CoreError;
use crate::log::cleaned::has_expired_before;
use crate::log::data_files::{restrict_stats, store_again_if_old};
use crate::log::entry::{Entry, TableInfo, Writer, with_table_info};
use crate::log::requests::Written;
use crate::storage::{Backoff, MAX_BACKOFF};
use crate::table::proposal::Proposal;

/// The weight of the newest sample in the exponential moving average `mean_rival_versions`.
const LATEST_COUNT_WEIGHT: f64 = 0.25;

/// A commit fails after this many refusals in a row, even if other writers have won each version.
///
/// If another writer has the version, a refusal is ambiguous: it may have been a conflict, or a
/// real error after which the other writer took the version. Only the refusal of a version that
/// stays free proves an error, and no version stays free while others keep committing.
const MAX_REFUSALS: u32 = 5;

/// The retry state of one commit.
struct Attempts {
    start: BootInstant,
    /// When the first PUT of the current version was sent.
    first_put: BootInstant,
    /// The number of PUTs beyond the first.
    retries: u32,
    earlier_put: EarlierPut,
    refusals_in_a_row: u32,
}

/// A PUT of an entry that the store has answered.
struct AnsweredPut {
    entry: Bytes,
    written: Written,
    round_trip: Duration,
}

/// The outcome of an attempt to commit one version.
enum Outcome {
    /// The log has our entry.
    Won,
    /// Another writer has the version.
    Lost,
    /// The store says that the version exists, but its entry can't be read yet. It may be ours.
    Unreadable,
}

/// What has become of an entry that the store has accepted.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// Readers can find the entry.
    Committed,
    /// The entry was [late](super::late) and is deleted, so the commit can be made again.
    TakenBack,
}

impl Committer {
    /// Tries version after version until the proposal is committed.
    pub(super) async fn compete<P: Proposal>(
        &mut self,
        proposal: &mut P,
        asking: &mut Asking,
    ) -> Result<Committed, P::Error> {
        let start = BootInstant::now();
        let mut attempts = Attempts {
            start,
            first_put: start,
            retries: 0,
            earlier_put: EarlierPut::NotApplied,
            refusals_in_a_row: 0,
        };
        loop {
            let entry = self.win_version(proposal, &mut attempts, asking).await?;
            let standing = self
                .confirm_commit(attempts.first_put, attempts.retries)
                .await?;
            if standing == Standing::Committed {
                return Ok(self.finish_commit(entry, &attempts));
            }
            tracing::debug!(version = self.next, "the log was cleaned under the commit");
            attempts.retries += 1;
            attempts.earlier_put = EarlierPut::NotApplied;
            Box::pin(self.skip_cleaned_versions(proposal, &attempts)).await?;
        }
    }

    /// PUTs the proposal until the store has its entry as the version `next`. Returns that entry.
    async fn win_version<P: Proposal>(
        &mut self,
        proposal: &mut P,
        attempts: &mut Attempts,
        asking: &mut Asking,
    ) -> Result<Bytes, P::Error> {
        let store = self.lake.store().clone();
        let mut version_timer = store.available_time();
        let mut backoff = Backoff(FIRST_PAUSE);

        loop {
            // This wait may be long, so the check of the tip comes after it.
            if let Some(taken) = self.wait_until_readable().await?
                && attempts.earlier_put == EarlierPut::NotApplied
            {
                Box::pin(self.read_on_if_slow(taken, proposal, asking)).await?;
                // The read may have moved on to a later version, whose time begins now.
                version_timer = store.available_time();
            }
            if !self.tip_exists().await? {
                Box::pin(self.skip_cleaned_versions(proposal, attempts)).await?;
            }
            let version = self.next;
            let put = self.put_next_version(proposal, attempts).await?;
            self.fail_if_strayed(&put.entry, proposal).await?;

            let outcome = self
                .find_outcome(put.written, proposal, attempts, asking)
                .await?;
            match outcome {
                Outcome::Won => return Ok(put.entry),
                Outcome::Unreadable => {
                    attempts.retries += 1;
                    attempts.earlier_put = EarlierPut::MayBeApplied;
                    if version_timer.elapsed() > self.timeout {
                        let detail = "the store says that the version exists, but it can't be read";
                        return Err(
                            failed(version, attempts.start, attempts.retries, detail).into()
                        );
                    }
                    tracing::debug!(version, "the version can't be read yet");
                    backoff.pause(MAX_BACKOFF).await;
                }
                Outcome::Lost => {
                    attempts.retries += 1;
                    attempts.earlier_put = EarlierPut::NotApplied;
                    // Another writer's commit shows that the store works, so the timeout restarts.
                    version_timer = store.available_time();
                    tracing::debug!(
                        version,
                        lost_puts = self.lost_puts,
                        "another writer won the version"
                    );
                    Box::pin(asking.lost(&self.lake, put.round_trip)).await;
                    if let Found::Ours = self.back_off(&mut backoff, proposal, asking).await? {
                        return Ok(put.entry);
                    }
                }
            }
        }
    }

    /// Moves to the end of a log that may have been cleaned, and tells the proposal what it missed.
    async fn skip_cleaned_versions<P: Proposal>(
        &mut self,
        proposal: &mut P,
        attempts: &Attempts,
    ) -> Result<(), P::Error> {
        let expected = self.next;
        if let Err(in_doubt) = self.look_up_tip(attempts.earlier_put).await? {
            return Err(failed(self.next, attempts.start, attempts.retries, in_doubt).into());
        }
        debug_assert!(
            attempts.earlier_put == EarlierPut::NotApplied || self.next == expected,
            "a version that may be ours is never skipped"
        );
        if self.next > expected {
            self.pass_remaining(expected, proposal).await?;
        }
        Ok(())
    }

    /// PUTs the proposal's entry as the version `next`.
    async fn put_next_version<P: Proposal>(
        &self,
        proposal: &mut P,
        attempts: &mut Attempts,
    ) -> Result<AnsweredPut, CoreError> {
        // The entry must not change while an earlier PUT of it may have been applied.
        if attempts.earlier_put == EarlierPut::NotApplied {
            // It is harmless if this process is suspended between here and the PUT. Retention
            // deletes a file only once later versions exist, so this version would be taken by
            // then.
            store_again_if_old(&self.lake, proposal.files_to_keep()).await?;
            restrict_stats(&self.lake, proposal.files_to_keep());
            attempts.first_put = BootInstant::now();
        }
        let writer = self.writer.unwrap_or(Writer {
            id: proposal.commit_id(),
            last_append: None,
        });
        let info = TableInfo {
            table_id: self.lake.table_id(),
            appends_since: self.appends_since,
            last_deletion: self.last_deletion,
            writer,
        };
        let entry = with_table_info(proposal.entry(), info);

        let began = BootInstant::now();
        let (written, puts_sent) = self.lake.write_entry(self.next, entry.clone()).await?;
        let round_trip = began.elapsed();
        attempts.retries += puts_sent - 1;
        Ok(AnsweredPut {
            entry,
            written,
            round_trip,
        })
    }

    /// Finds out who has won the version that was just PUT. After any answer but success, the log
    /// is read to its end. That includes a refusal, because a proxy may refuse a PUT that the store
    /// has applied.
    async fn find_outcome<P: Proposal>(
        &mut self,
        written: Written,
        proposal: &mut P,
        attempts: &mut Attempts,
        asking: &mut Asking,
    ) -> Result<Outcome, P::Error> {
        let refusal = match written {
            Written::Yes => return Ok(Outcome::Won),
            Written::Exists => {
                attempts.refusals_in_a_row = 0;
                None
            }
            Written::Refused(problem) => {
                attempts.refusals_in_a_row += 1;
                Some(problem)
            }
        };

        let version = self.next;
        let at_once = self.expected_entries() + 1;
        let found = self.read_from_next(proposal, at_once, asking).await;
        debug_assert!(self.next >= version, "the log only grows");
        let is_lost = self.next > version;
        if is_lost {
            self.lost_puts += 1;
        }

        if let Some(problem) = refusal {
            let puts = attempts.retries + 1;
            match found {
                Ok(Found::Nothing) if !is_lost || attempts.refusals_in_a_row == MAX_REFUSALS => {
                    return Err(failed(version, attempts.start, puts, problem).into());
                }
                Err(_) if !is_lost => {
                    let detail = format!(
                        "{problem}; the log can't be read, so the commit may have succeeded"
                    );
                    return Err(failed(version, attempts.start, puts, detail).into());
                }
                _ => {}
            }
        }

        match found? {
            Found::Ours => Ok(Outcome::Won),
            Found::Nothing if is_lost => Ok(Outcome::Lost),
            Found::Nothing => Ok(Outcome::Unreadable),
        }
    }

    /// Pauses after a lost PUT, and reads what others have committed during the pause.
    async fn back_off<P: Proposal>(
        &mut self,
        backoff: &mut Backoff,
        proposal: &mut P,
        asking: &mut Asking,
    ) -> Result<Found, P::Error> {
        // Retry the first lost PUT at once, since the log was just read to its end. Only repeated
        // losses indicate contention.
        if self.lost_puts <= 1 {
            return Ok(Found::Nothing);
        }
        backoff.pause(MAX_PAUSE_AFTER_A_CONFLICT).await;
        let at_once = self.expected_entries() + 1;
        self.read_from_next(proposal, at_once, asking).await
    }

    /// Fails if the table was replaced around the time of the PUT. The entry may then have landed
    /// in the new table's log, which is repaired first.
    async fn fail_if_strayed<P: Proposal>(
        &mut self,
        entry: &Bytes,
        proposal: &mut P,
    ) -> Result<(), CoreError> {
        // While this process was suspended, another table may have replaced ours.
        if self.tip_seen.elapsed() > self.stale_after
            && let Err(gone @ CoreError::MadeAnew { .. }) =
                self.identity_check.check(&self.lake).await
        {
            let files = proposal.files_to_keep();
            stray::repair(&self.lake, &self.access, self.next, entry, files).await;
            return Err(gone);
        }
        Ok(())
    }

    /// Checks that readers can find the entry that was just written as the version `next`.
    pub(super) async fn confirm_commit(
        &mut self,
        first_put: BootInstant,
        retries: u32,
    ) -> Result<Standing, CoreError> {
        let version = self.next;
        // During a long pause, an earlier PUT of ours may have been committed and then cleaned
        // away. Committing again would duplicate its messages.
        let may_have_expired = first_put.elapsed() > LONG_PAUSE;
        // The process may have been suspended between the last check and the PUT.
        let mut may_be_cleaned = !self.tip_exists().await? && self.log_continues().await?;
        if !may_be_cleaned && self.was_paused {
            may_be_cleaned = is_cleaned(&self.lake, version).await?;
        }
        if !may_be_cleaned {
            return Ok(Standing::Committed);
        }

        let was_late = take_back_if_late(&self.lake, version).await?;
        // Without retention's note, a consumer may have taken the entry for a real one.
        if was_late && !may_have_expired && has_expired_before(&self.lake, version + 1).await? {
            return Ok(Standing::TakenBack);
        }
        let detail = "the log was cleaned up to this version meanwhile; readers may never see it";
        Err(failed(version, first_put, retries + 1, detail))
    }

    /// Moves past the version `next`, which has our `entry`.
    fn finish_commit(&mut self, entry: Bytes, attempts: &Attempts) -> Committed {
        let version = self.next;
        if let Some(recent) = &self.recent_entries {
            recent.note(version, &entry);
        }
        let parsed = Entry::parse(&entry).unwrap_or_default();
        self.advance(&parsed);
        self.writer = parsed.writer;
        if let Some(writer) = &mut self.writer
            && !parsed.adds.is_empty()
        {
            writer.last_append = Some(version);
        }
        self.last_own_entry = entry;
        self.was_paused = false;
        self.tip_seen = self.tip_seen.max(attempts.start);
        self.update_mean_rival_versions();

        let took = attempts.start.elapsed();
        self.turns.committed(took);
        Committed {
            version,
            retries: attempts.retries,
            conflicts: std::mem::take(&mut self.lost_puts),
            took_us: took.as_micros() as i64,
        }
    }

    /// Adds the number of others' versions since our previous commit to its moving average.
    fn update_mean_rival_versions(&mut self) {
        // Cap the sample, so that the many versions from a long idle period don't distort the
        // average.
        let count = std::mem::take(&mut self.rival_versions);
        let capped = f64::from(count).min(MAX_READS_AT_ONCE as f64);
        self.mean_rival_versions += LATEST_COUNT_WEIGHT * (capped - self.mean_rival_versions);
    }
}

fn failed(version: u64, start: BootInstant, attempts: u32, detail: impl ToString) -> CoreError {
    CoreError::Commit {
        version,
        attempts,
        seconds: start.elapsed().as_secs_f64(),
        detail: detail.to_string(),
    }
}
