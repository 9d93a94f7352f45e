//! Reads the results of `s3mq tune`, a command of releases up to 0.3, as variants of the commit
//! interval. A tuning stored no variants. It named each candidate's directory after its interval,
//! and added `-group` or `-no-group` if it tried that interval a second time.

use std::path::Path;

use crate::results::record::SweepRecord;
use crate::results::sweep::StoredSweep;
use crate::spec::setting::Setting;
use crate::spec::variant::{Variant, VariedOption};

/// Gives a variant to each of the `candidates` of the tuning in `directory`, and to its results.
pub(super) fn add_variants(
    directory: &Path,
    candidates: &mut [SweepRecord],
    sweeps: &mut [StoredSweep],
) {
    let varies_group_commit = candidates
        .iter()
        .any(|candidate| candidate.directory.ends_with("-group"));

    for candidate in candidates {
        let name = candidate.directory.trim_end_matches("-group");
        let interval = name.trim_end_matches("-no");
        candidate.variant =
            Variant::default().with(VariedOption::new(Setting::CommitInterval, interval));

        let path = candidate.path_in(directory);
        let Some(sweep) = sweeps.iter_mut().find(|sweep| sweep.directory == path) else {
            continue;
        };
        if varies_group_commit {
            let is_on = sweep.rates[0].info.spec.expects_group_commit();
            let option = VariedOption::new(Setting::GroupCommit, &is_on.to_string());
            candidate.variant.options.push(option);
        }
        for result in sweep.rates.iter_mut().chain(&mut sweep.finished) {
            result.info.origin.variant = candidate.variant.clone();
        }
    }
}
