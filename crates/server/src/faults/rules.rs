//! The rules of a fault file, read and checked as a whole before anything starts.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use http::StatusCode;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use toml::{Table, Value};

use super::super::refusal::Refusal;
use crate::toml_file::{at_line, one_line, read_toml};

/// What is wrong with a fault file, naming the rule and the key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FaultsError(String);

/// The rules of a fault file.
#[derive(Clone, Debug, PartialEq)]
pub struct Faults {
    pub(super) seed: u64,
    pub(super) rules: Vec<Rule>,
    written: Vec<serde_json::Value>,
}

/// One `[[rule]]`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Rule {
    pub(super) name: String,
    pub(super) kind: &'static str,
    /// Which requests the rule matches, as written in the file.
    pub(super) matcher: String,
    /// The methods that the rule matches; `None` if any method matches.
    methods: Option<Vec<String>>,
    key: Option<Pattern>,
    /// The rule applies from `after` on and before `until`, counted from the server's start.
    after: Duration,
    pub(super) until: Duration,
    pub(super) when: Trigger,
    /// How often the rule fires at most.
    pub(super) times: u64,
    pub(super) action: Action,
}

/// On which of its matches a rule fires.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Trigger {
    Always,
    /// On the matches with these numbers, counted from 1.
    Nth(Vec<Count>),
    Every(Count),
    Probability(f64),
    /// On matches beyond this many per second.
    Above(Count),
}

/// What happens to a request. The names and fields are those of the file.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum Action {
    Delay {
        delay_ms: Bounded<1, MAX_DELAY_MS>,
    },
    Bandwidth {
        bytes_per_second: Bounded<1, MAX_BYTES>,
    },
    #[serde(deserialize_with = "refusal")]
    Status(Refusal),
    Reset {},
    ApplyThenReset {},
    #[serde(deserialize_with = "refusal")]
    ApplyThenStatus(Refusal),
    Truncate {
        bytes: Bounded<0, MAX_BYTES>,
    },
    Corrupt {
        offset: Bounded<0, MAX_BYTES>,
    },
    SlowBody {
        bytes_per_second: Bounded<1, MAX_BYTES>,
    },
    Stall {
        seconds: Option<f64>,
    },
    IgnoreCondition {},
    Hide {
        reads: Bounded<1, MAX_BYTES>,
    },
    Omit(Omission),
    RacyCondition {
        delay_ms: Bounded<1, MAX_DELAY_MS>,
    },
}

impl Action {
    /// Whether only the store's answer shows if there is anything to change.
    pub(super) fn changes_answer(&self) -> bool {
        matches!(
            self,
            Self::Truncate { .. }
                | Self::Corrupt { .. }
                | Self::SlowBody { .. }
                | Self::Hide { .. }
                | Self::Omit(_)
        )
    }
}

/// Which keys a listing leaves out.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Omission {
    pub(super) listed: Option<Pattern>,
    /// Whether to leave out only keys whose last PUT replaced an object.
    #[serde(default)]
    pub(super) overwritten: bool,
    /// The most keys to leave out.
    pub(super) keys: Option<Bounded<1, 1_000>>,
}

/// A whole number within limits.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(try_from = "u64")]
pub(super) struct Bounded<const MIN: u64, const MAX: u64>(pub(super) u64);

impl<const MIN: u64, const MAX: u64> TryFrom<u64> for Bounded<MIN, MAX> {
    type Error = String;

    fn try_from(number: u64) -> Result<Self, String> {
        if !(MIN..=MAX).contains(&number) {
            return Err(format!("must be a whole number from {MIN} to {MAX}"));
        }
        Ok(Self(number))
    }
}

type Count = Bounded<1, { u64::MAX }>;

/// A pattern in which `*` stands for any number of characters, including none.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "String")]
pub(super) struct Pattern(Vec<String>);

/// The methods a rule can name. `LIST` is a GET of a bucket, `GET` is one of an object.
const METHODS: [&str; 6] = ["GET", "HEAD", "PUT", "POST", "DELETE", "LIST"];

/// Each action with the methods that it supports.
const ACTIONS: [(&str, &[&str]); 14] = [
    ("delay", &METHODS),
    ("bandwidth", &METHODS),
    ("status", &METHODS),
    ("reset", &METHODS),
    ("apply-then-reset", &METHODS),
    ("apply-then-status", &METHODS),
    ("truncate", &["GET", "LIST"]),
    ("corrupt", &["GET"]),
    ("slow-body", &["GET", "LIST"]),
    ("stall", &METHODS),
    ("ignore-condition", &["PUT", "POST", "DELETE"]),
    ("hide", &["GET", "HEAD"]),
    ("omit", &["LIST"]),
    ("racy-condition", &["PUT"]),
];

const MATCHER: [&str; 9] = [
    "method",
    "key",
    "after",
    "until",
    "nth",
    "every",
    "probability",
    "above",
    "times",
];

/// After a longer delay, every client would have given up.
const MAX_DELAY_MS: u64 = 600_000;

/// A year, which is as good as unlimited.
const MAX_SECONDS: f64 = 31_536_000.0;

const MAX_BYTES: u64 = 1 << 40;

impl Faults {
    /// Parses a fault file. `crates/server/reference.md` describes the format.
    ///
    /// # Errors
    /// Says on one line what is wrong, with which rule and which key.
    pub fn parse(text: &str) -> Result<Self, FaultsError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct File {
            seed: Option<u64>,
            #[serde(default)]
            rule: Vec<toml::Spanned<Table>>,
        }
        let File { seed, rule: tables } = read_toml(text).map_err(FaultsError)?;
        if tables.is_empty() {
            return Err(FaultsError("there is no [[rule]]".to_owned()));
        }
        let written = tables.iter().map(|table| json(table.get_ref())).collect();
        let mut rules = Vec::new();
        let mut names = BTreeSet::new();
        for (number, table) in (1..).zip(tables) {
            let start = table.span().start;
            let wrong = |problem: String| {
                FaultsError(at_line(&format!("{problem}; see the rule"), text, start))
            };
            let rule = Rule::read(number, table.into_inner()).map_err(wrong)?;
            if !names.insert(rule.name.clone()) {
                return Err(wrong(format!(
                    "two rules have the `name` `{}`",
                    rule.name.escape_debug()
                )));
            }
            rules.push(rule);
        }
        Ok(Self {
            seed: seed.unwrap_or(1),
            rules,
            written,
        })
    }

    /// The seed of the draws for `probability`.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The rules as written in the file, each with its keys and values.
    pub fn written(&self) -> &[serde_json::Value] {
        &self.written
    }

    /// Checks that a proxy can apply these rules in front of another store.
    ///
    /// # Errors
    /// Names the first rule that weakens conditions. The condition headers are signed, so the store
    /// would refuse a request without them.
    pub fn check_for_a_proxy(&self) -> Result<(), FaultsError> {
        let Some(index) = self.rules.iter().position(Rule::weakens_conditions) else {
            return Ok(());
        };
        Err(FaultsError(format!(
            "rule {} (`{}`): the action `{}` does not go with --proxy, \
             because a proxy can't change a request's signed conditions; remove the rule",
            index + 1,
            self.rules[index].name.escape_debug(),
            self.rules[index].kind
        )))
    }
}

#[derive(Deserialize)]
struct Matcher {
    method: Option<Vec<String>>,
    key: Option<String>,
    after: Option<f64>,
    until: Option<f64>,
    nth: Option<Vec<Count>>,
    every: Option<Count>,
    probability: Option<f64>,
    above: Option<Count>,
    times: Option<Count>,
}

impl Matcher {
    /// The methods that a rule with the action `kind` matches; `None` if it matches any.
    fn methods(&self, kind: &str, supported: &[&str]) -> Result<Option<Vec<String>>, String> {
        let Some(methods) = &self.method else {
            if supported.len() == METHODS.len() {
                return Ok(None);
            }
            return Ok(Some(supported.iter().copied().map(str::to_owned).collect()));
        };
        let are_supported = methods
            .iter()
            .all(|method| supported.contains(&method.as_str()));
        if methods.is_empty() || !are_supported {
            let supported = supported.join(", ");
            return Err(format!(
                "`method` of the action `{kind}` must be one or more of {supported}"
            ));
        }
        Ok(Some(methods.clone()))
    }

    /// On which matches a rule with the action `kind` fires.
    fn trigger(&self, kind: &str) -> Result<Trigger, String> {
        let probability =
            check_range("probability", self.probability, 0.0..=1.0)?.map(Trigger::Probability);
        let counted = [
            self.nth.clone().map(Trigger::Nth),
            self.every.map(Trigger::Every),
            self.above.map(Trigger::Above),
        ];
        if kind == "hide" && counted.iter().any(Option::is_some) {
            return Err(
                "`nth`, `every` and `above` do not go with the action `hide`, which counts `reads`"
                    .to_owned(),
            );
        }
        let mut given = counted.into_iter().chain([probability]).flatten();
        let when = given.next().unwrap_or(Trigger::Always);
        if given.next().is_some() {
            return Err(
                "only one of `nth`, `every`, `probability` and `above` can be given".to_owned(),
            );
        }
        Ok(when)
    }
}

impl Rule {
    fn read(number: usize, mut table: Table) -> Result<Self, String> {
        let place = format!("rule {number}");
        let (name, place) = match table.remove("name") {
            None => (place.clone(), place),
            Some(Value::String(name)) if !name.is_empty() => {
                let place = format!("{place} (`{}`)", name.escape_debug());
                (name, place)
            }
            Some(_) => return Err(format!("{place}: `name` must be a text that is not empty")),
        };
        Self::checked(name, table).map_err(|problem| format!("{place}: {problem}"))
    }

    fn checked(name: String, mut table: Table) -> Result<Self, String> {
        let written = written_matcher(&table);
        let (kind, supported_methods) = take_action(&mut table)?;

        // A single value stands for a list of one.
        for key in ["method", "nth"] {
            if let Some(single) = table.get_mut(key).filter(|value| !value.is_array()) {
                *single = Value::Array(vec![single.clone()]);
            }
        }
        let (matcher, values) = table
            .into_iter()
            .partition(|(key, _)| MATCHER.contains(&key.as_str()));
        let action = Table::from_iter([(kind.to_owned(), Value::Table(values))]).try_into();
        let action = action.map_err(|error| {
            format!("in the values of the action `{kind}`: {}", one_line(&error))
        })?;
        let matcher: Matcher = Table::try_into(matcher).map_err(|error| one_line(&error))?;

        let methods = matcher.methods(kind, supported_methods)?;
        if matcher.key.as_ref().is_some_and(String::is_empty)
            || matcher.nth.as_ref().is_some_and(Vec::is_empty)
        {
            return Err("`key` and `nth` must not be empty".to_owned());
        }
        if let Action::Stall { seconds } = action {
            check_range("seconds", seconds, 0.001..=MAX_SECONDS)?;
        }

        let after = duration("after", matcher.after)?.unwrap_or(Duration::ZERO);
        let until = duration("until", matcher.until)?.unwrap_or(Duration::MAX);
        if until <= after {
            return Err("`until` must be later than `after`".to_owned());
        }

        let when = matcher.trigger(kind)?;
        let key = matcher.key.map(Pattern::from);
        let times = matcher.times.map_or(u64::MAX, |times| times.0);
        Ok(Self {
            name,
            kind,
            matcher: written,
            methods,
            key,
            after,
            until,
            when,
            times,
            action,
        })
    }

    fn weakens_conditions(&self) -> bool {
        matches!(
            self.action,
            Action::IgnoreCondition {} | Action::RacyCondition { .. }
        )
    }

    /// Whether the rule matches a request that comes `since_start` after the server's start.
    pub(super) fn matches(&self, method: &str, key: &str, since_start: Duration) -> bool {
        self.methods
            .as_ref()
            .is_none_or(|methods| methods.iter().any(|name| name == method))
            && (self.after..self.until).contains(&since_start)
            && self.key.as_ref().is_none_or(|pattern| pattern.matches(key))
    }
}

/// Removes `action` from a rule's table, and returns its entry of [`ACTIONS`].
fn take_action(table: &mut Table) -> Result<(&'static str, &'static [&'static str]), String> {
    let names = ACTIONS.map(|(name, _)| name).join(", ");
    let Some(action) = table.remove("action") else {
        return Err(format!("there is no `action`; it is one of {names}"));
    };
    let Value::String(action) = action else {
        return Err("`action` must be a text".to_owned());
    };
    let known = ACTIONS.into_iter().find(|(name, _)| *name == action);
    known.ok_or_else(|| {
        let action = action.escape_debug();
        format!("there is no `action` `{action}`; it is one of {names}")
    })
}

/// Checks a number of seconds, and converts it.
fn duration(key: &str, seconds: Option<f64>) -> Result<Option<Duration>, String> {
    let seconds = check_range(key, seconds, 0.0..=MAX_SECONDS)?;
    Ok(seconds.map(Duration::from_secs_f64))
}

/// Returns the given number, or an error if it is outside the range.
fn check_range(
    key: &str,
    value: Option<f64>,
    range: RangeInclusive<f64>,
) -> Result<Option<f64>, String> {
    match value {
        Some(number) if !range.contains(&number) => Err(format!(
            "`{key}` must be a number from {} to {}",
            range.start(),
            range.end()
        )),
        value => Ok(value),
    }
}

fn json(value: impl Serialize) -> serde_json::Value {
    serde_json::to_value(value).unwrap_or_default()
}

/// Which requests a rule matches, as text, with the keys in a fixed order.
fn written_matcher(table: &Table) -> String {
    // The values of these keys are written alike in JSON and in TOML.
    let given = MATCHER
        .iter()
        .filter_map(|key| Some(format!("{key} = {}", json(table.get(*key)?))));
    let given: Vec<_> = given.collect();
    if given.is_empty() {
        "every request".to_owned()
    } else {
        given.join(", ")
    }
}

/// All actions, methods and names of values that a rule can have.
#[cfg(test)]
pub(super) fn words() -> impl Iterator<Item = &'static str> {
    let values = [
        "delay_ms",
        "bytes_per_second",
        "status",
        "code",
        "bytes",
        "seconds",
        "reads",
    ];
    ACTIONS
        .map(|(name, _)| name)
        .into_iter()
        .chain(METHODS)
        .chain(values)
        .chain(["offset", "listed", "overwritten", "keys"])
}

/// The message in every error answer that a rule gives.
pub(super) const MESSAGE: &str = "A fault rule answers this.";

/// Reads `status` and `code` of a rule.
fn refusal<'de, D: Deserializer<'de>>(values: D) -> Result<Refusal, D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Values {
        status: Bounded<200, 599>,
        code: Option<String>,
    }
    let Values {
        status: Bounded(status),
        code,
    } = Values::deserialize(values)?;
    let status = StatusCode::from_u16(status as u16).map_err(D::Error::custom)?;
    if code.as_deref().is_some_and(|code| !is_valid_code(code)) {
        return Err(D::Error::custom(
            "`code` must be 1 to 64 letters, digits, dots and dashes",
        ));
    }
    Ok(Refusal {
        status,
        code: code.unwrap_or_else(|| usual_code(status).to_owned()),
        message: MESSAGE,
    })
}

/// Whether an error code is short and needs no escaping in XML.
fn is_valid_code(code: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=64).contains(&code.len()) && code.bytes().all(is_plain)
}

/// The code that S3 usually sends with a status.
fn usual_code(status: StatusCode) -> &'static str {
    match status.as_u16() {
        400 => "InvalidRequest",
        403 => "AccessDenied",
        404 => "NoSuchKey",
        409 => "ConditionalRequestConflict",
        412 => "PreconditionFailed",
        429 => "TooManyRequests",
        500 => "InternalError",
        501 => "NotImplemented",
        503 => "SlowDown",
        _ => "FaultRule",
    }
}

impl From<String> for Pattern {
    fn from(text: String) -> Self {
        Self(text.split('*').map(str::to_owned).collect())
    }
}

impl Pattern {
    pub(super) fn matches(&self, text: &str) -> bool {
        let Some((first, rest)) = self.0.split_first() else {
            return false;
        };
        let Some(mut text) = text.strip_prefix(first.as_str()) else {
            return false;
        };
        let Some((last, middle)) = rest.split_last() else {
            return text.is_empty();
        };
        // Matching each piece as early as possible leaves the most text for the next one.
        for piece in middle {
            let Some(at) = text.find(piece.as_str()) else {
                return false;
            };
            text = &text[at + piece.len()..];
        }
        text.ends_with(last.as_str())
    }
}
