//! Arranges the results of a bench as one sweep for each variant. Of repeated runs, the worst counts.

use std::cmp::Reverse;

use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::result::Outcome;
use crate::spec::setting::Setting;
use crate::spec::variant::sort_by_variant;

/// Puts the runs of each variant next to each other.
pub(crate) fn group_by_variant(runs: &mut [Sweep]) {
    sort_by_variant(runs, |run| &run.variant);
}

/// Returns one sweep for each variant, named after that variant. If the bench was repeated, a
/// variant's sweep consists of the worst run of each rate.
pub(crate) fn one_sweep_for_each(mut runs: Vec<Sweep>) -> Vec<Sweep> {
    group_by_variant(&mut runs);
    let mut sweeps: Vec<Sweep> = Vec::new();
    for mut run in runs {
        run.name = run.info().origin.variant.to_string();
        let first_option = run.variant.options.first();
        run.is_named_by_interval =
            first_option.is_some_and(|option| option.setting == Setting::CommitInterval);
        match sweeps.last_mut() {
            Some(sweep) if sweep.variant == run.variant => {
                sweep.has_worst_runs = true;
                sweep.notes.extend(run.notes);
                for rate in run.rates {
                    keep_worse(sweep, rate);
                }
            }
            _ => sweeps.push(run),
        }
    }
    sweeps
}

/// Whether the sweeps are two variants that differ in nothing but their transport. The answer is
/// then the store's own, with Kafka's figures beside it.
pub(crate) fn is_store_beside_kafka(sweeps: &[Sweep]) -> bool {
    let is_transport = |sweep: &Sweep| sweep.variant.has_only(Setting::Transport);
    matches!(sweeps, [a, b] if is_transport(a) && is_transport(b) && a.variant != b.variant)
}

/// Adds a rate to `sweep`, unless the sweep has a worse run of that rate.
pub(super) fn keep_worse(sweep: &mut Sweep, rate: Run) {
    let place = sweep
        .rates
        .binary_search_by_key(&rate.rate(), |kept| kept.rate());
    match place {
        Ok(index) => {
            let kept = &mut sweep.rates[index];
            if badness(&rate) > badness(kept) {
                *kept = rate;
            }
        }
        Err(index) => sweep.rates.insert(index, rate),
    }
}

/// A key that is higher for the worse of two runs. An interrupted run counts only if it is lossy,
/// or if no run of its rate was finished.
pub(super) fn badness(run: &Run) -> impl Ord + use<> {
    let outcome = run.outcome();
    let assessment = &run.assessment;
    let asserted: Vec<_> = assessment.checks_of(&run.asserted).collect();
    let failed_value = assessment
        .worst_failure()
        .and_then(|check| check.condition.limited_value(&run.measured));
    (
        outcome == Outcome::Lossy,
        run.measured.is_lossy() && !run.measured.consumer.has_only_duplicates(),
        !run.measured.producer.interrupted,
        outcome == Outcome::Collapsed,
        outcome == Outcome::Degrading,
        asserted.iter().any(|check| check.fails()),
        !assessment.passes(),
        Reverse(assessment.decision()),
        Reverse(asserted.iter().map(|check| check.decision).min()),
        failed_value.map(|value| (value * 1e6) as u64),
        run.measured.p99_us(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{judged, with_p99};

    #[test]
    fn the_worse_run_is_the_one_that_misses_its_limit_by_more() {
        let slow = with_p99(290, 300, Some(310));
        let mut stalled = with_p99(90, 100, Some(110));
        stalled.consumer.latency.as_mut().unwrap().max_us = 5_000_000;

        let [slow, stalled] = [slow, stalled].map(|step| judged(&step, &["max<10ms"]));
        assert!(badness(&stalled) > badness(&slow));
    }
}
