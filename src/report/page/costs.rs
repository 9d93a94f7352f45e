//! The report's chart of the monthly cost, with Kafka's beside the store's.

use maud::{Html, html};

use super::bars::{Bar, BarChart, Part};
use super::chart::AxisUnit;
use super::groups::{RunGroup, run_groups};
use super::limits::{ShownRates, cost_limits};
use crate::base::amounts::dollars;
use crate::cost::KafkaCost;
use crate::judge::{ResultSet, Run, Sweep};
use crate::report::answer::cost_basis;
use crate::results::result::Outcome;

const PART_NAMES: [&str; 5] = [
    "requests",
    "traffic between zones",
    "storage",
    "machines",
    "the price that was given",
];
const REQUESTS: usize = 0;
const TRAFFIC: usize = 1;
const STORAGE: usize = 2;
const MACHINES: usize = 3;
const GIVEN: usize = 4;

/// The section on the cost. Only a sustained rate has a cost, so the section may be empty.
pub(super) fn section(results: &ResultSet) -> Html {
    let sweeps = &results.sweeps;
    let bars = all_bars(results);
    if bars.is_empty() {
        return html! {};
    }
    let mut title = "Dollars a month".to_owned();
    if let Some(store) = sweeps
        .iter()
        .find(|sweep| sweep.first().measured.has_store())
    {
        title += &format!(", at the prices of {}", store.info().pricing.prices.name);
    }
    let chart = BarChart {
        title,
        part_names: &PART_NAMES,
        range_name: "may come on top, such as for polling",
        bars,
        limits: cost_limits(sweeps, ShownRates::All),
        unit: AxisUnit::Dollars,
    };
    let shows_dollars = sweeps.iter().any(|sweep| sweep.first().shows_dollars);
    html! {
        @if shows_dollars {
            h2 { "What does it cost?" }
        } @else {
            h2 { "What would it cost on S3?" }
        }
        (chart.draw())
        // An answer with dollars has said this already.
        @if !shows_dollars && let Some(assumptions) = cost_assumptions(sweeps) {
            p.about { (assumptions) }
        }
    }
}

/// A sentence on what the costs of a chart are for.
fn cost_assumptions(sweeps: &[Sweep]) -> Option<String> {
    let runs = sweeps.iter().flat_map(Sweep::runs);
    Some(format!("The {}.", cost_basis(runs)?))
}

/// The bars of each rate's runs, followed by those of Kafka's estimates for that rate.
fn all_bars(results: &ResultSet) -> Vec<Bar> {
    let mut groups = run_groups(results);
    for group in &mut groups {
        group
            .runs
            .retain(|run| run.measured.verdict.outcome == Outcome::Sustained);
    }
    groups.retain(|group| !group.runs.is_empty());

    let mut bars = Vec::new();
    let mut broker_usd = None;
    for groups_of_rate in groups.chunk_by(|a, b| a.rate == b.rate) {
        let mut estimates = Vec::new();
        for group in groups_of_rate {
            let run = &group.runs[0];
            if !run.measured.has_store() {
                if let Some(cost) = run.kafka_cost() {
                    bars.extend(kafka_bars(&group.name, group.colour, &cost));
                }
                continue;
            }
            let kafka = unmeasured_kafka(run);
            if let Some(mut bar) = store_bar(group) {
                if kafka.is_some() {
                    bar.name += &format!(", {}", run.label());
                }
                bars.push(bar);
            }
            match kafka {
                Some(KafkaCost::Given(usd)) => broker_usd = Some(usd),
                Some(cost) if !estimates.contains(&cost) => estimates.push(cost),
                _ => {}
            }
        }
        for cost in &estimates {
            let name = format!("{}/s, Kafka", groups_of_rate[0].rate.grouped());
            bars.extend(kafka_bars(&name, None, cost));
        }
    }
    // A given price is the same for all rates.
    if let Some(usd) = broker_usd {
        bars.extend(kafka_bars("the broker", None, &KafkaCost::Given(usd)));
    }
    bars
}

/// What the run's topic would cost on Kafka, if the options ask about that and Kafka didn't run.
fn unmeasured_kafka(run: &Run) -> Option<KafkaCost> {
    let costs = run.cost_comparison()?;
    if !costs.is_fair() || !run.kafka_runs.is_empty() {
        return None;
    }
    Some(costs.kafka_cost())
}

/// The parts of the cheapest run's bill, and the range up to the dearest run's.
fn store_bar(group: &RunGroup) -> Option<Bar> {
    let cost_of = |run: &&Run| run.cost.clone();
    let runs = group.runs.iter();
    let cheapest = runs.min_by(|a, b| cost_of(a).low_usd.total_cmp(&cost_of(b).low_usd))?;
    let costs = group.runs.iter().map(cost_of);
    let dearest = costs.max_by(|a, b| a.high_usd().total_cmp(&b.high_usd()))?;
    let cost = dearest.reaching_down_to(cost_of(cheapest).low_usd);
    if cost.high_usd() == 0.0 {
        return None;
    }

    let step = &cheapest.measured;
    let storage_usd = match step.bill {
        Some(bill) => bill.parts.storage,
        None => step.cost.storage_usd_per_month,
    };
    let machines_usd = step.cost.machines_usd_per_month;
    Some(Bar {
        name: group.name.clone(),
        colour: group.colour,
        parts: vec![
            part(REQUESTS, cost.low_usd - storage_usd - machines_usd),
            part(STORAGE, storage_usd),
            part(MACHINES, machines_usd),
        ],
        high: cost.high_usd(),
        label: cost.to_string(),
        is_overloaded: false,
    })
}

/// A bar for a given price, or one for each cluster on which the topic is estimated.
fn kafka_bars(name: &str, colour: Option<usize>, cost: &KafkaCost) -> Vec<Bar> {
    if let KafkaCost::Given(usd) = *cost {
        return vec![Bar {
            name: name.to_owned(),
            colour,
            parts: vec![part(GIVEN, usd)],
            high: usd,
            label: dollars(usd),
            is_overloaded: false,
        }];
    }
    let mut bars = Vec::new();
    for estimate in cost.estimates() {
        let storage_usd = estimate.disks_usd_per_month + estimate.tiered_usd_per_month;
        bars.push(Bar {
            name: format!("{name}, {}", estimate.cluster.name),
            colour,
            parts: vec![
                part(TRAFFIC, estimate.traffic_usd_per_month),
                part(STORAGE, storage_usd),
            ],
            high: estimate.usd_per_month,
            label: format!("{} + machines", dollars(estimate.usd_per_month)),
            is_overloaded: false,
        });
    }
    bars
}

fn part(index: usize, amount: f64) -> Part {
    Part { index, amount }
}
