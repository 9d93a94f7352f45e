//! The trend is a statistical test, so some seeds get a wrong one. Such a seed calls for no new
//! rule, as long as they are as rare as BENCHMARKS.md says.

/// The highest rate of wrong trends in the calibration of verdicts.
const PUBLISHED_ERROR_RATE: f64 = 0.05;

/// Marks an objection that a wrong trend explains.
pub(super) const WRONG_TREND: &str = "a wrong trend";

pub(super) fn assert_rare(wrong_seeds: &[u64], runs: usize) {
    println!("of {runs} seeds, these have a wrong trend: {wrong_seeds:?}");
    let allowed = (PUBLISHED_ERROR_RATE * runs as f64).round() as usize;
    assert!(wrong_seeds.len() <= allowed, "too many wrong trends");
}
