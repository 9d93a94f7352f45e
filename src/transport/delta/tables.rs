//! The tables of a bench. Each rate has its table in a directory below the bench's prefix.

use std::time::Duration;

use async_trait::async_trait;
use chrono::{DateTime, SecondsFormat};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::base::exit::Failure;
use crate::base::units::Rate;
use crate::console::advice::{on_same_store, quoted};
use crate::results::result::FaultCount;
use crate::spec::RunSpec;
use crate::transport::Transport;
use s3mq_queue::admin::{Foreign, Lease};
use s3mq_queue::storage::{Prefix, Store};
use s3mq_queue::{Error, ErrorKind, Queue};
use s3mq_server::Server;

/// The time budget for cleanup: releasing the prefix's lock and, if the bench ends early, emptying
/// its tables.
const TIDY_GRACE: Duration = Duration::from_secs(2);
/// Before a bench empties a table that it has used, it searches the log for real (non-test)
/// messages. This is the timeout of that search.
const LOG_SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Tables {
    store: Store,
    prefix: Prefix,
    /// The embedded store, if the bench uses it.
    server: Option<Server>,
    /// The lock that stops other benches from using the same prefix.
    lock: Mutex<Option<Lease>>,
    /// The remaining time budget for cleanup, which starts at [`TIDY_GRACE`].
    grace: Mutex<Duration>,
}

impl Tables {
    /// The caller must have run the preflight checks of `store`.
    pub(crate) fn new(store: Store, prefix: Prefix, server: Option<Server>) -> Self {
        Self {
            store,
            prefix,
            server,
            lock: Mutex::default(),
            grace: Mutex::new(TIDY_GRACE),
        }
    }

    /// The table of a rate, and its dead-letter table if there may be one.
    fn all_tables(&self, spec: &RunSpec, rate: Rate) -> Result<Vec<Queue>, Error> {
        all_directories(spec, rate)
            .iter()
            .map(|directory| Queue::at(&self.store, self.prefix.child(directory)))
            .collect()
    }
}

/// The directories of [`Tables::all_tables`], relative to the prefix.
fn all_directories(spec: &RunSpec, rate: Rate) -> Vec<String> {
    let mut directories = vec![rate.to_string()];
    if spec
        .subscribed()
        .iter()
        .any(|one| one.max_redeliveries.is_some())
    {
        directories.push(format!("{rate}-dead-letter"));
    }
    directories
}

#[async_trait]
impl Transport for Tables {
    async fn check(&self, spec: &RunSpec, rates: &[Rate]) -> Result<(), Failure> {
        // Check for other programs' objects before locking, because the lock would leave an object
        // among them.
        let root = Queue::at(&self.store, self.prefix.clone())?;
        let directories: Vec<_> = rates
            .iter()
            .flat_map(|&rate| all_directories(spec, rate))
            .collect();
        if root.refuse_foreign(&directories).await.is_err() {
            // Another bench may have deleted its table between the listing and the look at the
            // table's log. The listed objects then seem foreign, but are gone now.
            root.refuse_foreign(&directories).await?;
        }

        let mut lock = self.lock.lock().await;
        if lock.is_none() {
            // The directories of all rates lie in the same folders, so one of them is checked.
            if let Some(rate) = rates.first() {
                let directory = Queue::at(&self.store, self.prefix.child(&rate.to_string()))?;
                directory.refuse_inside_table().await?;
            }
            let now = DateTime::from_timestamp_micros(s3mq_clock::wall_us()).unwrap_or_default();
            let holder = format!(
                "process {} since {}",
                std::process::id(),
                now.to_rfc3339_opts(SecondsFormat::Secs, true)
            );
            *lock = Some(root.lock_prefix(&holder).await?);
        }

        // The tables of all rates are checked now, so that a long sweep doesn't fail half-way. Each
        // rate checks its own tables again.
        let nested = true;
        let (tables, _foreign) = root.find_owned(nested).await?;
        for (table, _objects) in tables {
            let would_be_emptied = directories
                .iter()
                .any(|directory| table.url() == format!("{}/{directory}", root.url()));
            if would_be_emptied {
                refuse_real_queue(&table).await?;
            }
        }
        Ok(())
    }

    async fn superseded(&self) -> Failure {
        let Some(lock) = &*self.lock.lock().await else {
            return std::future::pending().await;
        };
        let holder = lock.superseded().await;
        let prefix = &self.prefix;
        Failure::runtime(format!(
            "another bench has taken {prefix} over meanwhile ({holder}); run this one again"
        ))
    }

    async fn prepare(&self, spec: &RunSpec, rate: Rate) -> Result<String, Failure> {
        for table in self.all_tables(spec, rate)? {
            refuse_real_queue(&table).await?;
            if let Some(foreign) = table.empty_directory().await? {
                return Err(Error::foreign_objects(table.url(), foreign).into());
            }
        }
        Ok(self.prefix.child(&rate.to_string()).to_string())
    }

    async fn clean_up(&self, spec: &RunSpec, rate: Rate) -> Result<(), Failure> {
        let tables = self.all_tables(spec, rate)?;
        for (index, table) in tables.iter().enumerate() {
            match empty_own_table(table, LOG_SEARCH_TIMEOUT).await {
                Ok(None) => {}
                Ok(Some(left)) => tracing::warn!("{} was emptied, except for {left}", table.url()),
                Err(error) => {
                    for table in &tables[index..] {
                        tracing::warn!("{}", table.what_is_left().await);
                    }
                    return Err(error.into());
                }
            }
        }
        Ok(())
    }

    async fn abandon(&self, spec: &RunSpec, rate: Rate) {
        let mut grace = self.grace.lock().await;
        for table in self.all_tables(spec, rate).unwrap_or_default() {
            tidy(&table, &mut grace).await;
        }
    }

    async fn release(self: Box<Self>) {
        let grace = self.grace.into_inner();
        if let Some(lock) = self.lock.into_inner()
            && !grace.is_zero()
        {
            let _ = tokio::time::timeout(grace, lock.release()).await;
        }
        if let Some(server) = self.server {
            server.shutdown().await;
        }
    }

    fn faults(&self) -> Vec<FaultCount> {
        match &self.server {
            Some(server) => fault_counts(server.fault_counts()),
            None => Vec::new(),
        }
    }
}

/// Fails unless `table` holds only test messages.
async fn refuse_real_queue(table: &Queue) -> Result<(), Failure> {
    if table.has_only_test_messages().await? {
        return Ok(());
    }
    let url = table.url();
    Err(Failure::usage(format!(
        "the bench would empty {url}, which may be a real queue; give another --prefix, or, if \
         nobody needs that table, run `{}`",
        clean_command(&url)
    )))
}

/// The command that deletes the table at `url`.
fn clean_command(url: &str) -> String {
    on_same_store(&format!("s3mq clean --lake-path {}", quoted(url)), &[])
}

/// Empties a table that this bench created, unless its log shows that real messages were sent to it
/// too. `patience` limits how long the log is searched.
async fn empty_own_table(table: &Queue, patience: Duration) -> Result<Option<Foreign>, Error> {
    let has_real_producer = tokio::time::timeout(patience, table.has_real_producer()).await;
    if let Ok(Ok(true)) = has_real_producer {
        tracing::warn!(
            "{} is not emptied: another program has sent messages to it during the bench",
            table.url()
        );
        return Ok(None);
    }
    table.empty_directory().await
}

/// Empties a table after a failed run, within the time budget `grace`, and deducts the time spent.
/// The next run at the same rate removes any remaining objects.
async fn tidy(table: &Queue, grace: &mut Duration) {
    let started = Instant::now();
    let emptied = tokio::time::timeout(*grace, empty_own_table(table, *grace / 4)).await;
    *grace = grace.saturating_sub(started.elapsed());

    let url = table.url();
    match emptied {
        Ok(Ok(None)) => {}
        Ok(Ok(Some(foreign))) => tracing::warn!("{url} was emptied, except for {foreign}"),
        Ok(Err(error)) if error.kind() == ErrorKind::Credentials => {
            tracing::warn!(
                "objects are left below {url}: they can't be deleted with these credentials"
            );
            // Skip the remaining cleanup, since these credentials can't release the lock either.
            *grace = Duration::ZERO;
        }
        Ok(Err(error)) => tracing::warn!("objects are left below {url}: {error}"),
        Err(_) => {
            tracing::warn!(
                "objects are left below {url}: the store took longer than {} s; \
                 `{}` removes them",
                TIDY_GRACE.as_secs(),
                clean_command(&url)
            );
        }
    }
}

/// The counts of all fault rules so far, in the format of the result files.
pub(crate) fn fault_counts(counts: Vec<s3mq_server::FaultCount>) -> Vec<FaultCount> {
    counts
        .into_iter()
        .map(|count| FaultCount {
            position: count.position,
            rule: count.rule,
            matcher: count.matcher,
            action: count.action.to_owned(),
            matched: count.matched,
            fired: count.fired,
        })
        .collect()
}
