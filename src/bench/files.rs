//! The result files of one rate. All are written as partial, and get their names together when the
//! rate is finished. Until then, the files of an earlier run of the rate stay.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};

use crate::analysis::timeline::WholeTimeline;
use crate::measure::PercentileRow;
use crate::model::result::{RunInfo, StepReport};
use crate::model::units::Rate;
use crate::output::{self, Hlog, PartialFile, RateCsv, partial_name};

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

    fn all(&self) -> [&PathBuf; 3] {
        [&self.rows, &self.hlog, &self.raw]
    }
}

/// The result files of one rate.
pub(super) struct Files {
    /// The files of each consumer. A single consumer writes the rate's files directly.
    pub(super) consumers: Vec<ConsumerPaths>,
    /// The files of the rate, with the figures of all consumers.
    whole: ConsumerPaths,
    intervals: PathBuf,
    json: PathBuf,
}

impl Files {
    pub(super) fn new(directory: &Path, rate: Rate, consumers: u16) -> Self {
        let name = |number| match consumers {
            1 => rate.to_string(),
            _ => format!("{rate}.consumer-{number}"),
        };
        Self {
            consumers: (1..=consumers)
                .map(|number| ConsumerPaths::new(directory, &name(number)))
                .collect(),
            whole: ConsumerPaths::new(directory, &rate.to_string()),
            intervals: directory.join(format!("{rate}.intervals.csv")),
            json: directory.join(format!("{rate}.json")),
        }
    }

    /// Writes the files that the consumers haven't.
    pub(super) fn write(
        &self,
        info: &RunInfo,
        step: &StepReport,
        timeline: &WholeTimeline,
    ) -> io::Result<()> {
        let write = |target: &Path, bytes: &[u8]| {
            let mut file = PartialFile::create(target)?;
            file.write_all(bytes).and_then(|()| file.flush())
        };
        write(
            &self.intervals,
            &output::intervals_csv(info.run.percentiles(), &timeline.rows),
        )?;
        if self.consumers.len() > 1 {
            self.add_up(&timeline.cumulative)?;
        }
        write(&self.json, &output::rate_json(info, step))
    }

    /// Writes the files of the rate from the files of several consumers: the sum of their interval
    /// logs, and the rate's `cumulative` percentiles.
    fn add_up(&self, cumulative: &[PercentileRow]) -> io::Result<()> {
        let mut rows = RateCsv::new(PartialFile::create(&self.whole.rows)?)?;
        cumulative.iter().try_for_each(|row| rows.row(row))?;
        rows.into_inner()?.flush()?;
        let open =
            |consumer: &ConsumerPaths| File::open(partial_name(&consumer.hlog)).map(BufReader::new);
        let run = self
            .consumers
            .first()
            .map(|first| output::run_line(open(first)?))
            .transpose()?
            .flatten();
        let logs = self.consumers.iter().map(open).collect::<io::Result<_>>()?;
        Hlog::new(PartialFile::create(&self.whole.hlog)?)?
            .add_up(run.as_deref(), logs)?
            .flush()
    }

    /// Gives the files their final names. The JSON file comes last, since readers take a rate for
    /// finished once it is there.
    pub(super) fn promote(&self) -> io::Result<()> {
        let received = self
            .consumers
            .iter()
            .chain([&self.whole])
            .flat_map(ConsumerPaths::all);
        received
            .chain([&self.intervals, &self.json])
            .try_for_each(|file| output::promote(file))
    }
}
