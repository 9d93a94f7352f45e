//! What the pictures show, on stored results. scripts/checks/browser.py checks how they look.

use std::collections::BTreeSet;

use super::*;
use crate::base::measure::Stage;
use crate::judge::Run;
use crate::results::result::Outcome;

/// The rates 10,000, 130,000 and 250,000 on MinIO (`delta`), or also on Kafka (`.`).
fn reference(directory: &str) -> ResultSet {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    let path = root.join("tests/results/reference").join(directory);
    ResultSet::read(&[path]).unwrap()
}

fn picture_of(results: &ResultSet) -> String {
    picture(results, &results.answer().unwrap()).unwrap()
}

/// Judges a run whose measurements a test has changed.
fn judge_again(run: &mut Run) {
    let file = run.file.clone();
    *run = Run::just_measured(&run.info, run.measured.clone());
    run.file = file;
}

fn set_outcome(run: &mut Run, outcome: Outcome) {
    run.measured.verdict.outcome = outcome;
    judge_again(run);
}

/// Each part of `text` from a `start` to the next `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Vec<&'a str> {
    let parts = text.split(start).skip(1);
    parts.map(|part| part.split(end).next().unwrap()).collect()
}

#[track_caller]
fn assert_has(text: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(text.contains(phrase), "`{phrase}` is not in {text}");
    }
}

#[test]
fn a_picture_has_both_percentiles_of_each_side_and_says_what_was_measured() {
    let svg = picture_of(&reference("."));

    let lines = between(&svg, "data-name=\"", "\"");
    assert_eq!(
        lines,
        [
            "Kafka: p99",
            "Kafka: p50",
            "s3mq on MinIO: p99",
            "s3mq on MinIO: p50"
        ]
    );
    assert_has(
        &svg,
        &[
            "Measured on MinIO",
            "commit interval 100 ms",
            "1 producer",
            "processors",
        ],
    );
    assert!(!svg.contains("var("), "{svg}");
    assert!(!svg.contains("sustained"), "{svg}");
}

#[test]
fn a_picture_has_the_figures_and_the_marks_of_the_answer() {
    let mut results = reference("delta");
    for bounds in &mut results.sweeps[0].rates[1].measured.confidence_intervals {
        bounds.high_us = None;
    }
    let svg = picture_of(&results);
    assert_has(&svg, &[">~", "rough figure (~)"]);

    let table = results.answer().unwrap().table;
    assert_eq!(table.headings()[2..4], ["p50", "p99"]);
    for cell in table.rows.iter().flat_map(|row| &row[2..4]) {
        assert_has(&svg, &[&format!(">{cell}<")]);
    }
}

#[test]
fn a_rate_that_is_not_sustained_has_a_cross_and_no_figure() {
    let mut results = reference("delta");
    let rates = &mut results.sweeps[0].rates;
    set_outcome(&mut rates[1], Outcome::Collapsed);
    set_outcome(&mut rates[2], Outcome::Degrading);
    let svg = picture_of(&results);
    assert_has(
        &svg,
        &[
            "Not sustained: 130,000/s, 250,000/s.",
            "unknown: 130,000/s.",
            "off-the-chart",
        ],
    );

    // The degrading rate has two crosses, and the collapsed rate and the legend have one each.
    assert_eq!(svg.matches("\"cross\"").count(), 4);
    let (_, labels) = svg.split_once("\"values\"").unwrap();
    assert_eq!(labels.matches("\"halo\"").count(), 2);
    for path in between(&svg, "class=\"line\" d=\"", "\"") {
        assert!(!path.contains('L'), "a line passes the collapsed rate");
    }
}

#[test]
fn a_picture_says_what_makes_its_figures_doubtful() {
    let mut results = reference(".");
    results.conclusion.unfinished = Some(crate::results::experiment::Unfinished::Interrupted);
    let rates = &mut results.sweeps[0].rates;
    rates[0].measured.tentative = true;
    rates[0].info.environment.build_profile = "debug".to_owned();
    rates[2].measured.verdict.harness_bound = true;
    judge_again(&mut rates[0]);
    judge_again(&mut rates[2]);
    let phrases = [
        "Partial",
        "grows: 10,000/s (s3mq on MinIO)",
        "limit: 250,000/s (s3mq on MinIO)",
        "not fully optimized",
    ];
    assert_has(&picture_of(&results), &phrases);
}

#[test]
fn a_picture_says_which_percentiles_have_too_few_messages() {
    let mut results = reference("delta");
    for (rate, count) in results.sweeps[0].rates.iter_mut().zip([10, 500]) {
        rate.measured.consumer.latency.as_mut().unwrap().count = count;
    }
    assert_has(
        &picture_of(&results),
        &["run's p50 or p99: 10,000/s.", "run's p99: 130,000/s."],
    );
}

#[test]
fn a_name_can_not_break_a_picture() {
    let mut results = reference(".");
    results.sweeps[0].name = "<a>\u{1b}&".to_owned();

    let svg = picture_of(&results);

    assert_has(&svg, &["&lt;a&gt; &amp;: p99"]);
    assert!(!svg.contains("<a>"));
    assert!(!svg.contains('\u{1b}'));
}

#[test]
fn each_rate_has_its_own_marker_and_colour() {
    let results = reference("delta");
    let curves = Curves::read(&results.sweeps).unwrap();
    let chart = charts::latency_by_percentile(&curves, results.sweeps[0].first().rate());
    let svg = chart.picture(&Caption::new(&results));

    let shapes = BTreeSet::from_iter(between(&svg, "class=\"marker\" d=\"", "\""));
    let mut colours = BTreeSet::new();
    for line in between(&svg, "class=\"line\"", ">") {
        colours.extend(between(line, "stroke=\"", "\""));
    }
    assert_eq!(shapes.len(), 3);
    assert_eq!(colours.len(), 3);
}

fn page_of(results: &ResultSet) -> String {
    page(results, &results.answer().unwrap()).unwrap()
}

/// The part of a page that a reader sees before unfolding anything.
fn unfolded(page: &str) -> &str {
    page.split_once("<h2>In detail").unwrap().0
}

/// The length of each bar of a section, in percent of the axis.
fn bar_lengths(section: &str) -> Vec<f64> {
    let mut lengths = Vec::new();
    for track in between(section, "class=\"track", "</div>") {
        let widths = between(track, "width:", "%");
        lengths.push(
            widths
                .iter()
                .map(|width| width.parse::<f64>().unwrap())
                .sum(),
        );
    }
    lengths
}

fn set_means(results: &mut ResultSet, means_ms: [f64; 3]) {
    for (rate, ms) in results.sweeps[0].rates.iter_mut().zip(means_ms) {
        rate.measured.consumer.latency.as_mut().unwrap().mean_us = ms * 1e3;
    }
}

#[test]
fn a_healthy_sweep_has_one_chart_for_each_question() {
    let html = page_of(&reference("delta"));

    let questions = between(unfolded(&html), "<h2>", "</h2>");
    assert_eq!(
        questions,
        [
            "Where does the time go?",
            "What does it cost?",
            "Was the run steady?"
        ]
    );
    assert_eq!(unfolded(&html).matches("<figure").count(), 4);
    assert_eq!(
        html.matches("<figure class=\"chart").count(),
        html.matches("<template><svg").count()
    );
}

#[test]
fn the_timeline_beside_kafka_has_a_point_for_each_second() {
    let html = page_of(&reference("."));

    let table = between(&html, "Values: p99 over time", "</table>")[0];
    assert_eq!(between(table, "\"><td>", "</td>")[..3], ["1", "2", "3"]);
}

#[test]
fn the_backlog_is_unfolded_if_it_grew() {
    let mut results = reference("delta");
    set_outcome(&mut results.sweeps[0].rates[2], Outcome::Degrading);

    assert_has(unfolded(&page_of(&results)), &["Backlog of sent messages"]);
}

#[test]
fn the_length_of_a_bar_is_its_mean_latency() {
    let mut results = reference("delta");
    set_means(&mut results, [42.0, 84.0, 420.0]);

    let html = stages::section(&results).into_string();

    assert_has(&html, &["<b>42 ms</b>"]);
    let lengths = bar_lengths(&html).into_iter().map(f64::round);
    assert_eq!(Vec::from_iter(lengths), [10.0, 20.0, 100.0]);
    assert!(!html.contains("broken"));
}

#[test]
fn an_overloaded_run_breaks_its_bar_and_flattens_no_other() {
    let mut results = reference("delta");
    set_means(&mut results, [40.0, 80.0, 6_440.0]);
    set_outcome(&mut results.sweeps[0].rates[2], Outcome::Degrading);

    let html = stages::section(&results).into_string();

    let lengths = bar_lengths(&html).into_iter().map(f64::round);
    assert_eq!(Vec::from_iter(lengths), [40.0, 80.0, 100.0]);
    let tracks = between(&html, "class=\"track", "</div>");
    let are_broken = tracks.iter().map(|track| track.contains("broken"));
    assert_eq!(Vec::from_iter(are_broken), [false, false, true]);
    assert_has(&html, &["<b>6.44 s</b>", "shortened to fit"]);
}

#[test]
fn the_mean_of_a_collapsed_run_is_only_a_lower_bound() {
    let mut results = reference("delta");
    set_means(&mut results, [40.0, 80.0, 90.0]);
    set_outcome(&mut results.sweeps[0].rates[2], Outcome::Collapsed);

    let html = stages::section(&results).into_string();

    assert_has(&html, &["<b>80 ms</b>", "<b>over 90 ms</b>"]);
}

#[test]
fn a_broken_bar_keeps_the_lengths_of_its_short_stages() {
    let mut results = reference("delta");
    set_means(&mut results, [40.0, 80.0, 9_010.0]);
    let overloaded = &mut results.sweeps[0].rates[2];
    set_outcome(overloaded, Outcome::Degrading);
    for summary in &mut overloaded.measured.consumer.stages {
        summary.mean_us = match summary.stage {
            Stage::Sealed => 10_000.0,
            Stage::Stored => 3_000_000.0,
            Stage::Delivered => 6_000_000.0,
            _ => 0.0,
        };
    }

    let html = stages::section(&results).into_string();

    // The axis ends at 100 ms.
    let track = between(&html, "class=\"track", "</div>")[2];
    assert_eq!(between(track, "width:", "%"), ["10.00", "30.00", "60.00"]);
}

#[test]
fn too_many_lines_become_a_range_that_has_every_run() {
    let mut chart = chart::Chart::default();
    for run in 0..20 {
        let value = if run == 7 {
            900.0
        } else {
            50.0 + f64::from(run)
        };
        let line = chart::Line::solid(run.to_string(), 0, vec![Some(value), None]);
        chart.lines.push(line);
    }

    chart.summarize_if_crowded();

    let [highest, lowest] = chart.lines.as_slice() else {
        panic!("there are {} lines", chart.lines.len());
    };
    assert_eq!(highest.name, "highest of 20 runs");
    assert_eq!(highest.values, [Some(900.0), None]);
    assert_eq!(lowest.values, [Some(50.0), None]);
}

#[test]
fn an_overloaded_run_stays_out_of_the_range_of_the_others() {
    let mut results = reference("delta");
    let rates = &mut results.sweeps[0].rates;
    for rate in 300_000..300_008 {
        let mut copy = rates[0].clone();
        copy.measured.rate = rate.to_string().parse().unwrap();
        rates.push(copy);
    }
    set_outcome(&mut rates[10], Outcome::Degrading);

    let html = page_of(&results);

    let (_, over_time) = unfolded(&html).split_once("p99 over time").unwrap();
    assert_has(over_time, &["lowest of 10 runs", "</svg>300,007/s"]);
}

#[test]
fn a_command_is_code_and_has_no_backticks() {
    let mut results = reference("delta");
    results.sweeps[0].notes = vec!["run `s3mq <check>`".to_owned()];

    let html = page_of(&results);

    assert_has(&html, &["run <code>s3mq &lt;check&gt;</code>"]);
    let (text, _scripts) = html.split_once("<script>").unwrap();
    assert!(!text.contains('`'));
}
