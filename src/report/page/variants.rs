//! The chart of a bench that ran several variants at a single rate.

use super::axis::Scale;
use super::chart::{Chart, Dash, GREY, Line, Place, Quality, colour};
use super::curves::{Curves, SOURCE, Series};
use super::limits::{ShownRates, latency_limits};
use crate::base::units::Rate;
use crate::judge::Sweep;
use crate::spec::setting::Setting;
use crate::spec::variant::{Variant, distinct, varied_settings};

/// The latency against the first varied option. Each combination of the other options has its
/// lines. They run through several variants, so only their markers have the variants' colours.
/// No line joins values that aren't numbers, such as two clients.
pub(super) fn latency_over_option(curves: &Curves, rate: Rate) -> Chart {
    let variants: Vec<_> = curves.sweeps.iter().map(|sweep| &sweep.variant).collect();
    let Some(&setting) = varied_settings(variants.iter().copied()).first() else {
        return Chart::default();
    };
    let mut values = distinct(variants.iter().filter_map(|variant| variant.get(setting)));
    values.sort_by_key(|value| value.quantity());

    let mut chart = Chart {
        title: format!("Latency against {setting} at {} messages/s", rate.grouped()),
        x_name: setting.to_string(),
        x_scale: Scale::Named,
        has_ticks_at_places: true,
        joins_gaps: true,
        has_only_markers: values.iter().any(|value| value.quantity().is_none()),
        limits: latency_limits(curves.sweeps, ShownRates::Only(rate)),
        source: SOURCE.to_owned(),
        ..Chart::default()
    };
    for (number, value) in (1..).zip(&values) {
        chart
            .places
            .push(Place::new(f64::from(number), &value.shown_value()));
    }

    let combinations = distinct(variants.iter().map(|variant| variant.without(setting)));
    for others in combinations {
        let mut sweep_indices = Vec::new();
        for &value in &values {
            // Kafka lacks the options of tables, so its one sweep stands at each of their values.
            sweep_indices.push(variants.iter().position(|variant| {
                variant.without(setting) == others
                    && variant.get(setting).is_none_or(|own| own == value)
            }));
        }
        let group = Group {
            others,
            sweep_indices,
        };
        for percentile in curves.key_percentiles() {
            group.add_line(&mut chart, curves, rate, percentile);
        }
    }
    chart.assumptions = chosen_group_commit(curves.sweeps);
    chart.label_latencies();
    chart
}

/// Names the variants whose producers have chosen group commit, unless those of all have.
fn chosen_group_commit(sweeps: &[Sweep]) -> Option<String> {
    let mut names = Vec::new();
    for sweep in sweeps {
        let has_group_commit = sweep.rates.iter().any(|run| run.has_group_commit());
        if has_group_commit && sweep.variant.get(Setting::GroupCommit).is_none() {
            names.push(sweep.variant.to_string());
        }
    }
    if names.is_empty() || names.len() == sweeps.len() {
        return None;
    }
    Some(format!("Group commit is on for {}.", names.join("; ")))
}

/// The variants that differ only in the option on the x axis.
struct Group {
    others: Variant,
    /// The sweep at each place of the chart; `None` if it has no result.
    sweep_indices: Vec<Option<usize>>,
}

impl Group {
    fn add_line(&self, chart: &mut Chart, curves: &Curves, rate: Rate, percentile: f64) {
        let mut series = Series::default();
        let mut qualities = Vec::new();
        let mut marker_colours = Vec::new();
        for &sweep_index in &self.sweep_indices {
            if let Some(index) = sweep_index {
                series.push(curves.reading(index, rate, percentile));
                qualities.push(curves.quality(index, rate, percentile));
                marker_colours.push(colour(&curves.sweeps[index]));
            } else {
                series.push_gap();
                qualities.push(Quality::default());
                marker_colours.push(GREY);
            }
        }
        let name = self.others.qualify(&format!("p{percentile}"));
        let line = Line {
            qualities,
            marker_colours,
            dash: Dash::of_percentile(percentile),
            ..Line::solid(name, GREY, series.latencies)
        };
        chart.add_line_with_band(line, series.intervals);
    }
}
