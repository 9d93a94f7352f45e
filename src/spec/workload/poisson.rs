//! Draws Poisson arrival times for a schedule with a fixed length and number of messages.
//!
//! Summing exponential gaps would give the right number of messages, but a schedule of random
//! length: 60 messages at one a second can all be due within 34 s. Instead, the times come from a
//! Poisson process that is conditioned on the number of arrivals within the schedule. Such times
//! are independent and uniformly distributed over the schedule. They are drawn in ascending order.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::base::units::Rate;

#[derive(Debug)]
pub(super) struct Poisson {
    messages: u64,
    length_us: f64,
    /// The number of due times drawn so far.
    drawn: u64,
    /// The most recently drawn due time, in microseconds. It is the sum of many short gaps, so an
    /// integer would accumulate rounding errors.
    last_us: f64,
    random: SmallRng,
}

impl Poisson {
    pub(super) fn new(rate: Rate, messages: u64, seed: u64) -> Self {
        Self {
            messages,
            length_us: 1e6 * messages as f64 / rate.per_second(),
            drawn: 0,
            last_us: 0.0,
            random: SmallRng::seed_from_u64(seed),
        }
    }

    /// When a message is due, in microseconds after the schedule's start. The numbers must ascend
    /// from call to call. A number beyond the schedule gets the time of the last message.
    pub(super) fn due_us(&mut self, number: u64) -> i64 {
        while self.drawn <= number && self.drawn < self.messages {
            // Draw the minimum of the n remaining uniform due times. It lies at the fraction 1 -
            // u^(1/n) of the remaining range, where u is uniform in (0, 1]. Zero is excluded
            // because it has no logarithm.
            let remaining = (self.messages - self.drawn) as f64;
            let uniform = 1.0 - self.random.random::<f64>();
            let share = -(uniform.ln() / remaining).exp_m1();
            self.last_us += share * (self.length_us - self.last_us);
            self.drawn += 1;
        }
        self.last_us as i64
    }
}
