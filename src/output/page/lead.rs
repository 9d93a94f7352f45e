//! The large chart that a report opens with: the one that shows why its verdict holds.

use super::axis::{Scale, number};
use super::chart::{Band, Chart, GREY, Line, Pin, PinKind, Place, Rule, colour};
use super::charts::{Curves, SOURCE, all_rates, cost_rules, latency_rules, percentile_place};
use super::timelines::{MAX_PLACES, over_time};
use crate::analysis::{
    Answer, Decision, Kind, ResultSet, Sweep, Traffic, cheapest, decision, interval_name,
};
use crate::model::result::Outcome;
use crate::model::units::Rate;

pub(super) fn chart(study: &ResultSet, answer: &Answer, curves: &Curves) -> Result<Chart, String> {
    let sweeps = curves.sweeps;
    let is_steady = |sweep: &Sweep| {
        sweep.first().verdict.outcome == Outcome::Sustained
            && curves.ms(0, answer.rate, curves.percentile).is_some()
    };
    Ok(match (&study.kind, sweeps) {
        (Kind::Tuning, _) => trade_off(curves, answer.rate),
        (Kind::Runs | Kind::Comparison(_), _) => by_run(curves, answer.rate),
        _ if all_rates(sweeps).len() > 1 => over_rates(curves, answer),
        (_, [sweep]) if !is_steady(sweep) => {
            let rate = &sweep.rates[0];
            let (chart, _) = over_time(sweeps, &[(0, rate, rate.timeline()?)], MAX_PLACES);
            let rules = latency_rules(sweeps, Some(answer.rate));
            Chart {
                title: "Latency over time, ms".to_owned(),
                rules,
                ..chart
            }
        }
        _ => by_percentile(curves, answer.rate),
    })
}

/// The pin of a rate in the sweep with this index, at its deciding percentile.
fn pin(
    curves: &Curves,
    index: usize,
    rate: Rate,
    x: f64,
    is_chosen: bool,
    label: String,
) -> Option<Pin> {
    let (sweep, y) = (
        &curves.sweeps[index],
        curves.ms(index, rate, curves.percentile),
    );
    let kind = match decision(&sweep.context.objective, sweep.step(rate)?) {
        Decision::Missed => PinKind::Failed,
        _ if y.is_none() => return None,
        Decision::Met if is_chosen => PinKind::Chosen,
        Decision::Undecided if is_chosen => PinKind::Undecided,
        _ => PinKind::Plain,
    };
    Some(Pin { x, y, label, kind })
}

fn over_rates(curves: &Curves, answer: &Answer) -> Chart {
    let mut chart = curves.latency_over_rates();
    for (index, sweep) in curves.sweeps.iter().enumerate() {
        chart.pins.extend(sweep.steps().filter_map(|step| {
            let is_chosen = step.rate == answer.rate && answer.is_good();
            pin(
                curves,
                index,
                step.rate,
                step.rate.per_second(),
                is_chosen,
                String::new(),
            )
        }));
    }
    // Label only one pin, since the pins of two sweeps may be close together.
    let chosen = chart
        .pins
        .iter_mut()
        .filter(|pin| pin.kind == PinKind::Chosen);
    if let Some(highest) = chosen.max_by(|a, b| a.y.unwrap_or(0.0).total_cmp(&b.y.unwrap_or(0.0))) {
        highest.label = format!("{}/s", answer.rate.grouped());
    }
    chart
}

fn by_percentile(curves: &Curves, rate: Rate) -> Chart {
    let (percentile, is_alone) = (curves.percentile, curves.sweeps.len() == 1);
    let pins = (0..curves.sweeps.len()).filter_map(|index| {
        let ms = curves.ms(index, rate, percentile).filter(|_| is_alone);
        let label = ms
            .map(|ms| format!("p{percentile}: {} ms", number(ms)))
            .unwrap_or_default();
        pin(
            curves,
            index,
            rate,
            percentile_place(percentile),
            is_alone,
            label,
        )
    });
    Chart {
        pins: pins.collect(),
        ..curves.by_percentile(rate)
    }
}

/// The latency of each commit interval against its cost or, where requests are free, against their
/// number.
fn trade_off(curves: &Curves, rate: Rate) -> Chart {
    let (sweeps, percentile) = (curves.sweeps, curves.percentile);
    let is_priced = sweeps
        .iter()
        .all(|sweep| sweep.first().cost.requests_usd_per_month > 0.0);
    let x = |index: usize| match sweeps[index].first() {
        step if is_priced => step.total_usd(),
        step => Traffic::measured(step).load().requests(),
    };
    let name = |index: usize| sweeps[index].context.commits_name();
    let mut order = Vec::from_iter(0..sweeps.len());
    order.sort_by(|&a, &b| x(a).total_cmp(&x(b)));
    let (mut lines, mut bands) = (Vec::new(), Vec::new());
    for (is_group, ending) in [(false, ""), (true, " with group commit")] {
        let own = || {
            order.iter().map(|&index| {
                (sweeps[index].context.has_group_commit() == is_group).then_some(index)
            })
        };
        if own().any(|index| index.is_some()) {
            let values = own()
                .map(|index| curves.ms(index?, rate, percentile))
                .collect();
            bands.push(Band {
                line: lines.len(),
                ends: own()
                    .map(|index| curves.ends_ms(index?, rate, percentile))
                    .collect(),
            });
            lines.push(Line {
                name: format!("p{percentile}{ending}"),
                values,
                colour: 0,
                is_dashed: false,
            });
        }
    }
    let floors = order
        .iter()
        .map(|&index| curves.floor_ms(index, rate, percentile))
        .collect();
    lines.push(Line {
        name: "floor".to_owned(),
        values: floors,
        colour: GREY,
        is_dashed: true,
    });
    let is_best =
        |index: usize| cheapest(sweeps).is_some_and(|best| best.name == sweeps[index].name);
    // The two runs of an interval lie close together, so only the dearer one has a label.
    let label = |index: usize| {
        let interval = sweeps[index].context.commit_interval();
        let dearest = order
            .iter()
            .rfind(|&&other| sweeps[other].context.commit_interval() == interval);
        if dearest == Some(&index) {
            interval_name(interval)
        } else {
            String::new()
        }
    };
    let costs = cost_rules(sweeps, Some(rate))
        .into_iter()
        .filter(|_| is_priced);
    let mut rules = latency_rules(sweeps, Some(rate));
    rules.extend(costs.map(|rule| Rule {
        is_vertical: true,
        ..rule
    }));
    Chart {
        title: format!("p{percentile} of each commit interval against its cost, ms"),
        x_name: if is_priced { "$ a month" } else { "requests/s" },
        x: Scale::Log,
        y: Scale::Log,
        is_falling: true,
        places: order
            .iter()
            .map(|&index| Place::new(x(index), &format!("{:.2} ({})", x(index), name(index))))
            .collect(),
        lines,
        bands,
        joins_gaps: true,
        rules,
        pins: order
            .iter()
            .filter_map(|&index| pin(curves, index, rate, x(index), is_best(index), label(index)))
            .collect(),
        source: SOURCE.to_owned(),
        ..Chart::default()
    }
}

/// The latency of each run, with a line for each set: a difference shows against the scatter of the
/// runs.
fn by_run(curves: &Curves, rate: Rate) -> Chart {
    let (sweeps, percentile) = (curves.sweeps, curves.percentile);
    let indices = Vec::from_iter(0..sweeps.len());
    let sets: Vec<_> = indices
        .chunk_by(|&a, &b| sweeps[a].set == sweeps[b].set)
        .collect();
    let runs = sets.iter().map(|set| set.len()).max().unwrap_or(0);
    let (mut lines, mut bands, mut pins) = (Vec::new(), Vec::new(), Vec::new());
    for set in sets {
        let (name, colour) = (&sweeps[set[0]].set, colour(&sweeps[set[0]]));
        let values = (0..runs)
            .map(|run| curves.ms(*set.get(run)?, rate, percentile))
            .collect();
        let floors = (0..runs)
            .map(|run| curves.floor_ms(*set.get(run)?, rate, percentile))
            .collect();
        let ends = (0..runs)
            .map(|run| curves.ends_ms(*set.get(run)?, rate, percentile))
            .collect();
        bands.push(Band {
            line: lines.len(),
            ends,
        });
        lines.push(Line {
            name: name.clone(),
            values,
            colour,
            is_dashed: false,
        });
        lines.push(Line {
            name: format!("{name}: floor"),
            values: floors,
            colour,
            is_dashed: true,
        });
        pins.extend((1..).zip(set).filter_map(|(run, &index)| {
            pin(curves, index, rate, f64::from(run), false, String::new())
        }));
    }
    Chart {
        title: format!(
            "p{percentile} of each run at {} messages/s, ms",
            rate.grouped()
        ),
        x_name: "run",
        x: Scale::Count,
        places: (1..=runs).map(|run| Place::new(run as f64, &run)).collect(),
        lines,
        bands,
        joins_gaps: true,
        rules: latency_rules(sweeps, Some(rate)),
        pins,
        source: SOURCE.to_owned(),
        ..Chart::default()
    }
}
