//! Whether the counts of messages, the length of a run and its rate are right.

use super::super::evidence::{Reported, Table};
use super::super::workload::Workload;
use super::duplicates::count_duplicates;
use super::{Ruling, Run};

/// The counts of messages are those of the table and of the raw output.
pub(super) fn counts(run: &Run) -> Ruling {
    let stored = run.table.due_us.len();
    let delivered = run.delivered.len();
    require!(
        run.reported.number("/result/producer/committed") == stored as f64,
        "the table has {stored} messages"
    );
    require!(
        run.reported.number("/result/consumer/received") == delivered as f64,
        "{delivered} messages were delivered"
    );
    for delivery in &run.delivered {
        require!(
            run.table.due_us.binary_search(&delivery.due_us).is_ok(),
            "a due time is not in the table"
        );
    }
    // The module `duplicates` judges what a lossy run has delivered.
    if run.reported.has_outcome("lossy") {
        return Ok(());
    }
    let duplicates = count_duplicates(&run.delivered);
    require!(duplicates == 0, "{duplicates} duplicates go unreported");
    let has_all = delivered >= stored * run.scenario.workload.copies() as usize;
    require!(
        has_all || run.reported.has_outcome("collapsed"),
        "only {delivered} of {stored} messages came, but it is not called collapsed"
    );
    Ok(())
}

/// The length and the achieved rate are those of the messages in the table.
pub(super) fn length(run: &Run) -> Ruling {
    let achieved = run.reported.number("/result/producer/achieved_rate");
    let sent = run.table.due_us.len() as f64 / run.seconds();
    require!(
        (achieved / sent - 1.0).abs() < 0.01,
        "it has achieved {achieved:.2} a second, but has sent {sent:.2}"
    );
    // An overloaded producer is still sending after its schedule.
    if run.reported.has_outcome("sustained") {
        fills_its_length(&run.scenario.workload, run.rate, run.seconds(), &run.table)?;
    }
    Ok(())
}

pub(in super::super) fn producers_by_hand(
    workload: &Workload,
    produced: &[Reported],
    table: &Table,
) -> Ruling {
    let committed: f64 = produced
        .iter()
        .map(|event| event.number("/committed"))
        .sum();
    require!(
        committed == table.due_us.len() as f64,
        "the producers have committed {committed}, but the table has {}",
        table.due_us.len()
    );
    // Several producers begin at different times.
    if let [producer] = produced {
        let seconds = producer.number("/sending_seconds");
        fills_its_length(workload, workload.rate, seconds, table)?;
    }
    Ok(())
}

/// The due times cover `seconds`, apart from the usual gaps before the first and after the last.
fn fills_its_length(workload: &Workload, rate: f64, seconds: f64, table: &Table) -> Ruling {
    let first_us = table.due_us[0];
    let last_us = table.due_us[table.due_us.len() - 1];
    let covered = (last_us - first_us) as f64 / 1e6;
    let gaps = match workload.arrival {
        // Two exponential gaps exceed this once in 100,000 runs.
        "poisson" => 14.0 / rate,
        // The last burst is due a second before the end, and jitter moves it within its interval.
        "burst" => 2.0 / rate + 1.0 + workload.interval,
        _ => 2.0 / rate + workload.interval.max(1.0),
    };
    require!(
        (seconds - gaps..=seconds).contains(&covered),
        "its messages were due within {covered:.1} s, but it says {seconds:.1} s"
    );
    Ok(())
}
