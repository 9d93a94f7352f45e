//! The figures of a rate that options such as `--assert` refer to by name.

use std::fmt;
use std::str::FromStr;

use crate::base::amounts::{dollars, latency, measured_rate};
use crate::base::units::{Rate, Seconds, grouped, parse_count, parse_number};

/// A metric of the benchmark run at one message rate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Figure {
    /// `p99`: a percentile of the latency, in seconds.
    Percentile(f64),
    /// `max`: the highest latency, in seconds.
    Max,
    /// `mean`: the mean latency, in seconds.
    Mean,
    /// `achieved`: messages sent a second.
    Achieved,
    /// `cost`: requests, retention, storage and machines, in dollars a month. It includes the
    /// estimated cost of the polls that notifications made unnecessary in the run.
    Cost,
    /// `lost`: committed messages that were not delivered.
    Lost,
    /// `duplicated`: messages that were delivered more than once.
    Duplicated,
    /// `unsent`: messages planned and never committed.
    Unsent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Seconds,
    Messages,
    MessagesPerSecond,
    DollarsPerMonth,
}

/// All figures but the percentiles, by name.
const NAMES: [(&str, Figure); 7] = [
    ("max", Figure::Max),
    ("mean", Figure::Mean),
    ("achieved", Figure::Achieved),
    ("cost", Figure::Cost),
    ("lost", Figure::Lost),
    ("duplicated", Figure::Duplicated),
    ("unsent", Figure::Unsent),
];

impl Figure {
    pub(crate) fn unit(self) -> Unit {
        match self {
            Self::Percentile(_) | Self::Max | Self::Mean => Unit::Seconds,
            Self::Achieved => Unit::MessagesPerSecond,
            Self::Cost => Unit::DollarsPerMonth,
            Self::Lost | Self::Duplicated | Self::Unsent => Unit::Messages,
        }
    }

    /// Whether a higher value is better.
    pub(crate) fn is_better_higher(self) -> bool {
        self == Self::Achieved
    }
}

impl FromStr for Figure {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        for (known, figure) in NAMES {
            if known.eq_ignore_ascii_case(name) {
                return Ok(figure);
            }
        }
        if let Some(number) = name.strip_prefix(['p', 'P'])
            && let Ok(percentile) = number.parse::<f64>()
            && percentile > 0.0
            && percentile < 100.0
        {
            return Ok(Self::Percentile(percentile));
        }
        Err(format!(
            "`{name}` is no figure; there are p50, p99 and other percentiles, {}",
            NAMES.map(|(known, _)| known).join(", ")
        ))
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Percentile(percentile) = self {
            return write!(f, "p{percentile}");
        }
        for (name, figure) in NAMES {
            if figure == *self {
                return f.write_str(name);
            }
        }
        Ok(())
    }
}

impl Unit {
    /// Parses a value in this unit.
    pub(crate) fn parse(self, text: &str) -> Result<f64, String> {
        match self {
            // A bare number is refused, because it could mean milliseconds or seconds.
            Self::Seconds if parse_number(text).is_some() => {
                Err(format!("say the unit: {text}ms or {text}s"))
            }
            Self::Seconds => text.parse::<Seconds>().map(Seconds::as_f64),
            Self::Messages => {
                // Accept thousands separators, because results store thresholds such as `12,345`.
                // Other options reject them as a possible list. Reject only a comma that may be a
                // decimal point.
                let has_fraction = text
                    .rsplit_once(',')
                    .is_some_and(|(_, last_group)| last_group.len() != 3);
                match parse_count(&text.replace(',', "")) {
                    Some(count) if !has_fraction => Ok(count as f64),
                    _ => Err(format!("`{text}` is no count")),
                }
            }
            Self::MessagesPerSecond => text
                .trim_end_matches("/s")
                .parse::<Rate>()
                .map(Rate::per_second),
            Self::DollarsPerMonth => {
                let number = text.trim_start_matches('$').trim_end_matches(" a month");
                match parse_number(number) {
                    Some(dollars) if dollars.is_finite() => Ok(dollars),
                    _ => Err(format!("`{text}` is no number of dollars")),
                }
            }
        }
    }

    /// Formats a value precisely, so that a near miss doesn't look equal to its threshold.
    pub(crate) fn show(self, value: f64) -> String {
        match self {
            Self::Seconds if value >= 10.0 => format!("{} s", (value * 1e6).round() / 1e6),
            Self::Seconds => format!("{} ms", (value * 1e6).round() / 1e3),
            Self::Messages => grouped(value as u64),
            Self::MessagesPerSecond => format!("{}/s", (value * 1e3).round() / 1e3),
            Self::DollarsPerMonth => format!("${value:.2} a month"),
        }
    }

    /// The value as text for a sentence, with no more digits than it takes to differ from `limit`.
    pub(crate) fn show_beside(self, value: f64, limit: f64) -> String {
        let short = self.show_short(value);
        if value != limit && short == self.show_short(limit) {
            self.show(value)
        } else {
            short
        }
    }

    /// The value as text, rounded for a sentence.
    fn show_short(self, value: f64) -> String {
        match self {
            Self::Seconds => latency(value),
            Self::DollarsPerMonth => format!("{} a month", dollars(value)),
            Self::MessagesPerSecond if value >= 100.0 => {
                format!("{}/s", grouped(value.round() as u64))
            }
            Self::MessagesPerSecond | Self::Messages => self.show(value),
        }
    }

    /// Formats a threshold so that parsing the text gives the same value, to the microsecond.
    pub(crate) fn show_exactly(self, value: f64) -> String {
        match self {
            Self::DollarsPerMonth if self.parse(&self.show(value)) != Ok(value) => {
                format!("${value} a month")
            }
            Self::MessagesPerSecond => format!("{value}/s"),
            _ => self.show(value),
        }
    }

    /// Formats a threshold as people write it: `1 s`, `$400 a month`.
    pub(crate) fn show_limit(self, value: f64) -> String {
        match self {
            Self::Seconds if value >= 1.0 => format!("{} s", (value * 1e6).round() / 1e6),
            _ => self.show_exactly(value).replace(".00 ", " "),
        }
    }

    /// The value as text for a table.
    pub(crate) fn show_in_table(self, value: f64) -> String {
        match self {
            Self::Seconds => latency(value),
            Self::MessagesPerSecond => format!("{}/s", measured_rate(value)),
            Self::DollarsPerMonth => dollars(value),
            Self::Messages => self.show(value),
        }
    }

    /// The value with a fixed number of decimals, as a record stores a comparison.
    pub(crate) fn show_with_decimals(self, value: f64) -> String {
        match self {
            Self::Seconds if value < 10.0 => format!("{:.1} ms", value * 1e3),
            Self::Seconds => format!("{value:.2} s"),
            Self::MessagesPerSecond => format!("{value:.1}"),
            Self::DollarsPerMonth => format!("${value:.2}"),
            Self::Messages => self.show(value),
        }
    }
}
