//! Promises to a queue that gets old: its store is emptied, and its operations get no dearer.

use super::{Checked, Oracle};
use crate::history::{DAY, Role, SECOND};

/// The requests that an operation may take on a log of any length. Most are for finding the end.
const REQUEST_BUDGET: usize = 300;
/// The further round of the search for the end, if another writer moves the end meanwhile.
const REQUESTS_FOR_MOVED_END: usize = 32;
/// The further requests for each version that others commit meanwhile.
const REQUESTS_PER_RIVAL: usize = 4;

/// While rounds run, each data file leaves the store by the manual's deadline.
pub(super) fn deletion(oracle: &Oracle<'_>) -> Checked {
    let Oracle { history, record } = oracle;
    if history.keeps_unacknowledged {
        return Ok(());
    }
    for process in &history.processes {
        let Role::Cron(cron) = process.role else {
            continue;
        };
        // Some files wait for the daily listing.
        let deadline = history.retention + history.deleted_file_retention + DAY + 4 * cron.pause;
        for lifetime in &record.file_lifetimes {
            require!(*lifetime <= deadline, "a file stays for {lifetime:?}");
        }
        let last_round = process.last_wakes_at() - cron.pause;
        for (key, stored_at) in &record.stored_files {
            require!(
                *stored_at + deadline > last_round,
                "{key} of {stored_at:?} stays for ever"
            );
        }
    }
    Ok(())
}

/// No operation reads all entries since a checkpoint, or since its process last looked.
pub(super) fn requests(oracle: &Oracle<'_>) -> Checked {
    for cost in &oracle.record.costs {
        if oracle.has_outage_in(&cost.span) {
            continue;
        }
        let commits = oracle.record.commit_times.iter();
        let mut budget = REQUEST_BUDGET;
        // One of these commits may be the operation's own.
        if commits.clone().filter(|at| cost.span.contains(*at)).count() > 1 {
            budget += REQUESTS_FOR_MOVED_END;
        }
        // With group commit, the entries of the last seconds may have the producer's own files.
        let recently = cost.span.start.saturating_sub(7 * SECOND)..cost.span.end;
        let rivals = commits.filter(|at| recently.contains(*at));
        require!(
            cost.requests <= budget + REQUESTS_PER_RIVAL * rivals.count(),
            "{} takes {} requests at {:?}",
            cost.operation,
            cost.requests,
            cost.span.start
        );
    }
    Ok(())
}
