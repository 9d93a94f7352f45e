//! Whether the bill is that of an undisturbed run.

use super::super::store::ChangeKind;
use super::marks::is_bill_marked;
use super::{Ruling, Run};

/// Whether the answer gives a bill that it doesn't mark as rough, and that should therefore be that
/// of the store without its change.
pub(in super::super) fn has_firm_bill(run: &Run) -> bool {
    run.reported.has_outcome("sustained") && !is_bill_marked(run) && !is_slow_throughout(run)
}

/// Whether the store was slow for nearly the whole run. Such a run can't see that it has changed.
fn is_slow_throughout(run: &Run) -> bool {
    let Some(change) = run.scenario.store.change else {
        return false;
    };
    let share = run.share_at(change.at);
    match change.kind {
        ChangeKind::Slower => share < 0.1,
        ChangeKind::Faster => share > 0.9,
        ChangeKind::Stall | ChangeKind::Restart | ChangeKind::ReadOnly | ChangeKind::Partition => {
            false
        }
    }
}

/// Holds a firm bill against the dollars a month for the requests of an undisturbed run.
pub(in super::super) fn bill(run: &Run, undisturbed_usd: f64) -> Ruling {
    let measured = run.reported.number("/result/cost/requests_usd_per_month");
    let polling = run.reported.number_or_zero("/result/polling_usd_per_month");
    let storage = run.reported.number("/result/bill/parts/storage");
    let tenth = 0.1 * (undisturbed_usd + storage);
    // The estimate of the polls is an upper bound, so with it the bill may be higher.
    require!(
        measured <= undisturbed_usd + tenth && measured + polling >= undisturbed_usd - tenth,
        "the requests cost ${measured:.2} and ${polling:.2} for polls, \
         but those of an undisturbed run cost ${undisturbed_usd:.2}"
    );
    Ok(())
}
