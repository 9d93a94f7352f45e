//! Checks that each event came through exactly once, and prints a report.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::Path;

use s3mq_queue::Queue;

use super::{AnyError, Args};
use crate::columns::{OF_SOURCE, strings};
use crate::event::Source;
use crate::stages::Summary;
use crate::tables::{self, PRODUCER_TXNS, REJECTED, StoreOptions};

/// How often each event appears in the output, and how many output rows match no event that was
/// sent.
struct Seen {
    sources: Vec<SourceCounts>,
    unknown: u64,
}

struct SourceCounts {
    source: Source,
    /// How often each event was seen, indexed by the event's number.
    occurrences: Vec<u8>,
    rejected: u64,
}

impl Seen {
    /// Reads how many events each source has sent, and gives each event a count of 0.
    async fn new(args: &Args, store: StoreOptions<'_>) -> Result<Self, AnyError> {
        let mut seen = Self {
            sources: Vec::new(),
            unknown: 0,
        };
        for source in Source::ALL {
            let queue = tables::open(args, store, source.name()).await?;
            let producer = tables::writer(&queue, OF_SOURCE, PRODUCER_TXNS)?
                .open()
                .await?;
            let [events, _] = tables::saved(&producer, PRODUCER_TXNS)?;
            seen.sources.push(SourceCounts {
                source,
                occurrences: vec![0; events as usize],
                rejected: 0,
            });
        }
        Ok(seen)
    }

    /// Counts the events in the table of rejected events.
    async fn count_rejected(&mut self, queue: &Queue) -> Result<(), AnyError> {
        let mut rejected = queue.consumer().open().await?;
        rejected.end_at_latest().await?;
        while let Some(batch) = tables::next(&mut rejected).await? {
            for message in &strings(&batch, "message")? {
                match self.count(message.unwrap_or_default()) {
                    Some(counts) => counts.rejected += 1,
                    None => self.unknown += 1,
                }
            }
        }
        Ok(())
    }

    /// Counts the events in the output file, and returns its number of rows.
    fn count_output(&mut self, path: &Path) -> Result<u64, AnyError> {
        let mut rows = 0u64;
        for row in csv::Reader::from_reader(BufReader::new(File::open(path)?)).records() {
            let row = row?;
            let message = row.get(1).unwrap_or_default();
            if self.count(message).is_none() {
                self.unknown += 1;
            }
            rows += 1;
        }
        Ok(rows)
    }

    /// Counts one occurrence of the event with this message, such as `paris 17`. Returns the counts
    /// of the event's source, or `None` if no such event was sent.
    fn count(&mut self, message: &str) -> Option<&mut SourceCounts> {
        let (name, number) = message.rsplit_once(' ')?;
        let counts = self
            .sources
            .iter_mut()
            .find(|counts| counts.source.name() == name)?;
        let count = counts.occurrences.get_mut(number.parse::<usize>().ok()?)?;
        *count = count.saturating_add(1);
        Some(counts)
    }
}

/// Prints a report, and returns whether each event that was sent appears exactly once, in either
/// the output file or the table of rejected events.
pub(crate) async fn run(
    args: &Args,
    store: StoreOptions<'_>,
    stages: &[Summary],
) -> Result<bool, AnyError> {
    let mut seen = Seen::new(args, store).await?;
    let rejected = tables::open(args, store, REJECTED).await?;
    seen.count_rejected(&rejected).await?;
    let rows = seen.count_output(&args.output)?;

    let occurrences = || seen.sources.iter().flat_map(|counts| &counts.occurrences);
    let lost = occurrences().filter(|count| **count == 0).count();
    let doubled = occurrences().filter(|count| **count > 1).count();

    let mut text = source_table(&seen.sources);
    let file = args.output.display();
    let unknown = seen.unknown;
    text += &format!(
        "{file} has {rows} events; {lost} are lost, {doubled} came more than once, \
         {unknown} were never sent\n\n"
    );
    text += &latency_table(args, stages);

    // A closed pipe (`| head`) is no failure.
    let _ = io::stdout().write_all(text.as_bytes());
    Ok(lost == 0 && doubled == 0 && seen.unknown == 0)
}

/// Formats how many events each source has sent, and how many of them were rejected.
fn source_table(sources: &[SourceCounts]) -> String {
    let mut text = format!(
        "{:<16}{:>12}{:>28}\n",
        "", "events", "that can't be converted"
    );
    for SourceCounts {
        source,
        occurrences,
        rejected,
    } in sources
    {
        text += &format!(
            "{:<16}{:>12}{:>28}\n",
            source.name(),
            occurrences.len(),
            rejected
        );
    }
    text
}

/// The latencies of the stages, followed by their lower bound.
fn latency_table(args: &Args, stages: &[Summary]) -> String {
    let mut text = format!("{:<36}{:>8}{:>8}\n", "latency in ms", "p50", "p99");
    let floor = Summary {
        stage: "lower bound, with any store".to_owned(),
        p50_ms: floor_ms(args, 0.5),
        p99_ms: floor_ms(args, 0.99),
    };
    for Summary {
        stage,
        p50_ms,
        p99_ms,
    } in stages.iter().chain([&floor])
    {
        text += &format!("{stage:<36}{p50_ms:>8.0}{p99_ms:>8.0}\n");
    }
    text
}

/// The end-to-end latency at `quantile` if the store took no time. An event first waits out the
/// allowed lateness. It then waits for its source's next commit, for a time that is uniformly
/// distributed over the commit interval.
fn floor_ms(args: &Args, quantile: f64) -> f64 {
    f64::from(args.allowed_lateness) + quantile * args.commit_interval_ms as f64
}
