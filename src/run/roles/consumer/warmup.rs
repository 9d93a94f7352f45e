//! Decides which of a consumer's messages belong to the warm-up.
//!
//! The warm-up is the start of the whole run. A consumer of a subscription may get its first
//! message much later, as a standby does when it takes over. A warm-up from that message on would
//! leave out exactly the messages that waited for the takeover.
//!
//! A bench tells its consumers when the run starts. Without a bench, the warm-up begins by default
//! at the first message received. That default suits a consumer without a subscription, since the
//! user has chosen where it starts.

use crate::base::measure::Meter;
use crate::transport::Delivery;

/// Sets the warm-up period when a subscription's consumer gets its `first` delivery. This is only
/// needed if no bench has told the consumer when the run started.
pub(super) fn place_for_subscription(meter: &mut Meter, first: &impl Delivery) {
    let head = first.head();
    let Some(stream) = head.stream else {
        return;
    };
    if begins_its_stream(first) && !head.is_redelivery {
        return;
    }
    match stream.began_us() {
        Some(us) => meter.begin_at(us),
        // The start is unknown, so every message is measured. That may make the figures too high,
        // which is better than hiding a takeover.
        None => meter.skip_warmup(),
    }
}

fn begins_its_stream(delivery: &impl Delivery) -> bool {
    let numbers = delivery.numbers().next();
    numbers.is_some_and(|numbers| numbers.first() == Some(&0))
}
