//! The printed table of what each rate needs of a store, and what that costs.

use super::cells::or_dash;
use super::table::{Row, text_table};
use crate::cost::{Deployment, Footprint, MonthlyCost, Stored, minimum_usd};
use crate::model::amounts::dollars;
use crate::model::config::DELETED_FILE_RETENTION;
use crate::model::info::RunInfo;
use crate::model::result::StepReport;
use crate::model::units::{Rate, Seconds};

pub(super) const NO_NAT: &str =
    "On AWS, the bill assumes a gateway VPC endpoint: a NAT gateway charges for every byte.";

/// A table of each rate's requests per second, and of the data it would store in production.
pub(super) fn footprint_table(info: &RunInfo, steps: &[StepReport]) -> String {
    let table = text_table(steps.iter().map(|step| footprint_row(info, step)), &[]);
    if info.settings.client.ages() {
        return format!("at each run's pace:\n{table}");
    }

    let retention_seconds = info.settings.retention.map(Seconds::as_f64);
    let when = Stored::retention_phrase(retention_seconds);
    let note = billed_at(info.pricing.average_rate);
    format!("in production, {when}:\n{table}{note}\n")
}

fn footprint_row(info: &RunInfo, step: &StepReport) -> Row {
    let Footprint { load, stored } = Footprint::new(step, &Deployment::new(info));
    vec![
        ("rate/s", step.rate.grouped()),
        ("PUT/s", format!("{:.1}", load.puts)),
        ("GET/s", format!("{:.1}", load.gets)),
        ("LIST/s", format!("{:.1}", load.lists)),
        ("stored", or_dash(stored.map(Stored::size))),
        ("objects", or_dash(stored.map(Stored::count))),
    ]
}

/// A line that says for which rate storage and cost are calculated.
pub(super) fn billed_at(average: Option<Rate>) -> String {
    match average {
        Some(rate) => format!(
            "storage and cost assume the average of {} messages/s, or the row's rate if that is \
             lower",
            rate.grouped()
        ),
        None => "storage and cost assume this rate all month long; if it is your peak, give \
                 --average-rate"
            .to_owned(),
    }
}

/// The cost of each rate, below the name and date of the price table.
pub(super) fn cost_table(info: &RunInfo, steps: &[StepReport]) -> String {
    let mut text = cost_heading(info);
    text.push_str(&text_table(
        steps.iter().map(|step| cost_row(info, step)),
        &[],
    ));
    text.push_str(&request_notes(info, steps));
    text.push_str(&deployment_notes(info, steps));
    text
}

fn cost_heading(info: &RunInfo) -> String {
    let producers = info.settings.producers;
    let consumers = info.settings.all_consumers();
    let pace = if info.settings.client.ages() {
        " at each run's pace,"
    } else {
        ""
    };
    let plural = |count| if count == 1 { "" } else { "s" };
    format!(
        "$/month{pace} at the prices of {} as of {}, without a NAT gateway, transfer out of the \
         region and replication, {producers} producer{}, {consumers} consumer{}:\n",
        info.pricing.prices.name,
        info.pricing.prices.as_of,
        plural(producers),
        plural(consumers)
    )
}

/// The bill of a rate, with a column for each charge. A rate that was resumed from an older release
/// has only the total, so its charges are dashes.
fn cost_row(info: &RunInfo, step: &StepReport) -> Row {
    let has_machines = info.pricing.prices.machines_hour > 0.0;
    let mut row = vec![("rate/s", step.rate.grouped())];
    for (name, usd) in step.bill.unwrap_or_default().parts.named() {
        if name == "machines" && !has_machines {
            continue;
        }
        if step.bill.is_some() {
            row.push((name, format!("{usd:.2}")));
        } else {
            row.push((name, "-".to_owned()));
        }
    }

    let cost = MonthlyCost::of_run(step);
    let minimum = minimum_usd(step).map(|usd| format!("{usd:.2}"));
    let per_million = step
        .cost
        .requests_usd_per_million_messages
        .map(|usd| format!("{usd:.6}"));
    row.extend([
        ("all", format!("{}{:.2}", cost.mark(), cost.low_usd)),
        ("minimum cost", or_dash(minimum)),
        ("requests $/million messages", or_dash(per_million)),
    ]);
    row
}

/// Lines on the requests that the costs were calculated from.
fn request_notes(info: &RunInfo, steps: &[StepReport]) -> String {
    let mut text = String::new();
    for step in steps {
        let cost = MonthlyCost::of_run(step);
        if cost.high_usd() > cost.low_usd {
            text.push_str(&format!(
                "rate {}: these are the counted requests; the bill is {cost}\n",
                step.rate.grouped()
            ));
        }
    }
    for step in steps.iter().filter(|step| !step.retention.is_empty()) {
        let seconds: f64 = step.retention.iter().map(|round| round.seconds).sum();
        let mean_seconds = seconds / step.retention.len() as f64;
        text.push_str(&format!(
            "rate {}: a round of retention took {mean_seconds:.1} s\n",
            step.rate.grouped()
        ));
    }
    if let Some(usd) = info.price_basis.kms_per_million {
        text.push_str(&format!(
            "with a call to KMS for each object that is written or read, at {usd} $/million\n"
        ));
    }
    if steps.iter().any(|step| !step.has_steady_state()) {
        text.push_str(
            "too few commits for a steady state, so the cost includes the run's start and end; \
             raise --duration\n",
        );
    }

    let has_notifications = steps
        .iter()
        .filter_map(|step| step.consumer.discovery.as_ref())
        .any(|discovery| discovery.notified > 0);
    if has_notifications {
        text.push_str(
            "this store notified consumers of commits; cloud stores need polling, which costs \
             more: measure that with --poll adaptive\n",
        );
    }
    text
}

/// Formats notes on the other cost factors in production: retention, machines and clients.
fn deployment_notes(info: &RunInfo, steps: &[StepReport]) -> String {
    let Some(last_step) = steps.last() else {
        return String::new();
    };

    let mut text = String::new();
    if let Some(retention) = info.settings.retention {
        let days = (retention.as_f64() + DELETED_FILE_RETENTION.as_f64()) / 86_400.0;
        text.push_str(&format!(
            "storage covers {days:.1} days, since data files are deleted a day after --retention \
             ends; the requests of retention are calculated for a table of that age\n"
        ));
    }
    if info.pricing.prices.machines_hour > 0.0 {
        let usd = dollars(last_step.cost.machines_usd_per_month);
        text.push_str(&format!(
            "the machines of the store cost {usd} a month, whatever their load\n"
        ));
    }
    if info.settings.producers == 1 && info.settings.all_consumers() == 1 {
        text.push_str("to measure the cost of more clients, give --producers and --consumers\n");
    }
    if let Some(bill) = last_step.bill {
        text.push_str(&format!(
            "without messages, the consumers' requests cost {} a month (calculated)\n",
            dollars(bill.idle_usd_per_month)
        ));
    }
    text
}
