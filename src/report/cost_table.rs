//! The printed table of the parts of each rate's bill.

use super::cells::or_dash;
use super::table::{Row, text_table};
use crate::base::amounts::dollars;
use crate::cost::minimum_usd;
use crate::judge::Run;
use crate::spec::info::RunInfo;
use crate::spec::options::DELETED_FILE_RETENTION;

pub(super) const NO_NAT: &str =
    "On AWS, the bill assumes a gateway VPC endpoint: a NAT gateway charges for every byte.";

/// The cost of each rate, below the name and date of the price table.
pub(super) fn cost_table(info: &RunInfo, runs: &[Run]) -> String {
    let mut text = cost_heading(info);
    text.push_str(&text_table(runs.iter().map(cost_row), &[]));
    text.push_str(&request_notes(info, runs));
    text.push_str(&deployment_notes(info, runs));
    text
}

fn cost_heading(info: &RunInfo) -> String {
    let producers = info.spec.topic.producers;
    let consumers = info.spec.all_consumers();
    let pace = if info.spec.ages() {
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
fn cost_row(run: &Run) -> Row {
    let has_machines = run.info.pricing.prices.machines_hour > 0.0;
    let mut row = vec![("rate/s", run.rate().grouped())];
    for (name, usd) in run.measured.bill.unwrap_or_default().parts.named() {
        if name == "machines" && !has_machines {
            continue;
        }
        if run.measured.bill.is_some() {
            row.push((name, format!("{usd:.2}")));
        } else {
            row.push((name, "-".to_owned()));
        }
    }

    let cost = &run.cost;
    let minimum = minimum_usd(&run.measured).map(|usd| format!("{usd:.2}"));
    let per_million = run
        .measured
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
fn request_notes(info: &RunInfo, runs: &[Run]) -> String {
    let mut text = String::new();
    for run in runs {
        let cost = &run.cost;
        if cost.high_usd() > cost.low_usd {
            text.push_str(&format!(
                "rate {}: these are the counted requests; the bill is {cost}\n",
                run.rate().grouped()
            ));
        }
    }
    for run in runs.iter().filter(|run| !run.measured.retention.is_empty()) {
        let seconds: f64 = run
            .measured
            .retention
            .iter()
            .map(|round| round.seconds)
            .sum();
        let mean_seconds = seconds / run.measured.retention.len() as f64;
        text.push_str(&format!(
            "rate {}: a round of retention took {mean_seconds:.1} s\n",
            run.rate().grouped()
        ));
    }
    if let Some(usd) = info.price_basis.kms_per_million {
        text.push_str(&format!(
            "with a call to KMS for each object that is written or read, at {usd} $/million\n"
        ));
    }
    // The lowest rate needs the longest run.
    if let Some(run) = runs.iter().find(|run| !run.measured.has_steady_state()) {
        text.push_str(&format!(
            "too few commits for a steady state, so the cost includes the run's start and end; \
             {}\n",
            run.advice_for_steady_bill()
        ));
    }

    let has_notifications = runs
        .iter()
        .filter_map(|run| run.measured.consumer.discovery.as_ref())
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
fn deployment_notes(info: &RunInfo, runs: &[Run]) -> String {
    let Some(last_step) = runs.last() else {
        return String::new();
    };

    let mut text = String::new();
    if let Some(retention) = info.spec.topic.features.retention {
        let days = (retention.as_f64() + DELETED_FILE_RETENTION.as_f64()) / 86_400.0;
        text.push_str(&format!(
            "storage covers {days:.1} days, since data files are deleted a day after --retention \
             ends; the requests of retention are calculated for a table of that age\n"
        ));
    }
    if info.pricing.prices.machines_hour > 0.0 {
        let usd = dollars(last_step.measured.cost.machines_usd_per_month);
        text.push_str(&format!(
            "the machines of the store cost {usd} a month, whatever their load\n"
        ));
    }
    if info.spec.topic.producers == 1 && info.spec.all_consumers() == 1 {
        text.push_str("to measure the cost of more clients, give --producers and --consumers\n");
    }
    if let Some(bill) = last_step.measured.bill {
        text.push_str(&format!(
            "without messages, the consumers' requests cost {} a month (calculated)\n",
            dollars(bill.idle_usd_per_month)
        ));
    }
    text
}
