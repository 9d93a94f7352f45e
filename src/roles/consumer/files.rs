//! Where a consumer's figures go.

use std::io::{self, Write};
use std::marker::PhantomData;
use std::path::PathBuf;

use crate::measure::{PercentileRow, Sample};
use crate::model::events::Event;
use crate::model::result::FORMAT_VERSION;
use crate::model::settings::ConsumerSettings;
use crate::output::{Hlog, HlogRun, PartialFile, RateCsv, prepare_file};
use crate::transport::Delivery;

/// Takes what a consumer measures. An error ends the run. Times are in Unix microseconds.
pub(crate) trait Sink {
    type Batch: Delivery;

    fn report(&mut self, event: Event);

    /// `bytes` is 0 for the user's own messages.
    fn first_message(&mut self, bytes: usize, store_server: Option<String>) -> io::Result<()>;

    fn row(&mut self, row: &PercentileRow) -> io::Result<()>;

    fn message(&mut self, due_us: i64, received_us: i64) -> io::Result<()>;

    /// The batch is acknowledged next, so what is written about it must survive a crash once this
    /// returns.
    fn delivered(&mut self, batch: &Self::Batch, received_us: i64) -> io::Result<()>;

    /// Takes an interval of the timeline that has ended, without the warm-up.
    fn interval(&mut self, start_us: i64, length_us: i64, sample: &Sample) -> io::Result<()>;
}

/// The outputs of a consumer: result files and events.
pub(crate) struct Files<Batch> {
    rows: Option<RateCsv<PartialFile>>,
    raw: Option<PartialFile>,
    /// When each measured message of this batch was received, if [`Sink::delivered`] writes the raw
    /// rows.
    journal_us: Option<Vec<i64>>,
    hlog: Option<Hlog<PartialFile>>,
    /// The description of the run in the interval log, without the fields that are only known from
    /// the first message.
    run: HlogRun,
    report: Box<dyn FnMut(Event) + Send>,
    batch: PhantomData<Batch>,
}

impl<Batch: Delivery> Files<Batch> {
    pub(crate) fn create(
        settings: &ConsumerSettings,
        report: impl FnMut(Event) + Send + 'static,
    ) -> io::Result<Self> {
        let output = &settings.output;
        let create = |path: &PathBuf| {
            prepare_file(path)?;
            PartialFile::create(path)
        };
        let mut raw = output
            .files
            .raw_output_path
            .as_ref()
            .map(create)
            .transpose()?;
        let journal = Batch::JOURNAL_COLUMNS.filter(|_| settings.has_subscription());
        if let Some(raw) = &mut raw {
            writeln!(raw, "due_us,received_us{}", journal.unwrap_or_default())?;
        }
        Ok(Self {
            rows: output
                .files
                .output_path
                .as_ref()
                .map(|path| RateCsv::new(create(path)?))
                .transpose()?,
            raw,
            journal_us: journal.map(|_| Vec::new()),
            hlog: output
                .files
                .hlog_output_path
                .as_ref()
                .map(|path| Hlog::new(create(path)?))
                .transpose()?,
            run: HlogRun {
                format_version: FORMAT_VERSION,
                store_server: None,
                message_bytes: 0,
                commit: output.commit.clone(),
                poll: output.poll.clone(),
                poll_interval_ms: settings.receiver.poll.interval().as_secs_f64() * 1e3,
                consumers: 1,
                has_bursts: output.has_bursts,
            },
            report: Box::new(report),
            batch: PhantomData,
        })
    }

    /// Gives the files their final names if `is_whole`. Otherwise they stay marked as partial, with
    /// what they contain.
    pub(super) fn end(&mut self, is_whole: bool) -> io::Result<()> {
        let rows = self.rows.take().map(RateCsv::into_inner).transpose()?;
        for mut file in [
            rows,
            self.raw.take(),
            self.hlog.take().map(Hlog::into_inner),
        ]
        .into_iter()
        .flatten()
        {
            if is_whole {
                file.finish()?
            } else {
                file.flush()?
            }
        }
        Ok(())
    }
}

impl<Batch: Delivery> Sink for Files<Batch> {
    type Batch = Batch;

    fn report(&mut self, event: Event) {
        (self.report)(event);
    }

    fn first_message(&mut self, bytes: usize, store_server: Option<String>) -> io::Result<()> {
        let run = HlogRun {
            store_server,
            message_bytes: bytes,
            ..self.run.clone()
        };
        self.hlog.as_mut().map_or(Ok(()), |hlog| hlog.run(&run))
    }

    fn row(&mut self, row: &PercentileRow) -> io::Result<()> {
        self.rows.as_mut().map_or(Ok(()), |rows| rows.row(row))
    }

    fn message(&mut self, due_us: i64, received_us: i64) -> io::Result<()> {
        match (&mut self.raw, &mut self.journal_us) {
            (Some(_), Some(measured_us)) => measured_us.push(received_us),
            (Some(raw), None) => writeln!(raw, "{due_us},{received_us}")?,
            (None, _) => {}
        }
        Ok(())
    }

    fn delivered(&mut self, batch: &Batch, received_us: i64) -> io::Result<()> {
        let (Some(raw), Some(measured_us)) = (&mut self.raw, &mut self.journal_us) else {
            return Ok(());
        };
        batch.write_journal(measured_us.drain(..), received_us, raw)
    }

    fn interval(&mut self, start_us: i64, length_us: i64, sample: &Sample) -> io::Result<()> {
        self.hlog
            .as_mut()
            .map_or(Ok(()), |hlog| hlog.interval(start_us, length_us, sample))
    }
}
