//! Whether the verdict and its reasons are right.

use super::super::chance::WRONG_TREND;
use super::super::phrases;
use super::super::store::{ChangeKind, Limit, SLOWDOWN_MS};
use super::{Ruling, Run, latency};

/// A store carries this load with room to spare.
const LIGHT_LOAD: f64 = 0.3;
/// No store keeps up with this load.
const OVERLOAD: f64 = 3.0;

fn is_light(run: &Run) -> bool {
    run.load() <= LIGHT_LOAD && !is_log_overloaded(run)
}

/// Whether competing producers wanted more commits than the store's latency allows, and the raw
/// output shows that they fell behind. A commit after another producer's takes a GET and a PUT.
fn is_log_overloaded(run: &Run) -> bool {
    let workload = &run.scenario.workload;
    if workload.producers == 1 || workload.has_group_commit {
        return false;
    }
    let commits_per_second = (f64::from(workload.producers) / workload.interval).min(run.rate);
    let commit_seconds = 2.0 * f64::from(run.scenario.store.latency_ms) / 1e3;
    let is_crowded = commits_per_second * commit_seconds > 1.0;

    let received_us = run.delivered.iter().map(|delivery| delivery.received_us);
    let first_us = received_us.clone().min().unwrap_or(0);
    let last_us = received_us.max().unwrap_or(0);
    let receiving_seconds = (last_us - first_us) as f64 / 1e6;
    // At worst, the producers commit their messages one after the other.
    let stretch = receiving_seconds / run.seconds();
    is_crowded && (1.25..f64::from(workload.producers)).contains(&stretch)
}

/// A light load is sustained, and an overload isn't.
pub(super) fn outcome(run: &Run) -> Ruling {
    let load = run.load();
    // A run may end during an outage, and a paused consumer may never catch up.
    let is_disturbed = run.change().is_some() || run.commands.pause_seconds.is_some();
    if is_light(run) && run.is_decided() && !is_disturbed {
        growth(run)?;
        require!(
            run.reported.has_outcome("sustained"),
            "a load of {load} is called overloaded: {}",
            run.reasons()
        );
    }
    // Larger batches get around a limit on requests.
    if load >= OVERLOAD && run.scenario.store.limit != Limit::Requests {
        require!(
            !run.reported.has_outcome("sustained") || !run.is_decided(),
            "a load of {load} is called sustained"
        );
        require!(
            !run.is_whole_answer() || !run.shown.answer.contains(phrases::TICK),
            "a load of {load} gets a tick"
        );
    }
    Ok(())
}

/// The backlog of a light load grows only during an outage.
pub(super) fn growth(run: &Run) -> Ruling {
    let ends_in_outage = run
        .change()
        .is_some_and(|change| change.is_outage() && run.share_at(change.end()) > 0.75);
    if is_light(run) && !ends_in_outage {
        require!(
            !run.reasons().contains(phrases::BACKLOG_GROWS),
            "{WRONG_TREND}: {}",
            run.reasons()
        );
    }
    Ok(())
}

/// A lasting change in the middle of a run is mentioned, and the rate is still sustained.
pub(super) fn lasting_change(run: &Run) -> Ruling {
    let workload = &run.scenario.workload;
    let store = &run.scenario.store;
    let Some(change) = store.change else {
        return mentioned_change_is_real(run);
    };
    let commits = run.seconds() / workload.interval.max(1.0 / run.rate);
    let is_plain_to_see = store.limit == Limit::Latency
        && store.latency_ms <= 30
        && workload.arrival == "uniform"
        && workload.interval <= 2.0
        && run.commands.pause_seconds.is_none()
        && commits >= 24.0
        && (0.3..0.6).contains(&run.share_at(change.at));
    let words = match change.kind {
        ChangeKind::Slower if is_plain_to_see => phrases::LATENCY_ROSE,
        ChangeKind::Faster if is_plain_to_see => phrases::LATENCY_FELL,
        _ => return Ok(()),
    };
    growth(run)?;
    require!(
        run.reported.has_outcome("sustained"),
        "one lasting change fails the rate: {}",
        run.reasons()
    );
    require!(
        run.shown.markdown.contains(words) || !run.is_whole_answer(),
        "the store's change is not mentioned"
    );
    Ok(())
}

/// The latency can change on a store that doesn't, as when the roles take long to settle. Such a
/// change may be mentioned only if the raw output shows it too.
fn mentioned_change_is_real(run: &Run) -> Ruling {
    if run.scenario.store.limit != Limit::Latency {
        return Ok(());
    }
    if run.reported.json["result"]["latency_shift"].is_null() {
        let markdown = &run.shown.markdown;
        let is_mentioned =
            markdown.contains(phrases::LATENCY_ROSE) || markdown.contains(phrases::LATENCY_FELL);
        require!(
            !is_mentioned || !run.is_whole_answer(),
            "a change is mentioned that the result doesn't have"
        );
        return Ok(());
    }
    let after_seconds = run.reported.number("/result/latency_shift/after_seconds");
    let reported = run.reported.number("/result/latency_shift/by_seconds");
    let real = latency::rise_seconds(run, after_seconds);
    // The latencies include the wait for the commit, which scatters.
    require!(
        (0.5..2.0).contains(&(real / reported)),
        "a change of {reported:.3} s is mentioned, but the latency changed by {real:.3} s"
    );
    Ok(())
}

/// No role reports a stall of a store that had none.
pub(super) fn outages(run: &Run) -> Ruling {
    if run.change().is_some() {
        return Ok(());
    }
    // A small request does wait behind the transfers of other processes on an overloaded line.
    let workload = &run.scenario.workload;
    let undisturbed_roles = match run.scenario.store.limit {
        Limit::Requests => &[][..],
        Limit::Downloads if run.load() > 1.0 && workload.consumers > 1 => &[],
        Limit::Uploads if run.load() > 1.0 => &["producer"],
        Limit::Downloads if run.load() > 1.0 => &["consumer"],
        _ if slowed_uploads_are_stalls(run) => &["consumer"],
        _ => &["producer", "consumer"],
    };
    for role in undisturbed_roles {
        let stalls = run
            .reported
            .number(&format!("/result/{role}/store_stalls/count"));
        require!(
            stalls == 0.0,
            "the store refused nothing, but the {role} reports {stalls} stalls"
        );
    }
    Ok(())
}

/// Whether a lasting slowdown makes an upload take as long as a stall, which is ten commit
/// intervals and at least a second.
fn slowed_uploads_are_stalls(run: &Run) -> bool {
    let store = &run.scenario.store;
    let is_slowed = store
        .change
        .is_some_and(|change| change.kind == ChangeKind::Slower);
    let upload_p99_seconds = f64::from(SLOWDOWN_MS + store.p99_ms()) / 1e3;
    let stall_seconds = (10.0 * run.scenario.workload.interval).max(1.0);
    is_slowed && upload_p99_seconds > stall_seconds
}

/// The limit that a verdict names is the one that was drawn.
pub(super) fn named_limit(run: &Run) -> Ruling {
    let reasons = run.reasons();
    let limit = run.scenario.store.limit;
    for (named, words) in [
        (Limit::Uploads, phrases::UPLOAD_BANDWIDTH),
        (Limit::Downloads, phrases::DOWNLOAD_BANDWIDTH),
        (Limit::EachConnection, phrases::CONNECTION_SPEED),
    ] {
        if reasons.contains(words) {
            require!(
                limit == named && run.load() > LIGHT_LOAD,
                "the wrong limit is named: {reasons}"
            );
        }
    }
    if !matches!(limit, Limit::Uploads | Limit::Downloads) || run.load() < OVERLOAD {
        return Ok(());
    }
    require!(
        reasons.contains("bandwidth"),
        "the bandwidth is not named: {reasons}"
    );
    require!(
        run.shown.answer.contains("bandwidth") || !run.is_whole_answer(),
        "the answer doesn't name the bandwidth"
    );
    line_is_used(run)
}

/// Overloaded producers commit about as much as their line carries.
fn line_is_used(run: &Run) -> Ruling {
    let workload = &run.scenario.workload;
    let store = &run.scenario.store;
    // The cursors of a subscription take a part of the line.
    if store.limit != Limit::Uploads || workload.subscription.is_some() || run.change().is_some() {
        return Ok(());
    }
    let seconds = (run.table.last_commit_us - run.table.due_us[0]) as f64 / 1e6;
    let bytes = run.table.due_us.len() as f64 * f64::from(workload.message_bytes);
    let used = bytes / seconds / store.bandwidth(workload);
    require!(
        used >= 0.8,
        "the producers commit {used:.2} of what the line carries"
    );
    Ok(())
}
