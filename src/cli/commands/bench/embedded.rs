//! The embedded store of a bench: its server, and the options that only go with it.

use super::SetupArgs;
use crate::base::exit::Failure;
use crate::base::units::{Rate, Seconds, grouped};
use crate::cli::parsing::entry::OptionOrigin;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::storage::BackendArg;
use s3mq_queue::storage;
use s3mq_server::{Faults, Model, Server};

/// The bucket of the embedded store.
const BUCKET: &str = "s3mq";

/// What the Parquet file of a batch adds to each message, measured at 17-byte messages.
const OVERHEAD_BYTES: u64 = 5;

/// The size of a preloaded version: its data file, its log entry, and its part of the checkpoints.
const VERSION_BYTES: u64 = 4096;

/// The latency model and the faults of the embedded store.
#[derive(Default)]
pub(super) struct InjectedBehavior {
    pub(super) model: Option<Model>,
    pub(super) faults: Option<Faults>,
}

impl SetupArgs {
    /// Chooses the embedded store if `--store-model` is a flag and no option names another store.
    /// Like any flag, it then overrides variables such as `MINIO_S3_ENDPOINT`. The figures can't be
    /// taken for those of that store, because every answer calls them a simulation.
    pub(super) fn prefer_model_to_store_variables(&mut self, given: &GivenOptions) {
        let storage = &mut self.storage;
        let names_store = storage.s3_backend.is_some()
            || storage.endpoint.is_some()
            || storage.bucket.is_some()
            || self.fleet.run.is_some();
        if names_store || !self.model.is_given() {
            return;
        }
        if given.origin("store-model") == OptionOrigin::Flag {
            storage.s3_backend = Some(BackendArg::Embedded);
        }
    }

    /// Reads the latency model and the faults. Refuses flags of the embedded store if another store
    /// is used.
    pub(super) fn injected(&self) -> Result<InjectedBehavior, Failure> {
        if self.storage.backend() != BackendArg::Embedded {
            self.refuse_embedded_options()?;
            return Ok(InjectedBehavior {
                model: None,
                faults: None,
            });
        }
        Ok(InjectedBehavior {
            model: self.model.model()?,
            faults: self.faults.faults()?,
        })
    }

    /// Fails if an option is given that only the embedded store has.
    fn refuse_embedded_options(&self) -> Result<(), Failure> {
        const PROBLEM: &str = "goes with --s3-backend embedded";
        if self.data_dir.is_some() {
            return Err(Failure::usage(format!("--data-dir {PROBLEM}")));
        }
        if self.model.model()?.is_some() {
            return Err(Failure::usage(format!("--store-model {PROBLEM}")));
        }
        if self.faults.faults()?.is_some() {
            return Err(Failure::usage(format!(
                "--faults {PROBLEM}; `s3mq serve --proxy` injects faults in front of another store"
            )));
        }
        Ok(())
    }

    /// Starts the server.
    pub(super) async fn embedded_server(
        &self,
        injected: InjectedBehavior,
    ) -> Result<Server, Failure> {
        let InjectedBehavior { model, faults } = injected;
        let data_dir = self.data_dir.clone();
        let config = s3mq_server::Config {
            data_dir,
            model,
            faults,
            ..s3mq_server::Config::in_memory(BUCKET)
        };
        Ok(Server::start(config).await?)
    }

    /// The highest rate at which the embedded store can hold the messages of a run of this length
    /// in memory; `None` if the messages aren't kept in memory.
    pub(crate) fn max_rate_in_memory(&self, time: Seconds) -> Option<Rate> {
        if !self.is_embedded() || self.data_dir.is_some() {
            return None;
        }
        let memory = s3mq_limits::memory_bytes()?;
        let messages = memory / 2 / (self.message.bytes() as u64 + OVERHEAD_BYTES);
        Rate::try_from((messages as f64 / time.as_f64()).floor()).ok()
    }

    /// How long a run at `rate` may last: `max`, or less if the embedded store can't hold that many
    /// messages in memory.
    pub(crate) fn longest_run(&self, rate: Rate, max: Seconds) -> Seconds {
        match self.max_rate_in_memory(max) {
            Some(max_rate) if max_rate < rate => {
                let seconds = max.as_f64() * max_rate.per_second() / rate.per_second();
                Seconds::try_from(seconds.floor()).unwrap_or(max)
            }
            _ => max,
        }
    }

    /// Refuses a bench that would fill the memory: it would measure swapping, or be killed.
    pub(super) fn refuse_too_much_memory(&self, rates: &[Rate]) -> Result<(), Failure> {
        if self.data_dir.is_some() {
            return Ok(());
        }
        let Some(memory) = s3mq_limits::memory_bytes() else {
            return Ok(());
        };
        let needed = self.peak_stored_bytes(rates);
        if needed <= memory / 2 {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "the embedded store would hold {} MB, more than half of the {} MB of memory that it \
             may have; give --data-dir to keep it on disk, or a shorter --duration",
            grouped(needed >> 20),
            grouped(memory >> 20)
        )))
    }

    /// Estimates the most that the store holds at one time during a sweep of `rates`.
    fn peak_stored_bytes(&self, rates: &[Rate]) -> u64 {
        let messages_by_rate = rates
            .iter()
            .map(|rate| rate.messages_in(self.run.length.seconds()));
        let messages = if self.output.keep_data {
            messages_by_rate.fold(0, u64::saturating_add)
        } else {
            messages_by_rate.max().unwrap_or(0)
        };
        let message_bytes = messages.saturating_mul(self.message.bytes() as u64 + OVERHEAD_BYTES);

        let kept_rates = if self.output.keep_data {
            rates.len() as u64
        } else {
            1
        };
        let preloaded_bytes = self
            .run
            .preload_versions
            .saturating_mul(kept_rates * VERSION_BYTES);

        message_bytes.saturating_add(preloaded_bytes)
    }

    /// The storage configuration for the embedded server, with the timeouts that were given.
    pub(super) fn embedded_store(&self, server: &Server) -> Result<storage::Config, Failure> {
        let keys = server.credentials();
        let store = storage::Config::of_server(
            &server.endpoint(),
            BUCKET,
            &keys.access_key,
            &keys.secret_key,
        )?;

        let deadlines = &self.storage.deadlines;
        let mut store = store.with_timeouts(
            deadlines.request_timeout_seconds.as_duration(),
            deadlines.retry_timeout_seconds.as_duration(),
            deadlines.stall_timeout_seconds.as_duration(),
        );
        if let Some(region) = &self.storage.region {
            store.region = region.clone();
        }
        Ok(store)
    }
}
