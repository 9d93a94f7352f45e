//! Whether a bench has run each of its rates with each of its commit intervals, and shows each
//! result under the right interval.

use regex::Regex;

use super::super::evidence::Reported;
use super::super::scenario::BenchKind;
use super::{Ruling, Shown};

/// All results of a finished bench, or of its last repetition.
pub(in super::super) struct Grid<'a> {
    /// The results in ascending order of their rates, and then of their intervals.
    pub(in super::super) cells: Vec<Cell>,
    pub(in super::super) kind: BenchKind,
    /// Whether the bench has ended with the exit code for lossy runs.
    pub(in super::super) is_lossy: bool,
    /// When the latest bench without `--resume` began.
    pub(in super::super) sweep_started_us: i64,
    pub(in super::super) shown: &'a Shown,
}

/// The files that stand where the result of a rate and an interval belongs.
pub(in super::super) struct Cell {
    pub(in super::super) rate: f64,
    /// The commit interval, in seconds.
    pub(in super::super) interval: f64,
    pub(in super::super) reported: Reported,
    /// The number of first deliveries in the raw output.
    pub(in super::super) delivered: usize,
}

impl Cell {
    fn interval_ms(&self) -> f64 {
        (1e3 * self.interval).round()
    }

    fn name(&self) -> String {
        format!("rate {} with {} ms", self.rate, self.interval_ms())
    }
}

pub(in super::super) fn lists(grid: &Grid) -> Ruling {
    files(grid)?;
    each_runs_once(grid)?;
    let first = &grid.cells[0];
    if grid
        .cells
        .iter()
        .any(|cell| cell.interval != first.interval)
    {
        table(grid)?;
        sustained_rates(grid)?;
    }
    Ok(())
}

/// The results are of this sweep, were run in order, and have the interval of their directory.
fn files(grid: &Grid) -> Ruling {
    let mut previous_us = grid.sweep_started_us as f64;
    for cell in &grid.cells {
        let name = cell.name();
        let first_due_us = cell.reported.number("/result/first_due_us");
        require!(
            first_due_us >= previous_us,
            "{name} is of an earlier sweep, or ran out of turn"
        );
        previous_us = first_due_us;
        require!(
            cell.reported.number("/run/autocommit_duration_ms") == cell.interval_ms(),
            "{name} ran with another interval"
        );
        require!(
            cell.reported.number("/result/consumer/received") == cell.delivered as f64,
            "{name} has the raw output of another run"
        );
        require!(
            grid.is_lossy || !cell.reported.has_outcome("lossy"),
            "{name} is called lossy, but the exit code doesn't say so"
        );
    }
    Ok(())
}

/// An item that a list has twice is run once.
fn each_runs_once(grid: &Grid) -> Ruling {
    let verdict = Regex::new("(?m)^rate [^:]*: (sustained|not sustained|undecided|lossy)").unwrap();
    let runs = verdict.find_iter(&grid.shown.progress).count();
    let cells = grid.cells.len();
    let is_right = match grid.kind {
        BenchKind::New => runs == cells,
        BenchKind::Resumed => runs <= cells,
        BenchKind::Repeated => runs == 2 * cells,
    };
    require!(is_right, "it made {runs} runs for {cells} results");
    Ok(())
}

/// The answer has one row for each result, with the p99 of that result.
fn table(grid: &Grid) -> Ruling {
    let row = Regex::new(r"(?m)^ *(\d+) ms(?: with group commit)?  (.*)$").unwrap();
    let rows: Vec<_> = row.captures_iter(&grid.shown.answer).collect();
    require!(
        rows.len() == grid.cells.len(),
        "the answer has {} rows:\n{}",
        rows.len(),
        grid.shown.answer
    );
    for (row, cell) in rows.iter().zip(&grid.cells) {
        let name = cell.name();
        require!(
            row[1] == cell.interval_ms().to_string(),
            "the row of {name} names another interval"
        );
        // A row of a repeated bench may show another repetition.
        if grid.kind != BenchKind::Repeated && cell.reported.has_outcome("sustained") {
            let p99_us = cell.reported.number("/result/consumer/latency/p99_us");
            require!(
                shows_latency(&row[2], p99_us),
                "the row of {name} lacks its p99 of {p99_us} µs: {}",
                &row[0]
            );
        }
    }
    Ok(())
}

/// Whether the text has this latency, rounded to two digits or more.
fn shows_latency(text: &str, us: f64) -> bool {
    let latency = Regex::new(r"([\d.]+) (m?s)").unwrap();
    latency.captures_iter(text).any(|found| {
        let unit_us = if &found[2] == "ms" { 1e3 } else { 1e6 };
        let shown_us = found[1].parse::<f64>().unwrap() * unit_us;
        (shown_us / us - 1.0).abs() < 0.05
    })
}

/// For each interval, the answer names the last rate before the first that isn't sustained.
fn sustained_rates(grid: &Grid) -> Ruling {
    if grid.kind == BenchKind::Repeated || grid.is_lossy {
        return Ok(());
    }
    let words: Vec<_> = grid.shown.answer.split_whitespace().collect();
    let answer = words.join(" ");
    for cell in &grid.cells {
        let sweep = grid
            .cells
            .iter()
            .filter(|other| other.interval == cell.interval);
        let sustained = sweep.take_while(|other| other.reported.has_outcome("sustained"));
        let limit = match sustained.last() {
            Some(highest) => format!("{} messages/s", highest.rate),
            None => "(no rate|only higher rates)".to_owned(),
        };
        let ms = cell.interval_ms();
        let claim = format!(r" {limit}( \([^)]*\))? with (each interval|{ms} ms)");
        require!(
            Regex::new(&claim).unwrap().is_match(&answer),
            "the answer doesn't say that {ms} ms sustains {limit}: {answer}"
        );
    }
    Ok(())
}
