//! Lets members notice a change soon, however long their lease is.
//!
//! A member that joins, closes or gives slots back overwrites the subscription's *change marker*.
//! Every member reads that marker once a second, which is cheap: a GET costs a twelfth of a LIST.
//! After a change, members read the assignment every 100 ms at first, and then slow down to six
//! times in each lease duration.
//!
//! The marker is only a hint, whose write may be lost. In each lease duration, members still read
//! the assignment six times, and the coordinator lists the members once.

use std::sync::Arc;
use std::time::Duration;

use object_store::UpdateVersion;
use tokio::time::{Instant, sleep_until, timeout};

use super::{LeaseTerm, SlotOwner};
use crate::lease::{LeaseObject, POLL};
use crate::subscription::directory::change_marker;
use crate::subscription::state::SubscriptionState;

/// A member reads the assignment at least this often in each lease duration.
pub(super) const POLLS_PER_LEASE: u32 = 6;
/// The pause between two reads of the assignment is the time since the last change divided by this
/// number, and at least [`MIN_PAUSE`].
const BACKOFF: u32 = 4;
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// The number of listings of the members after each change of the marker. A single listing may omit
/// a member that has just written its object.
const LISTINGS: u32 = 3;

/// Decides when a member reads the assignment, and when the coordinator lists the members.
pub(in crate::subscription) struct ChangeWatcher {
    marker: LeaseObject<SubscriptionState>,
    term: Arc<LeaseTerm>,
    /// The version of the marker that this member last read or wrote.
    version: Option<UpdateVersion>,
    read_at: Instant,
    changed_at: Instant,
    listed_at: Instant,
    listings_due: u32,
    /// Whether the last write of the marker failed.
    has_failed_write: bool,
    has_announced: bool,
}

impl ChangeWatcher {
    pub(crate) fn new(owner: &SlotOwner) -> Self {
        let now = Instant::now();
        Self {
            marker: change_marker(&owner.lake, &owner.name),
            term: owner.term.clone(),
            version: None,
            read_at: now,
            changed_at: now,
            listed_at: now,
            listings_due: 0,
            has_failed_write: false,
            has_announced: false,
        }
    }

    /// Writes the marker, to tell the other members that this member's object has changed. The
    /// marker is only a hint, so this call doesn't wait for a failing store. The next `wait`
    /// repeats a write that has failed.
    pub(crate) async fn announce(&mut self) {
        self.touch().await;
        self.has_announced = true;
        // Assume that other members have changed too, since this write may have overwritten an
        // announcement that this member hadn't read yet.
        self.members_changed();
    }

    /// Like [`Self::announce`], unless this member has written the marker already.
    pub(super) async fn announce_once(&mut self) {
        if !self.has_announced {
            self.announce().await;
        }
    }

    async fn touch(&mut self) {
        if let Ok(Ok(version)) = timeout(POLL, self.marker.touch()).await {
            self.version = Some(version);
            self.has_failed_write = false;
        } else {
            self.has_failed_write = true;
        }
    }

    /// Resets the polling backoff and schedules listings, since members may have joined or left.
    pub(super) fn members_changed(&mut self) {
        self.changed_at = Instant::now();
        self.listings_due = LISTINGS;
    }

    /// Resets the polling backoff, since slots are moving and another change will follow soon.
    pub(super) fn assignment_changed(&mut self) {
        self.changed_at = Instant::now();
    }

    /// Waits until the assignment should be read again. `is_urgent` keeps the wait short, for a
    /// member that waits for slots to move.
    pub(super) async fn wait(&mut self, is_urgent: bool) {
        if self.has_failed_write {
            self.touch().await;
            if !self.has_failed_write {
                self.members_changed();
            }
        }
        let mut longest = self.term.of_group() / POLLS_PER_LEASE;
        if is_urgent {
            longest = longest.min(POLL);
        }
        let pause = (self.changed_at.elapsed() / BACKOFF)
            .max(MIN_PAUSE)
            .min(longest);
        let due = Instant::now() + pause;
        while self.read_at + POLL < due {
            sleep_until(self.read_at + POLL).await;
            self.read_at = Instant::now();
            if self.has_marker_changed().await {
                self.members_changed();
                return;
            }
        }
        sleep_until(due).await;
    }

    /// Reads the marker, and returns whether it has changed since it was last read or written.
    async fn has_marker_changed(&mut self) -> bool {
        // Ignore errors of the store here. The next read of the assignment reports them.
        let Ok(Ok(Some((_, version)))) = timeout(POLL, self.marker.read_once()).await else {
            return false;
        };
        let before = self.version.replace(version.tag.clone());
        before.is_none_or(|before| before.e_tag != version.tag.e_tag)
    }

    pub(super) fn is_listing_due(&self) -> bool {
        self.listings_due > 0 || self.listed_at.elapsed() >= self.term.of_group()
    }

    pub(super) fn listed(&mut self) {
        self.listed_at = Instant::now();
        self.listings_due = self.listings_due.saturating_sub(1);
    }
}
