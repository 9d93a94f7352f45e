//! Where a consumer's warm-up lies.
//!
//! The warm-up is the start of the whole run. A consumer of a subscription may get its first
//! message much later, as a standby does when it takes over. A warm-up from that message on would
//! leave out exactly the messages that waited for the takeover.

use crate::measure::Meter;
use crate::transport::Delivery;

/// Places the warm-up of a consumer that has just got its `first` delivery. `first_due_us` is when
/// the first message of the run was due, if a bench has said so.
pub(super) fn place(
    meter: &mut Meter,
    first: &impl Delivery,
    first_due_us: Option<i64>,
    has_subscription: bool,
) {
    if let Some(us) = first_due_us {
        meter.begin_at(us);
        return;
    }
    // Otherwise the meter goes by the first message that it records. Without a subscription, that
    // is the first message that the user has asked for.
    let head = first.head();
    let Some(stream) = head.stream.filter(|_| has_subscription) else {
        return;
    };
    if begins_its_stream(first) && !head.is_redelivery {
        return;
    }
    match stream.began_us() {
        Some(us) => meter.begin_at(us),
        // Measuring a warm-up makes the figures too high, which is better than hiding a takeover.
        None => meter.skip_warmup(),
    }
}

fn begins_its_stream(delivery: &impl Delivery) -> bool {
    let numbers = delivery.numbers().next();
    numbers.is_some_and(|numbers| numbers.first() == Some(&0))
}
