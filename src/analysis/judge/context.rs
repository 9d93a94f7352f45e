//! The settings of a run that its answer depends on, and how the answer's sentences name them.

use std::sync::Arc;

use crate::analysis::judge::workload::Workload;
use crate::cost::{Deployment, KafkaSide};
use crate::model::assertion::Assertion;
use crate::model::client::Client;
use crate::model::config::CommitInterval;
use crate::model::info::RunInfo;
use crate::model::kafka::KafkaInfo;
use crate::model::result::{StepReport, TransportKind};
use crate::model::store::{StoreKind, StoreTraits, model_in_header};
use crate::model::units::Rate;
use crate::model::variant::{GROUP_COMMIT, Variant};
use crate::model::workload::Arrival;

/// The store models that stand for Amazon's stores.
const AMAZON_MODELS: [&str; 2] = ["s3-standard", "s3-express"];

/// A run on Kafka, with which the store's run of the same rate is compared.
#[derive(Clone, Debug)]
pub(crate) struct KafkaRun {
    pub(crate) rate: Rate,
    pub(crate) passes: bool,
    /// `None` if the run has no cost, such as an estimate for a rate that isn't sustained.
    pub(crate) side: Option<KafkaSide>,
}

/// The settings of a run that its answer depends on.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct RunContext {
    /// The conditions, such as a latency limit, that a sustained rate must also meet to pass.
    pub(crate) objective: Vec<Assertion>,
    /// The conditions of the objective that every variant of a bench must meet. For the other
    /// conditions, one of several alternatives is enough.
    pub(crate) asserted: Vec<Assertion>,
    pub(crate) variant: Variant,
    /// Describes the Kafka cluster and client; `None` if the run didn't use Kafka.
    pub(crate) kafka: Option<KafkaInfo>,
    /// The name of the price table.
    pub(crate) prices: String,
    /// Whether the store's requests and storage stand in for a bill.
    pub(crate) is_unpriced: bool,
    pub(crate) store: StoreTraits,
    /// Whether the signature of an upload covers its body.
    pub(crate) signs_payloads: bool,
    pub(crate) region: Option<String>,
    /// The store's region, if the prices are for another region of the same provider.
    pub(crate) other_region: Option<String>,
    pub(crate) workload: Workload,
    pub(crate) deployment: Deployment,
    /// The same topic on Kafka, as this run's options describe it.
    pub(crate) kafka_side: KafkaSide,
    /// The runs of the same workload on Kafka. If there are any, they replace `kafka_side`.
    pub(crate) kafka_runs: Vec<KafkaRun>,
    /// The commit interval; `None` for `auto`.
    pub(crate) interval_ms: Option<u64>,
    /// Whether messages come in bursts, instead of being spread over a commit interval.
    pub(crate) has_bursts: bool,
    pub(crate) warmup_seconds: f64,
    /// How long a run sends unless it is interrupted.
    pub(crate) planned_seconds: f64,
    /// Whether the answer may suggest `--duration auto`: it wasn't given, and no option rules it
    /// out.
    pub(crate) may_run_auto: bool,
    /// The whole description of a run on a store, for example programs; `None` for Kafka.
    pub(crate) info_on_store: Option<Arc<RunInfo>>,
}

impl RunContext {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let deployment = Deployment::new(info);
        let has_own_prices =
            info.price_basis.priced_store == Some(info.environment.store_traits.kind);
        let is_in_other_region = has_own_prices && !deployment.is_billed;
        let other_region = if is_in_other_region {
            info.price_basis.region.clone()
        } else {
            None
        };

        Self {
            objective: parse_conditions(&info.goals.objective),
            asserted: parse_conditions(&info.goals.asserted),
            variant: info.origin.variant.clone(),
            kafka: info.environment.kafka.clone(),
            prices: info.pricing.prices.name.clone(),
            is_unpriced: is_unpriced(info, None),
            store: info.environment.store_traits,
            signs_payloads: !info.requests.unsigned_payload,
            region: info.price_basis.region.clone(),
            other_region,
            workload: Workload::new(info),
            deployment,
            kafka_side: KafkaSide::new(info),
            kafka_runs: Vec::new(),
            interval_ms: match info.settings.commit_interval {
                CommitInterval::Ms(ms) => Some(ms),
                CommitInterval::Auto => None,
            },
            has_bursts: info.settings.arrival == Arrival::Burst,
            warmup_seconds: info.settings.warmup_seconds,
            planned_seconds: info.settings.duration.as_f64(),
            may_run_auto: !info.settings.until_decided && info.settings.consumer_pause.is_none(),
            info_on_store: info
                .environment
                .kafka
                .is_none()
                .then(|| Arc::new(info.clone())),
        }
    }

    /// The name of the price table. It includes the table's region only if the store is in another
    /// region.
    pub(crate) fn price_list(&self) -> &str {
        match self.prices.split_once(',') {
            Some((name, _region)) if self.other_region.is_none() => name,
            _ => &self.prices,
        }
    }

    /// The name of the store, or "Kafka", for use within a sentence.
    pub(crate) fn name(&self, step: &StepReport) -> &'static str {
        match step.transport {
            TransportKind::Delta => self.store.kind.name(step.producer.store_server.as_deref()),
            TransportKind::Kafka => "Kafka",
        }
    }

    /// What a verdict is about. The deltalake library is named before the store, because the
    /// library may be what fails.
    pub(crate) fn subject(&self, step: &StepReport) -> String {
        let name = self.name(step);
        match step.client {
            Client::S3mq => name.to_owned(),
            Client::Deltalake => format!("{} on {name}", step.client),
        }
    }

    /// The store's name without a leading "the", for use before a colon or in a legend.
    pub(crate) fn label(&self, step: &StepReport) -> &'static str {
        self.name(step).trim_start_matches("the ")
    }

    /// Describes the measured system by its name and its location or number of brokers, which
    /// affect the figures most: `Kafka with 3 brokers`.
    pub(crate) fn place(&self, step: &StepReport) -> String {
        let name = self.name(step);
        if let Some(kafka) = &self.kafka {
            return match kafka.brokers {
                1 => format!("{name} with one broker"),
                brokers => format!("{name} with {brokers} brokers"),
            };
        }
        if self.store.is_on_loopback {
            return format!("{name} over loopback");
        }
        match &self.region {
            Some(region) => format!("{name} in {region}"),
            None => name.to_owned(),
        }
    }

    /// Returns a suffix such as `, at 100/s on average` for a note on storage or cost. It is empty
    /// unless the note's figures were calculated for the average rate.
    pub(crate) fn on_average(&self, step: &StepReport) -> String {
        match self.deployment.average_rate {
            Some(average) if average < step.rate => {
                format!(", at {}/s on average", average.grouped())
            }
            _ => String::new(),
        }
    }

    pub(crate) fn commit_interval(&self) -> CommitInterval {
        self.interval_ms
            .map_or(CommitInterval::Auto, CommitInterval::Ms)
    }

    /// The word for the alternative that wins a contest.
    pub(crate) fn word_for_winner(&self) -> &'static str {
        if self.deployment.client.ages() {
            "longest"
        } else {
            "cheapest"
        }
    }

    pub(crate) fn has_group_commit(&self) -> bool {
        self.deployment.has_group_commit
    }

    /// Names the variant. A bench turns group commit on by itself for some variants, so the name
    /// mentions it.
    pub(crate) fn variant_name(&self) -> String {
        let mut name = self.variant.to_string();
        if self.has_group_commit() && self.variant.get(GROUP_COMMIT).is_none() {
            name += " with group commit";
        }
        name
    }

    /// Names the commit settings, which `tune` varies: `500 ms`, `500 ms with group commit`.
    pub(crate) fn commits_name(&self) -> String {
        let mut name = interval_name(self.commit_interval());
        if self.has_group_commit() {
            name += " with group commit";
        }
        name
    }
}

/// Whether no prices apply to a run's store, and no option asks for a bill. `server` is the store's
/// `Server` header. If the store is a separate `s3mq serve` process, that header names its model.
pub(crate) fn is_unpriced(info: &RunInfo, server: Option<&str>) -> bool {
    let model = match &info.environment.store_model {
        Some(model) => Some(model.name.as_str()),
        None => server.and_then(model_in_header),
    };
    let is_amazons = info.environment.store_traits.kind.is_aws()
        || model.is_some_and(|name| AMAZON_MODELS.contains(&name));
    // Older results lack `prices_given`, but prices other than the default must have been given.
    let has_prices =
        info.price_basis.prices_given || info.price_basis.priced_store != Some(StoreKind::Aws);
    let has_broker = info.environment.kafka.is_some() || KafkaSide::new(info).is_asked_for();

    !is_amazons && !has_prices && !has_broker
}

/// Parses stored conditions. Reading a record has already checked them.
pub(crate) fn parse_conditions(texts: &[String]) -> Vec<Assertion> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
}

/// A commit interval with its unit: `500 ms`, `auto`.
pub(crate) fn interval_name(interval: CommitInterval) -> String {
    match interval {
        CommitInterval::Ms(ms) => format!("{ms} ms"),
        CommitInterval::Auto => "auto".to_owned(),
    }
}
