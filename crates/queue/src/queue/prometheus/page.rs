//! A page of metrics in Prometheus's text format 0.0.4.

use std::collections::BTreeMap;
use std::fmt;

/// The type of a metric, which decides how values with the same labels are aggregated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A counter, whose name ends in `_total`.
    Total,
    /// A gauge whose values add up.
    Sum,
    /// A gauge that is aggregated by its maximum.
    Max,
    /// A gauge that is aggregated by its minimum.
    Min,
    /// Percentiles, with the label `quantile`. They can't be combined, so the latest value counts.
    Summary,
}

/// The description of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric {
    /// The name by which Prometheus knows the metric.
    pub name: &'static str,
    /// The metric's type.
    pub kind: Kind,
    /// The text of its `HELP` line.
    pub help: &'static str,
}

impl Metric {
    /// A metric of percentiles.
    pub const fn summary(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            kind: Kind::Summary,
            help,
        }
    }

    fn prometheus_type(&self) -> &'static str {
        match self.kind {
            Kind::Summary => "summary",
            Kind::Total => "counter",
            Kind::Sum | Kind::Max | Kind::Min => "gauge",
        }
    }
}

/// Returns `labels` with one more label.
pub(super) fn with_label(labels: &str, name: &str, value: &str) -> String {
    let value = value
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    let separator = if labels.is_empty() { "" } else { "," };
    format!("{labels}{separator}{name}=\"{value}\"")
}

/// The value of each metric for each set of labels. `Display` gives the text that Prometheus reads.
#[derive(Debug, Default)]
pub struct Page {
    values: BTreeMap<Metric, BTreeMap<String, f64>>,
}

impl Page {
    /// Sets the value of a series, and forgets its earlier value.
    pub fn set(&mut self, metric: Metric, labels: &str, value: f64) {
        let series = self.values.entry(metric).or_default();
        series.insert(labels.to_owned(), value);
    }

    /// Like [`Self::set`], for a series with one label.
    pub fn set_labelled(&mut self, metric: Metric, label: &str, text: &str, value: f64) {
        self.set(metric, &with_label("", label, text), value);
    }

    /// Combines a value with the one that its series already has.
    pub(super) fn add(&mut self, metric: Metric, labels: &str, value: f64) {
        let known = self
            .values
            .get(&metric)
            .and_then(|series| series.get(labels));
        let combined = match (known, metric.kind) {
            (None, _) | (_, Kind::Summary) => value,
            (Some(known), Kind::Total | Kind::Sum) => known + value,
            (Some(known), Kind::Max) => known.max(value),
            (Some(known), Kind::Min) => known.min(value),
        };
        self.set(metric, labels, combined);
    }

    /// Adds the totals of another page, and leaves out its other metrics.
    pub(super) fn add_totals(&mut self, other: &Self) {
        for (metric, series) in &other.values {
            if metric.kind != Kind::Total {
                continue;
            }
            for (labels, value) in series {
                self.add(*metric, labels, *value);
            }
        }
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (metric, series) in &self.values {
            let name = metric.name;
            writeln!(f, "# HELP {name} {}", metric.help)?;
            writeln!(f, "# TYPE {name} {}", metric.prometheus_type())?;
            for (labels, value) in series {
                write!(f, "{name}")?;
                if !labels.is_empty() {
                    write!(f, "{{{labels}}}")?;
                }
                if value.is_infinite() {
                    writeln!(f, " +Inf")?;
                } else {
                    writeln!(f, " {value}")?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_of_a_label_is_escaped() {
        assert_eq!(
            with_label("a=\"b\"", "table", "c\"d\\e\nf"),
            r#"a="b",table="c\"d\\e\nf""#
        );
    }

    #[test]
    fn a_page_has_the_type_of_each_metric_and_the_latest_value_that_was_set() {
        let sent = Metric {
            name: "sent_total",
            kind: Kind::Total,
            help: "Sent",
        };
        let wait = Metric {
            name: "wait_seconds",
            kind: Kind::Summary,
            help: "Wait",
        };
        let mut page = Page::default();
        page.set(sent, "", 1.0);
        page.set(sent, "", 100.0);
        page.set(wait, &with_label("", "quantile", "0.5"), 0.25);
        let expected = [
            "# HELP sent_total Sent",
            "# TYPE sent_total counter",
            "sent_total 100",
            "# HELP wait_seconds Wait",
            "# TYPE wait_seconds summary",
            "wait_seconds{quantile=\"0.5\"} 0.25",
        ];
        assert_eq!(Vec::from_iter(page.to_string().lines()), expected);
    }
}
