//! The printed table of what each rate needs of a store, and what that costs.

use super::table::{Row, aligned, or_dash};
use crate::analysis::{Deployment, Footprint, Stored, cost_mark};
use crate::model::config::DELETED_FILE_RETENTION;
use crate::model::result::{Outcome, RunInfo, StepReport};
use crate::model::units::{Rate, Seconds};

pub(super) const NO_NAT: &str =
    "On AWS, the bill assumes a gateway VPC endpoint: a NAT gateway charges for every byte.";

/// The requests a second of each rate, and what it stores in production.
pub(super) fn footprint_table(info: &RunInfo, steps: &[StepReport]) -> String {
    let retention_seconds = info.run.retention.retention.map(Seconds::as_f64);
    let rows = steps.iter().map(|step| {
        let Footprint { load, stored } = Footprint::new(step, &Deployment::new(info));
        vec![
            ("rate/s", step.rate.to_string()),
            ("PUT/s", format!("{:.1}", load.puts)),
            ("GET/s", format!("{:.1}", load.gets)),
            ("LIST/s", format!("{:.1}", load.lists)),
            ("stored", stored.size()),
            ("objects", stored.count()),
        ]
    });
    let average = billed_at(info.average_rate);
    format!(
        "in production, {}:\n{}{average}\n",
        Stored::when(retention_seconds),
        aligned(rows, &[])
    )
}

/// A line that says for which rate storage and cost are calculated.
pub(super) fn billed_at(average: Option<Rate>) -> String {
    match average {
        Some(rate) => {
            format!(
                "storage and cost assume the average of {rate} messages/s, or the row's rate if that is lower"
            )
        }
        None => "storage and cost assume this rate all month long; if it is your peak, give --average-rate"
            .to_owned(),
    }
}

/// The cost of each rate, below the name and date of the price table.
pub(super) fn cost_table(info: &RunInfo, steps: &[StepReport]) -> String {
    let (prices, processes) = (&info.prices, &info.run.processes);
    let (producers, consumers) = (processes.producers, info.run.all_consumers());
    let plural = |count| if count == 1 { "" } else { "s" };
    let mut text = format!(
        "$/month at the prices of {} as of {}, without a NAT gateway, transfer out of the region and replication, {producers} producer{}, \
         {consumers} consumer{}:\n",
        prices.name,
        prices.as_of,
        plural(producers),
        plural(consumers)
    );
    text.push_str(&aligned(steps.iter().map(|step| cost_row(info, step)), &[]));
    for step in steps.iter().filter(|step| !step.retention.is_empty()) {
        let seconds: f64 = step.retention.iter().map(|round| round.seconds).sum();
        let mean_seconds = seconds / step.retention.len() as f64;
        text.push_str(&format!(
            "rate {}: a round of retention took {mean_seconds:.1} s\n",
            step.rate
        ));
    }
    if let Some(usd) = info.kms_per_million {
        text.push_str(&format!(
            "with a call to KMS for each object that is written or read, at {usd} $/million\n"
        ));
    }
    if steps.iter().any(|step| !step.has_steady_state()) {
        text.push_str(
            "too few commits for a steady state, so the cost includes the run's start and end; raise --duration\n",
        );
    }
    if steps
        .iter()
        .filter_map(|step| step.consumer.discovery.as_ref())
        .any(|found| found.notified > 0)
    {
        text.push_str(
            "this store notified consumers of commits; cloud stores need polling, which costs more: measure that with --poll adaptive\n",
        );
    }
    if let Some(step) = steps.last() {
        if let Some(retention) = info.run.retention.retention {
            let days = (retention.as_f64() + DELETED_FILE_RETENTION.as_f64()) / 86_400.0;
            text.push_str(&format!(
                "storage covers {days:.1} days, since data files are deleted a day after --retention ends; the requests of \
                 retention are calculated for a table of that age\n"
            ));
        }
        if prices.machines_hour > 0.0 {
            let usd = step.cost.machines_usd_per_month;
            text.push_str(&format!(
                "the machines of the store cost {usd:.2} $/month, whatever their load\n"
            ));
        }
        text.extend(
            info.broker_usd_per_month
                .and_then(|usd| broker_line(usd, steps)),
        );
        if producers == 1 && consumers == 1 {
            text.push_str(
                "to measure the cost of more clients, give --producers and --consumers\n",
            );
        }
        text.extend(step.bill.map(|bill| {
            format!(
                "without messages, the consumers' requests cost {:.2} $/month (calculated)\n",
                bill.idle_usd_per_month
            )
        }));
    }
    text
}

/// The bill of a rate by what it pays for. A resumed rate of an older release has only the sum.
fn cost_row(info: &RunInfo, step: &StepReport) -> Row {
    let usd = |usd: Option<f64>| or_dash(usd.map(|usd| format!("{usd:.2}")));
    let mut row = vec![("rate/s", step.rate.to_string())];
    let parts = step.bill.unwrap_or_default().parts.named().into_iter();
    let parts = parts.filter(|(name, _)| *name != "machines" || info.prices.machines_hour > 0.0);
    row.extend(parts.map(|(name, part)| (name, usd(step.bill.map(|_| part)))));
    let a_million = step
        .cost
        .requests_usd_per_million_messages
        .map(|usd| format!("{usd:.6}"));
    row.extend([
        ("all", format!("{}{:.2}", cost_mark(step), step.total_usd())),
        (
            "minimum cost",
            usd(step.bill.map(|bill| bill.floor.total())),
        ),
        ("requests $/million messages", or_dash(a_million)),
    ]);
    row
}

/// Says at which of the sustained rates these prices come to more than a broker's; `None` if no
/// rate is sustained, or if polling could change which side is cheaper.
fn broker_line(broker_usd: f64, steps: &[StepReport]) -> Option<String> {
    let sustained = steps
        .iter()
        .filter(|step| step.verdict.outcome == Outcome::Sustained);
    if sustained
        .clone()
        .any(|step| step.polling_decides_against(broker_usd))
    {
        return None;
    }
    let (dearer, cheaper): (Vec<_>, Vec<_>) =
        sustained.partition(|step| step.usd_with_polling() > broker_usd);
    let which = match (dearer.first(), cheaper.last()) {
        (None, None) => return None,
        (None, _) => "less at every sustained rate".to_owned(),
        (_, None) => "more at every sustained rate".to_owned(),
        (Some(first), Some(last)) if last.rate < first.rate => {
            format!(
                "less up to {} messages/s, and more from {} on",
                last.rate, first.rate
            )
        }
        _ => {
            let rates: Vec<_> = dearer.iter().map(|step| step.rate.to_string()).collect();
            format!(
                "more at {} messages/s, and less at the others",
                rates.join(", ")
            )
        }
    };
    Some(format!(
        "a broker for {broker_usd:.2} $/month: these prices come to {which}\n"
    ))
}
