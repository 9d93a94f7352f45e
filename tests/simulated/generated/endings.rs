//! Draws a command, what it varies, and how it ends. The command and a later report must both say
//! how it ended.

use std::fs;

use rand::prelude::*;

use super::scenario::pick;
use crate::generated::seeds;
use crate::support::harness::{Finished, S3mq, s3mq};

const RUN_SECONDS: f64 = 2.0;

/// Fault rules by which the store loses a commit of this rate.
pub(crate) fn losing_a_commit(rate: u32) -> String {
    let entry = format!("*/{rate}/_delta_log/*00003.json");
    format!(
        "[[rule]]\nmethod = 'GET'\nkey = '{entry}'\naction = 'status'\nstatus = 404\n\
         [[rule]]\naction = 'omit'\nlisted = '{entry}'\n"
    )
}

/// A fault rule by which the producers of this rate fail.
pub(crate) fn refusing_uploads(rate: u32) -> String {
    format!(
        "[[rule]]\nmethod = 'PUT'\nkey = '*/{rate}/*.parquet'\naction = 'status'\nstatus = 403\n"
    )
}

fn with_faults(command: S3mq, rules: &str) -> Finished {
    fs::write(command.path("faults.toml"), rules).unwrap();
    command.arg("--faults=faults.toml").run()
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    Finished,
    FailedRole,
    LostCommit,
    Interrupted,
    Killed,
    FailedAssertion,
}

impl Ending {
    const ALL: [Self; 6] = [
        Self::Finished,
        Self::FailedRole,
        Self::LostCommit,
        Self::Interrupted,
        Self::Killed,
        Self::FailedAssertion,
    ];

    fn exit_code(self) -> i32 {
        match self {
            Self::Finished => 0,
            Self::FailedRole => 1,
            Self::LostCommit => 3,
            Self::FailedAssertion => 4,
            Self::Interrupted => 130,
            Self::Killed => 137,
        }
    }

    fn is_early(self) -> bool {
        !matches!(self.exit_code(), 0 | 4)
    }
}

#[derive(Debug)]
struct Experiment {
    command: String,
    ending: Ending,
    /// The rate at which a role fails or a commit is lost.
    faulty_rate: u32,
    signal_seconds: f64,
    has_earlier_results: bool,
}

impl Experiment {
    /// The seeds take the endings in turn, so that a few seeds cover them all.
    fn draw(seed: u64) -> Self {
        let random = &mut SmallRng::seed_from_u64(seed);
        let ending = Ending::ALL[seed as usize % Ending::ALL.len()];
        let varied = pick(
            random,
            &[
                "--commit-interval 200ms",
                "--commit-interval 200ms,250ms",
                "--commit-interval 200ms --vary message-size=100B,1KB",
                "--commit-interval 200ms --producers 2 --vary group-commit=true,false",
                "--vary consumers=1,2 --vary commit-interval=200ms,250ms",
            ],
        );
        let mut faulty_rate = 40;
        let mut command = "capacity --max-rate 40 --commit-interval 200ms".to_owned();
        if random.random_bool(0.7) {
            faulty_rate = pick(random, &[20, 40, 40]);
            let repeat = pick(random, &[1, 1, 2]);
            command = format!("bench --rates 20,40 --repeat {repeat} {varied}");
        }
        Self {
            command: format!("{command} --duration {RUN_SECONDS}"),
            ending,
            faulty_rate,
            // Every command makes at least two runs.
            signal_seconds: random.random_range(0.01..2.0 * RUN_SECONDS),
            has_earlier_results: random.random_bool(0.5),
        }
    }

    fn play(&self) -> Finished {
        let first = s3mq("--version").run();
        if self.has_earlier_results {
            first
                .then("bench --rates 7,40 --duration 2 --commit-interval 200ms --output-dir out")
                .exits(0);
        }

        let command = s3mq(&self.command)
            .in_directory_of(&first)
            .arg("--output-dir=out");
        let seconds = self.signal_seconds.to_string();
        match self.ending {
            Ending::Interrupted => command.env("SIMULATION_SIGTERM_AT", &seconds).run(),
            Ending::Killed => command.env("SIMULATION_SIGKILL_AT", &seconds).run(),
            Ending::FailedAssertion => command.arg("--assert=achieved>1000").run(),
            Ending::FailedRole => with_faults(command, &refusing_uploads(self.faulty_rate)),
            Ending::LostCommit => with_faults(command, &losing_a_commit(self.faulty_rate)),
            Ending::Finished => command.run(),
        }
    }

    fn judge(&self, command: &Finished) {
        command.exits(self.ending.exit_code());
        let is_kept = command.files().iter().any(|name| name.ends_with("/7.json"));
        command.check(is_kept == self.has_earlier_results, "the earlier result");

        let report = command.then("report out");
        if let Some(headline) = command.marked_headline() {
            report.check(report.marked_headline() == Some(headline), command);
        }
        let Some(headline) = report.marked_headline() else {
            report.check(self.ending.is_early(), "no answer");
            report.exits(2).complains(&["has no results, since"]);
            return;
        };
        report.exits(0);
        if self.ending != Ending::Finished {
            report.check(headline.starts_with(['✗', '?']), "the mark");
        }
        super::judge::check_wording(&report);
        let tells_of_loss = headline.contains("messages were lost");
        report.check(
            tells_of_loss == (self.ending == Ending::LostCommit),
            "the loss",
        );
        let is_complete = report
            .stdout
            .replace("\n  ", " ")
            .contains("Nothing was lost");
        report.check(
            is_complete != self.ending.is_early(),
            "whether nothing was lost",
        );

        for file in ["report.html", "report.md", "report.svg"] {
            let report = command.then(&format!("report out -o {file}"));
            let text = report.exits(0).read(file);
            let is_marked = text.contains("Partial,");
            report.check(is_marked == self.ending.is_early(), file);
        }
    }
}

#[test]
fn seeds_a_command_and_its_report_say_how_it_ended() {
    for seed in seeds(0..6) {
        let experiment = Experiment::draw(seed);
        println!("{experiment:?}");
        experiment.judge(&experiment.play());
    }
}
