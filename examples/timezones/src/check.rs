//! Compares what went in with what came out, and prints it.

use std::fs::File;
use std::io::{self, BufReader, Write};

use s3mq_queue::{Consumer, ConsumerOptions, Received};

use super::{AnyError, Args};
use crate::columns::{OF_SOURCE, strings};
use crate::event::Source;
use crate::stages::Summary;
use crate::tables::{PRODUCER_TXNS, REJECTED, Tables, TransactionalTable};

/// How often each event came out, and how many rows are events that nobody sent.
struct Seen {
    sources: Vec<OfSource>,
    unknown: u64,
}

struct OfSource {
    source: Source,
    times: Vec<u8>,
    rejected: u64,
}

impl Seen {
    /// Counts an event by its message, which is the source and a number.
    fn count(&mut self, message: &str) -> Option<&mut OfSource> {
        let (name, number) = message.rsplit_once(' ')?;
        let of = self
            .sources
            .iter_mut()
            .find(|of| of.source.name() == name)?;
        let times = of.times.get_mut(number.parse::<usize>().ok()?)?;
        *times = times.saturating_add(1);
        Some(of)
    }
}

/// Whether each event that was sent is in the file or the rejected table, exactly once.
pub(crate) async fn run(
    tables: &Tables,
    args: &Args,
    stages: &[Summary],
) -> Result<bool, AnyError> {
    let mut seen = Seen {
        sources: Vec::new(),
        unknown: 0,
    };
    for source in Source::ALL {
        let table =
            TransactionalTable::open(&tables.of_source(source)?, OF_SOURCE, PRODUCER_TXNS).await?;
        let [events, _] = table.txns.unwrap_or_default();
        seen.sources.push(OfSource {
            source,
            times: vec![0; events as usize],
            rejected: 0,
        });
    }
    let mut rejected = Consumer::open(&tables.table(REJECTED)?, ConsumerOptions::default()).await?;
    rejected.ask();
    while let Some(received) = rejected.next_or_nothing().await? {
        let Received::Batch(batch) = received else {
            continue;
        };
        for message in &strings(&batch, "message")? {
            match seen.count(message.unwrap_or_default()) {
                Some(of) => of.rejected += 1,
                None => seen.unknown += 1,
            }
        }
    }
    let mut rows = 0u64;
    for row in csv::Reader::from_reader(BufReader::new(File::open(&args.output)?)).records() {
        seen.unknown += u64::from(seen.count(row?.get(1).unwrap_or_default()).is_none());
        rows += 1;
    }
    let times = || seen.sources.iter().flat_map(|of| &of.times);
    let (lost, doubled) = (
        times().filter(|times| **times == 0).count(),
        times().filter(|times| **times > 1).count(),
    );
    let mut text = format!(
        "{:<16}{:>12}{:>28}\n",
        "", "events", "that can't be converted"
    );
    for OfSource {
        source,
        times,
        rejected,
    } in &seen.sources
    {
        text += &format!("{:<16}{:>12}{:>28}\n", source.name(), times.len(), rejected);
    }
    let (file, unknown) = (args.output.display(), seen.unknown);
    text += &format!(
        "{file} has {rows} events; {lost} are lost, {doubled} came more than once, {unknown} were never sent\n\n"
    );
    text += &format!("{:<36}{:>8}{:>8}\n", "latency in ms", "p50", "p99");
    let [p50_ms, p99_ms] = floor_ms(args);
    let floor = Summary {
        stage: "lower bound, with any store".to_owned(),
        p50_ms,
        p99_ms,
    };
    for Summary {
        stage,
        p50_ms,
        p99_ms,
    } in stages.iter().chain([&floor])
    {
        text += &format!("{stage:<36}{p50_ms:>8.0}{p99_ms:>8.0}\n");
    }
    // Ignore a closed pipe (`| head`).
    let _ = io::stdout().write_all(text.as_bytes());
    Ok(lost == 0 && doubled == 0 && seen.unknown == 0)
}

/// The latency without any store: an event is emitted after the next commit with an event that is
/// newer by the allowed lateness. The wait for that commit is distributed evenly over an interval.
fn floor_ms(args: &Args) -> [f64; 2] {
    [0.5, 0.99].map(|quantile| {
        f64::from(args.allowed_lateness) + quantile * args.commit_interval_ms as f64
    })
}
