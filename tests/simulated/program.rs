//! `s3mq` in a simulated world, where its children are tasks and only the embedded store can be
//! reached.
//!
//! `SIMULATION_SEED` seeds the world. `SIMULATION_SIGTERM_AT` sends SIGTERM after so many simulated
//! seconds.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::io::{Write, stderr, stdout};
use std::time::Duration;
use std::{env, process::exit};

use s3mq_testkit::{process, run_seeded};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

fn main() {
    let seed = env::var("SIMULATION_SEED").map_or(0, |seed| seed.parse().unwrap());
    let sigterm_at =
        env::var("SIMULATION_SIGTERM_AT").map(|at| Duration::from_secs_f64(at.parse().unwrap()));
    run_seeded(seed, async {
        process::set_program(s3mq::cli::simulated_main);
        let mut started = process::start(
            &Vec::from_iter(env::args().skip(1)),
            &Vec::from_iter(env::vars()),
        );
        let ended = async {
            if let Ok(at) = sigterm_at {
                let _ = timeout(at, started.child.wait()).await;
                started.child.terminate();
            }
            started.child.wait().await.unwrap()
        };
        let (status, ..) = tokio::join!(
            ended,
            copy(started.stdout.unwrap(), stdout()),
            copy(started.stderr.unwrap(), stderr())
        );
        exit(status.code().unwrap());
    })
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl Write) {
    let mut bytes = [0; 4096];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        to.write_all(&bytes[..read]).unwrap();
    }
}
