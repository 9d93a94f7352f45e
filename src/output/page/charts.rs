//! The charts of latency and cost.

use super::axis::Scale;
use super::chart::{Band, Chart, GREY, Line, Place, Rule, colour};
use crate::analysis::{Assertion, Sweep, dollars};
use crate::measure::{Latencies, Percentiles};
use crate::model::result::Outcome;
use crate::model::units::Rate;
use crate::output::latencies_of_log;

/// The most lines in one chart; more can't be told apart.
const MAX_LINES: usize = 8;
/// The most sweeps whose confidence intervals are drawn; more hide each other.
const MAX_BANDS: usize = 4;
const PERCENTILES: &str = "10,25,50,75,90,95,98,99,99.5,99.8,99.9,99.95,99.99,99.999";
pub(super) const SOURCE: &str = "From the interval logs, {rate}.hlog. Rates that collapsed are left out. So are \
                                 percentiles with fewer than ten messages beyond them.";

/// The latencies of a rate.
struct Curve {
    sweep: usize,
    rate: Rate,
    /// Each percentile that has enough messages, with its value in milliseconds.
    points: Vec<(f64, f64)>,
}

/// The latencies of all rates that didn't collapse. A collapsed rate's latencies lack the slow
/// messages.
pub(super) struct Curves<'a> {
    pub(super) sweeps: &'a [Sweep],
    /// The percentile that decides: the highest that the objective limits, or p99, or the median of
    /// few messages.
    pub(super) percentile: f64,
    curves: Vec<Curve>,
}

/// The name of a line of latencies, which says if Kafka's client added to them.
fn latency_name(sweep: &Sweep, sweeps: &[Sweep], name: &str) -> String {
    let is_held_back = sweep
        .steps()
        .any(|step| step.kafka_limits.client_limit().is_some());
    sweep.name_of(sweeps, name) + if is_held_back { " (slow client)" } else { "" }
}

impl<'a> Curves<'a> {
    pub(super) fn read(sweeps: &'a [Sweep]) -> Result<Self, String> {
        let percentiles: Percentiles = PERCENTILES.parse()?;
        let mut curves = Vec::new();
        for (index, sweep) in sweeps.iter().enumerate() {
            for rate in sweep
                .rates
                .iter()
                .filter(|rate| rate.result.verdict.outcome != Outcome::Collapsed)
            {
                let mut all = percentiles.of(&read_log(&rate.beside("hlog"))?);
                all.extend_from_slice(&rate.result.consumer.percentiles);
                let points = all
                    .iter()
                    .filter(|one| one.supported)
                    .map(|one| (one.percentile, one.us as f64 / 1e3));
                curves.push(Curve {
                    sweep: index,
                    rate: rate.result.rate,
                    points: points.collect(),
                });
            }
        }
        let limited = sweeps
            .iter()
            .flat_map(|sweep| &sweep.context.objective)
            .filter_map(Assertion::percentile);
        let has_p99 = curves
            .iter()
            .flat_map(|curve| &curve.points)
            .any(|point| point.0 == 99.0);
        let percentile = limited
            .reduce(f64::max)
            .unwrap_or(if has_p99 { 99.0 } else { 50.0 });
        Ok(Self {
            sweeps,
            percentile,
            curves,
        })
    }

    /// A percentile of a rate in the sweep with this index.
    pub(super) fn ms(&self, sweep: usize, rate: Rate, percentile: f64) -> Option<f64> {
        let curve = self
            .curves
            .iter()
            .find(|curve| curve.sweep == sweep && curve.rate == rate)?;
        curve
            .points
            .iter()
            .find(|point| point.0 == percentile)
            .map(|point| point.1)
    }

    /// The confidence interval of a percentile, in milliseconds.
    pub(super) fn ends_ms(
        &self,
        sweep: usize,
        rate: Rate,
        percentile: f64,
    ) -> Option<(f64, Option<f64>)> {
        self.ms(sweep, rate, percentile)?;
        let bounds = self.sweeps[sweep]
            .step(rate)?
            .bounds(percentile)
            .filter(|bounds| bounds.low_us > 0)?;
        Some((
            bounds.low_us as f64 / 1e3,
            bounds.high_us.map(|us| us as f64 / 1e3),
        ))
    }

    /// The floor of a percentile, in milliseconds.
    pub(super) fn floor_ms(&self, sweep: usize, rate: Rate, percentile: f64) -> Option<f64> {
        let sweep = &self.sweeps[sweep];
        Some(sweep.context.floor_seconds(sweep.step(rate)?, percentile)? * 1e3)
    }

    /// The charts that suit results of any kind, with an answer about `rate`.
    pub(super) fn overview(&self, rate: Rate) -> Vec<Chart> {
        let mut charts = vec![self.by_percentile(rate)];
        if all_rates(self.sweeps).len() > 1 {
            charts.extend([self.latency_over_rates(), self.cost_over_rates()]);
        }
        charts
    }

    /// The floor of a sweep as a line, if there are few enough sweeps to tell it apart.
    fn floor(&self, sweep: usize, values: Vec<Option<f64>>) -> Option<Line> {
        let colour = if self.sweeps.len() == 1 {
            GREY
        } else {
            colour(&self.sweeps[sweep])
        };
        let name = self.sweeps[sweep].name_of(self.sweeps, "floor");
        (self.sweeps.len() <= 2).then_some(Line {
            name,
            values,
            colour,
            is_dashed: true,
        })
    }

    pub(super) fn latency_over_rates(&self) -> Chart {
        let (sweeps, rates) = (self.sweeps, all_rates(self.sweeps));
        let others = [99.0, 50.0]
            .into_iter()
            .filter(|&other| sweeps.len() == 1 && other != self.percentile);
        let mut shown: Vec<_> = others.chain([self.percentile]).collect();
        shown.sort_by(f64::total_cmp);
        let (mut lines, mut bands) = (Vec::new(), Vec::new());
        for (index, sweep) in sweeps.iter().enumerate() {
            bands.extend((lines.len()..).zip(&shown).map(|(line, &percentile)| {
                Band {
                    line,
                    ends: rates
                        .iter()
                        .map(|&rate| self.ends_ms(index, rate, percentile))
                        .collect(),
                }
            }));
            lines.extend(shown.iter().map(|&percentile| {
                Line {
                    name: latency_name(sweep, sweeps, &format!("p{percentile}")),
                    values: rates
                        .iter()
                        .map(|&rate| self.ms(index, rate, percentile))
                        .collect(),
                    colour: colour(sweep),
                    is_dashed: false,
                }
            }));
            let floor = self.floor(
                index,
                rates
                    .iter()
                    .map(|&rate| self.floor_ms(index, rate, self.percentile))
                    .collect(),
            );
            lines.extend(floor.map(|floor| Line {
                name: format!("{} of p{}", floor.name, self.percentile),
                ..floor
            }));
        }
        bands.retain(|_| sweeps.len() <= MAX_BANDS);
        Chart {
            rules: latency_rules(sweeps, None),
            bands,
            ..over_rates("Latency against rate, ms", &rates, lines, SOURCE)
        }
    }

    pub(super) fn cost_over_rates(&self) -> Chart {
        let (sweeps, rates) = (self.sweeps, all_rates(self.sweeps));
        let usd = |sweep: &Sweep, rate| match sweep.step(rate)? {
            step if step.verdict.outcome != Outcome::Sustained => None,
            step if step.has_store() => Some(step.total_usd()),
            step => Some(sweep.context.kafka_estimate(step)?.usd_per_month()),
        };
        // A broker's price that the user gave is drawn as a `Rule`, and not as a line.
        let priced = sweeps
            .iter()
            .filter(|sweep| sweep.first().has_store() || sweep.context.broker_usd.is_none());
        let lines = priced.map(|sweep| Line {
            name: match sweep.first().has_store() {
                true => sweep.name_of(sweeps, &format!("on {}", sweep.context.prices)),
                false => sweep.name_of(sweeps, "estimated, without machines"),
            },
            values: rates.iter().map(|&rate| usd(sweep, rate)).collect(),
            colour: colour(sweep),
            is_dashed: false,
        });
        let source = "Requests, retention and storage of the sustained rates, from {rate}.json. A rate above \
                      --average-rate is billed at that average.";
        Chart {
            rules: cost_rules(sweeps, None),
            ..over_rates(
                "Cost against rate, $ a month",
                &rates,
                lines.collect(),
                source,
            )
        }
    }

    /// The percentile plot of HdrHistogram's tools. Several sweeps are shown at `rate` if all have
    /// it, so that each keeps its colour.
    pub(super) fn by_percentile(&self, rate: Rate) -> Chart {
        let is_common =
            self.sweeps.len() > 1 && self.sweeps.iter().all(|sweep| sweep.step(rate).is_some());
        let only_rate = (is_common || all_rates(self.sweeps) == [rate]).then_some(rate);
        let curves = self
            .curves
            .iter()
            .filter(|curve| only_rate.is_none_or(|rate| curve.rate == rate));
        let shown = chosen(&Vec::from_iter(curves));
        let mut percentiles: Vec<_> = shown
            .iter()
            .flat_map(|curve| &curve.points)
            .map(|point| point.0)
            .collect();
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        let (mut lines, mut bands) = (Vec::new(), Vec::new());
        for &&Curve { sweep, rate, .. } in &shown {
            // The bands of several rates would hide each other.
            let ends = percentiles
                .iter()
                .map(|&percentile| self.ends_ms(sweep, rate, percentile))
                .collect();
            bands.extend(
                only_rate
                    .filter(|_| self.sweeps.len() <= MAX_BANDS)
                    .map(|_| Band {
                        line: lines.len(),
                        ends,
                    }),
            );
            lines.push(Line {
                name: latency_name(&self.sweeps[sweep], self.sweeps, &format!("{rate}/s")),
                values: percentiles
                    .iter()
                    .map(|&percentile| self.ms(sweep, rate, percentile))
                    .collect(),
                colour: colour(&self.sweeps[sweep]),
                is_dashed: false,
            });
            let floor = percentiles
                .iter()
                .map(|&percentile| self.floor_ms(sweep, rate, percentile));
            lines.extend(only_rate.and_then(|_| self.floor(sweep, floor.collect())));
        }
        Chart {
            title: "Latency by percentile, ms".to_owned(),
            x_name: "percentile",
            x: Scale::Percentile,
            places: percentiles
                .iter()
                .map(|&one| Place::new(percentile_place(one), &format!("{one}%")))
                .collect(),
            lines,
            bands,
            joins_gaps: true,
            rules: latency_rules(self.sweeps, only_rate),
            source: format!("{} of {} rates. {SOURCE}", shown.len(), self.curves.len()),
            ..Chart::default()
        }
    }
}

fn read_log(file: &std::path::Path) -> Result<Latencies, String> {
    let log =
        std::fs::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    latencies_of_log(&file.display().to_string(), &log)
}

/// Where a percentile lies on [`Scale::Percentile`].
pub(super) fn percentile_place(percentile: f64) -> f64 {
    100.0 / (100.0 - percentile)
}

/// The objective's limits of the latency at `rate` or, with `None`, at all rates, in milliseconds.
pub(super) fn latency_rules(sweeps: &[Sweep], rate: Option<Rate>) -> Vec<Rule> {
    objective_rules(sweeps, rate, |one| Some(one.max_seconds()? * 1e3))
}

/// The objective's limits of the cost, and the price of the broker.
pub(super) fn cost_rules(sweeps: &[Sweep], rate: Option<Rate>) -> Vec<Rule> {
    let mut rules = objective_rules(sweeps, rate, Assertion::max_usd);
    let name = if sweeps.iter().all(|sweep| sweep.first().has_store()) {
        "the broker"
    } else {
        "Kafka"
    };
    if let Some(at) = sweeps.iter().find_map(|sweep| sweep.context.broker_usd) {
        match rules.iter_mut().find(|rule| rule.at == at) {
            Some(same) => same.name += &format!(", as {name}"),
            None => rules.push(Rule {
                name: format!("{}: {}", name.trim_start_matches("the "), dollars(at)),
                at,
                is_vertical: false,
            }),
        }
    }
    rules
}

fn objective_rules(
    sweeps: &[Sweep],
    rate: Option<Rate>,
    limit: fn(&Assertion) -> Option<f64>,
) -> Vec<Rule> {
    let mut rules = Vec::new();
    for one in sweeps
        .iter()
        .flat_map(|sweep| &sweep.context.objective)
        .filter(|one| one.applies_to(rate))
    {
        let rule = limit(one).map(|at| Rule {
            name: format!("objective: {one:#}"),
            at,
            is_vertical: false,
        });
        rules.extend(rule.filter(|rule| !rules.contains(rule)));
    }
    rules
}

/// The rates of all sweeps, each once.
pub(super) fn all_rates(sweeps: &[Sweep]) -> Vec<Rate> {
    let mut rates: Vec<_> = sweeps
        .iter()
        .flat_map(|sweep| &sweep.rates)
        .map(|rate| rate.result.rate)
        .collect();
    rates.sort_unstable();
    rates.dedup();
    rates
}

/// A chart of lines that have a value for each rate.
fn over_rates(title: &str, rates: &[Rate], lines: Vec<Line>, source: &str) -> Chart {
    let places: Vec<_> = rates
        .iter()
        .map(|rate| Place::new(rate.per_second(), rate))
        .collect();
    let is_even = places
        .windows(3)
        .all(|three| (three[0].at + three[2].at - 2.0 * three[1].at).abs() < 1e-6);
    Chart {
        title: title.to_owned(),
        x_name: "messages/s",
        x: if is_even {
            Scale::Linear
        } else {
            Scale::Fitting
        },
        places,
        lines,
        joins_gaps: true,
        source: source.to_owned(),
        ..Chart::default()
    }
}

/// At most [`MAX_LINES`] elements, evenly spaced, with the first and the last among them.
fn chosen<T: Copy>(all: &[T]) -> Vec<T> {
    let count = all.len().min(MAX_LINES);
    (0..count)
        .map(|i| all[i * (all.len() - 1) / (count - 1).max(1)])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_keeps_the_first_and_the_last() {
        let all: Vec<_> = (0..100).collect();
        let shown = chosen(&all);
        assert_eq!(
            (shown.len(), shown[0], shown[MAX_LINES - 1]),
            (MAX_LINES, 0, 99)
        );
        assert_eq!(chosen(&all[..1]), [0]);
        assert!(chosen::<u8>(&[]).is_empty());
    }
}
