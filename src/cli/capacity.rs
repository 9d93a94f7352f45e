//! `s3mq capacity`.

use clap::Args as ClapArgs;

use super::bench::{EarlierResults, ObjectiveArgs, RunLength, SetupArgs};
use crate::analysis::Found;
use crate::bench::both;
use crate::bench::capacity::Capacity;
use crate::exit::{Exit, Failure};
use crate::model::units::{Rate, Seconds};
use crate::output::console::{say, say_json};

/// Find the highest rate that is sustained and meets an objective
///
/// The search starts at 1,000 messages a second, doubles the rate until a rate fails twice, and
/// bisects to within 5 %. It then confirms the result with runs that are three times as long. It
/// ends when the rate that it found has passed one long run, and the next higher rate has failed
/// three.
#[derive(Debug, ClapArgs)]
#[command(mut_arg("seconds_to_stream", |arg| RunLength::option(arg).default_value("20").help("How long to send at each rate")),
          mut_arg("output_dir", |arg| arg.default_value("capacity-results")))]
pub(super) struct Args {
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

pub(super) async fn run(args: Args, length: RunLength) -> Result<Exit, Failure> {
    if length == RunLength::Auto {
        return Err(Failure::usage(
            "--duration auto is for bench and tune; give a time, and check the capacity with a bench afterwards",
        ));
    }
    let mut setup = args.setup.resolve()?;
    let max_rate = |length| {
        args.max_rate
            .into_iter()
            .chain(setup.args.max_rate_in_memory(length))
            .min()
    };
    let capacity = Capacity::new(&setup.config.info.run, args.max_seconds, max_rate)?;
    let objective = args
        .objective
        .only_for(None)
        .record(&mut setup.config.info, &[capacity.first])?;
    if setup.args.transport.has_delta() {
        Capacity::check(&objective, &setup.config.info.run)?;
    }
    let is_json = setup.config.output.json;
    let has_kafka = setup.args.transport.has_kafka();
    let announce = |transport, found: Found| {
        if is_json {
            let mut line = serde_json::json!(found);
            line["transport"] = serde_json::json!(transport);
            say_json(&line);
        }
        let of = if has_kafka {
            format!(" ({transport})")
        } else {
            String::new()
        };
        say(&format!("capacity: {} messages/s{of}", found.rate));
    };
    let mut session = setup
        .start(&[capacity.first], EarlierResults::Replaced)
        .await?;
    session.console.announce(
        session.sides.len() as f64 * args.max_seconds.as_f64(),
        " (--max-seconds)",
    );
    let searched = match session.sides.len() {
        1 => capacity.run(&mut session, &objective, announce).await,
        _ => both::capacity(&mut session, &capacity, &objective, announce).await,
    };
    session.end(searched).await.map(|()| Exit::Ok)
}
