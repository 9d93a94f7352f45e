//! Whether a figure that is in doubt has its mark, `~`, wherever it is shown.

use regex::Regex;

use super::{Ruling, Run};

/// The bill as the report's detailed tables show it.
fn exact_bill(run: &Run) -> String {
    format!("{:.2}", run.reported.number("/result/bill/usd_per_month"))
}

/// Whether the report's table of rates marks the bill as rough.
pub(super) fn is_bill_marked(run: &Run) -> bool {
    let marked_cell = format!("~{} |", exact_bill(run));
    run.shown.markdown.contains(&marked_cell)
}

pub(super) fn rough_figures(run: &Run) -> Ruling {
    if !run.is_whole_answer() || !run.reported.has_outcome("sustained") {
        return Ok(());
    }
    let shown = &run.shown;
    if is_bill_marked(run) {
        let bill = regex::escape(&exact_bill(run));
        // In the tables of the bill's parts, the sum stands before the minimum cost.
        require_mark("answer", &shown.answer, r"(.)\$[\d,.]+ at S3")?;
        require_mark("report", &shown.html, &format!("</th><td(.){bill}<"))?;
        require_mark(
            "report",
            &shown.html,
            r#"a month</dt><dd class="value"(.)\$"#,
        )?;
        require_mark(
            "Markdown",
            &shown.markdown,
            &format!(r"(.){bill} +[\d.]+ +[\d.]+\n"),
        )?;
        require_mark("comparison", &shown.comparison, r" cost +(.)\$")?;
    }
    if has_rough_p99(run) {
        require_mark("progress", &shown.progress, r", p99(.)\d")?;
        require_mark("progress", &shown.answer, r", p99(.)\d")?;
        require_mark(
            "report",
            &shown.html,
            r#"p99 latency</dt><dd class="value"(.)\d"#,
        )?;
        require_mark("Markdown", &shown.markdown, r"p99 latency:(.)\d")?;
        require_mark("comparison", &shown.comparison, r" p99 +(.)\d")?;
    }
    Ok(())
}

/// Whether the confidence interval of p99 has no upper end.
fn has_rough_p99(run: &Run) -> bool {
    let intervals = run.reported.json["result"]["confidence_intervals"].as_array();
    let mut intervals = intervals.unwrap().iter();
    intervals.any(|one| one["percentile"] == 99.0 && one["high_us"].is_null())
}

/// Objects if `pattern` finds the figure without its mark. The pattern's group is the character
/// before the figure.
fn require_mark(place: &str, text: &str, pattern: &str) -> Ruling {
    let pattern = Regex::new(pattern).unwrap();
    for found in pattern.captures_iter(text) {
        let before = &found[1];
        let is_part_of_a_number = before.chars().all(|one| one.is_ascii_digit());
        require!(
            before == "~" || is_part_of_a_number,
            "the {place} shows a rough figure without its mark: {}",
            found[0].trim()
        );
    }
    Ok(())
}
