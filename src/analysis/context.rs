//! The settings of a run that its answer depends on, and how the answer's sentences name them.

use super::answer::currency::Currency;
use super::assessment::is_uneven;
use super::cost_calculator::kafka::{KafkaAssumptions, codec, compresses};
use super::workload::Workload;
use super::{Assertion, Deployment, ExamplePrograms};
use crate::model::config::CommitInterval;
use crate::model::cost::PRICED_REGION;
use crate::model::kafka::KafkaInfo;
use crate::model::result::{PayloadFile, RunInfo, StepReport, TransportKind};
use crate::model::store::StoreKind;
use crate::model::store::StoreTraits;
use crate::model::variant::{GROUP_COMMIT, Variant};
use crate::model::workload::Arrival;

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
    /// The user's price for a Kafka broker, in US dollars a month.
    pub(crate) broker_usd: Option<f64>,
    /// Describes the Kafka cluster and client; `None` if the run didn't use Kafka.
    pub(crate) kafka: Option<KafkaInfo>,
    /// The name of the price table.
    pub(crate) prices: String,
    /// Whether the prices belong to the store that was measured. Always true if the user supplied
    /// the prices.
    pub(super) is_billed: bool,
    /// Whether the run was on the priced store or on its model, in whichever region.
    pub(super) is_on_priced_store: bool,
    pub(super) currency: Currency,
    pub(super) store: StoreTraits,
    pub(super) region: Option<String>,
    /// The store's region, if the prices are for another region of the same provider.
    pub(super) other_region: Option<String>,
    pub(super) topic: KafkaAssumptions,
    pub(super) workload: Workload,
    pub(super) key_bytes: f64,
    /// The mean size of a message as JSON, in bytes, if the messages are rows.
    pub(super) json_bytes: Option<f64>,
    /// Whether Kafka's client or the data files compress messages.
    pub(super) compresses: bool,
    /// A warning if these messages compress better than real ones.
    pub(super) compression_warning: Option<String>,
    /// How long messages are kept; `None` if they are kept forever.
    pub(super) retention_seconds: Option<f64>,
    pub(super) deployment: Deployment,
    /// The commit interval; `None` for `auto`.
    pub(super) interval_ms: Option<u64>,
    /// Whether messages come in bursts, instead of being spread over a commit interval.
    pub(super) has_bursts: bool,
    pub(super) warmup_seconds: f64,
    /// Whether the answer may suggest `--duration auto`: it wasn't given, and no option rules it
    /// out.
    pub(super) may_run_auto: bool,
    /// Example programs with the run's options; `None` for Kafka.
    pub(super) example_programs: Option<ExamplePrograms>,
}

impl RunContext {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let kind = info.store_traits.kind;
        let has_own_prices = info.priced_store == Some(kind);
        let is_in_other_region =
            has_own_prices && kind.is_aws() && info.region.as_deref() != Some(PRICED_REGION);
        let other_region = if is_in_other_region {
            info.region.clone()
        } else {
            None
        };

        Self {
            objective: parse_conditions(&info.objective),
            asserted: parse_conditions(&info.asserted),
            variant: info.variant.clone(),
            broker_usd: info.broker_usd_per_month,
            kafka: info.kafka.clone(),
            prices: info.prices.name.clone(),
            is_billed: info.priced_store.is_none() || (has_own_prices && !is_in_other_region),
            is_on_priced_store: is_on_priced_store(info),
            currency: Currency::of(info, None),
            store: info.store_traits,
            region: info.region.clone(),
            other_region,
            topic: KafkaAssumptions::new(info),
            workload: Workload::new(info),
            key_bytes: info.mean_key_bytes(),
            json_bytes: info.rows.as_ref().map(|_| info.mean_message_bytes()),
            compresses: compresses(info),
            compression_warning: compression_warning(info),
            retention_seconds: info.run.retention.map(|kept| kept.as_f64()),
            deployment: Deployment::new(info),
            interval_ms: match info.run.commit_interval {
                CommitInterval::Ms(ms) => Some(ms),
                CommitInterval::Auto => None,
            },
            has_bursts: info.run.arrival == Arrival::Burst,
            warmup_seconds: info.run.warmup_seconds,
            may_run_auto: !info.until_decided && info.run.consumer_pause.is_none(),
            example_programs: info.kafka.is_none().then(|| ExamplePrograms::new(info)),
        }
    }

    /// The name of the price table. It includes the table's region only if the store is in another
    /// region.
    pub(super) fn price_list(&self) -> &str {
        match self.prices.split_once(',') {
            Some((name, _region)) if self.other_region.is_none() => name,
            _ => &self.prices,
        }
    }

    /// The name of the store, or "Kafka", for use within a sentence.
    pub(super) fn name(&self, step: &StepReport) -> &'static str {
        match step.transport {
            TransportKind::Delta => self.store.kind.name(step.producer.store_server.as_deref()),
            TransportKind::Kafka => "Kafka",
        }
    }

    /// The store's name without a leading "the", for use before a colon or in a legend.
    pub(super) fn label(&self, step: &StepReport) -> &'static str {
        self.name(step).trim_start_matches("the ")
    }

    /// Describes the measured system by its name and its location or number of brokers, which
    /// affect the figures most: `Kafka with 3 brokers`.
    pub(super) fn place(&self, step: &StepReport) -> String {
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
    pub(super) fn on_average(&self, step: &StepReport) -> String {
        match self.deployment.average_rate {
            Some(average) if average < step.rate => {
                format!(", at {}/s on average", average.grouped())
            }
            _ => String::new(),
        }
    }

    /// The example programs for a rate; `None` for Kafka, or if the rate misses the objective.
    pub(super) fn example_programs(&self, step: &StepReport) -> Option<ExamplePrograms> {
        let programs = self.example_programs.as_ref()?;
        self.assess(step).passes().then(|| programs.clone())
    }

    /// Whether the bill lacks the cost of polling. That is so if the measured store notified the
    /// consumers, but the prices are those of another store, where consumers would have to poll.
    pub(super) fn bill_lacks_polls(&self, step: &StepReport) -> bool {
        let Some(discovery) = &step.consumer.discovery else {
            return false;
        };
        !self.is_billed && discovery.notified > 0
    }

    /// Estimates the monthly cost of polling if the bill doesn't include it, for
    /// [`StepReport::polling_usd_per_month`].
    pub(crate) fn polling_usd(&self, step: &StepReport) -> Option<f64> {
        if !self.bill_lacks_polls(step) || step.producer.files == 0 {
            return None;
        }
        Some(self.deployment.polling_usd(step))
    }

    /// Adds what the priced store would charge beyond the measured bill, unless `step` has that.
    pub(crate) fn add_unmeasured_costs(&self, step: &mut StepReport) {
        if step.polling_usd_per_month.is_none() {
            step.polling_usd_per_month = self.polling_usd(step);
        }

        // An undisturbed run on the priced store shows what that store really takes.
        let is_disturbed = self.store.has_faults
            || step.producer.store_stalls.count > 0
            || step.latency_shift.is_some()
            || is_uneven(step);
        if step.fewer_commits.is_none() && (is_disturbed || !self.is_on_priced_store) {
            step.fewer_commits = self.deployment.fewer_commits(step);
        }
    }

    pub(crate) fn commit_interval(&self) -> CommitInterval {
        self.interval_ms
            .map_or(CommitInterval::Auto, CommitInterval::Ms)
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

fn is_on_priced_store(info: &RunInfo) -> bool {
    let measured = match info.store_model.as_ref().map(|model| model.name.as_str()) {
        Some("s3-standard") => StoreKind::Aws,
        Some("s3-express") => StoreKind::Express,
        _ => info.store_traits.kind,
    };
    info.priced_store.is_none_or(|priced| priced == measured)
}

/// Parses stored conditions. Reading a record has already checked them.
pub(super) fn parse_conditions(texts: &[String]) -> Vec<Assertion> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
}

/// Returns a warning if the run compresses messages that compress better than real ones.
fn compression_warning(info: &RunInfo) -> Option<String> {
    let records = info.payload_file.as_ref().map(PayloadFile::stats);
    let Some(kafka) = &info.kafka else {
        return info.message.data_file_warning(records);
    };
    let setting = format!("Kafka's compression.type={}", codec(kafka)?);
    info.message.compression_warning(&setting, records)
}

/// A commit interval with its unit: `500 ms`, `auto`.
pub(crate) fn interval_name(interval: CommitInterval) -> String {
    match interval {
        CommitInterval::Ms(ms) => format!("{ms} ms"),
        CommitInterval::Auto => "auto".to_owned(),
    }
}
