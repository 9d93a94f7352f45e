//! The printed tables with one row for each rate.

use super::wrap::columns;
use crate::analysis::{latency_mark, notes};
use crate::measure::{LatencySummary, Stage, StageSummary};
use crate::model::config::CommitInterval;
use crate::model::events::{CheckpointOutcome, Purpose};
use crate::model::kafka::KafkaInfo;
use crate::model::result::{BesidePause, Outcome, PayloadFile, RunInfo, StepReport};
use crate::model::units::grouped;

/// Marks a percentile that has too few samples.
const MARK: &str = "~";
/// What is shown in place of a value that results lack.
pub(super) const UNKNOWN: &str = "unknown";

/// The results: the common configuration, one row for each rate, and notes, such as on lost,
/// duplicated or reordered messages.
pub(crate) fn table(info: &RunInfo, steps: &[StepReport]) -> String {
    let store = steps
        .iter()
        .find_map(|step| step.producer.store_server.as_ref())
        .unwrap_or(&info.store);
    let messages = match &info.payload_file {
        Some(PayloadFile {
            file, mean_bytes, ..
        }) if info.rows.is_some() => {
            format!(
                "rows of {} ({mean_bytes:.1} bytes of JSON on average)",
                file.display()
            )
        }
        Some(PayloadFile {
            file, mean_bytes, ..
        }) => {
            format!(
                "messages of {} ({mean_bytes:.1} bytes on average)",
                file.display()
            )
        }
        None => format!("{}-byte messages", info.message.bytes()),
    };
    let together = if info.run.group_commit.is_on() {
        " of all producers together"
    } else {
        ""
    };
    let commits = match info.run.commit.autocommit_duration_ms {
        CommitInterval::Ms(ms) => format!("a commit{together} every {ms} ms"),
        CommitInterval::Auto => format!("commits{together} as fast as the store takes them"),
    };
    let commits = info.kafka.as_ref().map_or(commits, kafka_settings);
    let mut text = format!("{store}, {messages}, {commits}, begun {}:\n", info.begun);
    let rows = steps.iter().map(|step| {
        let mut row = row(info, step);
        row.retain(|(name, _)| step.has_store() || !["PUTs", "GETs"].contains(name));
        row
    });
    text += &aligned(rows, &[]);
    if text.contains(MARK) {
        text.push_str(&format!(
            "{MARK} too few commits or messages lie beyond this percentile to be sure of it\n"
        ));
    }
    for step in steps {
        let pause = info.run.consumer_pause.map(|_| pause(step));
        let full_files = info.full_file_ms(step.rate).map(|ms| {
            format!("at this rate a data file is full after {ms:.0} ms, before the commit interval is over")
        });
        for note in notes(step)
            .into_iter()
            .chain(pause.into_iter().flatten())
            .chain(full_files)
        {
            text.push_str(&format!("rate {}: {note}\n", step.rate));
        }
    }
    text.extend(discovery(steps));
    text
}

/// The settings that Kafka's figures depend on most.
pub(super) fn kafka_settings(kafka: &KafkaInfo) -> String {
    let KafkaInfo {
        partitions,
        replication_factor,
        settings,
        ..
    } = kafka;
    let main = ["acks", "linger.ms", "compression.type"]
        .map(|key| settings.get(key).map(|value| format!(", {key}={value}")));
    format!(
        "partitions: {partitions}, replicas: {replication_factor}{}",
        String::from_iter(main.into_iter().flatten())
    )
}

/// A line on how consumers found the commits.
fn discovery(steps: &[StepReport]) -> Option<String> {
    let all = || {
        steps
            .iter()
            .filter_map(|step| step.consumer.discovery.as_ref())
    };
    let (notified, polled) = all()
        .map(|one| (one.notified, one.polled))
        .reduce(|a, b| (a.0 + b.0, a.1 + b.1))?;
    let why = all()
        .find_map(|one| one.why_no_notifications.as_deref())
        .unwrap_or("none came in time");
    Some(match notified {
        0 => format!("commits found by polling; notifications: {why}\n"),
        _ => {
            format!(
                "commits found: {} by notification, {} by polling\n",
                grouped(notified),
                grouped(polled)
            )
        }
    })
}

/// The median, the lowest and the highest value of each figure over several runs of the same sweep.
/// One row for each rate.
pub(super) fn runs_table(runs: &[Vec<StepReport>]) -> String {
    let mut rates: Vec<_> = runs.iter().flatten().map(|step| step.rate).collect();
    rates.sort_unstable();
    rates.dedup();
    let row = |rate| {
        let steps: Vec<_> = runs
            .iter()
            .flatten()
            .filter(|step| step.rate == rate)
            .collect();
        let sustained = steps
            .iter()
            .filter(|step| step.verdict.outcome == Outcome::Sustained)
            .count();
        // The latencies of a collapsed run lack the slow messages.
        let whole = || {
            steps
                .iter()
                .filter(|step| step.verdict.outcome != Outcome::Collapsed)
        };
        let spread = |figure: &dyn Fn(&StepReport) -> Option<f64>| {
            let mut values: Vec<_> = whole().filter_map(|step| figure(step)).collect();
            values.sort_by(f64::total_cmp);
            let [low, .., high] = values.as_slice() else {
                return or_dash(values.first().map(|only| format!("{only:.1}")));
            };
            let median = (values[(values.len() - 1) / 2] + values[values.len() / 2]) / 2.0;
            format!("{median:.1} ({low:.1}-{high:.1})")
        };
        let latency = |percentile: u8, us: fn(&LatencySummary) -> u64| {
            let mark = if whole().any(|step| !latency_mark(step, percentile.into()).is_empty()) {
                MARK
            } else {
                ""
            };
            let ms = |step: &StepReport| Some(us(step.consumer.latency.as_ref()?) as f64 / 1e3);
            format!("{mark}{}", spread(&ms))
        };
        vec![
            ("rate/s", rate.to_string()),
            ("sustained", format!("{sustained} of {}", steps.len())),
            ("p50 ms", latency(50, |latency| latency.p50_us)),
            ("p99 ms", latency(99, |latency| latency.p99_us)),
            ("$/month", spread(&StepReport::usd_per_month)),
        ]
    };
    let head = "the median of the runs (and the lowest and the highest):\n";
    head.to_owned() + &aligned(rates.into_iter().map(row), &[])
}

/// Figures that may grow with a table's log: commit, discovery and cold-open time, checkpoints,
/// memory. One row for each rate. If a field has two values, the first is the producer's and the
/// second the consumer's. `preload_versions` is the number of versions that were added to each
/// table before the run.
pub(crate) fn log_age_table(preload_versions: u64, steps: &[StepReport]) -> String {
    let mut text = match preload_versions {
        0 => "log age:\n".to_owned(),
        versions => format!(
            "log age, each table preloaded with {} versions:\n",
            grouped(versions)
        ),
    };
    text.push_str(&aligned(steps.iter().map(log_age_row), &[]));
    text.push_str("`open ms` and `RSS growth` show the producer first, then the consumer\n");
    for step in steps {
        let counts = step.producer.checkpoints;
        for (count, how) in [
            (counts.failed, "failed"),
            (
                counts.skipped,
                "were skipped: the one before was still running",
            ),
            (counts.abandoned, "were not waited for at the end"),
        ] {
            if count > 0 {
                text.push_str(&format!(
                    "rate {}: {} checkpoints {how}\n",
                    step.rate,
                    grouped(count)
                ));
            }
        }
    }
    text
}

/// The stage that ends when the consumer has the log entry.
pub(super) fn discovered(step: &StepReport) -> Option<&StageSummary> {
    step.consumer
        .stages
        .iter()
        .find(|stage| stage.stage == Stage::Discovered)
}

/// The mean duration of the successful checkpoints, in seconds; `None` if there were none.
fn checkpoint_seconds(step: &StepReport) -> Option<f64> {
    let made = step
        .marks
        .iter()
        .filter(|mark| mark.outcome == CheckpointOutcome::Made);
    let seconds: Vec<_> = made.map(|mark| mark.seconds).collect();
    (!seconds.is_empty()).then(|| seconds.iter().sum::<f64>() / seconds.len() as f64)
}

fn log_age_row(step: &StepReport) -> Row {
    let (producer, consumer) = (&step.producer, &step.consumer);
    let versions = consumer
        .last_version
        .map(|last| format!("{}-{}", grouped(consumer.first_version), grouped(last)));
    let commit = |percentile, figure: fn(&LatencySummary) -> u64| {
        let time = producer.commit_time.as_ref();
        or_dash(
            time.map(|time| percentile_ms(&time.unsupported_percentiles, percentile, figure(time))),
        )
    };
    let discovered =
        |percentile, figure: fn(&StageSummary) -> u64| {
            let stage = discovered(step);
            or_dash(stage.map(|stage| {
                percentile_ms(&stage.unsupported_percentiles, percentile, figure(stage))
            }))
        };
    let opened = [Some(producer.cold_open_seconds), consumer.cold_open_seconds]
        .map(|seconds| or_dash(seconds.map(|seconds| format!("{:.1}", seconds * 1e3))));
    let growth = [step.rss_growth.producer, step.rss_growth.consumer]
        .map(|growth| or_dash(growth.map(|growth| format!("{:+.1}%", growth * 100.0))));
    vec![
        ("rate/s", step.rate.to_string()),
        ("versions", or_dash(versions)),
        ("commit p50 ms", commit(50, |time| time.p50_us)),
        ("p99 ms", commit(99, |time| time.p99_us)),
        ("discovered p50 ms", discovered(50, |stage| stage.p50_us)),
        ("p99 ms", discovered(99, |stage| stage.p99_us)),
        ("open ms", opened.join(" ")),
        ("checkpoints", grouped(producer.checkpoints.made)),
        (
            "s each",
            or_dash(checkpoint_seconds(step).map(|seconds| format!("{seconds:.2}"))),
        ),
        ("RSS growth", growth.join(" ")),
    ]
}

/// A row of a table: the name and the value of each column.
pub(crate) type Row = Vec<(&'static str, String)>;

/// Right-aligned columns under their names. If lines would be too long, columns are left out in the
/// order of `dispensable`.
pub(crate) fn aligned(rows: impl Iterator<Item = Row>, dispensable: &[&str]) -> String {
    aligned_pointing_to("summary.csv", rows, dispensable)
}

/// Like `aligned`, but points the reader to `source` for the omitted columns.
pub(crate) fn aligned_pointing_to(
    source: &str,
    rows: impl Iterator<Item = Row>,
    dispensable: &[&str],
) -> String {
    aligned_within(
        source,
        rows.collect(),
        dispensable,
        columns(std::io::stdout()),
    )
}

fn aligned_within(source: &str, rows: Vec<Row>, dispensable: &[&str], max_width: usize) -> String {
    let Some(first) = rows.first() else {
        return String::new();
    };
    let head = Vec::from_iter(first.iter().map(|(name, _)| (*name).to_owned()));
    let cells = rows
        .into_iter()
        .map(|row| row.into_iter().map(|(_, cell)| cell).collect());
    let (lines, is_whole) = grid(
        &Vec::from_iter(std::iter::once(head).chain(cells)),
        dispensable,
        &[],
        max_width,
    );
    let note = if is_whole {
        String::new()
    } else {
        format!("({source} has all columns)\n")
    };
    lines.join("\n") + "\n" + &note
}

/// Lays out `rows` as lines, and says whether all columns fit. The first row has the names of the
/// columns. The columns named in `left` are aligned left. Columns that neither fit nor are
/// dispensable continue below, with the first column.
pub(super) fn grid(
    rows: &[Vec<String>],
    dispensable: &[&str],
    left: &[&str],
    max_width: usize,
) -> (Vec<String>, bool) {
    let head = &rows[0];
    let width = |column: usize| {
        rows.iter()
            .map(|row| row[column].chars().count())
            .max()
            .unwrap_or(0)
    };
    let mut columns = Vec::from_iter((0..head.len()).map(|column| (column, width(column))));
    for name in dispensable {
        if columns.iter().map(|(_, width)| width + 2).sum::<usize>() > max_width.saturating_add(2) {
            columns.retain(|&(column, _)| head[column] != *name);
        }
    }
    let line = |row: &Vec<String>, columns: &[(usize, usize)]| {
        let cells =
            columns.iter().map(
                |&(column, width)| match left.contains(&head[column].as_str()) {
                    true => format!("{:<width$}", row[column]),
                    false => format!("{:>width$}", row[column]),
                },
            );
        Vec::from_iter(cells).join("  ").trim_end().to_owned()
    };
    let mut blocks = Vec::<Vec<(usize, usize)>>::new();
    for &column in &columns {
        match blocks.last_mut() {
            Some(block)
                if block.len() == 1
                    || block.iter().map(|(_, width)| width + 2).sum::<usize>() + column.1
                        <= max_width =>
            {
                block.push(column)
            }
            Some(_) => blocks.push(vec![columns[0], column]),
            None => blocks.push(vec![column]),
        }
    }
    let blocks = Vec::from_iter(
        blocks
            .iter()
            .map(|block| Vec::from_iter(rows.iter().map(|row| line(row, block)))),
    );
    (blocks.join(&String::new()), columns.len() == head.len())
}

pub(super) fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

/// The value of a percentile, `us`, in milliseconds; marked if `percentile` is among the
/// `unsupported` ones.
pub(crate) fn percentile_ms(unsupported: &[u8], percentile: u8, us: u64) -> String {
    let mark = if unsupported.contains(&percentile) {
        MARK
    } else {
        ""
    };
    format!("{mark}{:.1}", us as f64 / 1e3)
}

/// The 50th, 75th, 85th, 95th or 99th percentile in milliseconds, or the maximum for 100; a dash if
/// nothing was measured.
pub(crate) fn latency_ms(step: &StepReport, percentile: u8) -> String {
    let ms = |latency: &LatencySummary| {
        let us = match percentile {
            50 => latency.p50_us,
            75 => latency.p75_us,
            85 => latency.p85_us,
            95 => latency.p95_us,
            99 => latency.p99_us,
            _ => latency.max_us,
        };
        format!(
            "{}{:.1}",
            latency_mark(step, percentile.into()),
            us as f64 / 1e3
        )
    };
    or_dash(step.consumer.latency.as_ref().map(ms))
}

fn row(info: &RunInfo, step: &StepReport) -> Row {
    let (producer, consumer) = (&step.producer, &step.consumer);
    let ms = |percentile| latency_ms(step, percentile);
    let puts = [Purpose::DataPut, Purpose::HedgedPut, Purpose::CommitPut]
        .map(|purpose| producer.requests.attempts(purpose))
        .iter()
        .sum();
    let gets = [
        Purpose::CommitGetHit,
        Purpose::CommitGetMiss,
        Purpose::DataGet,
        Purpose::HedgedGet,
    ]
    .map(|purpose| consumer.requests.attempts(purpose))
    .iter()
    .sum();
    vec![
        ("rate/s", step.rate.to_string()),
        ("sent", grouped(producer.committed)),
        ("received", grouped(consumer.received)),
        (
            "achieved/s",
            or_dash(producer.achieved_rate.map(|rate| format!("{rate:.1}"))),
        ),
        (
            "MB/s",
            or_dash(
                info.megabytes_per_second(step)
                    .map(|rate| format!("{rate:.1}")),
            ),
        ),
        ("p50 ms", ms(50)),
        ("p75 ms", ms(75)),
        ("p85 ms", ms(85)),
        ("p95 ms", ms(95)),
        ("p99 ms", ms(99)),
        ("max ms", ms(100)),
        ("PUTs", grouped(puts)),
        ("GETs", grouped(gets)),
        ("verdict", step.verdict.to_string()),
    ]
}

/// How a consumer caught up after its pause, and how that affected the others.
fn pause(step: &StepReport) -> Vec<String> {
    let Some(pause) = step.consumer.pause else {
        return vec![
            "no consumer paused: nothing was measured by the middle of the run".to_owned(),
        ];
    };
    let caught_up = match pause.caught_up_seconds {
        Some(seconds) => format!("it caught up in {seconds:.2} s"),
        None => "it had not caught up when the last message came".to_owned(),
    };
    let memory = match pause.peak_rss_bytes {
        0 => String::new(),
        bytes => format!(
            " and with {} MB of memory at most",
            grouped(bytes / 1_000_000)
        ),
    };
    let behind = format!(
        "a consumer paused for {:.1} s and was {} messages and {:.1} s behind; {caught_up}, at {} messages/s{memory}",
        pause.seconds,
        grouped(pause.behind_messages),
        pause.behind_seconds,
        or_dash(pause.messages_per_second.map(|rate| grouped(rate as u64))),
    );
    let p99 = |name: &str, time: fn(&BesidePause) -> &Option<LatencySummary>| {
        let effect = step.pause_effect.as_ref()?;
        let [during, otherwise] = [&effect.during_pause, &effect.otherwise].map(|beside| {
            let time = time(beside).as_ref()?;
            Some(percentile_ms(
                &time.unsupported_percentiles,
                99,
                time.p99_us,
            ))
        });
        Some(format!(
            "p99 of {name} until then {} ms, otherwise {} ms",
            during?, otherwise?
        ))
    };
    let effects = [
        p99("the other consumers", |beside| &beside.other_consumers),
        p99("the commits", |beside| &beside.commit_time),
    ];
    std::iter::once(behind)
        .chain(effects.into_iter().flatten())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drops_optional_columns_in_a_narrow_terminal() {
        let row = vec![
            ("rate/s", "1000".to_owned()),
            ("p75 ms", "1.0".to_owned()),
            ("verdict", "sustained".to_owned()),
        ];
        let lines = |width| aligned_within("summary.csv", vec![row.clone()], &["p75 ms"], width);
        let whole = "rate/s  p75 ms    verdict\n  1000     1.0  sustained\n";
        assert_eq!(lines(usize::MAX), whole);
        assert_eq!(lines(25), whole);
        let narrow = "rate/s    verdict\n  1000  sustained\n(summary.csv has all columns)\n";
        assert_eq!(lines(24), narrow);
        assert_eq!(lines(1), narrow, "the others stay");
        assert_eq!(aligned_within("summary.csv", Vec::new(), &[], 80), "");
    }
}
