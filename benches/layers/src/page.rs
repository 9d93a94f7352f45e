//! The tables of BENCHMARKS.md, made from the results alone.

use std::fmt;

use super::figures::{Comparison, Metric, PairedRatio, Row};
use super::job::Layer;
use super::report::{Build, JobInfo, Report};
use s3mq::layers::Machine;
use s3mq::layers::grouped;

const BEGIN: &str = "<!-- begin: written by `just figures layers` -->\n";
const END: &str = "<!-- end -->\n";
const COLUMNS: &str = "flood messages/s | flood CPU us/message | paced p50 less waiting, ms | \
                       paced p50, ms | paced CPU us/message |";

/// The text of a page around its tables.
pub(super) struct Page {
    /// The text up to and including [`BEGIN`].
    head: String,
    /// The text from [`END`] on.
    tail: String,
}

impl Page {
    pub(super) fn parse(text: &str) -> Result<Self, MissingMarks> {
        let start = text.find(BEGIN).ok_or(MissingMarks)? + BEGIN.len();
        let end = start + text[start..].find(END).ok_or(MissingMarks)?;
        Ok(Self {
            head: text[..start].to_owned(),
            tail: text[end..].to_owned(),
        })
    }

    /// Returns the whole text of the page, with `tables` between the [`BEGIN`] and [`END`] lines.
    pub(super) fn with_tables(&self, tables: &str) -> String {
        format!("{}{tables}{}", self.head, self.tail)
    }
}

/// The error for a page that lacks the [`BEGIN`] or the [`END`] line.
#[derive(Debug)]
pub(super) struct MissingMarks;

impl fmt::Display for MissingMarks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it has no lines `{}` and `{}`", BEGIN.trim(), END.trim())
    }
}

/// The tables, in Markdown.
pub(super) fn tables(report: &Report) -> String {
    let setup = describe_setup(report);
    let job = describe_job(&report.job);
    let mut text = format!("\n{setup}\n\n{job}\n\n");
    // Explain a missing `raw_sdk` only if no other layer is missing. Otherwise, `--only` is the
    // cause.
    if missing_layers(report) == [Layer::RawSdk] {
        text += "`raw_sdk` is left out; it needs the optimized AWS SDK of `just layers`.\n\n";
    }

    text += &layers_table(&report.layers);
    if !report.comparisons.is_empty() {
        text += &comparisons_table(&report.comparisons);
    }
    text
}

/// The layers for which the report has no figures.
fn missing_layers(report: &Report) -> Vec<Layer> {
    Layer::ALL
        .into_iter()
        .filter(|layer| report.layers.iter().all(|row| row.layer != *layer))
        .collect()
}

/// The table with a line for each layer, and a column for each metric.
fn layers_table(rows: &[Row]) -> String {
    let mut lines = Vec::new();
    for layer_rows in rows.chunk_by(|a, b| a.layer == b.layer) {
        let layer = layer_rows[0].layer.name();
        let cells: Vec<_> = layer_rows
            .iter()
            .filter(|row| is_shown(row.metric))
            .map(figures_cell)
            .collect();
        lines.push(format!("| `{layer}` | {} |", cells.join(" | ")));
    }
    table(
        "Each cell has the median of the rounds, and then the best and the worst round:",
        &format!("| layer | {COLUMNS}"),
        &lines,
    )
}

/// The table with a line for each pair of layers, and a column for each metric.
fn comparisons_table(comparisons: &[Comparison]) -> String {
    let mut lines = Vec::new();
    for pair_rows in comparisons.chunk_by(|a, b| a.upper == b.upper && a.lower == b.lower) {
        let upper = pair_rows[0].upper.name();
        let lower = pair_rows[0].lower.name();
        let cells: Vec<_> = pair_rows
            .iter()
            .filter(|row| is_shown(row.metric))
            .map(ratio_cell)
            .collect();
        lines.push(format!(
            "| `{upper}` to `{lower}` | {} |",
            cells.join(" | ")
        ));
    }
    table(
        "The next table gives one layer as a multiple of another, \
         with the 95 % confidence interval:",
        &format!("| | {COLUMNS}"),
        &lines,
    )
}

/// Whether the tables show this metric. The p99 appears only in the results file, because a paced
/// job is too short to measure it reliably.
fn is_shown(metric: Metric) -> bool {
    metric != Metric::LatencyP99Us
}

fn table(title: &str, header: &str, lines: &[String]) -> String {
    let columns = header.matches('|').count() - 1;
    let rule = "|---".repeat(columns);
    format!("{title}\n\n{header}\n{rule}|\n{}\n\n", lines.join("\n"))
}

/// The paragraph on the machine, the store and the build.
fn describe_setup(report: &Report) -> String {
    let Machine {
        processors,
        cpu,
        os,
        ..
    } = &report.machine;
    let memory_gib = report.machine.memory_bytes >> 30;
    let store = match &report.store_server {
        Some(server) => format!("{server}, {}", report.store),
        None => report.store.clone(),
    };

    let Build {
        version,
        rustc,
        rustflags,
        deltalake,
        object_store,
        aws_sdk_s3,
    } = &report.build;
    let version = version.split(' ').next().unwrap_or_default();
    let flags = if rustflags.is_empty() {
        "none"
    } else {
        rustflags
    };

    format!(
        "{processors} processors ({cpu}), {memory_gib} GiB, {os}; store: {store}; \
         s3mq {version}, {rustc}, flags: {flags}; \
         delta-rs {deltalake}, object_store {object_store}, aws-sdk-s3 {aws_sdk_s3}."
    )
}

/// The paragraph on the settings of the flood and of the paced job.
fn describe_job(job: &JobInfo) -> String {
    let JobInfo {
        message_bytes,
        rate,
        autocommit_duration_ms,
        rounds,
        poll_interval_ms,
        ..
    } = job;
    let flood_messages = grouped(job.flood_messages);
    let batch_messages = grouped(job.batch_messages);
    format!(
        "Messages of {message_bytes} bytes. \
         Flood: {flood_messages} messages in batches of {batch_messages}. \
         Paced: {rate} messages a second, commits every {autocommit_duration_ms} ms. \
         {rounds} rounds; polling every {poll_interval_ms} ms."
    )
}

/// The median of a row, with its best and its worst round.
fn figures_cell(row: &Row) -> String {
    let median = format_value(row.metric, row.median);
    let best = format_value(row.metric, row.best);
    let worst = format_value(row.metric, row.worst);
    let mark = if row.store_bound { "*" } else { "" };
    format!("{median}{mark} ({best} to {worst})")
}

/// Formats a value in the unit of its column. Latencies are shown in milliseconds.
fn format_value(metric: Metric, value: f64) -> String {
    match metric {
        Metric::MessagesPerSecond => grouped(value.round() as u64),
        Metric::CpuUsPerMessage => format!("{value:.3}"),
        Metric::PacedCpuUsPerMessage => format!("{value:.1}"),
        _ => format!("{:.2}", value / 1e3),
    }
}

/// The ratio of two layers, with its confidence interval if it has one.
fn ratio_cell(row: &Comparison) -> String {
    let mark = if row.store_bound { "*" } else { "" };
    if let Some(PairedRatio { median, low, high }) = row.paired {
        format!("{median:.2}{mark} ({low:.2} to {high:.2})")
    } else if let Some(ratio) = row.ratio {
        format!("{ratio:.2}{mark}")
    } else if row.indistinguishable {
        format!("indistinguishable{mark}")
    } else {
        format!("no multiple{mark}")
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    fn committed(name: &str) -> String {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        fs::read_to_string(root.join(name)).unwrap()
    }

    fn report() -> Report {
        serde_json::from_str(&committed("benches/results/layers.json")).unwrap()
    }

    fn rewritten(page: &str, report: &Report) -> String {
        Page::parse(page).unwrap().with_tables(&tables(report))
    }

    #[test]
    fn the_committed_page_shows_the_committed_results() {
        let page = committed("BENCHMARKS.md");
        assert!(
            rewritten(&page, &report()) == page,
            "run `just layers --stored`"
        );
        for layer in Layer::ALL
            .into_iter()
            .filter(|layer| *layer != Layer::RawSdk)
        {
            assert!(
                report().layers.iter().any(|row| row.layer == layer),
                "no {layer:?}"
            );
        }
    }

    #[test]
    fn a_single_layer_has_no_table_of_multiples() {
        let mut report = Report {
            comparisons: Vec::new(),
            ..report()
        };
        report.layers.retain(|row| row.layer == Layer::Queue);

        let tables = tables(&report);

        assert!(tables.contains("| `queue` |"), "{tables}");
        assert!(!tables.contains("multiple"), "{tables}");
        assert!(!tables.contains("raw_sdk"), "{tables}");
    }

    #[test]
    fn only_what_is_between_the_marks_changes() {
        let report = report();
        let page = rewritten(&format!("head\n{BEGIN}old\n{END}tail\n"), &report);

        assert!(page.starts_with("head\n"), "{page}");
        assert!(page.ends_with("tail\n"), "{page}");
        assert!(!page.contains("old"), "{page}");
        assert_eq!(rewritten(&page, &report), page);

        for broken in ["", BEGIN, END, &format!("{END}{BEGIN}")] {
            assert!(Page::parse(broken).is_err());
        }
    }

    #[test]
    fn what_is_indistinguishable_has_no_number_without_an_interval() {
        let comparison = Comparison {
            upper: Layer::Queue,
            lower: Layer::Raw,
            metric: Metric::LatencyP50Us,
            ratio: None,
            indistinguishable: true,
            store_bound: true,
            paired: None,
        };
        assert_eq!(ratio_cell(&comparison), "indistinguishable*");

        let distinguishable = Comparison {
            ratio: Some(1.234),
            store_bound: false,
            ..comparison
        };
        assert_eq!(ratio_cell(&distinguishable), "1.23");

        let paired = Some(PairedRatio {
            median: 1.0,
            low: 0.9,
            high: 1.2,
        });
        let with_interval = Comparison {
            paired,
            ..comparison
        };
        assert_eq!(ratio_cell(&with_interval), "1.00* (0.90 to 1.20)");
    }
}
