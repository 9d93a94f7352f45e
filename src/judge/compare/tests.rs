//! Tests what all gates promise, on seeded results. With `--nocapture`, the tests print their
//! rates of error.

use std::sync::LazyLock;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use statrs::distribution::{ContinuousCDF, Normal};

use super::*;
use crate::base::system::machine::MachineLoad;
use crate::fixtures::{costing, judged, paused, uncertain_fleet};
use crate::judge::run::Run;
use crate::report::findings::render_comparison;
use crate::results::cost::bill::Bill;
use crate::results::fleet::FleetReport;
use crate::results::result::{Outcome, StepReport};
use crate::spec::tests::info_of;

/// A sustained rate in which every message takes 250 ms.
static USUAL: LazyLock<Run> = LazyLock::new(|| {
    let mut result = costing(100.0);
    result.producer.achieved_rate = Some(1_000.0);
    Run::just_measured(&info_of(""), result)
});

/// Makes the latencies, the achieved rate and the cost worse by `factor`.
fn slow_down(step: &mut StepReport, factor: f64) {
    let longer = |us: u64| (us as f64 * factor) as u64;
    for percentile in &mut step.consumer.percentiles {
        percentile.us = longer(percentile.us);
    }
    let latency = step.consumer.latency.as_mut().unwrap();
    latency.max_us = longer(latency.max_us);
    latency.mean_us *= factor;
    *step.producer.achieved_rate.as_mut().unwrap() /= factor;
    step.cost.machines_usd_per_month *= factor;
}

/// Runs of the rates from 1 to `rates`, each result slower than usual by what `factor` gives for
/// its run.
fn set(runs: usize, rates: u32, mut factor: impl FnMut(usize) -> f64) -> RunSet {
    let mut set = RunSet::default();
    for run in 0..runs {
        let mut results = Vec::new();
        for rate in 1..=rates {
            let mut stored = USUAL.clone();
            stored.measured.rate = Rate::try_from(f64::from(rate)).unwrap();
            slow_down(&mut stored.measured, factor(run));
            results.push(stored);
        }
        set.runs.push(results);
    }
    set
}

/// Five runs that differ by a percent.
fn five_runs(rates: u32, factor: f64, outcome: Outcome) -> RunSet {
    let mut set = set(5, rates, |run| factor * (1.0 + 0.01 * run as f64));
    for rate in set.runs.iter_mut().flatten() {
        rate.measured.verdict.outcome = outcome;
    }
    set
}

fn compared(before: &RunSet, after: &RunSet, limit: &str) -> Comparison {
    Comparison::new(before, after, &[limit.parse().unwrap()]).unwrap()
}

/// Whether the gate fails. This skips the comparison's table, which takes far longer to calculate.
fn fails(before: &RunSet, after: &RunSet, limit: &str) -> bool {
    let mut comparison = Comparison {
        losses: after.losses(),
        ..Comparison::default()
    };
    comparison.check(before, after, &[limit.parse().unwrap()]);
    !comparison.failures.is_empty()
}

#[test]
fn a_loss_fails_and_is_named_first() {
    let whole = five_runs(1, 1.0, Outcome::Sustained);
    let lossy = five_runs(1, 0.5, Outcome::Lossy);

    let comparison = compared(&whole, &lossy, "p99>10%");

    assert!(comparison.failures[0].starts_with("rate 1: 5 of 5 new runs lost"));
    assert!(
        render_comparison(&comparison)
            .to_string()
            .starts_with(&comparison.failures[0])
    );
    assert_eq!(
        comparison.verdict("a", "b"),
        "In b, messages were lost, duplicated or reordered."
    );
    assert!(fails(&lossy, &whole, "p99>900%"));
}

#[test]
fn a_baseline_that_fell_behind_is_still_a_baseline() {
    let degrading = |factor| five_runs(1, factor, Outcome::Degrading);
    assert_eq!(
        [1.0, 4.0].map(|factor| fails(&degrading(1.0), &degrading(factor), "p99>10%")),
        [false, true]
    );
    assert!(fails(
        &five_runs(1, 1.0, Outcome::Collapsed),
        &degrading(1.0),
        "p99>10%"
    ));
}

#[test]
fn one_very_slow_run_hides_nothing_however_many_rates_there_are() {
    for rates in [1, 40] {
        let before = five_runs(rates, 1.0, Outcome::Sustained);
        let mut after = before.clone();
        for (run, factor) in after.runs.iter_mut().zip([1.5, 1.5, 1.5, 1.5, 30.0]) {
            slow_down(&mut run[0].measured, factor);
        }

        let comparison = compared(&before, &after, "p99>10%");

        assert_eq!(comparison.failures.len(), 1, "{rates} rates");
        assert_eq!(comparison.is_better(), Some(false), "{rates} rates");
    }
}

#[test]
fn a_store_that_falls_behind_passes_no_limit_of_the_cost_and_that_of_achieved_with_a_warning() {
    let [before, mut after] =
        [Outcome::Sustained, Outcome::Degrading].map(|outcome| five_runs(1, 1.0, outcome));
    assert!(fails(&before, &after, "cost>10%"));

    after.runs[0][0].measured.verdict.outcome = Outcome::Sustained;
    let comparison = compared(&before, &after, "achieved>10%");
    assert!(comparison.failures.is_empty());
    assert!(comparison.notes.concat().contains("counts what was sent"));
}

/// Makes a rate slower, lossy or incomplete. The latencies of a lossy or incomplete rate lack the
/// late messages, and so look better.
fn worsen(step: &mut StepReport, random: &mut SmallRng) {
    let outcome = match random.random_range(0..12) {
        0 => Outcome::Lossy,
        1 => Outcome::Collapsed,
        2 => {
            step.unsent += 1;
            Outcome::Degrading
        }
        3 => {
            step.consumer.pause = paused(100, 1.0, 1).consumer.pause;
            step.consumer.pause.as_mut().unwrap().caught_up_seconds = None;
            Outcome::Degrading
        }
        _ => {
            slow_down(step, 1.0 + 10_f64.powf(random.random_range(-2.0..2.0)));
            return;
        }
    };

    // Only the latencies improve, so the other figures are restored.
    let achieved = step.producer.achieved_rate;
    let cost = step.cost.machines_usd_per_month;
    slow_down(step, 0.1);
    step.producer.achieved_rate = achieved;
    step.cost.machines_usd_per_month = cost;
    step.verdict.outcome = outcome;
}

#[test]
fn a_worse_run_never_turns_a_failure_into_a_pass() {
    let limits = [
        "p50>0%",
        "p99>10%",
        "max>20%",
        "mean>10%",
        "achieved>10%",
        "cost>10%",
    ];
    let assertions = [
        "p99<300ms",
        "max<300ms",
        "mean<300ms",
        "achieved>850",
        "cost<120",
        "unsent=0",
        "sustained",
    ];

    let mut outcomes = [0, 0];
    for seed in 0..300 {
        let random = &mut SmallRng::seed_from_u64(seed);
        let runs = random.random_range(5..8);
        let rates = random.random_range(1..3);
        let slower = random.random_range(1.0..1.5);
        let scatter = random.random_range(0.001..0.3);
        let [mut before, mut after] = [1.0, slower].map(|factor| {
            set(runs, rates, |_| {
                factor * (1.0 + random.random_range(0.0..scatter))
            })
        });
        before.runs[0][0].measured.fleet = random.random_bool(0.3).then(|| FleetReport {
            hosts: Vec::new(),
            requests: Default::default(),
            uncertainty_us: 10_000,
        });
        let run = random.random_range(0..runs);

        let of_compare = |after: &RunSet| limits.map(|limit| fails(&before, after, limit));
        // Check both the exit condition of a bench, and the condition that `capacity` uses.
        let of_objective = |step: &StepReport| {
            assertions
                .map(|assertion| {
                    let run = judged(step, &[assertion]);
                    [!run.failures().is_empty(), !run.assessment.passes()]
                })
                .concat()
        };
        let gates = |after: &RunSet| {
            [
                &of_compare(after)[..],
                &of_objective(&after.runs[run][0].measured),
            ]
            .concat()
        };

        let earlier = gates(&after);
        outcomes[usize::from(earlier[1])] += 1;

        let mut incomplete = after.clone();
        if random.random() {
            incomplete.runs[run].pop();
        } else {
            incomplete.runs.remove(run);
            incomplete.unfinished = 1;
        }
        assert_eq!(of_compare(&incomplete), [true; 6], "seed {seed}");

        worsen(&mut after.runs[run][0].measured, random);
        let turned = earlier
            .iter()
            .zip(gates(&after))
            .position(|(failed, fails)| *failed && !fails);
        assert_eq!(turned, None, "seed {seed}");
    }

    assert!(outcomes.iter().all(|&count| count > 50), "{outcomes:?}");
}

/// Seeded comparisons of five runs a side, whose results scatter by 5 %.
struct NoisyComparisons {
    seeds: u64,
    rates: u32,
    /// The chance of each result to be up to ten times slower.
    stall_chance: f64,
}

impl NoisyComparisons {
    /// Five runs that are slower than usual by `factor`, apart from their noise.
    fn runs(&self, factor: f64, random: &mut SmallRng) -> RunSet {
        set(5, self.rates, |_| {
            let stall = if random.random_bool(self.stall_chance) {
                random.random_range(1.0..10.0)
            } else {
                1.0
            };
            let deviation = Normal::standard().inverse_cdf(random.random_range(1e-9..1.0));
            factor * stall * (0.05 * deviation).exp()
        })
    }

    /// The percentage of comparisons that fail `limit` if the new runs are slower by `factor`.
    fn percent_failing(&self, limit: &str, factor: f64) -> f64 {
        let mut failures = 0;
        for seed in 0..self.seeds {
            let mut random = SmallRng::seed_from_u64(seed);
            let before = self.runs(1.0, &mut random);
            let after = self.runs(factor, &mut random);
            if fails(&before, &after, limit) {
                failures += 1;
            }
        }
        100.0 * f64::from(failures) / self.seeds as f64
    }
}

/// Checks that a gate rarely fails equal sets and mostly fails slower ones, with and without
/// stalls.
fn check_rates_of_error(seeds: u64, rate_counts: &[u32]) {
    // A sample may exceed the true rate by two standard errors.
    let max_false_alarms = 100.0 * (LEVEL + 2.0 * (LEVEL * (1.0 - LEVEL) / seeds as f64).sqrt());

    for &rates in rate_counts {
        for stall_chance in [0.0, 0.1] {
            let comparisons = NoisyComparisons {
                seeds,
                rates,
                stall_chance,
            };
            let at_limit = comparisons.percent_failing("p99>0%", 1.0);
            let within_limit = comparisons.percent_failing("p99>10%", 1.0);
            let slower = comparisons.percent_failing("p99>10%", 1.25);
            let much_slower = comparisons.percent_failing("p99>10%", 1.5);
            let percent = [at_limit, within_limit, slower, much_slower];
            println!("{rates} rates, stalls {stall_chance}: {percent:.1?} %");

            assert!(at_limit <= max_false_alarms, "{percent:?}");
            assert!(within_limit <= 1.0, "{percent:?}");
            let min_detected = if stall_chance == 0.0 { 99.0 } else { 50.0 };
            assert!(much_slower >= min_detected, "{percent:?}");
        }
    }
}

#[test]
fn equal_sides_rarely_fail_and_slower_ones_do() {
    check_rates_of_error(400, &[1]);
}

#[test]
#[ignore = "needs a minute: `just soak` runs it"]
fn the_rates_of_error_of_gates() {
    check_rates_of_error(4_000, &[1, 5, 20]);
}

#[test]
fn runs_are_compared_by_the_costs_that_all_of_them_have() {
    let set = |bill_usd: Option<f64>| {
        let bill = bill_usd.map(|usd_per_month| Bill {
            usd_per_month,
            ..Bill::default()
        });
        let result = StepReport {
            bill,
            ..costing(100.0)
        };
        let rate = Run::just_measured(&info_of(""), result);
        RunSet {
            runs: vec![vec![rate]],
            ..RunSet::default()
        }
    };

    for (before, costs) in [
        (None, ["$100.00", "$100.00"]),
        (Some(110.0), ["$110.00", "$120.00"]),
    ] {
        let comparison = Comparison::new(&set(before), &set(Some(120.0)), &[]).unwrap();

        let row = comparison
            .rows
            .iter()
            .find(|row| row.figure == Some(Figure::Cost))
            .unwrap();
        assert_eq!([&row.before, &row.after], costs);
        assert_eq!(
            comparison.notes.concat().contains("older results lack"),
            before.is_none()
        );
    }
}

#[test]
fn a_rate_that_is_no_longer_sustained_fails_among_any_number_of_others() {
    let before = five_runs(15, 1.0, Outcome::Sustained);
    let mut after = five_runs(15, 1.0, Outcome::Sustained);
    for run in &mut after.runs {
        run[14].measured.verdict.outcome = Outcome::Degrading;
    }

    assert!(fails(&before, &after, "p99>10%"));
    assert!(!fails(&after, &after, "p99>10%"));
}

#[test]
fn a_store_that_fell_behind_passes_no_limit_on_its_cost() {
    let mut step = USUAL.measured.clone();
    assert!(judged(&step, &["cost<1000"]).failures().is_empty());

    step.verdict.outcome = Outcome::Degrading;
    assert_eq!(judged(&step, &["cost<1000"]).failures().len(), 1);
}

#[test]
fn a_comparison_names_the_set_whose_machine_was_overloaded() {
    let before = five_runs(1, 1.0, Outcome::Sustained);
    let mut after = five_runs(1, 1.0, Outcome::Sustained);
    after.runs[2][0].measured.machine_load = Some(MachineLoad {
        busy_share: 1.0,
        others_share: 0.9,
    });

    let mut notes = compared(&before, &after, "p99>10%").notes;

    notes.retain(|note| note.contains("overloaded"));
    assert_eq!(
        notes,
        ["other programs overloaded a machine during the second set"]
    );
}

/// Five runs of two rates, whose clocks are uncertain by 25 ms and by 50 ms.
fn runs_of_a_fleet(factor: f64) -> RunSet {
    let mut set = five_runs(2, factor, Outcome::Sustained);
    for run in &mut set.runs {
        run[0].measured.fleet = Some(uncertain_fleet(25));
        run[1].measured.fleet = Some(uncertain_fleet(50));
    }
    set
}

#[test]
fn a_limit_that_the_clocks_leave_open_names_a_limit_that_passes() {
    for (factor, advised) in [(1.0, "p99>40%"), (1.15, "p99>55%")] {
        let before = runs_of_a_fleet(1.0);
        let after = runs_of_a_fleet(factor);

        let comparison = compared(&before, &after, "p99>10%");

        assert!(comparison.is_left_open_by_clocks);
        let verdict = comparison.verdict("the first set", "the second");
        assert!(!verdict.contains("fails"), "{verdict}");
        let failure = &comparison.failures[0];
        assert!(failure.contains(advised), "{failure}");
        assert!(!fails(&before, &after, advised));
    }
}

#[test]
fn a_regression_beyond_the_clocks_is_still_a_regression() {
    let comparison = compared(&runs_of_a_fleet(1.0), &runs_of_a_fleet(1.4), "p99>10%");

    assert!(!comparison.is_left_open_by_clocks);
    let failure = &comparison.failures[0];
    assert!(failure.contains("p99 changed by"), "{failure}");
}

#[test]
fn a_stored_row_is_shown_in_the_forms_of_other_tables() {
    for (figure, stored, shown) in [
        ("p99", "~221.4 ms", "~221 ms"),
        ("p50", "1234.5 ms", "1.23 s"),
        ("achieved", "190374.1", "190,374/s"),
        ("cost", "$1148.17", "$1,148"),
        ("sustained", "4 of 5", "4 of 5"),
    ] {
        let row = ComparedFigure {
            variant: Default::default(),
            rate: "1k".parse().unwrap(),
            figure: figure.to_owned(),
            before: stored.to_owned(),
            after: stored.to_owned(),
            change: Some("-0.0 %".to_owned()),
            interval: Some("-10.0 % to +0.0 %".to_owned()),
            finding: String::new(),
        };

        let row = row.for_people();

        assert_eq!([row.before, row.after], [shown, shown]);
        assert_eq!(row.change.unwrap(), "0.0 %");
        assert_eq!(row.interval.unwrap(), "-10.0 % to 0.0 %");
    }
}
