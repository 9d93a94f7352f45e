//! The resources that a rate needs in production: requests a second, and the bytes and objects
//! stored over one retention period. For a store that isn't billed, these resources are the cost.

use std::ops::Add;

use serde::Serialize;

use crate::base::amounts::estimated_size;
use crate::base::units::grouped;
use crate::cost::bill::doubt::has_rough_traffic;
use crate::cost::time::{MONTH_SECONDS, TIME_UNITS};
use crate::cost::{Deployment, Traffic};
use crate::results::result::{Outcome, StepReport};
use crate::spec::options::DELETED_FILE_RETENTION;

/// A number of objects with their total size. It describes what a store holds after a full
/// retention period, or after a month if no retention is set. Within a [`Traffic`], it describes
/// what is written each second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Stored {
    pub(crate) bytes: f64,
    pub(crate) objects: f64,
}

impl Stored {
    /// What a rate would keep in production; `None` if its run can't tell. A month multiplies any
    /// error of the run, so the run must be sustained and steady. The oldest results don't record
    /// the size of their files.
    pub(crate) fn predicted(step: &StepReport, deployment: &Deployment) -> Option<Self> {
        let is_steady =
            step.verdict.outcome == Outcome::Sustained && !has_rough_traffic(step) && !step.ages();
        if !is_steady || !step.has_store() || step.producer.file_bytes == 0 {
            return None;
        }
        Some(deployment.stored(&Traffic::billed(step, deployment)))
    }

    /// Calculates how much the store holds after one retention period, if `files` and `entries` are
    /// written every second.
    pub(crate) fn retained(files: Self, entries: Self, retention_seconds: Option<f64>) -> Self {
        let entry_seconds = retention_seconds.unwrap_or(MONTH_SECONDS);
        let file_seconds = match retention_seconds {
            Some(seconds) => seconds + DELETED_FILE_RETENTION.as_f64(),
            None => MONTH_SECONDS,
        };
        Self {
            bytes: (files.bytes * file_seconds + entries.bytes * entry_seconds).round(),
            objects: (files.objects * file_seconds + entries.objects * entry_seconds).round(),
        }
    }

    /// The size as text: `1.17 GiB`.
    pub(crate) fn size(self) -> String {
        estimated_size(self.bytes)
    }

    /// The number of objects as text. A large number is rounded, since it is only an extrapolation.
    pub(crate) fn count(self) -> String {
        match self.objects {
            1e6.. => format!("{:.1} million", self.objects / 1e6),
            1e4.. => grouped((self.objects / 1e3).round() as u64 * 1000),
            _ => grouped(self.objects as u64),
        }
    }

    /// Names the period that a stored amount refers to, as the end of a sentence:
    /// `at a retention of 7 d`.
    pub(crate) fn retention_phrase(retention_seconds: Option<f64>) -> String {
        let Some(seconds) = retention_seconds else {
            return "after a month without --retention".to_owned();
        };
        for (unit_seconds, unit) in TIME_UNITS {
            if seconds % unit_seconds == 0.0 {
                return format!("at a retention of {} {unit}", seconds / unit_seconds);
            }
        }
        format!("at a retention of {seconds} s")
    }
}

impl Add for Stored {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            objects: self.objects + other.objects,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_files_stay_a_day_longer_than_log_entries() {
        let files = Stored {
            bytes: 1000.0,
            objects: 3.0,
        };
        let entries = Stored {
            bytes: 10.0,
            objects: 1.0,
        };
        let week = Some(7.0 * 86_400.0);

        assert_eq!(
            Stored::retained(files, entries, week),
            Stored {
                bytes: 8070.0 * 86_400.0,
                objects: 31.0 * 86_400.0
            }
        );
        assert_eq!(Stored::retention_phrase(week), "at a retention of 7 d");
        assert_eq!(
            Stored::retained(files, entries, None).count(),
            "10.5 million"
        );
    }
}
