//! The points at which two sets of runs are compared.

use std::fmt;

use crate::base::units::Rate;
use crate::judge::sweep::span_variants;
use crate::spec::info::RunInfo;
use crate::spec::setting::Setting;
use crate::spec::variant::{Variant, VariedOption, distinct, varied_settings};

/// A rate of one variant. The variant is empty unless one of the sets has several.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Point {
    pub(crate) rate: Rate,
    pub(crate) variant: Variant,
}

/// Formats the point as `rate 1000` or `rate 1000 (100 ms)`.
impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.variant.qualify(&format!("rate {}", self.rate)))
    }
}

/// The variants into which `runs` are divided when they are compared with `others`. If neither set
/// has several variants, the only item is the empty variant, which stands for all runs.
pub(super) fn variants_beside(runs: &[&RunInfo], others: &[&RunInfo]) -> Vec<Variant> {
    let mut varied = Vec::new();
    for set in [runs, others] {
        if span_variants(set.iter().copied()) {
            varied.extend(set.iter().map(|info| &info.origin.variant));
        }
    }
    let settings = varied_settings(varied);
    distinct(runs.iter().map(|info| {
        Variant {
            options: settings
                .iter()
                .filter_map(|&setting| value_in(info, setting))
                .collect(),
        }
    }))
}

/// Whether a run has all values of `variant`.
pub(super) fn is_run_of(variant: &Variant, info: &RunInfo) -> bool {
    let mut options = variant.options.iter();
    options.all(|option| value_in(info, option.setting).as_ref() == Some(option))
}

/// A run's value for an option. Its interval, its client and its transport are known even if its
/// own bench didn't vary them.
fn value_in(info: &RunInfo, setting: Setting) -> Option<VariedOption> {
    match setting {
        Setting::CommitInterval => info.spec.commit_interval().map(VariedOption::interval),
        Setting::Client => info.spec.client().map(VariedOption::client),
        Setting::Transport => Some(VariedOption::transport(info.spec.transport())),
        _ => info.origin.variant.get(setting).cloned(),
    }
}
