//! The table of a plan's answer, which has the store and Kafka beside each other.

use super::PlannedRate;
use crate::base::amounts::{dollars, dollars_between};
use crate::cost::{Cheaper, ClusterName};
use crate::report::answer::table::{Detail, Row, Table};
use crate::spec::setting::Setting;
use crate::spec::variant::{distinct, sort_by_variant, varied_settings};

/// The cells of one side.
#[derive(Default)]
struct SideCells {
    name: String,
    storage: String,
    requests: String,
    between_zones: String,
    machines: String,
    total: String,
}

impl SideCells {
    fn into_row(self) -> Row {
        let mut row = Row::default();
        row.push_words("", self.name);
        row.push_detail(Detail::StorageCost, "storage", Some(self.storage));
        row.push_detail(Detail::RequestCost, "requests", Some(self.requests));
        row.push_detail(
            Detail::TrafficCost,
            "between zones",
            Some(self.between_zones),
        );
        row.push("machines", self.machines);
        row.push_words("a month", self.total);
        row
    }
}

/// The table of a single rate: a row for the store, and one for each cluster.
pub(super) fn of_sides(planned: PlannedRate) -> Table {
    let costs = &planned.rate.costs;
    let [least, most] = &planned.rate.bill;
    let mut sides = vec![SideCells {
        name: planned.store_name().to_owned(),
        storage: dollars(least.parts.storage),
        requests: dollars_between(least.requests_usd(), most.requests_usd()),
        total: costs.store.cost.to_string(),
        ..SideCells::default()
    }];
    if least.parts.machines > 0.0 {
        sides[0].machines = dollars(least.parts.machines);
    }

    if let Some(usd) = costs.kafka.given_usd {
        sides.push(SideCells {
            name: "the broker".to_owned(),
            total: dollars(usd),
            ..SideCells::default()
        });
    }
    if costs.is_fair() {
        for cost in costs.kafka_cost().estimates() {
            sides.push(SideCells {
                name: format!("Kafka, {}", cost.cluster.name),
                storage: dollars(cost.disks_usd_per_month + cost.tiered_usd_per_month),
                requests: String::new(),
                machines: String::new(),
                between_zones: dollars(cost.traffic_usd_per_month),
                total: format!("{} + machines", dollars(cost.usd_per_month)),
            });
        }
    }
    Table::new(sides.into_iter().map(SideCells::into_row).collect())
}

/// The table of several rates or variants: a row for each, lowest rate first.
pub(super) fn of_rates(all: &[PlannedRate]) -> Table {
    let names = varied_settings(all.iter().map(|planned| &planned.plan.variant));
    let has_average = all.iter().any(|planned| planned.is_billed_at_average());
    let group_commits = distinct(all.iter().map(|planned| planned.rate.group_commit));
    let shows_group_commit = group_commits.len() > 1 && !names.contains(&Setting::GroupCommit);
    let mut sorted = all.to_vec();
    sort_by_variant(&mut sorted, |planned| &planned.plan.variant);
    sorted.sort_by_key(|planned| planned.rate.rate);

    let mut rows = Vec::new();
    for planned in sorted {
        let costs = &planned.rate.costs;
        let mut row = Row::default();
        row.push_variant(&names, &planned.plan.variant);
        if shows_group_commit {
            row.push(
                Setting::GroupCommit.flag(),
                planned.rate.group_commit.to_string(),
            );
        }
        row.push_rate(planned.rate.rate);
        row.end_names();
        if has_average {
            row.push("billed/s", costs.store.rate.grouped());
        }
        row.push("the store", costs.store.cost.to_string());
        row.push_optional("the broker", costs.kafka.given_usd.map(dollars));

        let kafka = costs.kafka_cost();
        for name in ClusterName::ALL {
            let cost = if costs.is_fair() {
                kafka.on(name)
            } else {
                None
            };
            row.push_optional(
                &format!("Kafka, {name}"),
                cost.map(|cost| dollars(cost.usd_per_month)),
            );
        }
        row.push_words("cheaper", cheaper_cell(planned).to_owned());
        rows.push(row);
    }
    Table::new(rows)
}

fn cheaper_cell(planned: PlannedRate) -> &'static str {
    match planned.cheaper() {
        None => "",
        Some(Cheaper::Store) => "the store",
        Some(Cheaper::Kafka) if planned.rate.costs.kafka.given_usd.is_some() => "the broker",
        Some(Cheaper::Kafka) => "Kafka, before machines",
        Some(Cheaper::DependsOnCluster) => "depends on the cluster",
        Some(Cheaper::DependsOnShare) => "depends on the share",
        Some(Cheaper::TooClose) => "too close to tell",
    }
}
