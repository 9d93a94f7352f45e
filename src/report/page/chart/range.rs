//! Replaces a crowd of lines by their range, so that a chart stays legible and hides no run.

use maud::{Html, html};

use super::plot::Plot;
use super::{Chart, Dash, GREY, Line};
use crate::spec::variant::distinct;

/// A reader couldn't tell more lines apart.
const MAX_LINES: usize = 8;

/// The area between two lines of a chart, given by their indexes.
pub(in crate::report::page) struct Range {
    highest: usize,
    lowest: usize,
}

impl Chart {
    /// If there are too many lines, draws only the highest and the lowest value of each set of
    /// runs. If there are too many sets for that too, one range stands for all runs.
    pub(in crate::report::page) fn summarize_if_crowded(&mut self) {
        if self.lines.len() <= MAX_LINES {
            return;
        }
        let mut lines = std::mem::take(&mut self.lines);
        self.bands.clear();
        let sets_of = |lines: &[Line]| distinct(lines.iter().map(|line| line.set.clone()));
        if 2 * sets_of(&lines).len() > MAX_LINES {
            for line in &mut lines {
                line.set.clear();
                line.colour = GREY;
            }
        }

        let mut single_lines = Vec::new();
        for set in sets_of(&lines) {
            let runs: Vec<_> = lines.extract_if(.., |line| line.set == set).collect();
            if runs.len() == 1 {
                single_lines.extend(runs);
                continue;
            }
            self.ranges.push(Range {
                highest: self.lines.len(),
                lowest: self.lines.len() + 1,
            });
            self.lines.push(extreme(&runs, "highest", f64::max));
            self.lines.push(Line {
                dash: Dash::Dashed,
                ..extreme(&runs, "lowest", f64::min)
            });
        }
        // These come last, so that both lines of each range get the same marker.
        self.lines.extend(single_lines);
    }
}

/// The line of the values that `choose` picks from these runs.
fn extreme(runs: &[Line], word: &str, choose: fn(f64, f64) -> f64) -> Line {
    let first = &runs[0];
    let mut values = Vec::new();
    for index in 0..first.values.len() {
        let known = runs.iter().filter_map(|run| run.values[index]);
        values.push(known.reduce(choose));
    }
    let mut name = format!("{word} of {} runs", runs.len());
    if !first.set.is_empty() {
        name = format!("{}: {name}", first.set);
    }
    Line::solid(name, first.colour, values)
}

impl Range {
    /// Shades the area. Both lines have their gaps at the same places, and the area spans them.
    pub(super) fn draw(&self, chart: &Chart, plot: &Plot) -> Html {
        let highest = &chart.lines[self.highest];
        let mut outline = plot.points(highest);
        outline.extend(plot.points(&chart.lines[self.lowest]).into_iter().rev());
        let points = outline.into_iter().flatten();
        let corners: Vec<_> = points.map(|point| plot.canvas.corner(point)).collect();
        let area = html! { polygon points=(corners.join(" ")) {} };
        html! {
            g fill=(chart.pen(highest).ink.light) opacity="0.14" { (plot.canvas.stretched(area)) }
        }
    }
}
