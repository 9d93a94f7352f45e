//! `s3mq` in a simulated world, where its children are tasks and only the embedded store can be
//! reached.
//!
//! `SIMULATION_SEED` seeds the world. `SIMULATION_SIGTERM_AT` sends SIGTERM after so many simulated
//! seconds, and `SIMULATION_SIGKILL_AT` sends SIGKILL.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::io::{Write, stderr, stdout};
use std::time::Duration;
use std::{env, process::exit};

use s3mq_testkit::{process, run_seeded};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

/// The exit code that a shell reports after SIGKILL.
const KILLED: i32 = 137;

fn main() {
    let seed = env::var("SIMULATION_SEED").map_or(0, |seed| seed.parse().unwrap());
    run_seeded(seed, async {
        process::set_program(s3mq::cli::simulated_main);
        let arguments: Vec<_> = env::args().skip(1).collect();
        let variables: Vec<_> = env::vars().collect();
        let mut started = process::start(&arguments, &variables);

        let ended = async {
            if let Some(at) = time_in("SIMULATION_SIGTERM_AT") {
                let _ = timeout(at, started.child.wait()).await;
                started.child.terminate();
            }
            if let Some(at) = time_in("SIMULATION_SIGKILL_AT")
                && timeout(at, started.child.wait()).await.is_err()
            {
                started.child.kill();
            }
            started.child.wait().await.unwrap()
        };
        let (status, ..) = tokio::join!(
            ended,
            copy(started.stdout.unwrap(), stdout()),
            copy(started.stderr.unwrap(), stderr())
        );
        exit(status.code().unwrap_or(KILLED));
    })
}

fn time_in(variable: &str) -> Option<Duration> {
    let seconds = env::var(variable).ok()?.parse().unwrap();
    Some(Duration::from_secs_f64(seconds))
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl Write) {
    let mut bytes = [0; 4096];
    while let Ok(length) = from.read(&mut bytes).await
        && length > 0
    {
        to.write_all(&bytes[..length]).unwrap();
    }
}
