//! The one table of an answer.

use super::Tone;
use super::money::rows::{bill_remark, candidate_cost, cost_cell, unbilled_replicas};
use crate::base::amounts::{latency, three_digits};
use crate::base::measure::Percentiles;
use crate::base::units::Rate;
use crate::cost::Stored;
use crate::judge::catch_up::CatchUp;
use crate::judge::kind::Kind;
use crate::judge::lead::Theme;
use crate::judge::result_set::ResultSet;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::judge::variants::is_store_beside_kafka;
use crate::report::answer::marks::{marked_latency, marked_requests, range};
use crate::results::result::{Outcome, StepReport};
use crate::spec::setting::Setting;
use crate::spec::variant::{Variant, VariedOption, distinct, varied_settings};
use crate::spec::workload::STAMP_BYTES;

/// A table with one row for each rate, sweep or candidate. The text of a cell includes its unit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub(crate) columns: Vec<Column>,
    pub(crate) rows: Vec<Vec<String>>,
    /// The tone of each cell of `rows`; `None` unless the cell is an outcome.
    pub(crate) tones: Vec<Vec<Option<Tone>>>,
    /// The number of leading columns that say which run a row is about.
    pub(crate) name_columns: usize,
}

/// What an output must know about a column to lay it out.
#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) heading: String,
    pub(crate) content: Content,
    /// `None` if the column stays however little room there is.
    pub(crate) detail: Option<Detail>,
    pub(crate) is_left_aligned: bool,
}

/// The contents that an output treats in a way of their own.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Content {
    Rate,
    Verdict,
    Objective,
    Cost,
    Other,
}

/// The columns that a table can do without. While it is too wide, it drops them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Detail {
    TrafficCost,
    RequestCost,
    StorageCost,
    Objects,
    Confidence,
    Median,
    Clocks,
    CatchUp,
    Bytes,
    Requests,
    Throughput,
    Verdict,
}

impl Column {
    /// A column that is aligned right, as figures are.
    fn new(heading: &str, content: Content) -> Self {
        Self {
            heading: heading.to_owned(),
            content,
            detail: None,
            is_left_aligned: false,
        }
    }

    /// A column that is aligned left, as words are.
    fn of_words(heading: &str, content: Content) -> Self {
        Self {
            is_left_aligned: true,
            ..Self::new(heading, content)
        }
    }

    fn of_rates() -> Self {
        Self::new("rate/s", Content::Rate)
    }
}

/// A row in which each cell carries its column.
#[derive(Default)]
pub(super) struct Row {
    cells: Vec<Cell>,
    name_cells: usize,
}

struct Cell {
    column: Column,
    text: String,
    tone: Option<Tone>,
}

impl Row {
    fn push_cell(&mut self, column: Column, text: String, tone: Option<Tone>) {
        self.cells.push(Cell { column, text, tone });
    }

    pub(super) fn push(&mut self, heading: &str, text: String) {
        self.push_cell(Column::new(heading, Content::Other), text, None);
    }

    pub(super) fn push_words(&mut self, heading: &str, text: String) {
        self.push_cell(Column::of_words(heading, Content::Other), text, None);
    }

    pub(super) fn push_rate(&mut self, rate: Rate) {
        self.push_cell(Column::of_rates(), rate.grouped(), None);
    }

    pub(super) fn push_outcome(&mut self, heading: &str, text: String, tone: Option<Tone>) {
        self.push_cell(Column::of_words(heading, Content::Verdict), text, tone);
    }

    /// Adds a cell that a narrow table may drop. It stays empty if there is no text.
    pub(super) fn push_detail(&mut self, detail: Detail, heading: &str, text: Option<String>) {
        let column = Column {
            detail: Some(detail),
            ..Column::new(heading, Content::Other)
        };
        self.push_cell(column, text.unwrap_or_default(), None);
    }

    /// Marks the cells so far as those that say which run the row is about.
    pub(super) fn end_names(&mut self) {
        self.name_cells = self.cells.len();
    }

    /// Adds a cell for each of the varied `settings`.
    pub(super) fn push_variant(&mut self, settings: &[Setting], variant: &Variant) {
        for &setting in settings {
            let heading = match setting {
                Setting::CommitInterval => "interval",
                _ => setting.flag(),
            };
            self.push_optional(heading, variant.get(setting).map(VariedOption::shown_value));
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
            columns: Vec::new(),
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
            table.columns.push(cell.column.clone());
            for (index, row) in rows.iter().enumerate() {
                table.rows[index].push(row.cells[column].text.clone());
                table.tones[index].push(row.cells[column].tone);
            }
        }
        table
    }

    pub(crate) fn headings(&self) -> Vec<String> {
        let columns = self.columns.iter();
        columns.map(|column| column.heading.clone()).collect()
    }

    /// The index of the column with this content, if the table has one.
    pub(crate) fn position(&self, content: Content) -> Option<usize> {
        let mut columns = self.columns.iter();
        columns.position(|column| column.content == content)
    }

    /// Names the rate of all rows, unless the table has a column of rates.
    pub(super) fn show_rate(&mut self, rate: Rate) {
        if self.position(Content::Rate).is_some() {
            return;
        }
        self.name_columns += 1;
        self.columns.insert(0, Column::of_rates());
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
        if let Some(column) = self.position(Content::Cost) {
            table.columns.remove(column);
            for (row, tones) in table.rows.iter_mut().zip(&mut table.tones) {
                row.remove(column);
                tones.remove(column);
            }
        }
        table
    }

    /// Builds a row for each rate of each sweep. The candidates to take come first, and those for
    /// reference last.
    pub(super) fn of_results(results: &ResultSet) -> Self {
        let mut runs = Vec::new();
        let picks = results.conclusion.picks();
        let others = (0..results.sweeps.len()).filter(|index| !picks.contains(index));
        for index in picks.iter().copied().chain(others) {
            let sweep = &results.sweeps[index];
            runs.extend(sweep.runs().map(|run| (sweep, run)));
        }
        runs.sort_by_key(|(sweep, run)| (run.rate(), !sweep.carries_topic()));

        let columns = Columns::new(results, &runs);
        let mut rows = Vec::new();
        for (sweep, run) in runs {
            let mut row = columns.row(sweep, run);
            // The headline of a choice names the candidate to take.
            if !columns.has_candidates {
                row.push("choice", choice_cell(results, sweep, &run.measured));
            }
            rows.push(row);
        }
        Self::new(rows)
    }
}

/// Marks a variant that is the cheapest of several to meet the objective, or that can't be chosen.
fn choice_cell(results: &ResultSet, sweep: &Sweep, step: &StepReport) -> String {
    if !sweep.carries_topic() {
        return "for reference".to_owned();
    }
    let conclusion = &results.conclusion;
    let has_loss = conclusion
        .lead
        .is_some_and(|lead| lead.theme == Theme::Loss);
    if !matches!(results.kind, Kind::Variants) || sweep.objective().is_empty() || has_loss {
        return String::new();
    }
    let is_winner = conclusion.contests.iter().any(|contest| {
        let winner = contest.winner().map(|index| &results.sweeps[index].name);
        contest.alternatives > 1 && contest.rate == step.rate && winner == Some(&sweep.name)
    });
    let best = sweep.info().word_for_winner();
    if !is_winner {
        String::new()
    } else if sweep.first().kafka_runs.is_empty() {
        format!("{best} to pass")
    } else {
        format!("the store's {best} to pass")
    }
}

/// The choice of columns for a table of results.
struct Columns {
    /// Whether the rows are named by a column for each varied option.
    has_option_columns: bool,
    /// Whether the rows are the candidates of a choice.
    has_candidates: bool,
    /// Whether the verdicts may give way in a narrow table, since the objective tells as much.
    is_verdict_a_detail: bool,
    varied_settings: Vec<Setting>,
    /// Whether the bench has turned group commit on for some variants, without varying it.
    shows_group_commit: bool,
    has_several_rates: bool,
    /// Whether the messages are more than their timestamps.
    shows_throughput: bool,
    shows_dollars: bool,
    /// What follows each amount in all of several rows, and so stands in the heading instead.
    common_prices: Option<String>,
    percentiles: Vec<f64>,
    /// Whether an objective limits the median, `--percentiles` names it, or a choice shows it.
    is_median_asked_for: bool,
    /// The percentile whose confidence interval is shown: the highest that an objective limits, or
    /// else the p99.
    deciding_percentile: f64,
}

impl Columns {
    fn new(results: &ResultSet, runs: &[(&Sweep, &Run)]) -> Self {
        let has_candidates = results.conclusion.choice.is_some();
        let mut rates: Vec<_> = runs.iter().map(|(_, run)| run.rate()).collect();
        rates.dedup();

        let mut judged = Vec::new();
        let mut chosen = Vec::new();
        for (_, run) in runs {
            judged.extend(run.percentiles());
            chosen.extend(chosen_percentiles(&run.measured));
        }
        let deciding_percentile = judged.iter().copied().reduce(f64::max).unwrap_or(99.0);
        let mut percentiles = [judged, chosen].concat();
        let is_median_asked_for = percentiles.contains(&50.0) || has_candidates;
        percentiles.extend([50.0, 99.0]);
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();

        let varied_settings = varied_settings(runs.iter().map(|(sweep, _)| &sweep.variant));
        let group_commits = distinct(runs.iter().map(|(_, run)| run.has_group_commit()));
        let mut prices = distinct(runs.iter().map(|(_, run)| prices_suffix(run)));
        let common_prices = if prices.len() == 1 && runs.len() > 1 && !has_candidates {
            prices.pop()
        } else {
            None
        };
        Self {
            has_option_columns: matches!(results.kind, Kind::Variants)
                && !is_store_beside_kafka(&results.sweeps),
            has_candidates,
            is_verdict_a_detail: has_candidates
                && !runs
                    .iter()
                    .any(|(_, run)| run.assessment.fails_despite_objective()),
            shows_group_commit: group_commits.len() > 1
                && !varied_settings.contains(&Setting::GroupCommit),
            varied_settings,
            shows_throughput: !has_candidates
                && runs
                    .iter()
                    .any(|(sweep, _)| sweep.info().spec.topic.message.bytes() != STAMP_BYTES),
            common_prices,
            has_several_rates: rates.len() > 1,
            shows_dollars: runs.iter().any(|(sweep, _)| sweep.first().shows_dollars),
            percentiles,
            is_median_asked_for,
            deciding_percentile,
        }
    }

    fn row(&self, sweep: &Sweep, run: &Run) -> Row {
        let mut row = Row::default();
        if self.has_candidates {
            row.push_words("", candidate_name(sweep, run));
        } else if self.has_option_columns {
            row.push_variant(&self.varied_settings, &sweep.variant);
            if self.shows_group_commit {
                let is_on = run.has_group_commit();
                row.push_optional(
                    Setting::GroupCommit.flag(),
                    run.measured.has_store().then(|| is_on.to_string()),
                );
            }
        } else {
            row.push_words("", sweep.label.clone().unwrap_or_default());
        }
        if self.has_several_rates {
            row.push_rate(run.rate());
        }
        row.end_names();
        if self.shows_throughput {
            let megabytes =
                run.rate().per_second() * sweep.info().sent_message_bytes(&run.measured) / 1e6;
            row.push_detail(Detail::Throughput, "MB/s", Some(throughput_cell(megabytes)));
        }

        for &percentile in &self.percentiles {
            let heading = format!("p{percentile}");
            let text = percentile_cell(run, percentile);
            if percentile == 50.0 && !self.is_median_asked_for {
                row.push_detail(Detail::Median, &heading, Some(text));
            } else {
                row.push(&heading, text);
            }
            if percentile == self.deciding_percentile {
                let interval = confidence_cell(&run.measured, percentile);
                row.push_detail(Detail::Confidence, "95% CI", interval);
            }
        }

        let catch_up = CatchUp::new(&run.measured).map(|catch_up| catch_up.to_string());
        row.push_detail(Detail::Clocks, "clocks", clocks_cell(&run.measured));
        row.push_detail(Detail::CatchUp, "catching up", catch_up);
        let verdicts = Column {
            detail: self.is_verdict_a_detail.then_some(Detail::Verdict),
            ..Column::of_words("verdict", Content::Verdict)
        };
        row.push_cell(
            verdicts,
            run.verdict_in_words(),
            Some(Tone::of_verdict(run.verdict)),
        );
        let objective = run.assessment.objective_decision();
        let word = objective.map(<&str>::from).unwrap_or_default();
        row.push_cell(
            Column::of_words("objective", Content::Objective),
            word.to_owned(),
            objective.map(Tone::of_decision),
        );
        if self.shows_dollars {
            self.push_cost(&mut row, run);
        } else {
            push_resources(&mut row, run);
        }
        row
    }

    fn push_cost(&self, row: &mut Row, run: &Run) {
        let cost = match self.common_prices {
            Some(_) => cost_cell(run),
            None if self.has_candidates => candidate_cost(run),
            None => cost_cell(run).map(|amount| amount + &prices_suffix(run)),
        };
        let prices = self.common_prices.as_deref().unwrap_or_default();
        let column = Column {
            // The name of the prices makes the heading much wider than the amounts.
            is_left_aligned: prices.is_empty(),
            ..Column::new(&format!("a month{prices}"), Content::Cost)
        };
        row.push_cell(column, cost.unwrap_or_default(), None);
    }
}

/// A candidate's name, with what sets its run apart from the topic or from its bill.
fn candidate_name(sweep: &Sweep, run: &Run) -> String {
    match unbilled_replicas(run) {
        Some(replicas) => format!("{}, {replicas}", sweep.name),
        None if sweep.carries_topic() => sweep.name.clone(),
        None => format!("{}, for reference", sweep.name),
    }
}

/// The percentiles that a run has measured, unless they are the default ones. Results don't record
/// whether `--percentiles` was given, so only another list shows that the user chose it.
fn chosen_percentiles(step: &StepReport) -> Vec<f64> {
    let values = step.consumer.percentiles.iter();
    let measured = values.map(|value| value.percentile);
    if measured.clone().eq(Percentiles::default().iter()) {
        return Vec::new();
    }
    measured.collect()
}

/// Adds what the owner of a store must provide for a sustained rate. With a retention, the store
/// keeps a constant amount. Without one, it grows each month.
fn push_resources(row: &mut Row, run: &Run) {
    let is_sustained = run.outcome() == Outcome::Sustained;
    row.push_detail(
        Detail::Requests,
        "requests/s",
        marked_requests(run).filter(|_| is_sustained),
    );

    let stored = run.stored();
    let (kept, growth) = match run.info.spec.topic.features.retention {
        Some(_) => (stored, None),
        None => (None, stored),
    };
    row.push_detail(Detail::Objects, "objects kept", kept.map(Stored::count));
    row.push_detail(Detail::Bytes, "bytes kept", kept.map(Stored::size));
    row.push_detail(Detail::Objects, "objects/month", growth.map(Stored::count));
    row.push_detail(Detail::Bytes, "bytes/month", growth.map(Stored::size));
}

fn throughput_cell(megabytes: f64) -> String {
    if megabytes < 0.1 {
        return format!("{megabytes:.3}");
    }
    three_digits(megabytes)
}

/// A percentile, marked `~` if the run is too short for it, or a dash if it is unknown. A collapsed
/// rate has none, because its slow messages never arrived.
fn percentile_cell(run: &Run, percentile: f64) -> String {
    match marked_latency(run, percentile) {
        Some(text) if run.outcome() != Outcome::Collapsed => text,
        _ => "-".to_owned(),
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

/// Names the prices if they aren't those of the store that was measured, and says if the amount is
/// for more than this topic.
fn prices_suffix(run: &Run) -> String {
    if run.measured.has_store() && !run.tariff.is_billed {
        return format!(" at {} prices", run.price_list());
    }
    bill_remark(run)
}
