//! Deprecated flags, variables, result fields and library paths. They work, and the help doesn't
//! show them.

use std::fmt;
use std::str::FromStr;

use clap::{Arg, Command};
use toml::Table;

use crate::model::config::ProcessArgs;
use s3mq_server::read_toml;

pub use s3mq_queue::{self as queue, storage};

impl ProcessArgs {
    /// The number of consumers on all tables together. With several subscriptions, it counts the
    /// consumers of one.
    pub fn all_consumers(&self) -> u16 {
        self.consumers * self.tables
    }
}

/// Options of `s3mq consumer`: the present flag, the earlier flag, and its variable.
const CONSUMER_OPTIONS: [(&str, &str, &str); 3] = [
    ("raw-output-path", "raw-output", "S3MQ_RAW_OUTPUT"),
    ("hlog-output-path", "hlog-output", "S3MQ_HLOG_OUTPUT"),
    ("max-inflight-messages", "permits", "S3MQ_PERMITS"),
];

/// Adds the earlier flags and variables to a command whose options have their present variables.
pub(crate) fn with_earlier_options(command: Command) -> Command {
    if command.get_name() == "consumer" {
        command.mut_args(with_earlier_name)
    } else {
        command
    }
}

fn with_earlier_name(option: Arg) -> Arg {
    const SWITCHES: [&str; 12] = [
        "1", "0", "true", "false", "t", "f", "yes", "no", "y", "n", "on", "off",
    ];
    let found = CONSUMER_OPTIONS
        .into_iter()
        .find(|(present, ..)| option.get_long() == Some(present));
    let Some((_, flag, variable)) = found else {
        return option;
    };
    let value = std::env::var_os(variable).unwrap_or_default();
    // `S3MQ_RAW_OUTPUT=1` is the switch of `s3mq bench`, and names no file.
    let is_switch =
        flag == "raw-output" && SWITCHES.iter().any(|word| value.eq_ignore_ascii_case(word));
    let has_present = option.get_env().and_then(std::env::var_os).is_some();
    let option = option.alias(flag);
    if value.is_empty() || is_switch || has_present {
        option
    } else {
        option.env(variable)
    }
}

/// The kinds of `--delay`, with the method and the keys of their fault rules.
const DELAY_KINDS: [(&str, &str, &[&str]); 5] = [
    ("data-put", "PUT", DATA_FILES),
    ("commit-put", "PUT", LOG_ENTRIES),
    ("commit-get", "GET", LOG_ENTRIES),
    ("data-get", "GET", DATA_FILES),
    ("list", "LIST", &["*"]),
];
const DATA_FILES: &[&str] = &["*/part-*.parquet", "*/batches/*.parquet"];
const LOG_ENTRIES: &[&str] = &["*/_delta_log/*.json"];
const DELAY_FLAG: &str = "--delay ";

/// A value of `--delay`, such as `commit-put=200ms`. It is rounded up to the whole milliseconds of
/// a fault rule.
#[derive(Clone, Copy, Debug)]
struct Delay {
    kind: &'static str,
    method: &'static str,
    keys: &'static [&'static str],
    ms: u32,
}

impl FromStr for Delay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, duration) = text
            .split_once('=')
            .ok_or("must be KIND=DURATION, as in commit-put=200ms")?;
        let Some((kind, method, keys)) = DELAY_KINDS.into_iter().find(|(kind, ..)| *kind == name)
        else {
            let kinds = DELAY_KINDS.map(|(kind, ..)| kind).join(", ");
            return Err(format!("there is no kind `{name}`; there are {kinds}"));
        };
        let us = [("us", 1.0), ("ms", 1e3), ("s", 1e6)]
            .into_iter()
            .find_map(|(unit, us)| Some(duration.strip_suffix(unit)?.parse::<f64>().ok()? * us))
            .filter(|us| (0.0..=60e6).contains(us))
            .ok_or("the duration must be from 0s to 60s, in s, ms or us")?;
        Ok(Self {
            kind,
            method,
            keys,
            ms: (us.round() as u32).div_ceil(1_000),
        })
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}ms", self.kind, self.ms)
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

    /// The flag with its values, which ends the name of a store's faults; `None` if nothing is
    /// delayed.
    pub(crate) fn name(&self) -> Option<String> {
        self.in_effect()
            .next()
            .map(|_| format!("{DELAY_FLAG}{}", self.values()))
    }

    /// The value of `run.delays` and the column `delays`.
    pub(crate) fn values(&self) -> String {
        self.in_effect()
            .map(Delay::to_string)
            .collect::<Vec<_>>()
            .join(",")
    }

    /// The text of a fault file with the delays as its last rules.
    pub(crate) fn added_to(&self, faults: &str) -> Result<String, String> {
        let mut file: Table = read_toml(faults)?;
        let mut rules = file
            .get("rule")
            .and_then(toml::Value::as_array)
            .cloned()
            .unwrap_or_default();
        for &Delay {
            kind,
            method,
            keys,
            ms,
        } in self.in_effect()
        {
            if self.delay.iter().filter(|other| other.kind == kind).count() > 1 {
                return Err(format!("{kind} is given twice"));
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

/// The values of `--delay` in the name of a store's faults.
pub(super) fn delays(faults: &str) -> &str {
    faults
        .rsplit_once(DELAY_FLAG)
        .map_or("", |(_, delays)| delays)
}
