//! Deprecated flags, variables, result fields and library paths. They work, and the help doesn't
//! show them.

use std::fmt;
use std::str::FromStr;

use clap::{Arg, Command};
use toml::Table;

use crate::model::config::ProcessArgs;
use s3mq_queue::command::user_text::parse_switch;
use s3mq_server::read_toml;

pub use s3mq_queue::{self as queue, storage};

impl ProcessArgs {
    /// The number of consumers on all tables together. If there are several subscriptions, this is
    /// the number for each subscription.
    pub fn all_consumers(&self) -> u16 {
        self.consumers * self.tables
    }
}

/// An option that has had another name.
struct RenamedOption {
    flag: &'static str,
    earlier_flag: &'static str,
    earlier_variable: &'static str,
}

/// The renamed options of `s3mq consumer`.
const CONSUMER_OPTIONS: [RenamedOption; 3] = [
    RenamedOption {
        flag: "raw-output-path",
        earlier_flag: "raw-output",
        earlier_variable: "S3MQ_RAW_OUTPUT",
    },
    RenamedOption {
        flag: "hlog-output-path",
        earlier_flag: "hlog-output",
        earlier_variable: "S3MQ_HLOG_OUTPUT",
    },
    RenamedOption {
        flag: "max-inflight-messages",
        earlier_flag: "permits",
        earlier_variable: "S3MQ_PERMITS",
    },
];

/// Adds the deprecated flags and environment variables to `command`. Its options must already have
/// their current environment variables.
pub(crate) fn with_earlier_options(command: Command) -> Command {
    if command.get_name() == "consumer" {
        command.mut_args(with_earlier_name)
    } else {
        command
    }
}

/// Gives a renamed option its earlier flag as an alias. clap allows only one environment variable
/// for an option, so the earlier variable is used only if it is set and the current variable isn't.
fn with_earlier_name(option: Arg) -> Arg {
    let found = CONSUMER_OPTIONS
        .into_iter()
        .find(|renamed| option.get_long() == Some(renamed.flag));
    let Some(renamed) = found else {
        return option;
    };

    let value = std::env::var_os(renamed.earlier_variable).unwrap_or_default();
    // A value such as `S3MQ_RAW_OUTPUT=1` is meant for the on/off option of `s3mq bench`, so it
    // must not be taken as a file name.
    let is_switch =
        renamed.earlier_flag == "raw-output" && value.to_str().and_then(parse_switch).is_some();
    let has_present_variable = option.get_env().and_then(std::env::var_os).is_some();
    let option = option.alias(renamed.earlier_flag);
    if value.is_empty() || is_switch || has_present_variable {
        option
    } else {
        option.env(renamed.earlier_variable)
    }
}

/// A kind of `--delay`, with the method and the keys of its fault rules.
#[derive(Clone, Copy, Debug)]
struct DelayKind {
    name: &'static str,
    method: &'static str,
    keys: &'static [&'static str],
}

const DELAY_KINDS: [DelayKind; 5] = [
    DelayKind {
        name: "data-put",
        method: "PUT",
        keys: DATA_FILES,
    },
    DelayKind {
        name: "commit-put",
        method: "PUT",
        keys: LOG_ENTRIES,
    },
    DelayKind {
        name: "commit-get",
        method: "GET",
        keys: LOG_ENTRIES,
    },
    DelayKind {
        name: "data-get",
        method: "GET",
        keys: DATA_FILES,
    },
    DelayKind {
        name: "list",
        method: "LIST",
        keys: &["*"],
    },
];
const DATA_FILES: &[&str] = &["*/part-*.parquet", "*/batches/*.parquet"];
const LOG_ENTRIES: &[&str] = &["*/_delta_log/*.json"];
const DELAY_FLAG: &str = "--delay ";

/// A value of `--delay`, such as `commit-put=200ms`. The duration is rounded up, because fault
/// rules take whole milliseconds.
#[derive(Clone, Copy, Debug)]
struct Delay {
    kind: DelayKind,
    ms: u32,
}

impl FromStr for Delay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, duration) = text
            .split_once('=')
            .ok_or("must be KIND=DURATION, as in commit-put=200ms")?;
        let Some(kind) = DELAY_KINDS.into_iter().find(|kind| kind.name == name) else {
            let kinds = DELAY_KINDS.map(|kind| kind.name).join(", ");
            return Err(format!("there is no kind `{name}`; there are {kinds}"));
        };
        let us = parse_microseconds(duration)
            .filter(|us| (0.0..=60e6).contains(us))
            .ok_or("the duration must be from 0s to 60s, in s, ms or us")?;
        Ok(Self {
            kind,
            ms: (us.round() as u32).div_ceil(1_000),
        })
    }
}

/// Parses a duration such as `200ms` into microseconds.
fn parse_microseconds(duration: &str) -> Option<f64> {
    for (unit, us_per_unit) in [("us", 1.0), ("ms", 1e3), ("s", 1e6)] {
        if let Some(number) = duration.strip_suffix(unit)
            && let Ok(number) = number.parse::<f64>()
        {
            return Some(number * us_per_unit);
        }
    }
    None
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}ms", self.kind.name, self.ms)
    }
}

/// `--delay`, which stands for fault rules.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct DelayArgs {
    #[arg(long, hide = true, value_name = "KIND=DURATION", value_delimiter = ',')]
    delay: Vec<Delay>,
}

impl DelayArgs {
    fn in_effect(&self) -> impl Iterator<Item = &Delay> {
        self.delay.iter().filter(|delay| delay.ms > 0)
    }

    /// The `--delay` flag with its values, as text to append to the name of a store's fault rules.
    /// Returns `None` if nothing is delayed.
    pub(crate) fn name(&self) -> Option<String> {
        let values = self.values();
        if values.is_empty() {
            return None;
        }
        Some(format!("{DELAY_FLAG}{values}"))
    }

    /// Formats the nonzero delays as a comma-separated list. Results record it in the field
    /// `run.delays` and the column `delays`.
    pub(crate) fn values(&self) -> String {
        self.in_effect()
            .map(Delay::to_string)
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Appends the delays as rules to `faults`, the text of a fault file, and returns the new text.
    pub(crate) fn added_to(&self, faults: &str) -> Result<String, String> {
        let mut file: Table = read_toml(faults)?;
        let mut rules = file
            .get("rule")
            .and_then(toml::Value::as_array)
            .cloned()
            .unwrap_or_default();
        for &Delay { kind, ms } in self.in_effect() {
            let DelayKind { name, method, keys } = kind;
            let of_same_kind = self.delay.iter().filter(|other| other.kind.name == name);
            if of_same_kind.count() > 1 {
                return Err(format!("{name} is given twice"));
            }
            for key in keys {
                let rule = format!(
                    "action = 'delay'\nmethod = '{method}'\nkey = '{key}'\ndelay_ms = {ms}"
                );
                rules.push(toml::Value::Table(read_toml(&rule)?));
            }
        }
        file.insert("rule".to_owned(), rules.into());
        toml::to_string(&file).map_err(|error| error.to_string())
    }
}

/// Extracts the values of `--delay` from the name of a store's fault rules.
pub(super) fn delays(faults: &str) -> &str {
    faults
        .rsplit_once(DELAY_FLAG)
        .map_or("", |(_, delays)| delays)
}
