//! Sets of commands, for the declarations of options.

/// The names of some commands.
pub(crate) type CommandSet = &'static [&'static str];

/// The commands of all these sets.
pub(super) type Commands = &'static [CommandSet];

pub(super) const BACKUP: CommandSet = &["backup"];
pub(super) const BENCH: CommandSet = &["bench"];
pub(super) const CAPACITY: CommandSet = &["capacity"];
pub(super) const CHECK: CommandSet = &["check"];
pub(super) const CHECKPOINT: CommandSet = &["checkpoint"];
pub(super) const CLEAN: CommandSet = &["clean"];
pub(super) const COMPARE: CommandSet = &["compare"];
pub(super) const CONSUMER: CommandSet = &["consumer"];
pub(super) const MAINTAIN: CommandSet = &["maintain"];
pub(super) const PLAN: CommandSet = &["plan"];
pub(super) const PRELOAD: CommandSet = &["preload"];
pub(super) const PRODUCER: CommandSet = &["producer"];
pub(super) const PROFILE: CommandSet = &["profile"];
pub(super) const RECEIVE: CommandSet = &["receive"];
pub(super) const REPORT: CommandSet = &["report"];
pub(super) const SCHEMA: CommandSet = &["schema"];
pub(super) const SEND: CommandSet = &["send"];
pub(super) const SERVE: CommandSet = &["serve"];
pub(super) const STATS: CommandSet = &["stats"];
pub(super) const SUBSCRIPTION: CommandSet = &["subscription"];
pub(super) const WORKER: CommandSet = &["worker"];

/// The commands that run or plan rates.
pub(crate) const RUNS: CommandSet = &["bench", "plan", "capacity"];
/// The commands that measure rates.
pub(super) const MEASURES: CommandSet = &["bench", "capacity"];
/// The commands that are given their rates and variants.
pub(super) const SWEEPS: CommandSet = &["bench", "plan"];
/// The commands that are one process of a bench.
pub(crate) const ROLES: CommandSet = &["producer", "consumer"];
/// The commands that carry a user's messages.
pub(super) const PIPES: CommandSet = &["send", "receive"];
/// The commands that look after a queue.
pub(super) const UPKEEP: CommandSet = &[
    "backup",
    "clean",
    "maintain",
    "preload",
    "stats",
    "subscription",
];
/// The other commands that reach a store.
pub(super) const TOOLS: CommandSet = &["check", "checkpoint", "compare", "report", "worker"];

pub(super) fn includes(commands: Commands, name: &str) -> bool {
    commands.iter().any(|set| set.contains(&name))
}
