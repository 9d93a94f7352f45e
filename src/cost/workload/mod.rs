//! The settings that a cost depends on.

pub(super) mod messages;
pub(super) mod writes;

use std::time::Duration;

use s3mq_queue::SubscriptionType;

use self::messages::Messages;
use crate::base::units::{Rate, Seconds};
use crate::cost::Tariff;
use crate::results::cost::Load;
use crate::results::result::StepReport;
use crate::spec::client::Client;
use crate::spec::info::RunInfo;
use crate::spec::options::{CommitInterval, PollPolicy, Subscribed};
use crate::spec::workload::{
    Arrival, KeyProfile, MAX_BATCH_BYTES, MAX_BATCH_MESSAGES, PartitionBy, RowsInfo,
};
use crate::spec::{GroupCommit, TableSpec};

/// The mean number of messages per commit interval at which a producer counts as steadily busy.
/// With Poisson arrivals, less than 1 % of its intervals are then empty.
const STEADY_MESSAGES: f64 = 5.0;

/// A subscription's settings and its number of consumers.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    pub(crate) settings: Subscribed,
    consumers_per_table: u16,
}

/// The inputs of the cost model: the producers, consumers and tables, their options, and the
/// store's prices.
#[derive(Clone, Debug)]
pub(crate) struct Deployment {
    pub(crate) client: Client,
    pub(crate) messages: Messages,
    pub(crate) arrival: Arrival,
    /// The keys by which messages are partitioned; `None` if the producers take turns.
    pub(super) partition_keys: Option<KeyProfile>,
    /// The fraction of all messages that each producer sends.
    pub(super) shares: Vec<f64>,
    pub(crate) messages_per_full_file: f64,
    pub(crate) rows: Option<RowsInfo>,
    /// How many records the payload file has.
    pub(crate) records: Option<usize>,
    /// The number of producers on all tables together.
    pub(crate) producers: u16,
    /// More than 1 only for a stored result, whose costs a report may calculate again.
    pub(super) tables: u16,
    pub(crate) group_commit: GroupCommit,
    pub(crate) commit_seconds: f64,
    /// Whether the commit interval is `auto`, so that the store's latency determines it.
    pub(crate) has_auto_interval: bool,
    /// The subscription of each group. All groups have the same settings.
    pub(crate) subscription: Option<Subscription>,
    /// The time between two polls of an idle consumer.
    pub(crate) idle_pause: Duration,
    pub(crate) polls_at_fixed_times: bool,
    pub(crate) checkpoint_interval: u64,
    /// Whether producers make extra checkpoints if the tables have retention.
    pub(crate) makes_extra_checkpoints: bool,
    pub(crate) retention: Option<Seconds>,
    /// The time between two rounds of `s3mq maintain`; `None` if the producers run the rounds.
    pub(crate) round_interval: Option<Seconds>,
    pub(crate) average_rate: Option<Rate>,
    pub(crate) tariff: Tariff,
    /// The size of the data files with zstd, as a fraction of their current size; `None` if it is
    /// unknown, or if the files are already compressed.
    pub(crate) zstd_share: Option<f64>,
}

impl Deployment {
    /// The deployment of a run; `None` for a run on Kafka.
    pub(crate) fn of_run(info: &RunInfo) -> Option<Self> {
        Some(Self::new(info, info.spec.table()?))
    }

    pub(crate) fn new(info: &RunInfo, table: &TableSpec) -> Self {
        let spec = &info.spec;
        let messages_that_fit = (MAX_BATCH_BYTES as f64 / info.mean_bytes_in_batch()).floor();
        let subscribed = spec.subscribed().pop();
        let subscription = subscribed.map(|subscribed| Subscription {
            settings: subscribed,
            consumers_per_table: spec.topic.consumers,
        });
        let messages = Messages::new(info);
        let partition_keys = match spec.topic.partition_by {
            PartitionBy::Key => info.key_profile(),
            PartitionBy::RoundRobin => None,
        };

        Self {
            client: table.client(),
            arrival: spec.topic.arrival,
            shares: producer_shares(partition_keys.as_ref(), spec.topic.producers),
            partition_keys,
            messages_per_full_file: messages_that_fit.clamp(1.0, MAX_BATCH_MESSAGES as f64),
            rows: spec.rows().cloned(),
            records: spec.topic.payload_file.as_ref().map(|file| file.records),
            producers: spec.topic.producers,
            tables: spec.topic.tables,
            group_commit: spec.group_commit(),
            commit_seconds: table.commit_interval.as_duration().as_secs_f64(),
            has_auto_interval: table.commit_interval == CommitInterval::Auto,
            subscription,
            idle_pause: table.polling().longest_pause(),
            polls_at_fixed_times: table.poll == PollPolicy::Fixed,
            checkpoint_interval: table.checkpoint_interval(),
            makes_extra_checkpoints: table.given_checkpoint_interval.is_none(),
            retention: spec.topic.features.retention,
            round_interval: None,
            average_rate: info.spec.topic.average_rate,
            tariff: Tariff::new(info),
            zstd_share: if messages.is_compressed() {
                None
            } else {
                info.compression.zstd_share
            },
            messages,
        }
    }

    pub(crate) fn set_producers(&mut self, producers: u16) {
        self.producers = producers;
        self.shares = producer_shares(self.partition_keys.as_ref(), producers);
    }

    /// Whether messages are assigned to producers round-robin, and not by their keys.
    pub(crate) fn takes_turns(&self) -> bool {
        self.partition_keys.is_none()
    }

    pub(crate) fn shares_tables(&self) -> bool {
        self.producers > self.tables
    }

    /// Returns a copy in which a commit interval of `auto` is replaced by the mean interval that
    /// `step` measured.
    pub(crate) fn paced_like(&self, step: &StepReport) -> Self {
        let mut paced = self.clone();
        if self.has_auto_interval {
            let seconds = step.producer.sending_seconds.max(1e-3);
            let files = step.producer.files.max(1) as f64;
            paced.commit_seconds = seconds * f64::from(self.producers) / files;
        }
        paced
    }

    /// How long messages are kept; `None` if they are kept forever.
    pub(crate) fn retention_seconds(&self) -> Option<f64> {
        self.retention.map(Seconds::as_f64)
    }

    /// The message rate for which storage and cost are calculated: the average rate if one is set,
    /// capped at the peak `rate`.
    pub(crate) fn billed_rate(&self, rate: Rate) -> Rate {
        self.average_rate.map_or(rate, |average| average.min(rate))
    }

    /// The bytes that a data file's column statistics add to its log entry, and to each checkpoint.
    pub(crate) fn statistics_bytes(&self) -> f64 {
        self.rows
            .as_ref()
            .map_or(0.0, |rows| rows.statistics_bytes as f64)
    }

    /// How many other producers each producer shares its table with.
    pub(crate) fn other_producers(&self) -> f64 {
        f64::from(self.producers / self.tables - 1)
    }

    /// Whether group commit is worth trying. Several producers must share a table, and each must
    /// have a file in nearly every interval, even at the average rate. Otherwise a producer often
    /// waits in vain for another producer to commit its file.
    pub(crate) fn suits_group_commit(&self, rate: Rate) -> bool {
        let messages = self.messages_per_producer(self.billed_rate(rate), self.commit_seconds);
        let has_gaps = self.arrival == Arrival::Burst && self.commit_seconds < 1.0;
        self.shares_tables() && messages >= STEADY_MESSAGES && !has_gaps
    }

    /// How many messages each producer gets within `seconds`.
    fn messages_per_producer(&self, rate: Rate, seconds: f64) -> f64 {
        rate.per_second() * seconds / f64::from(self.producers)
    }

    /// How many consumers follow the log of one table. A standby doesn't follow it.
    pub(crate) fn followers(&self) -> f64 {
        let groups = f64::from(self.messages.groups);
        if let Some(subscription) = &self.subscription
            && subscription.settings.subscription_type.has_members()
        {
            return groups * f64::from(subscription.consumers_per_table);
        }
        groups
    }

    /// The number of consumers that follow a log, summed over all tables.
    pub(crate) fn all_followers(&self) -> f64 {
        self.followers() * f64::from(self.tables)
    }

    /// How often each data file is fetched. Each member of a `key_shared` subscription fetches
    /// every file, because any file may have its keys.
    pub(crate) fn fetches_per_file(&self) -> f64 {
        if let Some(subscription) = &self.subscription
            && subscription.settings.subscription_type == SubscriptionType::KeyShared
        {
            return self.followers();
        }
        f64::from(self.messages.groups)
    }

    /// The GETs a second with which all consumers together poll idle tables.
    pub(crate) fn idle_polls(&self) -> f64 {
        self.all_followers() / self.idle_pause.as_secs_f64()
    }

    /// The mean requests a second that read and save the state of all subscriptions, at this many
    /// `messages` a second.
    pub(crate) fn subscription_load(&self, messages: f64) -> Load {
        const SAMPLES: u32 = 50;
        let mean_gap_seconds = f64::from(self.tables) / messages;
        let mut sum = Load::default();
        for sample in 0..SAMPLES {
            // These are evenly spaced quantiles of the time since the last message.
            let share = (f64::from(sample) + 0.5) / f64::from(SAMPLES);
            let gaps = match self.arrival {
                Arrival::Poisson => -(1.0 - share).ln(),
                Arrival::Uniform | Arrival::Burst => share,
            };
            let rest = Duration::try_from_secs_f64(gaps * mean_gap_seconds);
            sum = sum + self.subscription_load_after(rest.unwrap_or(Duration::MAX));
        }
        sum * f64::from(SAMPLES).recip()
    }

    /// The requests a second of all subscriptions, if the last message came `rest` ago.
    pub(crate) fn subscription_load_after(&self, rest: Duration) -> Load {
        let Some(subscription) = &self.subscription else {
            return Load::default();
        };
        let consumers = subscription.consumers_per_table;
        let [puts, gets, lists] = subscription.settings.requests_a_second(consumers, rest);
        let load = Load {
            puts,
            gets,
            lists,
            ..Load::default()
        };
        let subscriptions = f64::from(self.messages.groups) * f64::from(self.tables);
        load * subscriptions
    }

    /// How full the data files are at `rate` with a commit interval of `seconds`, from 0 to 1.
    pub(crate) fn file_fill(&self, rate: Rate, seconds: f64) -> f64 {
        let messages = self.messages_per_producer(rate, seconds);
        (messages / self.messages_per_full_file).min(1.0)
    }
}

fn producer_shares(partition_keys: Option<&KeyProfile>, producers: u16) -> Vec<f64> {
    match partition_keys {
        Some(keys) => keys.shares_of(producers),
        None => vec![f64::from(producers).recip(); producers.into()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::info_of;

    impl Deployment {
        pub(crate) fn of_flags(flags: &str) -> Self {
            Self::of_run(&info_of(flags)).unwrap()
        }
    }

    impl Default for Deployment {
        fn default() -> Self {
            Self::of_flags("")
        }
    }

    #[test]
    fn group_commit_does_not_suit_a_topic_that_is_quiet_on_average() {
        let mut deployment = Deployment::of_flags("--producers 3 --autocommit-duration-ms 400");
        let peak = "60".parse().unwrap();
        assert!(deployment.suits_group_commit(peak));

        deployment.average_rate = Some("4.5".parse().unwrap());
        assert!(!deployment.suits_group_commit(peak));
    }
}
