//! A variant is one combination of the values that a bench varies. The values come from `--vary`,
//! from a list of commit intervals, or from two transports.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TransportKind;
use super::client::Client;
use super::options::CommitInterval;
use super::setting::{Setting, Unit};
use crate::base::units::{Seconds, parse_bytes, parse_count, parse_ms, parse_number};

/// The value of one varied option.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct VariedOption {
    /// The option's name, without dashes in front.
    #[serde(rename = "name")]
    #[schemars(with = "String")]
    pub(crate) setting: Setting,
    /// The value, as the option takes it.
    pub(crate) value: String,
}

/// Two spellings of a value are equal, such as `1KB` and `1000B`, or `1s` and `1000ms`.
impl PartialEq for VariedOption {
    fn eq(&self, other: &Self) -> bool {
        self.setting == other.setting
            && (self.value == other.value || self.meaning() == other.meaning())
    }
}

/// What a value stands for, however it is spelled.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Meaning<'a> {
    Quantity(u128),
    Text(&'a str),
}

impl VariedOption {
    pub(crate) fn new(setting: Setting, value: &str) -> Self {
        Self {
            setting,
            value: value.to_owned(),
        }
    }

    pub(crate) fn interval(interval: CommitInterval) -> Self {
        Self::new(Setting::CommitInterval, &interval.with_unit())
    }

    pub(crate) fn client(client: Client) -> Self {
        Self::new(Setting::Client, &client.to_string())
    }

    pub(crate) fn transport(transport: TransportKind) -> Self {
        Self::new(Setting::Transport, &transport.to_string())
    }

    /// The value in millionths of its option's unit; `None` if it isn't a number.
    pub(crate) fn quantity(&self) -> Option<u128> {
        let text = self.value.as_str();
        let whole = |count: u64| u128::from(count) * 1_000_000;
        let fractional = |number: f64| (number * 1e6).round() as u128;
        // Only the setting tells whether `2m` is two minutes or two million.
        let exact = match self.setting.unit() {
            Unit::None => return None,
            Unit::Ms => parse_ms(text).ok().map(whole),
            Unit::Seconds => text.parse().ok().map(Seconds::as_f64).map(fractional),
            Unit::Bytes => parse_bytes(text).ok().map(whole),
            Unit::Number | Unit::Count | Unit::PerSecond => parse_count(text).map(whole),
        };
        let plain = parse_number(text).filter(|number| *number >= 0.0);
        exact.or(plain.map(fractional))
    }

    pub(crate) fn meaning(&self) -> Meaning<'_> {
        match self.quantity() {
            Some(quantity) => Meaning::Quantity(quantity),
            None => Meaning::Text(&self.value),
        }
    }

    /// The value as tables and charts show it.
    pub(crate) fn shown_value(&self) -> String {
        if self.setting == Setting::CommitInterval
            && let Ok(CommitInterval::Ms(ms)) = self.value.parse()
        {
            return format!("{ms} ms");
        }
        self.value.clone()
    }

    /// This option's part of a directory's name. A value may be a path, so only characters that are
    /// safe in a file name are kept.
    fn directory_part(&self) -> String {
        let is_unsafe = |c: char| !c.is_alphanumeric() && c != '.';
        let value = self.value.replace(is_unsafe, "-");
        match self.setting {
            Setting::CommitInterval => format!("interval-{value}"),
            Setting::Transport => value,
            setting => format!("{setting}-{value}"),
        }
    }
}

/// Formats the option as `producers=4`. An interval and a transport are clear without a name.
impl fmt::Display for VariedOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.setting {
            Setting::CommitInterval | Setting::Transport => f.write_str(&self.shown_value()),
            setting => write!(f, "{setting}={}", self.value),
        }
    }
}

/// The options that a bench has varied, with their values in one sweep. The list is empty if the
/// bench has varied nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct Variant {
    pub(crate) options: Vec<VariedOption>,
}

impl Variant {
    pub(crate) fn is_empty(&self) -> bool {
        self.options.is_empty()
    }

    pub(crate) fn get(&self, setting: Setting) -> Option<&VariedOption> {
        self.options.iter().find(|option| option.setting == setting)
    }

    /// Whether `setting` is the only varied option.
    pub(crate) fn has_only(&self, setting: Setting) -> bool {
        matches!(self.options.as_slice(), [only] if only.setting == setting)
    }

    pub(crate) fn with(&self, option: VariedOption) -> Self {
        let mut variant = self.clone();
        variant.options.push(option);
        variant
    }

    pub(crate) fn without(&self, setting: Setting) -> Self {
        let mut variant = self.clone();
        variant.options.retain(|option| option.setting != setting);
        variant
    }

    /// The options that make this variant a workload of its own. Variants with the same workload
    /// are alternatives: the user may choose any of them.
    pub(crate) fn workload(&self) -> Self {
        self.without(Setting::CommitInterval)
            .without(Setting::GroupCommit)
            .without(Setting::Client)
            .without(Setting::Transport)
    }

    /// Whether the objective and `--fail-on` apply to this variant. Kafka beside a store is only a
    /// reference, because the exit code says whether the store is enough.
    pub(crate) fn is_gated(&self) -> bool {
        let kafka = VariedOption::transport(TransportKind::Kafka);
        !self.options.contains(&kafka)
    }

    /// The name of the variant's directory, such as `producers-4_interval-100ms`.
    pub(crate) fn directory(&self) -> String {
        let parts: Vec<_> = self
            .options
            .iter()
            .map(VariedOption::directory_part)
            .collect();
        parts.join("_")
    }

    /// The variant for programs to read: `producers=4 commit-interval=100ms`.
    pub(crate) fn to_text(&self) -> String {
        let mut pairs = Vec::new();
        for VariedOption { setting, value } in &self.options {
            pairs.push(format!("{setting}={value}"));
        }
        pairs.join(" ")
    }

    /// Appends the variant in brackets, unless it is empty: `rate 500 (producers=4)`.
    pub(crate) fn qualify(&self, text: &str) -> String {
        if self.is_empty() {
            return text.to_owned();
        }
        format!("{text} ({self})")
    }
}

/// Formats the variant for people: `producers=4, 100 ms`.
impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = self.options.iter().map(ToString::to_string).collect();
        f.write_str(&parts.join(", "))
    }
}

/// All settings that these variants have.
pub(crate) fn varied_settings<'a>(variants: impl IntoIterator<Item = &'a Variant>) -> Vec<Setting> {
    let options = variants.into_iter().flat_map(|variant| &variant.options);
    distinct(options.map(|option| option.setting))
}

/// Sorts items by the values of their variants. Words come first, such as the interval `auto`, in the
/// order in which they first appear. Numbers follow in rising order.
pub(crate) fn sort_by_variant<T>(items: &mut [T], variant_of: impl Fn(&T) -> &Variant) {
    let options = items
        .iter()
        .flat_map(|item| variant_of(item).options.clone());
    let words = distinct(options.filter(|option| option.quantity().is_none()));
    let rank = |option: &VariedOption| {
        (
            option.quantity(),
            words.iter().position(|word| word == option),
        )
    };
    items.sort_by_cached_key(|item| Vec::from_iter(variant_of(item).options.iter().map(rank)));
}

/// Each item once, in the order of first appearance.
pub(crate) fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for item in items {
        if !distinct.contains(&item) {
            distinct.push(item);
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_sort_by_what_they_mean_to_their_option() {
        for (setting, values) in [
            (Setting::Retention, ["2m", "3600", "7d"]),
            (Setting::CompressionRatio, ["1.2", "1.4", "4"]),
            (Setting::NackRate, ["0", "0.1", "0.2"]),
            (Setting::Keys, ["900k", "2m", "3000000"]),
            (Setting::MessageSize, ["900", "1KB", "1KiB"]),
            (Setting::AckIntervalMs, ["500", "1s", "1500"]),
        ] {
            let quantities =
                values.map(|value| VariedOption::new(setting, value).quantity().unwrap());

            assert!(
                quantities.is_sorted_by(|a, b| a < b),
                "{setting}: {quantities:?}"
            );
        }
    }
}
