//! Every process of a bench is killed, asked to end, or stopped for a while, in every phase of a
//! rate. The bench must end in time with the right exit code, one line that says why, no process
//! left, and nothing that looks whole.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::process::Signal;

use crate::support::harness::{Running, at_once, s3mq};
use crate::support::processes::{Process, children, wait_at_most, wait_for};

/// A bench promises to be gone within 5 s; ten of them at once on a busy machine get longer.
const IN_TIME: Duration = Duration::from_secs(20);
/// How long a process stands still.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Target {
    Bench,
    Consumer,
    Producer,
}
use Target::{Bench, Consumer, Producer};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Send(Signal),
    StopForAWhile,
}

const ACTIONS: [Action; 4] = [
    Action::Send(Signal::KILL),
    Action::Send(Signal::TERM),
    Action::Send(Signal::INT),
    Action::StopForAWhile,
];

/// A phase: the options that make it last, and how to tell that a bench is in it, given which
/// process is meant.
struct Phase {
    /// Makes the options from the seconds to stream.
    options: fn(u32) -> String,
    /// A fault rule's matcher and delay; empty where nothing is delayed.
    delayed: &'static str,
    targets: &'static [Target],
    reached: fn(&Running, Target) -> bool,
}

impl Phase {
    /// Applies each action to each process, in separate benches that run at once.
    fn survives_everything(&self) {
        // Fifty benches that start together would starve the tests beside them.
        static ONE_PHASE: Mutex<()> = Mutex::new(());
        let _turn = ONE_PHASE.lock().unwrap_or_else(PoisonError::into_inner);
        let cases = self
            .targets
            .iter()
            .flat_map(|&target| ACTIONS.map(|action| (target, action)));
        at_once(cases, |(target, action)| self.survives(target, action));
    }

    fn survives(&self, target: Target, action: Action) {
        // A bench that is to be ended must not end by itself before.
        let seconds = if action == Action::StopForAWhile {
            3
        } else {
            50
        };
        let bench = s3mq(&format!(
            "bench --range-start 100 --range-end 100 --range-step 1 --data-dir data \
             --autocommit-duration-ms 100 --quiet {}",
            (self.options)(seconds)
        ));
        let bench = if self.delayed.is_empty() {
            bench
        } else {
            bench.delaying(self.delayed)
        };
        let mut bench = bench.spawn();
        let name = format!("{target:?}, {action:?}");
        wait_for(&name, || (self.reached)(&bench, target).then_some(()));
        let roles = children(bench.pid());
        let process = match target {
            Bench => None,
            Consumer => Some(role(&bench, "consumer").unwrap()),
            Producer => Some(role(&bench, "producer").unwrap()),
        };
        let send = |bench: &Running, signal| match &process {
            Some(process) => process.signal(signal),
            None => bench.signal(signal),
        };
        match action {
            Action::Send(signal) => send(&bench, signal),
            Action::StopForAWhile => {
                send(&bench, Signal::STOP);
                std::thread::sleep(PAUSE);
                send(&bench, Signal::CONT);
            }
        }
        assert!(
            !bench.has_ended() || action != Action::StopForAWhile,
            "{name}: ended by a pause"
        );
        let finished = bench.finish_within(IN_TIME);
        wait_at_most(IN_TIME, "the end of the roles", || {
            roles.iter().all(Process::is_gone).then_some(())
        });

        let whole = |name: &String| name.contains("100.") && !name.ends_with(".partial");
        let results: Vec<_> = finished
            .files()
            .into_iter()
            .filter(|name| name.starts_with("benchmark-results/"))
            .collect();
        if action == Action::StopForAWhile {
            finished.exits(0).check(
                results.iter().filter(|name| whole(name)).count() == 4,
                &name,
            );
            let result = finished.read("benchmark-results/100.json");
            finished.check(
                result.contains("\"received\": 300,"),
                format_args!("{name}: not all came"),
            );
            return;
        }
        finished.check(
            !results.iter().any(whole),
            format_args!("{name}: something looks whole"),
        );
        finished.check(
            !results.iter().any(|name| name.ends_with("summary.csv")),
            format_args!("{name}: a summary"),
        );
        match (target, action) {
            (Bench, Action::Send(Signal::KILL)) => {}
            (Bench, _) => {
                finished.exits(130).complains(&["interrupted"]);
            }
            (Consumer, _) => {
                finished.exits(1).complains(&["rate 100", "consumer"]);
            }
            (Producer, _) => {
                finished.exits(1).complains(&["rate 100", "producer"]);
            }
        }
    }
}

fn role(bench: &Running, role: &str) -> Option<Process> {
    children(bench.pid())
        .into_iter()
        .find(|child| child.command.split(' ').nth(1) == Some(role))
}

fn is_there(bench: &Running, target: Target) -> bool {
    match target {
        // The roles come one after the other.
        Bench | Consumer => role(bench, "consumer").is_some(),
        Producer => role(bench, "producer").is_some(),
    }
}

/// Whether the store has a data file of the producer.
fn has_data(bench: &Running) -> bool {
    crate::support::store::keys_below(&bench.path("data"))
        .iter()
        .any(|key| key.ends_with(".parquet"))
}

#[test]
fn survives_signals_while_opening() {
    static OPENING: Phase = Phase {
        // Whoever opens a table lists it.
        options: |seconds| format!("--seconds-to-stream {seconds}"),
        delayed: "method = 'LIST'\ndelay_ms = 700",
        targets: &[Bench, Consumer, Producer],
        reached: is_there,
    };
    OPENING.survives_everything();
}

#[test]
fn survives_signals_during_the_warm_up() {
    static WARM_UP: Phase = Phase {
        options: |seconds| {
            format!(
                "--seconds-to-stream {seconds} --warmup-seconds {}.9",
                seconds - 1
            )
        },
        delayed: "",
        targets: &[Bench, Consumer, Producer],
        reached: |bench, _| has_data(bench),
    };
    WARM_UP.survives_everything();
}

#[test]
fn survives_signals_while_streaming() {
    static STREAMING: Phase = Phase {
        options: |seconds| format!("--seconds-to-stream {seconds} --warmup-seconds 0"),
        delayed: "",
        targets: &[Bench, Consumer, Producer],
        reached: |bench, _| bench.has_rows("benchmark-results/100.csv"),
    };
    STREAMING.survives_everything();
}

#[test]
fn survives_signals_while_draining() {
    static DRAINING: Phase = Phase {
        options: |_| "--seconds-to-stream 3".to_owned(),
        delayed: "method = 'GET'\nkey = '*.parquet'\ndelay_ms = 3_000",
        // The producer has finished by then.
        targets: &[Bench, Consumer],
        reached: |bench, _| has_data(bench) && role(bench, "producer").is_none(),
    };
    DRAINING.survives_everything();
}
