//! The result files of one rate. They are written under partial names, and are renamed together
//! when the rate is finished. Until then, the files of an earlier run of the rate are kept.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};

use crate::base::measure::PercentileRow;
use crate::base::units::Rate;
use crate::report;
use crate::results::files::{
    Hlog, PartialFile, RateCsv, finish_partial, partial_name, rate_json, read_run_comment,
};
use crate::results::result::StepReport;
use crate::results::timeline::WholeTimeline;
use crate::spec::info::RunInfo;

/// The files that a consumer writes.
pub(super) struct ConsumerPaths {
    pub(super) rows: PathBuf,
    pub(super) hlog: PathBuf,
    pub(super) raw: PathBuf,
}

impl ConsumerPaths {
    fn new(directory: &Path, name: &str) -> Self {
        let file = |ending: &str| directory.join(format!("{name}.{ending}"));
        Self {
            rows: file("csv"),
            hlog: file("hlog"),
            raw: file("raw.csv"),
        }
    }

    fn open_partial_hlog(&self) -> io::Result<BufReader<File>> {
        File::open(partial_name(&self.hlog)).map(BufReader::new)
    }

    /// Gives the files their final names.
    fn promote(&self) -> io::Result<()> {
        finish_partial(&self.rows)?;
        finish_partial(&self.hlog)?;
        finish_partial(&self.raw)
    }
}

/// The result files of one rate.
pub(super) struct Files {
    /// The files of each consumer. A single consumer writes the rate's files directly.
    pub(super) consumers: Vec<ConsumerPaths>,
    /// The files of the rate, with the figures of all consumers.
    merged: ConsumerPaths,
    intervals: PathBuf,
    json: PathBuf,
}

impl Files {
    pub(super) fn new(directory: &Path, rate: Rate, consumers: u16) -> Self {
        Self {
            consumers: (1..=consumers)
                .map(|number| {
                    ConsumerPaths::new(directory, &consumer_file_stem(rate, number, consumers))
                })
                .collect(),
            merged: ConsumerPaths::new(directory, &rate.to_string()),
            intervals: directory.join(format!("{rate}.intervals.csv")),
            json: directory.join(format!("{rate}.json")),
        }
    }

    /// Writes the rate's result files, except those that the consumer processes write themselves.
    pub(super) fn write(
        &self,
        info: &RunInfo,
        step: &StepReport,
        timeline: &WholeTimeline,
    ) -> io::Result<()> {
        let intervals = report::intervals_csv(&info.spec.timing.percentiles, &timeline.rows);
        write_partial(&self.intervals, &intervals)?;
        if self.consumers.len() > 1 {
            self.write_merged_rows(&timeline.cumulative)?;
            self.write_merged_hlog()?;
        }
        write_partial(&self.json, &rate_json(info, step))
    }

    /// Writes the CSV of a rate with several consumers, from their `cumulative` percentiles.
    fn write_merged_rows(&self, cumulative: &[PercentileRow]) -> io::Result<()> {
        let mut csv = RateCsv::new(PartialFile::create(&self.merged.rows)?)?;
        for row in cumulative {
            csv.write_row(row)?;
        }
        csv.into_inner()?.flush()
    }

    /// Merges the consumers' histogram interval logs into one file.
    fn write_merged_hlog(&self) -> io::Result<()> {
        let run_line = match self.consumers.first() {
            Some(first) => read_run_comment(first.open_partial_hlog()?)?,
            None => None,
        };
        let logs = self
            .consumers
            .iter()
            .map(ConsumerPaths::open_partial_hlog)
            .collect::<io::Result<_>>()?;
        let merged = Hlog::new(PartialFile::create(&self.merged.hlog)?)?;
        merged.write_sum(run_line.as_deref(), logs)?.flush()
    }

    /// Gives the files their final names. The JSON file comes last, because its presence tells
    /// readers that the rate's results are complete.
    pub(super) fn promote(&self) -> io::Result<()> {
        for consumer in &self.consumers {
            consumer.promote()?;
        }
        self.merged.promote()?;
        finish_partial(&self.intervals)?;
        finish_partial(&self.json)
    }
}

/// The name of a consumer's files, without an extension.
fn consumer_file_stem(rate: Rate, number: u16, consumers: u16) -> String {
    if consumers == 1 {
        rate.to_string()
    } else {
        format!("{rate}.consumer-{number}")
    }
}

/// Writes `bytes` under the partial name of `target`.
fn write_partial(target: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = PartialFile::create(target)?;
    file.write_all(bytes)?;
    file.flush()
}
