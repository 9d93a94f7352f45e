//! Builds the sentences that every kind of answer has.

use crate::base::units::grouped;
use crate::judge::assessment::Decision;
use crate::judge::run::Run;
use crate::spec::client::Client;

/// The symbol that stands before a headline.
pub(super) fn mark(decision: Option<Decision>) -> char {
    match decision {
        Some(Decision::Met) => '✓',
        Some(Decision::Missed) => '✗',
        Some(Decision::Undecided) => '?',
        None => '•',
    }
}

/// The form of a verb for a claim with this decision: `meets`, or `may meet` if it is undecided.
pub(super) fn verb(infinitive: &str, decision: Decision) -> String {
    if decision == Decision::Undecided {
        format!("may {infinitive}")
    } else if infinitive.ends_with('s') {
        format!("{infinitive}es")
    } else {
        format!("{infinitive}s")
    }
}

/// Like [`verb`], for "to be".
pub(super) fn is_or_may_be(decision: Decision) -> &'static str {
    if decision == Decision::Undecided {
        "may be"
    } else {
        "is"
    }
}

/// The word that goes before "no" or "none" in a claim with this decision.
pub(super) fn maybe(decision: Decision) -> &'static str {
    if decision == Decision::Undecided {
        "maybe "
    } else {
        ""
    }
}

/// Turns a clause into a sentence. A name at its start keeps its case.
pub(super) fn sentence(clause: &str) -> String {
    let mut chars = clause.chars();
    match chars.next() {
        Some(first) if !starts_with_name(clause) => {
            format!("{}{}.", first.to_uppercase(), chars.as_str())
        }
        _ => format!("{clause}."),
    }
}

/// Turns each clause into a sentence, and joins them.
pub(super) fn paragraph(clauses: &[String]) -> String {
    let sentences: Vec<_> = clauses.iter().map(|clause| sentence(clause)).collect();
    sentences.join(" ")
}

/// Joins two names with "and". If a name is itself a list, quotes show where each name ends.
pub(super) fn both_names(first: &str, second: &str) -> String {
    if first.contains(", ") || second.contains(", ") {
        format!("“{first}” and “{second}”")
    } else {
        format!("{first} and {second}")
    }
}

/// Whether a clause starts with a name such as `p99` or `s3mq`, or with a limit such as `lost = 0`.
fn starts_with_name(clause: &str) -> bool {
    let mut words = clause.split(' ');
    let first = words.next().unwrap_or_default();
    let second = words.next().unwrap_or_default();
    first == Client::Deltalake.to_string()
        || first.contains(|c: char| c.is_ascii_digit() || c == '=')
        || second.starts_with(['<', '>', '='])
}

/// Says where these rates ran, and for how long: `Measured on MinIO, in a run of 30 s.`
pub(super) fn place_and_duration(runs: &[&Run]) -> String {
    let mut places = Vec::new();
    for run in runs {
        let place = run.place();
        if !places.contains(&place) {
            places.push(place);
        }
    }
    let places = places.join(" and on ");

    let seconds = runs.iter().map(|run| run.measured.producer.sending_seconds);
    let shortest = rounded_seconds(seconds.clone().reduce(f64::min).unwrap_or(0.0));
    let longest = rounded_seconds(seconds.reduce(f64::max).unwrap_or(0.0));
    let duration = if shortest == longest {
        longest
    } else {
        format!("{shortest} to {longest}")
    };

    let runs = if runs.len() == 1 { "a run" } else { "runs" };
    format!("Measured on {places}, in {runs} of {duration} s.")
}

/// Formats a duration in whole seconds, or in tenths if it is below a second.
fn rounded_seconds(seconds: f64) -> String {
    if seconds < 0.95 {
        format!("{seconds:.1}")
    } else {
        grouped(seconds.round() as u64)
    }
}
