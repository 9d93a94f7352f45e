//! The value of a bench's `--commit-interval`, which may be a list or `fit`.

use std::str::FromStr;

use clap::Arg;

use crate::base::units::{may_be_list, parse_number};
use crate::spec::options::CommitInterval;

#[derive(Clone, Debug)]
pub(crate) struct CommitIntervals {
    /// At least one interval, each once, shortest first. With `is_fit`, it is a placeholder.
    all: Vec<CommitInterval>,
    pub(super) is_fit: bool,
}

impl CommitIntervals {
    pub(crate) const VALUE_NAME: &str = "MS|auto|fit|LIST";

    pub(super) fn all(&self) -> &[CommitInterval] {
        &self.all
    }

    pub(crate) fn longest(&self) -> CommitInterval {
        self.all[self.all.len() - 1]
    }

    /// Replaces all intervals by this one. A fit still replaces that later.
    pub(super) fn set(&mut self, interval: CommitInterval) {
        self.all = vec![interval];
    }

    /// Makes the option take a single interval.
    pub(crate) fn without_lists(option: Arg) -> Arg {
        let help = "How often each producer commits. With `auto`, a batch is committed as soon as \
                    the previous one is, at most once a millisecond. A full batch is \
                    committed sooner";
        option
            .value_parser(parse_single)
            .value_name("MS|auto")
            .help(help)
    }
}

impl From<CommitInterval> for CommitIntervals {
    fn from(interval: CommitInterval) -> Self {
        Self {
            all: vec![interval],
            is_fit: false,
        }
    }
}

impl FromStr for CommitIntervals {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_fit = is_fit(text);
        let all = if is_fit {
            vec![CommitInterval::DEFAULT]
        } else {
            parse(text)?
        };
        Ok(Self { all, is_fit })
    }
}

fn parse_single(text: &str) -> Result<CommitIntervals, String> {
    if is_fit(text) {
        return Err(
            "only `bench` and `plan` can fit it; give the interval that they find".to_owned(),
        );
    }
    text.parse::<CommitInterval>().map(CommitIntervals::from)
}

fn is_fit(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("fit")
}

/// Parses one interval or several. Returns at least one interval, each once, shortest first.
fn parse(text: &str) -> Result<Vec<CommitInterval>, String> {
    // A comma separates intervals, unless it groups the digits of one: `1,500`, but not `100,200`.
    let is_grouped = !may_be_list(text) || text.trim().find(',') == Some(1);
    if !text.contains(',') || (parse_number(text).is_some() && is_grouped) {
        return Ok(vec![text.parse()?]);
    }
    let intervals: Vec<_> = text.split(',').map(parse_item).collect::<Result<_, _>>()?;
    Ok(CommitInterval::sorted(intervals))
}

fn parse_item(item: &str) -> Result<CommitInterval, String> {
    let item = item.trim();
    if item.is_empty() {
        return Err("the list has an empty item; write it like 100ms,1s".to_owned());
    }
    if is_fit(item) {
        return Err("`fit` can't be in a list; give it alone".to_owned());
    }
    if parse_number(item).is_some() {
        return Err(format!(
            "in a list, each interval needs a unit, and `{item}` has none; write it like 100ms,1s"
        ));
    }
    item.parse().map_err(|error| format!("`{item}` {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use CommitInterval::{Auto, Ms};

    #[test]
    fn a_list_is_sorted_and_has_each_interval_once() {
        assert_eq!(parse("1s, 100ms,1000ms"), Ok(vec![Ms(100), Ms(1_000)]));
        assert_eq!(parse("1s,500ms"), Ok(vec![Ms(500), Ms(1_000)]));
        assert_eq!(parse("auto,1ms,auto"), Ok(vec![Auto, Ms(1)]));
    }

    #[test]
    fn a_number_without_a_unit_is_never_an_item() {
        assert_eq!(parse("1,500"), Ok(vec![Ms(1_500)]));
        for text in ["100,200", "1,5s", "1,500ms", "1, 500"] {
            assert!(parse(text).unwrap_err().contains("needs a unit"), "{text}");
        }
    }
}
