//! The one table of an answer.

use super::Tone;
use crate::analysis::answer::marks::{marked_latency, marked_requests, range};
use crate::analysis::judge::figure::{Figure, latency};
use crate::analysis::judge::lead::Theme;
use crate::analysis::{CatchUp, Kind, ResultSet, RunContext, Sweep};
use crate::cost::{MonthlyCost, Stored};
use crate::model::amounts::three_digits;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;
use crate::model::variant::{
    COMMIT_INTERVAL, GROUP_COMMIT, Variant, VariedOption, distinct, varied_names,
};
use crate::model::workload::STAMP_BYTES;

const RATE_HEADING: &str = "rate/s";
/// The heading of the cost. The name of the prices may follow it.
const COST_HEADING: &str = "a month";

/// A table with one row for each rate, sweep or candidate. The text of a cell includes its unit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub(crate) head: Vec<String>,
    pub(crate) rows: Vec<Vec<String>>,
    /// The tone of each cell of `rows`; `None` unless the cell is an outcome.
    pub(crate) tones: Vec<Vec<Option<Tone>>>,
    /// The number of leading columns that say which run a row is about.
    pub(crate) name_columns: usize,
}

/// A row in which each cell carries the heading of its column.
#[derive(Default)]
pub(super) struct Row {
    cells: Vec<Cell>,
    name_cells: usize,
}

struct Cell {
    heading: String,
    text: String,
    tone: Option<Tone>,
}

impl Row {
    pub(super) fn push(&mut self, heading: &str, text: String) {
        self.push_outcome(heading, text, None);
    }

    pub(super) fn push_outcome(&mut self, heading: &str, text: String, tone: Option<Tone>) {
        self.cells.push(Cell {
            heading: heading.to_owned(),
            text,
            tone,
        });
    }

    /// Marks the cells so far as those that say which run the row is about.
    pub(super) fn end_names(&mut self) {
        self.name_cells = self.cells.len();
    }

    /// Adds a cell for each of the varied options called `names`.
    pub(super) fn push_variant(&mut self, names: &[&str], variant: &Variant) {
        for &name in names {
            let heading = if name == COMMIT_INTERVAL {
                "interval"
            } else {
                name
            };
            self.push_optional(heading, variant.get(name).map(VariedOption::shown_value));
        }
    }

    /// Adds a cell that stays empty if there is no text.
    pub(super) fn push_optional(&mut self, heading: &str, text: Option<String>) {
        self.push(heading, text.unwrap_or_default());
    }
}

impl Table {
    /// Builds a table from rows that all have the same columns. An empty column is left out.
    pub(super) fn new(rows: Vec<Row>) -> Self {
        let Some(first_row) = rows.first() else {
            return Self::default();
        };

        let mut table = Self {
            head: Vec::new(),
            name_columns: 0,
            rows: vec![Vec::new(); rows.len()],
            tones: vec![Vec::new(); rows.len()],
        };
        for (column, cell) in first_row.cells.iter().enumerate() {
            if rows.iter().all(|row| row.cells[column].text.is_empty()) {
                continue;
            }
            if column < first_row.name_cells {
                table.name_columns += 1;
            }
            table.head.push(cell.heading.clone());
            for (index, row) in rows.iter().enumerate() {
                table.rows[index].push(row.cells[column].text.clone());
                table.tones[index].push(row.cells[column].tone);
            }
        }
        table
    }

    /// Names the rate of all rows, unless the table has a column of rates.
    pub(super) fn show_rate(&mut self, rate: Rate) {
        if self.head.iter().any(|heading| heading == RATE_HEADING) {
            return;
        }
        self.name_columns += 1;
        self.head.insert(0, RATE_HEADING.to_owned());
        for row in &mut self.rows {
            row.insert(0, rate.grouped());
        }
        for tones in &mut self.tones {
            tones.insert(0, None);
        }
    }

    /// A copy without the column of the monthly cost.
    pub(crate) fn without_cost(&self) -> Self {
        let mut table = self.clone();
        let mut headings = self.head.iter();
        if let Some(column) = headings.rposition(|heading| heading.starts_with(COST_HEADING)) {
            table.head.remove(column);
            for (row, tones) in table.rows.iter_mut().zip(&mut table.tones) {
                row.remove(column);
                tones.remove(column);
            }
        }
        table
    }

    /// Builds a row for each rate of each sweep.
    pub(super) fn of_results(results: &ResultSet) -> Self {
        let mut steps = Vec::new();
        for sweep in &results.sweeps {
            steps.extend(sweep.steps().map(|step| (sweep, step)));
        }
        steps.sort_by_key(|(_, step)| step.rate);

        let columns = Columns::new(&results.kind, &steps);
        let mut rows = Vec::new();
        for (sweep, step) in steps {
            let mut row = columns.row(sweep, step);
            row.push("choice", choice_cell(results, sweep, step));
            rows.push(row);
        }
        Self::new(rows)
    }
}

/// Marks a variant that is the cheapest of several to meet the objective.
fn choice_cell(results: &ResultSet, sweep: &Sweep, step: &StepReport) -> String {
    let conclusion = &results.conclusion;
    let has_loss = conclusion
        .lead
        .is_some_and(|lead| lead.theme == Theme::Loss);
    if !matches!(results.kind, Kind::Variants) || sweep.context.objective.is_empty() || has_loss {
        return String::new();
    }
    let is_winner = conclusion.contests.iter().any(|contest| {
        let winner = contest.winner.map(|index| &results.sweeps[index].name);
        contest.alternatives > 1 && contest.rate == step.rate && winner == Some(&sweep.name)
    });
    let best = sweep.context.word_for_winner();
    if !is_winner {
        String::new()
    } else if sweep.context.kafka_runs.is_empty() {
        best.to_owned()
    } else {
        format!("the store's {best}")
    }
}

/// The choice of columns for a table of results.
struct Columns<'a> {
    kind: &'a Kind,
    varied_names: Vec<&'a str>,
    /// Whether the bench has turned group commit on for some variants, without varying it.
    shows_group_commit: bool,
    has_several_rates: bool,
    /// Whether the messages are more than their timestamps.
    shows_throughput: bool,
    shows_dollars: bool,
    /// What follows each amount in all of several rows, and so stands in the heading instead.
    common_prices: Option<String>,
    percentiles: Vec<f64>,
    /// The percentile whose confidence interval is shown: the highest that an objective limits, or
    /// else the p99.
    deciding_percentile: f64,
}

impl<'a> Columns<'a> {
    fn new(kind: &'a Kind, steps: &[(&'a Sweep, &StepReport)]) -> Self {
        let mut rates: Vec<_> = steps.iter().map(|(_, step)| step.rate).collect();
        rates.dedup();

        let deciding_percentile = steps
            .iter()
            .flat_map(|(sweep, step)| sweep.context.percentiles(step))
            .reduce(f64::max)
            .unwrap_or(99.0);
        let mut percentiles = vec![50.0, 99.0, deciding_percentile];
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();

        let varied_names = varied_names(steps.iter().map(|(sweep, _)| &sweep.context.variant));
        let group_commits = distinct(
            steps
                .iter()
                .map(|(sweep, _)| sweep.context.has_group_commit()),
        );
        let mut prices = distinct(
            steps
                .iter()
                .map(|(sweep, step)| prices_suffix(step, &sweep.context)),
        );
        let common_prices = if prices.len() == 1 && steps.len() > 1 {
            prices.pop()
        } else {
            None
        };
        Self {
            kind,
            shows_group_commit: group_commits.len() > 1 && !varied_names.contains(&GROUP_COMMIT),
            varied_names,
            shows_throughput: steps
                .iter()
                .any(|(sweep, _)| sweep.info().message.bytes() != STAMP_BYTES),
            common_prices,
            has_several_rates: rates.len() > 1,
            shows_dollars: steps.iter().any(|(sweep, _)| sweep.context.shows_dollars()),
            percentiles,
            deciding_percentile,
        }
    }

    fn row(&self, sweep: &Sweep, step: &StepReport) -> Row {
        let mut row = Row::default();
        match self.kind {
            Kind::Tuning => row.push_optional("commit interval", sweep.label.clone()),
            Kind::Variants => {
                row.push_variant(&self.varied_names, &sweep.context.variant);
                if self.shows_group_commit {
                    let is_on = sweep.context.has_group_commit();
                    row.push_optional(GROUP_COMMIT, step.has_store().then(|| is_on.to_string()));
                }
            }
            _ => row.push_optional("", sweep.label.clone()),
        }
        if self.has_several_rates {
            row.push(RATE_HEADING, step.rate.grouped());
        }
        row.end_names();
        if self.shows_throughput {
            let megabytes = step.rate.per_second() * sweep.info().sent_message_bytes(step) / 1e6;
            row.push("MB/s", throughput_cell(megabytes));
        }

        for &percentile in &self.percentiles {
            row.push(&format!("p{percentile}"), percentile_cell(step, percentile));
            if percentile == self.deciding_percentile {
                row.push_optional("95% CI", confidence_cell(step, percentile));
            }
        }

        let catch_up = CatchUp::new(step).map(|catch_up| catch_up.to_string());
        row.push_optional("clocks", clocks_cell(step));
        row.push_optional("catching up", catch_up);
        row.push_outcome(
            "verdict",
            step.verdict_in_words(),
            Some(Tone::of_verdict(step)),
        );
        let objective = sweep.context.assess(step).objective_decision();
        let word = objective.map(<&str>::from).unwrap_or_default();
        row.push_outcome(
            "objective",
            word.to_owned(),
            objective.map(Tone::of_decision),
        );
        if self.shows_dollars {
            let cost = cost_cell(step, &sweep.context);
            match &self.common_prices {
                Some(prices) => row.push_optional(&format!("{COST_HEADING}{prices}"), cost),
                None => row.push_optional(
                    COST_HEADING,
                    cost.map(|cost| cost + &prices_suffix(step, &sweep.context)),
                ),
            }
        } else {
            push_resources(&mut row, step, &sweep.context);
        }
        row
    }
}

/// Adds what the owner of a store must provide for a sustained rate. With a retention, the store
/// keeps a constant amount. Without one, it grows each month.
fn push_resources(row: &mut Row, step: &StepReport, context: &RunContext) {
    let is_sustained = step.verdict.outcome == Outcome::Sustained;
    row.push_optional(
        "requests/s",
        is_sustained.then(|| marked_requests(step, context)),
    );

    let stored = Stored::predicted(step, &context.deployment);
    let (kept, growth) = match context.deployment.retention_seconds() {
        Some(_) => (stored, None),
        None => (None, stored),
    };
    row.push_optional("objects kept", kept.map(Stored::count));
    row.push_optional("bytes kept", kept.map(Stored::size));
    row.push_optional("objects/month", growth.map(Stored::count));
    row.push_optional("bytes/month", growth.map(Stored::size));
}

fn throughput_cell(megabytes: f64) -> String {
    if megabytes < 0.1 {
        return format!("{megabytes:.3}");
    }
    three_digits(megabytes)
}

/// A percentile, marked `~` if the run is too short for it, or a dash if it is unknown.
fn percentile_cell(step: &StepReport, percentile: f64) -> String {
    match percentile_seconds(step, percentile) {
        Some(seconds) => marked_latency(step, percentile, seconds),
        None => "-".to_owned(),
    }
}

/// A percentile of the latency. A collapsed rate has none, because its slow messages never arrived.
fn percentile_seconds(step: &StepReport, percentile: f64) -> Option<f64> {
    if step.verdict.outcome == Outcome::Collapsed {
        return None;
    }
    let summary = step.consumer.latency.as_ref()?;
    match percentile {
        50.0 => Some(summary.p50_us as f64 / 1e6),
        99.0 => Some(summary.p99_us as f64 / 1e6),
        _ => Figure::Percentile(percentile).value(step).ok(),
    }
}

/// The confidence interval of a percentile; `None` if its upper end is unknown.
fn confidence_cell(step: &StepReport, percentile: f64) -> Option<String> {
    let bounds = step.bounds(percentile)?;
    Some(range(bounds.low_us, bounds.high_us?))
}

/// How far the hosts' clocks may have shifted the latencies.
fn clocks_cell(step: &StepReport) -> Option<String> {
    let seconds = step.uncertainty_seconds()?;
    Some(format!("± {}", latency(seconds)))
}

/// The cost of a month. A rate that isn't sustained has no steady state, and so no cost.
fn cost_cell(step: &StepReport, context: &RunContext) -> Option<String> {
    if step.verdict.outcome != Outcome::Sustained {
        return None;
    }
    if !step.has_store() {
        return context.kafka_cost(step).map(|cost| cost.to_string());
    }

    Some(MonthlyCost::of_run(step).to_string())
}

/// Names the prices, if they aren't those of the store that was measured.
fn prices_suffix(step: &StepReport, context: &RunContext) -> String {
    if context.deployment.is_billed || !step.has_store() {
        return String::new();
    }
    format!(" at {} prices", context.price_list())
}
