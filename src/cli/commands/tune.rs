//! `s3mq tune`.

use clap::Args as ClapArgs;

use super::bench::{ObjectiveArgs, Purpose, RunLength, Setup, SetupArgs};
use crate::base::exit::{Exit, Failure};
use crate::base::units::{Rate, Seconds};
use crate::cli::declarations::declared;
use crate::cli::parsing::given_options::{GivenOptions, OptionOrigin};
use crate::console::advice;
use crate::console::terminal::print_verbatim;
use crate::results::record::CommandKind;
use crate::run::bench::{duration, tune};
use crate::spec::assertion::Assertion;
use crate::spec::duration_flag;
use crate::spec::info::RunInfo;
use crate::spec::options::CommitInterval;
use crate::spec::setting::Setting;
use crate::spec::variant::Variant;
use crate::spec::{RunSpec, TransportKind};

/// Find the cheapest commit interval that meets an objective at one rate
///
/// A shorter interval lowers the latency, but takes more requests and so costs more. This command
/// runs each interval, both with and without group commit if several producers share a queue. It
/// then runs the cheapest promising interval until the objective is clearly met or missed. At the
/// end it prints a bench command with the winner.
#[derive(Debug, ClapArgs)]
#[command(
    mut_arg("seconds_to_stream", duration_option),
    mut_arg("output_dir", |arg| arg.default_value("tune-results")),
    mut_arg("autocommit_duration_ms", |arg| arg.hide(true))
)]
pub(crate) struct Args {
    /// Messages per second
    #[arg(long, value_name = "PER_SECOND")]
    rate: Rate,

    #[command(flatten)]
    objective: ObjectiveArgs,

    /// The commit intervals to try [default: those around the one that `bench --commit-interval
    /// fit` would calculate; without an objective on latency, 50,100,200,300,500,700,1000,2000]
    #[arg(long, value_name = "MS,MS...|auto", value_delimiter = ',')]
    commit_intervals: Vec<CommitInterval>,

    /// Time limit of each longer run that confirms an interval. That run is skipped if it couldn't
    /// decide within the limit
    #[arg(long, value_name = "SECONDS", default_value = "10m")]
    max_seconds: Seconds,

    #[command(flatten)]
    setup: SetupArgs,
}

/// The intervals to try if no objective on latency says where to look.
const USUAL_INTERVALS_MS: [u64; 8] = [50, 100, 200, 300, 500, 700, 1_000, 2_000];

/// Gives `--duration` the default and the help of this command.
fn duration_option(option: clap::Arg) -> clap::Arg {
    let help = "How long each interval runs, or `auto`: until its objective is decided. The \
                default is raised, up to --max-seconds, if the objective needs more messages";
    option.default_value("20").help(help)
}

/// A tuning whose options are all valid.
pub(super) struct Tuning {
    pub(super) setup: Setup,
    objective: Vec<Assertion>,
    /// Empty if the intervals are to be calculated.
    intervals: Vec<CommitInterval>,
}

impl Args {
    pub(super) fn resolve(mut self, given: &GivenOptions) -> Result<Tuning, Failure> {
        if given.origin(Setting::CommitInterval) == OptionOrigin::Flag {
            return Err(Failure::usage(
                "tune chooses --commit-interval itself: give --commit-intervals to try",
            ));
        }
        let limit = self.setup.longest_run(self.rate, self.max_seconds);
        let objective = self.objective.only_for(self.rate);

        let longest_fit = objective.longest_possible_interval();
        let mut intervals = self.commit_intervals;
        if intervals.is_empty() && longest_fit.is_none() {
            intervals = USUAL_INTERVALS_MS.map(CommitInterval::Ms).into();
        }

        // Only whole commit intervals are measured, so the longest interval needs the longest run.
        let slowest = longest_interval(&intervals)
            .or(longest_fit)
            .unwrap_or(CommitInterval::DEFAULT);
        let with_slowest = |mut spec: RunSpec| {
            if let Some(table) = spec.table_mut() {
                table.commit_interval = slowest;
            }
            spec
        };
        let slowest_run = with_slowest(self.setup.unchecked_spec(TransportKind::Delta));
        if given.origin(Setting::Duration) == OptionOrigin::Default
            && let Some(needed) =
                duration::needed_duration(&objective.all(), &[self.rate], &slowest_run)
            && slowest_run.timing.duration < needed
            && needed <= limit
        {
            self.setup.run.length = RunLength::Fixed(needed);
        }

        self.setup.run.length.limit_auto(limit);
        // A variable may have the list of a bench, which would make variants.
        self.setup.run.commit_intervals = self.setup.run.commit_intervals.longest().into();
        let mut setup = Setup::new(self.setup.into_variants(&Variant::default()), given)?;
        let run = setup.config().info.spec.clone();
        // The objective is checked against the longest interval.
        objective.check(&with_slowest(run), &[self.rate])?;
        setup.set_goals(&[self.rate], &objective);
        Ok(Tuning {
            setup,
            objective: objective.all(),
            intervals,
        })
    }
}

pub(super) async fn run(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let rate = args.rate;
    let max_seconds = args.max_seconds;
    let Tuning {
        setup,
        objective,
        intervals,
    } = args.resolve(given)?;
    let run = setup.config().info.spec.clone();

    // The limit is calculated again, because a payload file may have changed the message size.
    let limit = setup.args().longest_run(rate, max_seconds);
    let mut session = setup
        .start(Purpose::Search(CommandKind::Tune), given)
        .await?;
    let ran = tune::run(&mut session, rate, &intervals, limit, |best: &RunInfo| {
        let command = bench_command(rate, best, &objective, &run, given);
        print_verbatim(&format!("to confirm it in a longer run:\n    {command}"));
    })
    .await;
    session.end(ran).await?;
    Ok(Exit::Ok)
}

fn longest_interval(intervals: &[CommitInterval]) -> Option<CommitInterval> {
    intervals
        .iter()
        .copied()
        .max_by_key(|interval| interval.as_duration())
}

/// The `s3mq bench` command line that has the commit settings of the `best` run, and takes its
/// other options from this `tune` command.
fn bench_command(
    rate: Rate,
    best: &RunInfo,
    objective: &[Assertion],
    spec: &RunSpec,
    given: &GivenOptions,
) -> String {
    let mut words = vec![format!(
        "s3mq bench --rate {rate} --commit-interval {}",
        best.interval_name().replace(' ', "")
    )];
    if best.spec.expects_group_commit() {
        words.push("--group-commit".to_owned());
    } else if spec.topic.producers > spec.topic.tables {
        words.push("--group-commit=false".to_owned());
    }
    if let Some(needed) = duration::needed_duration(objective, &[rate], spec)
        && needed > RunLength::DEFAULT.seconds()
    {
        words.push(duration_flag(needed.as_f64()));
    }
    words.extend(given.typed_flags(is_passed_to_bench));
    // Each bench of a fleet needs a new path. A shell joins the suffix to a quoted path too.
    if let [used_run] = advice::given_flags("run") {
        words.push(format!("{}-bench", used_run.trim_end_matches('/')));
    }

    words.push("--assert sustained".to_owned());
    for condition in objective {
        if *condition != Assertion::SUSTAINED {
            words.push(format!("--assert '{condition}'"));
        }
    }
    words.join(" ")
}

/// Whether the printed bench command repeats this option as the user gave it.
fn is_passed_to_bench(name: &str) -> bool {
    // A config file may have Kafka's options. Without Kafka, only its cost estimate needs any.
    let option = declared(name);
    if option.is_only_for_kafka() {
        return option.prices_kafka;
    }
    option.is_taken_by("bench") && !option.is_own_to_tune
}
