//! A list in `--commit-interval`. The option's type is already part of a release and can only hold
//! one interval, so the list is read separately.

use clap::{Arg, ArgMatches};

use crate::model::config::CommitInterval;
use crate::model::units::parse_number;

/// clap's id of `--commit-interval`.
const COMMIT_INTERVAL: &str = "autocommit_duration_ms";

/// The placeholder of an option that takes one interval or a list.
pub(crate) const VALUE_NAME: &str = "MS|auto|LIST";

/// Makes `--commit-interval` accept a list. The option's own value is the longest interval, whose
/// data files need the most different rows.
pub(crate) fn option(option: Arg) -> Arg {
    let help = "How often each producer commits. With `auto`, a batch is committed as soon as the \
                previous one is, at most once a millisecond. A full data file (8 MiB) is committed \
                sooner. With a list such as 100ms,1s, each rate is run with each interval, and the \
                results are in OUTPUT_DIR/interval-100ms and so on";
    option
        .value_parser(|text: &str| parse(text).map(|intervals| intervals[intervals.len() - 1]))
        .value_name(VALUE_NAME)
        .help(help)
}

/// Reads the intervals from the matches of a whole command line, whose command has [`option`].
pub(super) fn chosen_in(matches: &ArgMatches) -> Option<Vec<CommitInterval>> {
    let (_, options) = matches.subcommand()?;
    let text = options.get_raw(COMMIT_INTERVAL)?.next_back()?;
    parse(text.to_str()?).ok()
}

/// Parses one interval or several. Returns at least one interval, each once, shortest first.
fn parse(text: &str) -> Result<Vec<CommitInterval>, String> {
    // A single interval is tried first, because its digits may be grouped, as in `1,500ms`.
    match text.parse() {
        Ok(interval) => return Ok(vec![interval]),
        Err(error) if !text.contains(',') => return Err(error),
        Err(_) => {}
    }
    let intervals: Vec<_> = text.split(',').map(parse_item).collect::<Result<_, _>>()?;
    Ok(CommitInterval::sorted(intervals))
}

fn parse_item(item: &str) -> Result<CommitInterval, String> {
    let item = item.trim();
    if item.is_empty() {
        return Err("the list has an empty item; write it like 100ms,1s".to_owned());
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
        assert_eq!(parse("1,500ms"), Ok(vec![Ms(1_500)]));
        for text in ["100,200", "1,5s", "100ms,1,500ms", "1, 500"] {
            assert!(parse(text).unwrap_err().contains("needs a unit"), "{text}");
        }
    }
}
