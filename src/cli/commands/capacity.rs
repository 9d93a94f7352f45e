//! `s3mq capacity`.

use clap::Args as ClapArgs;

use super::bench::{CommitIntervals, ObjectiveArgs, Purpose, Setup, SetupArgs};
use crate::base::exit::{Exit, Failure};
use crate::base::units::{Rate, Seconds};
use crate::cli::parsing::given_options::GivenOptions;
use crate::console::terminal::{print_json, print_verbatim};
use crate::judge::Found;
use crate::run::bench::capacity::Capacity;
use crate::spec::TransportKind;
use crate::spec::assertion::Assertion;
use crate::spec::variant::Variant;

/// Find the highest rate that is sustained and meets an objective
///
/// The search starts at 1,000 messages a second, doubles the rate until a rate fails twice, and
/// bisects to within 5 %. It then confirms the result with runs that are three times as long. It
/// ends when the rate that it found has passed one long run, and the next higher rate has failed
/// three.
#[derive(Debug, ClapArgs)]
#[command(
    mut_arg("seconds_to_stream", duration_option),
    mut_arg("autocommit_duration_ms", CommitIntervals::without_lists),
    mut_arg("output_dir", |arg| arg.default_value("capacity-results"))
)]
pub(crate) struct Args {
    #[command(flatten)]
    objective: ObjectiveArgs,

    /// The highest rate to try [default: no limit but the embedded store's memory]
    #[arg(long, value_name = "PER_SECOND")]
    max_rate: Option<Rate>,

    /// Time limit of the search; the best rate by then is the result
    #[arg(long, value_name = "SECONDS", default_value = "20m")]
    max_seconds: Seconds,

    #[command(flatten)]
    setup: SetupArgs,
}

/// Gives `--duration` the default and the help of this command.
fn duration_option(option: clap::Arg) -> clap::Arg {
    option
        .default_value("20")
        .help("How long to send at each rate")
}

/// A search whose options are all valid.
pub(super) struct Search {
    pub(super) setup: Setup,
    capacity: Capacity,
    objective: Vec<Assertion>,
}

impl Args {
    pub(super) fn resolve(self, given: &GivenOptions) -> Result<Search, Failure> {
        if self.setup.run.length.is_auto() {
            return Err(Failure::usage(
                "--duration auto is for a bench; give a time, and check the capacity with a bench \
                 afterwards",
            ));
        }

        let mut setup = Setup::new(self.setup.into_variants(&Variant::default()), given)?;
        let capacity = Capacity::new(&setup.config().info.spec, self.max_seconds, |duration| {
            let limits = [self.max_rate, setup.args().max_rate_in_memory(duration)];
            limits.into_iter().flatten().min()
        })?;
        let conditions = self.objective.only_for_all_rates();
        conditions.check(&setup.config().info.spec, &[capacity.first])?;
        setup.set_goals(&[capacity.first], &conditions);
        if let Some(highest) = self.max_rate {
            setup.warn_of_average_above(highest);
        }
        let objective = conditions.all();
        if setup.args().transport.has_delta() {
            Capacity::check(&objective, &setup.config().info.spec)?;
        }
        Ok(Search {
            setup,
            capacity,
            objective,
        })
    }
}

pub(super) async fn run(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let max_seconds = args.max_seconds;
    let Search {
        setup,
        capacity,
        objective,
    } = args.resolve(given)?;

    let printer = CapacityPrinter {
        prints_json: setup.config().output.json,
        names_transport: setup.args().transport.has_kafka(),
    };
    let announce = |transport, found| printer.print(transport, found);
    let mut session = setup.start(Purpose::Capacity, given).await?;
    let seconds = session.variants.len() as f64 * max_seconds.as_f64();
    session.console.announce_search(seconds);
    let ran = capacity.run(&mut session, &objective, announce).await;
    session.end(ran).await?;
    Ok(Exit::Ok)
}

/// Prints the capacity that a search has found.
struct CapacityPrinter {
    prints_json: bool,
    names_transport: bool,
}

impl CapacityPrinter {
    fn print(&self, transport: TransportKind, found: Found) {
        if self.prints_json {
            let mut line = serde_json::json!(found);
            line["transport"] = serde_json::json!(transport);
            print_json(&line);
        }

        let mut line = format!("capacity: {} messages/s", found.rate);
        if self.names_transport {
            line += &format!(" ({transport})");
        }
        print_verbatim(&line);
    }
}
