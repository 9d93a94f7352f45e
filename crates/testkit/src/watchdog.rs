//! Ends the test program when a simulation doesn't end.
//!
//! A task that never waits keeps the paused clock from reaching any timeout, and endless polling
//! takes days to reach one. Only another thread can notice that.

use std::io::Write;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// A simulation may take this many ticks. They are counted one by one, so that a suspended machine
/// uses up only one.
const MAX_TICKS: u32 = 1_200;
const TICK: Duration = Duration::from_secs(1);

/// Watches the current thread's simulation until it is dropped.
pub(crate) struct Watchdog {
    _running: mpsc::Sender<()>,
}

impl Watchdog {
    pub(crate) fn start(seed: u64) -> Self {
        Self::with_alarm(seed, TICK, |problem| {
            // The test harness would capture the output of `eprintln`, and never print it.
            let _ = writeln!(std::io::stderr(), "error: {problem}");
            std::process::exit(101);
        })
    }

    fn with_alarm(seed: u64, tick: Duration, alarm: impl FnOnce(String) + Send + 'static) -> Self {
        let test = thread::current().name().unwrap_or("a test").to_owned();
        let (running, ended) = mpsc::channel();
        thread::spawn(move || {
            for _ in 0..MAX_TICKS {
                if ended.recv_timeout(tick) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
            alarm(format!(
                "the simulation of {test} doesn't end with seed {seed}"
            ));
        });
        Self { _running: running }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_simulation_is_named_with_its_seed() {
        let (alarm, alarms) = mpsc::channel();

        let _watchdog = Watchdog::with_alarm(7, Duration::ZERO, move |problem| {
            alarm.send(problem).unwrap()
        });

        assert!(alarms.recv().unwrap().ends_with("doesn't end with seed 7"));
    }

    #[test]
    fn a_simulation_that_has_ended_raises_no_alarm() {
        let (alarm, alarms) = mpsc::channel();
        let watchdog = Watchdog::with_alarm(7, TICK, move |problem| alarm.send(problem).unwrap());

        drop(watchdog);

        assert!(alarms.recv().is_err());
    }
}
