//! Writes a consumer's measurements to result files, and reports its events.

use std::io::{self, Write};
use std::marker::PhantomData;
use std::path::Path;

use crate::base::measure::{PercentileRow, Sample};
use crate::results::events::Event;
use crate::results::files::{Hlog, HlogRun, PartialFile, RateCsv, prepare_file};
use crate::results::result::FORMAT_VERSION;
use crate::spec::settings::ConsumerSettings;
use crate::spec::workload::Arrival;
use crate::transport::Delivery;

/// The outputs of a consumer: result files and events. An error in writing them ends the run. Times
/// are in Unix microseconds.
pub(crate) struct Files<Batch> {
    rows: Option<RateCsv<PartialFile>>,
    raw: Option<PartialFile>,
    /// The receive times of the current batch's measured messages, buffered until
    /// [`Self::delivered`] writes them to `raw`. `None` if each row is written at once instead.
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
        let spec = &settings.spec;
        let table = spec.stored_table();
        let journal_columns = if settings.subscription.is_some() {
            Batch::JOURNAL_COLUMNS
        } else {
            None
        };

        let mut raw = None;
        if let Some(path) = &settings.files.raw_output_path {
            let mut file = create_file(path)?;
            let more_columns = journal_columns.unwrap_or_default();
            writeln!(file, "due_us,received_us{more_columns}")?;
            raw = Some(file);
        }
        let rows = match &settings.files.output_path {
            Some(path) => Some(RateCsv::new(create_file(path)?)?),
            None => None,
        };
        let hlog = match &settings.files.hlog_output_path {
            Some(path) => Some(Hlog::new(create_file(path)?)?),
            None => None,
        };

        Ok(Self {
            rows,
            raw,
            journal_us: journal_columns.is_some().then(Vec::new),
            hlog,
            run: HlogRun {
                format_version: FORMAT_VERSION,
                store_server: None,
                client: spec.client(),
                message_bytes: 0,
                commit_interval: table.commit_interval,
                poll: table.poll,
                poll_interval_ms: table.polling().interval().as_secs_f64() * 1e3,
                consumers: 1,
                has_bursts: spec.topic.arrival == Arrival::Burst,
            },
            report: Box::new(report),
            batch: PhantomData,
        })
    }

    /// Closes the files, and gives them their final names.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        for file in self.take_files()? {
            file.finish()?;
        }
        Ok(())
    }

    /// Flushes and closes the files, and leaves the suffix `.partial` on their names.
    pub(super) fn close_as_partial(&mut self) -> io::Result<()> {
        for mut file in self.take_files()? {
            file.flush()?;
        }
        Ok(())
    }

    /// Takes the open files out of their writers.
    fn take_files(&mut self) -> io::Result<Vec<PartialFile>> {
        let rows = self.rows.take().map(RateCsv::into_inner).transpose()?;
        let raw = self.raw.take();
        let hlog = self.hlog.take().map(Hlog::into_inner);
        Ok([rows, raw, hlog].into_iter().flatten().collect())
    }

    pub(super) fn report(&mut self, event: Event) {
        (self.report)(event);
    }

    /// Called when the first message arrives, with facts that aren't known earlier. `bytes` is the
    /// size of a generated message, or 0 for the user's own messages.
    pub(super) fn first_message(
        &mut self,
        bytes: usize,
        store_server: Option<String>,
    ) -> io::Result<()> {
        let run = HlogRun {
            store_server,
            message_bytes: bytes,
            ..self.run.clone()
        };
        if let Some(hlog) = &mut self.hlog {
            hlog.write_run_comment(&run)?;
        }
        Ok(())
    }

    pub(super) fn write_row(&mut self, row: &PercentileRow) -> io::Result<()> {
        if let Some(rows) = &mut self.rows {
            rows.write_row(row)?;
        }
        Ok(())
    }

    pub(super) fn write_message(&mut self, due_us: i64, received_us: i64) -> io::Result<()> {
        match (&mut self.raw, &mut self.journal_us) {
            (Some(_), Some(measured_us)) => measured_us.push(received_us),
            (Some(raw), None) => writeln!(raw, "{due_us},{received_us}")?,
            (None, _) => {}
        }
        Ok(())
    }

    /// Called after a batch's messages have been counted. The batch is acknowledged when this call
    /// returns, so by then anything written about it must be able to survive a crash.
    pub(super) fn delivered(&mut self, batch: &Batch, received_us: i64) -> io::Result<()> {
        if let Some(raw) = &mut self.raw
            && let Some(measured_us) = &mut self.journal_us
        {
            batch.write_journal(measured_us.drain(..), received_us, raw)?;
        }
        Ok(())
    }

    /// Writes an interval of the timeline that has ended. `sample` excludes the warm-up.
    pub(super) fn write_interval(
        &mut self,
        start_us: i64,
        length_us: i64,
        sample: &Sample,
    ) -> io::Result<()> {
        if let Some(hlog) = &mut self.hlog {
            hlog.write_interval(start_us, length_us, sample)?;
        }
        Ok(())
    }
}

fn create_file(path: &Path) -> io::Result<PartialFile> {
    prepare_file(path)?;
    PartialFile::create(path)
}
