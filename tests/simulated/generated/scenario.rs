//! A scenario: a workload, a store, and what a user does with them.

use std::fmt;

use rand::prelude::*;

use super::store::{Change, ChangeKind, Limit, Store};
use super::workload::Workload;

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub(super) workload: Workload,
    pub(super) store: Store,
    pub(super) usage: Usage,
}

#[derive(Clone, Debug)]
pub(super) enum Usage {
    Commands(Commands),
    Roles(Roles),
}

/// Commands that run one after the other, with one directory for their results.
#[derive(Clone, Debug)]
pub(super) struct Commands {
    pub(super) sequence: Vec<Command>,
    /// Whether each bench runs half of the workload's rate before the whole.
    pub(super) is_sweep: bool,
    /// How the benches write `--rates`; `None` if they give a range instead.
    pub(super) rate_list: Option<ListOrder>,
    /// How the benches write a list of the workload's commit interval and half of it; `None` if
    /// they run only the workload's interval.
    pub(super) interval_list: Option<ListOrder>,
    /// Whether the benches have `--duration auto`.
    pub(super) runs_until_decided: bool,
    pub(super) pause_seconds: Option<f64>,
    pub(super) drain_seconds: u32,
    /// Whether the benches assert a cost well below that of an undisturbed run.
    pub(super) limits_cost: bool,
}

/// The ways to write a list, which all mean the same.
#[derive(Clone, Copy, Debug)]
pub(super) enum ListOrder {
    Ascending,
    Descending,
    Twice,
}

impl ListOrder {
    fn draw(random: &mut SmallRng) -> Self {
        pick(random, &[Self::Ascending, Self::Descending, Self::Twice])
    }

    fn write(self, ascending: &[f64], unit: &str) -> String {
        let mut items: Vec<_> = ascending
            .iter()
            .map(|item| format!("{item}{unit}"))
            .collect();
        match self {
            Self::Ascending => {}
            Self::Descending => items.reverse(),
            Self::Twice => items.extend_from_within(..),
        }
        items.join(",")
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Command {
    Bench {
        kind: BenchKind,
        /// The seconds after which the bench gets SIGTERM, if it still runs.
        interrupted_after: Option<f64>,
    },
    Report,
    Compare,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum BenchKind {
    New,
    /// A bench with `--resume`.
    Resumed,
    /// A bench with `--repeat 2`.
    Repeated,
}

/// Producers and consumers that are started by hand.
#[derive(Clone, Debug)]
pub(super) struct Roles {
    /// The second in which the producers start.
    pub(super) producers_start: f64,
    /// The second in which each consumer starts, in ascending order.
    pub(super) consumer_starts: Vec<f64>,
    pub(super) warmup_seconds: f64,
    /// The second in which the consumer that started first is killed.
    pub(super) kill_at: Option<f64>,
}

pub(super) fn pick<T: Copy>(random: &mut SmallRng, choices: &[T]) -> T {
    *choices.choose(random).unwrap()
}

impl Scenario {
    pub(super) fn draw(seed: u64) -> Self {
        let random = &mut SmallRng::seed_from_u64(seed);
        let mut store = Store::draw(random);
        let workload = Workload::draw(random, store.limit, store.load);
        // Roles that are started by hand have no bench that ends an overload.
        let usage = if store.load <= 0.3 && random.random_bool(0.25) {
            Usage::Roles(Roles::draw(random, &workload))
        } else {
            Usage::Commands(Commands::draw(random, &workload, &store))
        };
        if random.random_bool(0.5) {
            let seconds = usage.seconds(&workload);
            store.change = Some(Change::draw(random, seconds, usage.change_kinds()));
        }
        Self {
            workload,
            store,
            usage,
        }
    }
}

impl Usage {
    /// The changes that this usage must survive. A consumer fails if a partition costs it its
    /// lease, and only a bench then still gives its figures.
    fn change_kinds(&self) -> &'static [ChangeKind] {
        use ChangeKind::*;
        match self {
            Self::Roles(_) => &[Stall, Restart, ReadOnly, Slower, Faster],
            Self::Commands(_) => &[Stall, Restart, ReadOnly, Partition, Slower, Faster],
        }
    }

    /// About how long the store is in use.
    fn seconds(&self, workload: &Workload) -> f64 {
        match self {
            Self::Roles(roles) => roles.producers_start + workload.seconds,
            Self::Commands(commands) => {
                let is_bench = |command: &&Command| matches!(command, Command::Bench { .. });
                let benches = commands.sequence.iter().filter(is_bench).count();
                benches as f64 * commands.bench_seconds(workload)
            }
        }
    }
}

impl Commands {
    /// A single bench of a single rate, which runs to its end.
    pub(super) fn one_bench() -> Self {
        Self {
            sequence: vec![Command::whole(BenchKind::New)],
            is_sweep: false,
            rate_list: None,
            interval_list: None,
            runs_until_decided: false,
            pause_seconds: None,
            drain_seconds: 60,
            limits_cost: false,
        }
    }

    fn draw(random: &mut SmallRng, workload: &Workload, store: &Store) -> Self {
        let mut commands = Self::one_bench();
        commands.drain_seconds = pick(random, &[15, 60]);
        commands.is_sweep = store.limit != Limit::EachConnection && random.random_bool(0.25);
        commands.runs_until_decided =
            workload.is_light() && store.load < 1.0 && random.random_bool(0.15);
        let may_pause = workload.subscription.is_none() && !commands.runs_until_decided;
        if may_pause && random.random_bool(0.25) {
            commands.pause_seconds = Some((workload.seconds / 6.0).round());
        }
        commands.limits_cost =
            workload.is_light() && store.limit == Limit::Latency && random.random_bool(0.3);
        if random.random_bool(0.5) {
            commands.rate_list = Some(ListOrder::draw(random));
        }
        // Four runs of a heavy or overloaded workload would take too long to simulate.
        if workload.is_light()
            && store.load <= 2.0
            && !commands.runs_until_decided
            && random.random_bool(0.35)
        {
            commands.interval_list = Some(ListOrder::draw(random));
        }

        let seconds = commands.bench_seconds(workload);
        commands.sequence = vec![Command::draw_bench(random, BenchKind::New, seconds)];
        for _ in 0..pick(random, &[0, 0, 0, 1, 2, 3]) {
            commands.sequence.push(Command::draw(random, seconds));
        }
        commands
    }

    pub(super) fn rates(&self, workload: &Workload) -> Vec<f64> {
        if self.is_sweep {
            vec![workload.rate / 2.0, workload.rate]
        } else {
            vec![workload.rate]
        }
    }

    /// The commit intervals in seconds. The workload's own interval is the longest, so it runs
    /// last, and its tables stay in the store.
    pub(super) fn intervals(&self, workload: &Workload) -> Vec<f64> {
        match self.interval_list {
            Some(_) => vec![workload.interval / 2.0, workload.interval],
            None => vec![workload.interval],
        }
    }

    /// About how long a bench without `--repeat` takes.
    fn bench_seconds(&self, workload: &Workload) -> f64 {
        let runs = self.rates(workload).len() * self.intervals(workload).len();
        runs as f64 * workload.seconds
    }

    fn rate_options(&self, workload: &Workload) -> String {
        let rates = self.rates(workload);
        let first = rates[0];
        let last = workload.rate;
        match self.rate_list {
            Some(order) => format!("--rates {}", order.write(&rates, "")),
            None => format!("--range-start {first} --range-end {last} --range-step {first}"),
        }
    }

    /// The options that all benches of the sequence have.
    pub(super) fn bench_options(&self, scenario: &Scenario) -> String {
        let workload = &scenario.workload;
        let order = self.interval_list.unwrap_or(ListOrder::Ascending);
        let intervals = order.write(&self.intervals(workload), "s");
        let duration = if self.runs_until_decided {
            "auto".to_owned()
        } else {
            format!("{}s", workload.seconds)
        };
        let mut options = format!(
            "{} --commit-interval {intervals} \
             --duration {duration} --drain-timeout-seconds {} {} {}",
            self.rate_options(workload),
            self.drain_seconds,
            workload.bench_options(),
            scenario.store.handler_option(workload)
        );
        if let Some(seconds) = self.pause_seconds {
            options += &format!(" --consumer-pause {seconds}");
        }
        options
    }
}

impl Command {
    /// A bench that isn't interrupted.
    pub(super) fn whole(kind: BenchKind) -> Self {
        Self::Bench {
            kind,
            interrupted_after: None,
        }
    }

    /// Draws a command that follows a bench of about `seconds`.
    fn draw(random: &mut SmallRng, seconds: f64) -> Self {
        match random.random_range(0..9) {
            0..2 => Self::draw_bench(random, BenchKind::New, seconds),
            2..5 => Self::draw_bench(random, BenchKind::Resumed, seconds),
            5 => Self::draw_bench(random, BenchKind::Repeated, 2.0 * seconds),
            6..8 => Self::Report,
            _ => Self::Compare,
        }
    }

    fn draw_bench(random: &mut SmallRng, kind: BenchKind, seconds: f64) -> Self {
        if !random.random_bool(0.35) {
            return Self::whole(kind);
        }
        // Much happens in the first moments of a bench, so they are drawn more often.
        let latest = pick(
            random,
            &[0.05, 2.0, 1.1 * seconds, 1.1 * seconds, 1.1 * seconds],
        );
        let after: f64 = random.random_range(0.0..latest);
        Self::Bench {
            kind,
            interrupted_after: Some((after * 1e3).ceil() / 1e3),
        }
    }
}

impl Roles {
    fn draw(random: &mut SmallRng, workload: &Workload) -> Self {
        let producers_start = pick(random, &[0.0, 3.0, 3.0]);
        let mut consumer_starts = Vec::new();
        for _ in 0..workload.consumers {
            consumer_starts.push(pick(random, &[0.0, 0.5, 1.0, 2.0, 4.0, 8.0]));
        }
        consumer_starts.sort_by(f64::total_cmp);
        let is_killed = workload.consumers > 1 && random.random_bool(0.7);
        let receiving_seconds = (workload.seconds * random.random_range(0.2..0.9)).round();
        let kill_at = f64::max(producers_start, consumer_starts[0]) + receiving_seconds;
        Self {
            producers_start,
            warmup_seconds: pick(random, &[0.0, 2.0, 5.0]),
            kill_at: is_killed.then_some(kill_at),
            consumer_starts,
        }
    }
}

/// Shows the scenario with the files and options that repeat it in real time.
impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            workload,
            store,
            usage,
        } = self;
        writeln!(f, "{store:?}")?;
        writeln!(f, "  model: {:?}", store.model(workload))?;
        writeln!(f, "  faults: rule=[{}]", store.rules(workload).join(", "))?;
        match usage {
            Usage::Commands(commands) => {
                writeln!(f, "  bench {}", commands.bench_options(self))?;
                write!(f, "  {commands:?}")
            }
            Usage::Roles(roles) => write!(f, "  {workload:?}\n  {roles:?}"),
        }
    }
}
