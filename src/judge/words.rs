//! What sentences call a run's store, its prices and its settings.

use super::run::Run;
use crate::spec::GroupCommit;
use crate::spec::client::Client;
use crate::spec::info::RunInfo;
use crate::spec::options::CommitInterval;
use crate::spec::store::StoreKind;

impl Run {
    /// The store's region, if the prices are for another region of the same provider.
    pub(crate) fn other_region(&self) -> Option<&str> {
        let basis = &self.info.price_basis;
        let has_own_prices = basis.priced_store == Some(self.info.environment.store_traits.kind);
        if has_own_prices && !self.tariff.is_billed {
            return basis.region.as_deref();
        }
        None
    }

    /// The name of the price table. It includes the table's region only if the store is in another
    /// region.
    pub(crate) fn price_list(&self) -> &str {
        let prices = &self.info.pricing.prices.name;
        match prices.split_once(',') {
            Some((name, _region)) if self.other_region().is_none() => name,
            _ => prices,
        }
    }

    /// The name of the store, or "Kafka", for use within a sentence.
    pub(crate) fn name(&self) -> &'static str {
        if !self.measured.has_store() {
            return "Kafka";
        }
        let header = self.measured.producer.store_server.as_deref();
        let traits = self.info.environment.store_traits;
        if !traits.is_simulated() {
            return traits.kind.name(header);
        }
        match self.info.model_name(header).and_then(StoreKind::of_model) {
            Some(StoreKind::Aws) => "simulated S3",
            Some(StoreKind::Express) => "simulated S3 Express",
            _ => "the simulated store",
        }
    }

    /// The name of the store that has the run's prices.
    pub(crate) fn priced_store(&self) -> &str {
        match self.tariff.priced_store {
            Some(store) => store.name(None),
            None if self.is_measured_elsewhere() => self.price_list(),
            None => self.name(),
        }
    }

    /// The name of the client, or "Kafka".
    pub(crate) fn system(&self) -> String {
        match self.measured.client {
            Some(client) => client.to_string(),
            None => self.name().to_owned(),
        }
    }

    /// What a verdict is about. The deltalake library is named before the store, because the
    /// library may be what fails.
    pub(crate) fn subject(&self) -> String {
        let name = self.name();
        match self.measured.client {
            Some(Client::S3mq) | None => name.to_owned(),
            Some(library @ Client::Deltalake) => format!("{library} on {name}"),
        }
    }

    /// The store's name without a leading "the", for use before a colon or in a legend.
    pub(crate) fn label(&self) -> &'static str {
        self.name().trim_start_matches("the ")
    }

    /// Describes the measured system by its name and its location or number of brokers, which
    /// affect the figures most: `Kafka with 3 brokers`.
    pub(crate) fn place(&self) -> String {
        let name = self.name();
        if let Some(kafka) = self.info.spec.kafka() {
            return match kafka.brokers {
                1 => format!("{name} with one broker"),
                brokers => format!("{name} with {brokers} brokers"),
            };
        }
        let traits = self.info.environment.store_traits;
        if traits.is_on_loopback && !traits.is_simulated() {
            return format!("{name} over loopback");
        }
        match &self.info.price_basis.region {
            Some(region) => format!("{name} in {region}"),
            None => name.to_owned(),
        }
    }

    /// Returns a suffix such as `, at 100/s on average` for a note on storage or cost. It is empty
    /// unless the note's figures were calculated for the average rate.
    pub(crate) fn on_average(&self) -> String {
        match self.info.spec.topic.average_rate {
            Some(average) if average < self.rate() => {
                format!(", at {}/s on average", average.grouped())
            }
            _ => String::new(),
        }
    }
}

impl RunInfo {
    /// The word for the alternative that wins a contest.
    pub(crate) fn word_for_winner(&self) -> &'static str {
        if self.spec.ages() {
            "longest"
        } else {
            "cheapest"
        }
    }

    /// Names the commit interval, or what takes its place on Kafka.
    pub(crate) fn interval_name(&self) -> String {
        match self.spec.commit_interval() {
            Some(CommitInterval::Ms(ms)) => format!("{ms} ms"),
            Some(CommitInterval::Auto) => "auto".to_owned(),
            None => "Kafka's own batches".to_owned(),
        }
    }

    /// Names the commit settings: `500 ms`, `500 ms with group commit`.
    pub(crate) fn commits_name(&self) -> String {
        let mut name = self.interval_name();
        if self.spec.group_commit() == GroupCommit::On {
            name += " with group commit";
        }
        name
    }
}
