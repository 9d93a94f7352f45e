//! Fills a table with versions before it is measured, so that it behaves like an old table.

use std::num::NonZeroU16;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use tokio_util::sync::CancellationToken;

use crate::base::exit::{Exit, Failure, interrupted};
use crate::console::terminal::Progress;
use crate::results::events::{Event, progress_ticks};
use crate::spec::TableSpec;
use crate::spec::role::Role;
use s3mq_clock::{Anchor, monotonic_ns};
use s3mq_queue::Queue;
use s3mq_queue::measure::{OptionalColumn, PreloadOptions};

/// Returns the message for the next commit: the current time in Unix seconds. Returns `None` once
/// `stop` is cancelled, which ends the preload.
fn next_message(anchor: &Anchor, stop: &CancellationToken) -> Option<Vec<u8>> {
    if stop.is_cancelled() {
        return None;
    }
    let unix_seconds = anchor.now_us() as f64 / 1e6;
    Some(format!("{unix_seconds:.6}").into_bytes())
}

pub(crate) struct Preload {
    pub(crate) options: PreloadOptions,
}

impl Preload {
    /// Sets up a preload with the same columns and commit settings as the bench's producers.
    pub(crate) fn new(role: &Role, table: &TableSpec) -> Self {
        let spec = &role.spec;
        let mut columns = Vec::new();
        if spec.has_keys() {
            columns.push(OptionalColumn::Key);
        }
        columns.extend(role.payload_file().column());
        let producers = NonZeroU16::new(spec.topic.producers).unwrap_or(NonZeroU16::MIN);
        Self {
            options: PreloadOptions {
                versions: table.preload_versions,
                producers,
                group_commit: spec.expects_group_commit(),
                checkpoint_interval: table.checkpoint_interval(),
                columns,
                append_to_existing: false,
                anchor: role.anchor.clone(),
            },
        }
    }

    pub(crate) async fn run(
        self,
        queue: Queue,
        stop: CancellationToken,
        quiet: bool,
    ) -> Result<Exit, Failure> {
        let Self { options } = self;
        let mut progress = Progress::new("preload", Some(options.versions), "versions", quiet);
        let started_ns = monotonic_ns();
        let anchor = options.anchor.clone();
        progress.report(&Event::Ready);

        let added = AtomicU64::new(0);
        let mut tick = progress_ticks();
        let preloading = queue.preload(
            options,
            || next_message(&anchor, &stop),
            |versions| added.store(versions, Relaxed),
        );
        let mut preloading = pin!(preloading);
        let preloaded = loop {
            tokio::select! {
                biased;
                preloaded = &mut preloading => break preloaded?,
                _ = tick.tick() => {
                    let unanswered = queue.store().availability().unanswered();
                    progress.report(&Event::progress(added.load(Relaxed), unanswered));
                }
            }
        };

        if stop.is_cancelled() {
            // The preload stopped cleanly, but wrote fewer versions than were asked for.
            return Err(interrupted());
        }
        progress.report(&Event::Preloaded {
            last_version: preloaded.last_version,
            checkpoints: preloaded.checkpoints,
            seconds: (monotonic_ns() - started_ns) as f64 / 1e9,
        });
        Ok(Exit::Ok)
    }
}
