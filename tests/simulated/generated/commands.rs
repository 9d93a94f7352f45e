//! Plays a sequence of commands, and has the judge look at each.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join;
use s3mq_clock::wall_us;

use super::evidence::{Files, Reported, Table, deliveries, deliveries_by_consumer};
use super::judge::{self, Cell, Grid, LossyRun, Run, Shown};
use super::scenario::{BenchKind, Command, Commands, Scenario};
use super::store::Limit;
use super::{phrases, undisturbed};
use crate::support::common::TestStore;
use crate::support::harness::Finished;

const INTERRUPTED: i32 = 130;
const USAGE_ERROR: i32 = 2;
const LOSSY: i32 = 3;
const OBJECTIVE_MISSED: i32 = 4;
/// A limit on the cost is this share of the undisturbed bill, so a bill that is right within a
/// tenth exceeds it.
const COST_LIMIT_SHARE: f64 = 0.87;

/// Returns what is wrong with the results of the commands.
pub(super) async fn play(scenario: &Scenario, commands: &Commands) -> Vec<String> {
    let mut options = commands.bench_options(scenario);
    let mut undisturbed_usd = None;
    if commands.limits_cost {
        let usd = undisturbed::requests_usd(scenario, scenario.workload.rate).await;
        options += &format!(" --assert cost<{:.2}", COST_LIMIT_SHARE * usd);
        undisturbed_usd = Some(usd);
    }
    let directory = tempfile::tempdir().unwrap();
    let mut player = Player {
        scenario,
        commands,
        options,
        store_started_us: wall_us(),
        store: scenario.store.start(&scenario.workload).await,
        results: directory.path().join("results"),
        sweep_started_us: 0,
        may_have_repetitions: false,
        undisturbed_usd,
        objections: Vec::new(),
    };
    let (finished, ()) = join(player.play_sequence(), scenario.store.play_partition()).await;
    // Bills are judged last. They need an undisturbed run, during which the time of the store's
    // change would pass.
    for run in &finished {
        player.judge_bill(run).await;
    }
    player.objections
}

struct Player<'a> {
    scenario: &'a Scenario,
    commands: &'a Commands,
    options: String,
    store: TestStore,
    store_started_us: i64,
    results: PathBuf,
    /// When the latest bench without `--resume` began. No answer may use an earlier result.
    sweep_started_us: i64,
    /// Whether the latest results may be those of `--repeat 2`.
    may_have_repetitions: bool,
    /// The undisturbed bill of the workload's own rate, once it is known.
    undisturbed_usd: Option<f64>,
    objections: Vec<String>,
}

/// A result file, and where it was found.
struct StoredResult {
    directory: PathBuf,
    rate: f64,
    reported: Reported,
}

impl<'a> Player<'a> {
    /// Plays all commands. Returns the rates that were measured to their end.
    async fn play_sequence(&mut self) -> Vec<Run<'a>> {
        let mut finished = Vec::new();
        for &command in &self.commands.sequence {
            match command {
                Command::Bench {
                    kind,
                    interrupted_after,
                } => finished.extend(self.bench(kind, interrupted_after).await),
                Command::Report => self.read_results("report --markdown RESULTS").await,
                Command::Compare => self.read_results("compare RESULTS RESULTS").await,
            }
        }
        finished
    }

    /// Runs a bench and judges it. Returns the rates that it has measured to their end.
    async fn bench(&mut self, kind: BenchKind, interrupted_after: Option<f64>) -> Vec<Run<'a>> {
        self.scenario
            .store
            .await_restart(self.store_started_us)
            .await;
        let started_us = wall_us();
        if kind != BenchKind::Resumed {
            self.sweep_started_us = started_us;
        }
        let finished = self.run_bench(kind, interrupted_after).await;
        self.may_have_repetitions |= kind == BenchKind::Repeated;
        self.judge_report(&finished).await;
        let workload = &self.scenario.workload;
        match finished.status.code() {
            Some(INTERRUPTED) if interrupted_after.is_some() => {
                for interval in self.commands.intervals(workload) {
                    let directory = self.last_run(interval, kind);
                    self.judge_interrupted(&finished, &directory, started_us);
                }
                return Vec::new();
            }
            Some(USAGE_ERROR) if self.lacks_repeat(kind, &finished) => return Vec::new(),
            Some(LOSSY) => {
                let runs = self.lossy_runs(self.sweep_started_us);
                let ruling = judge::lossy_bench(&self.scenario.store, &runs, &finished.stdout);
                self.objections.extend(ruling.err());
            }
            Some(OBJECTIVE_MISSED) if self.commands.limits_cost => {}
            Some(0) if !self.commands.limits_cost || self.may_be_slow_throughout() => {}
            Some(0) => self.object("a limit well below the undisturbed bill passes"),
            _ => {
                let error = finished.stderr.lines().last().unwrap_or_default();
                self.object(&format!("no verdict: {error}"));
                return Vec::new();
            }
        }
        self.may_have_repetitions = kind == BenchKind::Repeated;
        let is_lossy = finished.status.code() == Some(LOSSY);
        let shown = self.shown(finished).await;
        self.judge_lists(kind, is_lossy, &shown);
        let directory = self.last_run(workload.interval, kind);
        self.judge_rates(&directory, &shown, started_us).await
    }

    /// Whether a bench has refused to resume repetitions without `--repeat`.
    fn lacks_repeat(&self, kind: BenchKind, bench: &Finished) -> bool {
        kind == BenchKind::Resumed
            && self.may_have_repetitions
            && bench.stderr.contains("was made with --repeat 2")
    }

    /// A later report has the mark and the headline that the bench has printed.
    async fn judge_report(&mut self, bench: &Finished) {
        let Some(headline) = bench.marked_headline() else {
            return;
        };
        let command = format!("report {0} -o {0}.md", self.results.display());
        let reported = self.store.run(&command).await.marked_headline();
        if reported.as_ref() != Some(&headline) {
            self.object(&format!(
                "the bench says {headline:?}, but its report {reported:?}"
            ));
        }
    }

    /// The directory for the results of a commit interval.
    fn directory_of(&self, interval: f64) -> PathBuf {
        if self.commands.interval_list.is_none() {
            self.results.clone()
        } else if interval.fract() == 0.0 {
            self.results.join(format!("interval-{interval}s"))
        } else {
            self.results
                .join(format!("interval-{:.0}ms", 1e3 * interval))
        }
    }

    /// The directory of an interval's last repetition. The store keeps no tables of earlier ones.
    fn last_run(&self, interval: f64, kind: BenchKind) -> PathBuf {
        match kind {
            BenchKind::Repeated => self.directory_of(interval).join("2"),
            BenchKind::New | BenchKind::Resumed => self.directory_of(interval),
        }
    }

    /// Judges whether a finished bench has run and shown each rate with each interval.
    fn judge_lists(&mut self, kind: BenchKind, is_lossy: bool, shown: &Shown) {
        let workload = &self.scenario.workload;
        let mut cells = Vec::new();
        for rate in self.commands.rates(workload) {
            for interval in self.commands.intervals(workload) {
                let directory = self.last_run(interval, kind);
                let delivered = deliveries(&directory, rate, workload.consumers, Files::Whole);
                cells.push(Cell {
                    rate,
                    interval,
                    reported: Reported::read(&directory.join(format!("{rate}.json"))).unwrap(),
                    delivered: delivered.len(),
                });
            }
        }
        let grid = Grid {
            cells,
            kind,
            is_lossy,
            sweep_started_us: self.sweep_started_us,
            shown,
        };
        self.objections.extend(judge::lists(&grid).err());
    }

    /// Judges and returns the rates that were measured since `started_us`. Resumed rates are older.
    async fn judge_rates(
        &mut self,
        directory: &Path,
        shown: &Shown,
        started_us: i64,
    ) -> Vec<Run<'a>> {
        let mut runs = Vec::new();
        for rate in self.commands.rates(&self.scenario.workload) {
            let reported = Reported::read(&directory.join(format!("{rate}.json"))).unwrap();
            if first_due_us(&reported) >= started_us {
                let run = self.gather(rate, reported, directory, shown).await;
                self.objections.extend(judge::objections(&run));
                runs.push(run);
            }
        }
        runs
    }

    /// Whether the store may have been slow in each third of a run, which rightly lowers the bill.
    fn may_be_slow_throughout(&self) -> bool {
        let change = self.scenario.store.change;
        change.is_some_and(|change| !change.is_outage())
    }

    async fn run_bench(&self, kind: BenchKind, interrupted_after: Option<f64>) -> Finished {
        let flag = match kind {
            BenchKind::New => "",
            BenchKind::Resumed => "--resume",
            BenchKind::Repeated => "--repeat 2",
        };
        let mut bench = self.store.spawn(&format!(
            "bench {} {flag} --raw-output --keep-data --prefix t --output-dir {}",
            self.options,
            self.results.display()
        ));
        if let Some(seconds) = interrupted_after {
            bench
                .terminate_after(Duration::from_secs_f64(seconds))
                .await;
        }
        bench.finish().await
    }

    /// Collects all places in which a finished bench shows its figures.
    async fn shown(&self, bench: Finished) -> Shown {
        let results = self.results.display();
        let report = format!("report --markdown {results}");
        let compare = format!("compare {results} {results}");
        Shown {
            answer: bench.stdout,
            progress: bench.stderr,
            html: read_to_string(self.results.join("report.html")).unwrap(),
            markdown: self.store.run(&report).await.stdout,
            comparison: self.store.run(&compare).await.stdout,
        }
    }

    /// Collects all that the judge needs to know about a rate.
    async fn gather(
        &self,
        rate: f64,
        reported: Reported,
        directory: &Path,
        shown: &Shown,
    ) -> Run<'a> {
        let consumers = self.scenario.workload.consumers;
        Run {
            scenario: self.scenario,
            commands: self.commands,
            rate,
            has_other_sweeps: directory != self.results,
            store_started_us: self.store_started_us,
            table: self.read_table(rate).await,
            delivered: deliveries(directory, rate, consumers, Files::Whole),
            reported,
            shown: shown.clone(),
        }
    }

    async fn read_table(&self, rate: f64) -> Table {
        Table::read(&self.store, &format!("t/{rate}")).await
    }

    /// An interrupted bench gives the figures so far, if a message from after the warm-up has come.
    fn judge_interrupted(&mut self, bench: &Finished, directory: &Path, started_us: i64) {
        let workload = &self.scenario.workload;
        // The warm-up is rounded up to whole commit intervals, and the first message may be late.
        let warmup_seconds = (workload.seconds / 10.0).max(3.0) + workload.interval;
        let warmup_us = (1e6 * warmup_seconds) as i64;
        for rate in self.commands.rates(workload) {
            let delivered = deliveries(directory, rate, workload.consumers, Files::Partial);
            let due_us = delivered.iter().map(|delivery| delivery.due_us);
            let Some(first_us) = due_us.clone().min() else {
                continue;
            };
            let last_us = due_us.max().unwrap();
            let has_figures = first_us >= started_us && last_us > first_us + warmup_us;
            if has_figures && !bench.stdout.contains("Partial") {
                let error = bench.stderr.lines().last().unwrap_or_default();
                self.object(&format!("an interrupted rate gives no figures: {error}"));
            }
        }
        if bench.stdout.contains(phrases::TICK) {
            self.object("an interrupted bench gets a tick");
        }
    }

    /// Runs a command that reads the results. It must warn if they are of an earlier sweep.
    async fn read_results(&mut self, command: &str) {
        let command = command.replace("RESULTS", &self.results.display().to_string());
        let finished = self.store.run(&command).await;
        let Some(newest_us) = self.newest_result_us() else {
            return;
        };
        let is_rightly_lossy =
            finished.status.code() == Some(LOSSY) && !self.lossy_runs(0).is_empty();
        if !finished.status.success() && !is_rightly_lossy {
            self.object(&format!("{command} fails: {}", finished.stderr));
        }
        // A report prefers the figures so far of an interrupted bench to earlier results.
        let shows_partial_figures = finished.stdout.contains("(partial, ");
        let is_outdated = newest_us < self.sweep_started_us && !shows_partial_figures;
        let says_so = (finished.stdout + &finished.stderr).contains("a later bench");
        if is_outdated != says_so {
            self.object(&format!(
                "{command}: its results are outdated: {is_outdated}, and it says so: {says_so}"
            ));
        }
    }

    /// When the run of the newest result began; `None` if there are no results.
    fn newest_result_us(&self) -> Option<i64> {
        let results = self.stored_results();
        results
            .iter()
            .map(|result| first_due_us(&result.reported))
            .max()
    }

    /// The runs that began at `since_us` or later, and are called lossy.
    fn lossy_runs(&self, since_us: i64) -> Vec<LossyRun> {
        let consumers = self.scenario.workload.consumers;
        let mut runs = Vec::new();
        for StoredResult {
            directory,
            rate,
            reported,
        } in self.stored_results()
        {
            if reported.has_outcome("lossy") && first_due_us(&reported) >= since_us {
                runs.push(LossyRun {
                    reported,
                    delivered: deliveries_by_consumer(&directory, rate, consumers, Files::Whole),
                });
            }
        }
        runs
    }

    /// The results of all rates, intervals and repetitions.
    fn stored_results(&self) -> Vec<StoredResult> {
        let mut directories = Vec::new();
        for interval in self.commands.intervals(&self.scenario.workload) {
            let directory = self.directory_of(interval);
            directories.extend([directory.join("1"), directory.join("2"), directory]);
        }
        let mut results = Vec::new();
        for directory in directories {
            for rate in self.commands.rates(&self.scenario.workload) {
                if let Some(reported) = Reported::read(&directory.join(format!("{rate}.json"))) {
                    results.push(StoredResult {
                        directory: directory.clone(),
                        rate,
                        reported,
                    });
                }
            }
        }
        results
    }

    async fn judge_bill(&mut self, run: &Run<'_>) {
        let has_reference = self.scenario.workload.is_light()
            && self.scenario.store.limit == Limit::Latency
            && run.rate == self.scenario.workload.rate;
        // The report of repeated intervals shows only the worst run's bill, with or without a mark.
        let is_shown = self.commands.interval_list.is_none()
            || run.reported.number_or_zero("/run/invocation/repeat") == 0.0;
        if !has_reference || !is_shown || !judge::has_firm_bill(run) {
            return;
        }
        let usd = match self.undisturbed_usd {
            Some(usd) => usd,
            None => undisturbed::requests_usd(self.scenario, run.rate).await,
        };
        self.undisturbed_usd = Some(usd);
        self.objections.extend(judge::bill(run, usd).err());
    }

    fn object(&mut self, objection: &str) {
        self.objections.push(objection.to_owned());
    }
}

fn first_due_us(result: &Reported) -> i64 {
    result.number("/result/first_due_us") as i64
}
