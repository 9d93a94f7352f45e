//! The trend is a statistical test, so some seeds get a wrong one. Such a seed calls for no new
//! rule, as long as they are as rare as in the test `the_rates_of_error_of_verdicts`.

/// The share of wrong verdicts among the calibration's runs on a slow or stalled store.
const CALIBRATED_ERROR_RATE: f64 = 9.0 / 700.0;

/// Marks an objection that a wrong trend explains.
pub(super) const WRONG_TREND: &str = "a wrong trend";

pub(super) fn assert_rare(wrong_seeds: &[u64], runs: usize) {
    println!("of {runs} seeds, these have a wrong trend: {wrong_seeds:?}");
    let expected = CALIBRATED_ERROR_RATE * runs as f64;
    // The count may exceed its mean by two standard deviations.
    let allowed = (expected + 2.0 * expected.sqrt()) as usize;
    assert!(wrong_seeds.len() <= allowed, "too many wrong trends");
}
