//! Randomness that a simulation can seed.

use uuid::{Builder, Uuid};

use crate::world;

/// A random number.
pub fn number() -> u64 {
    world().map_or_else(rand::random, |world| world.random())
}

/// A number from 0 to below 1.
pub fn fraction() -> f64 {
    (number() >> (u64::BITS - f64::MANTISSA_DIGITS)) as f64 / (1_u64 << f64::MANTISSA_DIGITS) as f64
}

/// A random UUID.
pub fn id() -> Uuid {
    // Real ids come from the operating system, since a forked process would repeat its parent's
    // `number`s.
    let Some(world) = world() else {
        return Uuid::new_v4();
    };
    Builder::from_random_bytes(Uuid::from_u64_pair(world.random(), world.random()).into_bytes())
        .into_uuid()
}
