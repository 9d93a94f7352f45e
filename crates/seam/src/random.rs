//! Randomness that a simulation can seed.

use uuid::{Builder, Uuid};

use crate::world;

/// A random number.
pub fn number() -> u64 {
    match world() {
        Some(world) => world.random(),
        None => rand::random(),
    }
}

/// A uniform random number in `0.0..1.0`.
pub fn fraction() -> f64 {
    let mantissa = number() >> (u64::BITS - f64::MANTISSA_DIGITS);
    mantissa as f64 / (1_u64 << f64::MANTISSA_DIGITS) as f64
}

/// A random UUID.
pub fn id() -> Uuid {
    // Outside a simulation, use the operating system's randomness. A forked process inherits the
    // generator behind `number`, and would repeat its parent's ids.
    let Some(world) = world() else {
        return Uuid::new_v4();
    };
    let bytes = Uuid::from_u64_pair(world.random(), world.random()).into_bytes();
    Builder::from_random_bytes(bytes).into_uuid()
}
