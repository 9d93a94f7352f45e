//! Whether a figure that is in doubt has its mark, `~`, wherever it is shown.

use regex::Regex;

use super::{Ruling, Run};

/// With fewer measured messages, the key figures and `compare` leave p99 out.
const MESSAGES_FOR_P99: f64 = 1_000.0;

/// The bill as the report's detailed tables show it.
fn exact_bill(run: &Run) -> String {
    format!("{:.2}", run.reported.number("/result/bill/usd_per_month"))
}

/// Whether the report's details mark the bill as rough.
pub(super) fn is_bill_marked(run: &Run) -> bool {
    run.shown.html.contains(&format!(" ~{} ", exact_bill(run)))
}

pub(super) fn rough_figures(run: &Run) -> Ruling {
    if !run.is_whole_answer() || !run.reported.has_outcome("sustained") {
        return Ok(());
    }
    bill_marks(run)?;
    if has_rough_p99(run) {
        p99_marks(run)?;
    }
    Ok(())
}

fn bill_marks(run: &Run) -> Ruling {
    let shown = &run.shown;
    require!(
        shown.answer.contains('$') == run.commands.limits_cost,
        "the answer must have dollars exactly if the cost is limited"
    );
    if !is_bill_marked(run) {
        let plain_cell = format!(" {} ", exact_bill(run));
        require!(
            shown.html.contains(&plain_cell),
            "the report's details don't show the bill"
        );
        return Ok(());
    }
    let bill = regex::escape(&exact_bill(run));
    if run.commands.limits_cost {
        require_mark("answer", &shown.answer, r"(~)?\$[\d,.]+(?: to \S+)? at S3")?;
    } else if run.reported.json["result"]["fewer_commits"].is_null() {
        // The requests end the row, because a rough run doesn't say what the store would keep.
        require_mark("answer", &shown.answer, r"requests/s\n.* (~)?[\d.]+\n")?;
    }
    require_mark("report", &shown.html, r"<b>(~)?\$")?;
    require_mark("report", &shown.html, r"a month: (~)?\$")?;
    // In the table of the bill's parts, two columns follow the sum.
    let sum_of_parts = format!(r" (~)?{bill} +[\d.]+ +[\d.]+\n");
    require_mark("report", &shown.html, &sum_of_parts)?;
    require_mark("comparison", &shown.comparison, r" cost +(~)?\$")
}

fn p99_marks(run: &Run) -> Ruling {
    let shown = &run.shown;
    require_mark(
        "progress",
        &shown.progress,
        r"(?:sustained|undecided).*, p99 (~)?\d",
    )?;
    // The answer's table has p99 after p50, which may follow the MB/s.
    let second_cell = r"p50 +p99 .*\n *(?:[\d.]+  +)?~?[\d.,]+ \S+ +(~)?\d";
    require_mark("answer", &shown.answer, second_cell)?;
    if run.reported.number("/result/consumer/latency/count") < MESSAGES_FOR_P99 {
        return Ok(());
    }
    require_mark("report", &shown.html, r"p99 latency: (~)?\d")?;
    require_mark("Markdown", &shown.markdown, r"p99 latency: (\\~)?\d")?;
    require_mark("comparison", &shown.comparison, r" p99 +(~)?\d")
}

/// Whether the confidence interval of p99 has no upper end.
fn has_rough_p99(run: &Run) -> bool {
    let intervals = run.reported.json["result"]["confidence_intervals"].as_array();
    let mut intervals = intervals.unwrap().iter();
    intervals.any(|bounds| bounds["percentile"] == 99.0 && bounds["high_us"].is_null())
}

/// Objects unless `pattern` finds the figure, and each time with its mark. The mark is the
/// pattern's optional group.
fn require_mark(place: &str, text: &str, pattern: &str) -> Ruling {
    let pattern = Regex::new(pattern).unwrap();
    require!(
        pattern.is_match(text),
        "`{pattern}` finds no figure in the {place}:\n{text:.2000}"
    );
    for found in pattern.captures_iter(text) {
        require!(
            found.get(1).is_some(),
            "the {place} shows a rough figure without its mark: {}",
            found[0].trim()
        );
    }
    Ok(())
}

#[test]
fn a_figure_must_be_found_and_have_its_mark() {
    let passes = |text| require_mark("answer", text, r"p99 (~)?\d").is_ok();
    assert!(passes("p99 ~5 ms"));
    assert!(!passes("p99 ~5 ms, p99 5 ms"));
    assert!(!passes("99th percentile: 5 ms"));
}
