//! Reads a fault file, and checks all of its rules before anything starts.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::pattern::Pattern;
use super::rules::{ACTIONS, Action, ActionKind, Count, METHODS, Rule, Trigger};
use crate::toml_file::{at_line, one_line, read_toml};

/// The keys of a rule that belong to its [`Matcher`].
const MATCHER_KEYS: [&str; 9] = [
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

/// The longest duration that a rule may give: one year.
const MAX_SECONDS: f64 = 31_536_000.0;

/// What is wrong with a fault file, naming the rule and the key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FaultsError(String);

impl FaultsError {
    /// A problem with the rule that begins at the byte `start` of the file's `text`.
    fn in_rule(problem: &str, text: &str, start: usize) -> Self {
        Self(at_line(&format!("{problem}; see the rule"), text, start))
    }
}

/// What is wrong with one rule.
#[derive(Debug, thiserror::Error)]
enum RuleError {
    #[error("`name` must be a text that is not empty")]
    InvalidName,
    #[error("there is no `action`; it is one of {}", action_names())]
    NoAction,
    #[error("`action` must be a text")]
    ActionIsNoText,
    #[error("there is no `action` `{}`; it is one of {}", .0.escape_debug(), action_names())]
    UnknownAction(String),
    #[error("in the values of the action `{action}`: {problem}")]
    ActionValues {
        action: &'static str,
        problem: String,
    },
    #[error("{0}")]
    MatcherValues(String),
    #[error("`method` of the action `{action}` must be one or more of {supported}")]
    UnsupportedMethod {
        action: &'static str,
        supported: String,
    },
    #[error("`key` and `nth` must not be empty")]
    EmptyKeyOrNth,
    #[error("`{key}` must be a number from {min} to {max}")]
    OutOfRange {
        key: &'static str,
        min: f64,
        max: f64,
    },
    #[error("`until` must be later than `after`")]
    NeverActive,
    #[error("`nth`, `every` and `above` do not go with the action `hide`, which counts `reads`")]
    CountedHide,
    #[error("only one of `nth`, `every`, `probability` and `above` can be given")]
    SeveralTriggers,
}

fn action_names() -> String {
    ACTIONS.map(|kind| kind.name).join(", ")
}

/// The rules of a fault file.
#[derive(Clone, Debug, PartialEq)]
pub struct Faults {
    pub(super) seed: u64,
    pub(super) rules: Vec<Rule>,
    written: Vec<serde_json::Value>,
}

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
            let label = rule_label(number, table.get_ref());
            let rule = read_rule(number, table.into_inner())
                .map_err(|error| FaultsError::in_rule(&format!("{label}: {error}"), text, start))?;
            if !names.insert(rule.name.clone()) {
                let problem = format!("two rules have the `name` `{}`", rule.name.escape_debug());
                return Err(FaultsError::in_rule(&problem, text, start));
            }
            rules.push(rule);
        }
        Ok(Self {
            seed: seed.unwrap_or(1),
            rules,
            written,
        })
    }

    /// The random seed for rules that have a `probability`.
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

/// The keys of a rule that say which requests it matches, and when it fires.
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
    fn methods(&self, kind: ActionKind) -> Result<Option<Vec<String>>, RuleError> {
        let supported = kind.methods;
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
            return Err(RuleError::UnsupportedMethod {
                action: kind.name,
                supported: supported.join(", "),
            });
        }
        Ok(Some(methods.clone()))
    }

    /// Builds the trigger, which decides on which of the matching requests the rule fires.
    fn trigger(&self, kind: ActionKind) -> Result<Trigger, RuleError> {
        check_range("probability", self.probability, 0.0..=1.0)?;
        let counts_matches = self.nth.is_some() || self.every.is_some() || self.above.is_some();
        if kind.name == "hide" && counts_matches {
            return Err(RuleError::CountedHide);
        }
        match (&self.nth, self.every, self.above, self.probability) {
            (None, None, None, None) => Ok(Trigger::Always),
            (Some(nth), None, None, None) => Ok(Trigger::Nth(nth.clone())),
            (None, Some(every), None, None) => Ok(Trigger::Every(every)),
            (None, None, Some(above), None) => Ok(Trigger::Above(above)),
            (None, None, None, Some(probability)) => Ok(Trigger::Probability(probability)),
            _ => Err(RuleError::SeveralTriggers),
        }
    }
}

/// How an error refers to a rule: by its number, and by its name if it has a valid one.
fn rule_label(number: usize, table: &Table) -> String {
    match table.get("name").and_then(Value::as_str) {
        None | Some("") => format!("rule {number}"),
        Some(name) => format!("rule {number} (`{}`)", name.escape_debug()),
    }
}

/// Reads and checks the table of one `[[rule]]`.
fn read_rule(number: usize, mut table: Table) -> Result<Rule, RuleError> {
    let name = match table.remove("name") {
        None => format!("rule {number}"),
        Some(Value::String(name)) if !name.is_empty() => name,
        Some(_) => return Err(RuleError::InvalidName),
    };
    let written = written_matcher(&table);
    let kind = take_action_kind(&mut table)?;
    let (matcher_values, action_values) = table
        .into_iter()
        .partition(|(key, _)| MATCHER_KEYS.contains(&key.as_str()));
    let action = read_action(kind, action_values)?;
    let matcher = read_matcher(matcher_values)?;

    let methods = matcher.methods(kind)?;
    if matcher.key.as_ref().is_some_and(String::is_empty)
        || matcher.nth.as_ref().is_some_and(Vec::is_empty)
    {
        return Err(RuleError::EmptyKeyOrNth);
    }
    if let Action::Stall { seconds } = action {
        check_range("seconds", seconds, 0.001..=MAX_SECONDS)?;
    }

    let after = duration("after", matcher.after)?.unwrap_or(Duration::ZERO);
    let until = duration("until", matcher.until)?.unwrap_or(Duration::MAX);
    if until <= after {
        return Err(RuleError::NeverActive);
    }

    let when = matcher.trigger(kind)?;
    let key = matcher.key.map(Pattern::from);
    let times = matcher.times.map_or(u64::MAX, |times| times.0);
    Ok(Rule {
        name,
        kind: kind.name,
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

/// Removes `action` from a rule's table, and returns its entry of [`ACTIONS`].
fn take_action_kind(table: &mut Table) -> Result<ActionKind, RuleError> {
    let name = match table.remove("action") {
        Some(Value::String(name)) => name,
        Some(_) => return Err(RuleError::ActionIsNoText),
        None => return Err(RuleError::NoAction),
    };
    let known = ACTIONS.into_iter().find(|kind| kind.name == name);
    known.ok_or(RuleError::UnknownAction(name))
}

fn read_action(kind: ActionKind, values: Table) -> Result<Action, RuleError> {
    // Serde reads an enum from a table whose only key is the variant's name.
    let mut tagged = Table::new();
    tagged.insert(kind.name.to_owned(), Value::Table(values));
    tagged.try_into().map_err(|error| RuleError::ActionValues {
        action: kind.name,
        problem: one_line(&error),
    })
}

fn read_matcher(mut values: Table) -> Result<Matcher, RuleError> {
    // A single value stands for a list of one.
    for key in ["method", "nth"] {
        if let Some(value) = values.get_mut(key)
            && !value.is_array()
        {
            *value = Value::Array(vec![value.clone()]);
        }
    }
    values
        .try_into()
        .map_err(|error| RuleError::MatcherValues(one_line(&error)))
}

/// Checks a number of seconds, and converts it.
fn duration(key: &'static str, seconds: Option<f64>) -> Result<Option<Duration>, RuleError> {
    check_range(key, seconds, 0.0..=MAX_SECONDS)?;
    Ok(seconds.map(Duration::from_secs_f64))
}

/// Fails if `key` has a value outside the range.
fn check_range(
    key: &'static str,
    value: Option<f64>,
    range: RangeInclusive<f64>,
) -> Result<(), RuleError> {
    if let Some(number) = value
        && !range.contains(&number)
    {
        let (min, max) = range.into_inner();
        return Err(RuleError::OutOfRange { key, min, max });
    }
    Ok(())
}

fn json(value: impl Serialize) -> serde_json::Value {
    serde_json::to_value(value).unwrap_or_default()
}

/// Formats the keys of a rule that select requests, in the order of [`MATCHER_KEYS`].
fn written_matcher(table: &Table) -> String {
    let mut given = Vec::new();
    for key in MATCHER_KEYS {
        if let Some(value) = table.get(key) {
            // For these keys, a value's JSON is also valid TOML.
            given.push(format!("{key} = {}", json(value)));
        }
    }
    if given.is_empty() {
        "every request".to_owned()
    } else {
        given.join(", ")
    }
}
