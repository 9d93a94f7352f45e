//! Runs each [`Part`] as a child process, restarts it after a crash, and shuts it down gracefully.

use std::net::{Ipv4Addr, TcpListener};
use std::process::{Output, Stdio};
use std::time::Duration;

use clap::ValueEnum;
use s3mq_server::{Config, Credentials, Server};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{AnyError, Args, Part};
use crate::stages::{Summary, now_us};
use crate::tables::{self, UTC};
use crate::{check, reader};

const BUCKET: &str = "timezones";
/// A child process is not restarted after this many consecutive failures.
const MAX_FAILURES: u32 = 5;
/// A child that exits with an error within this time has failed to start.
const STARTUP_PERIOD: Duration = Duration::from_secs(2);
/// The delay before a restart. Each consecutive failure adds the same amount again.
const RESTART_DELAY: Duration = Duration::from_millis(100);
/// During shutdown, the supervisor prints at this interval which children it is waiting for.
const SHUTDOWN_NOTICE_INTERVAL: Duration = Duration::from_secs(10);

/// The environment variables that name the embedded store for the child processes.
type Variables = Vec<(&'static str, String)>;

/// Ctrl-C and SIGTERM.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Runs the whole example. Returns the exit code: 0 if each event came through exactly once, and
/// otherwise 3.
pub(crate) async fn run(args: &Args) -> Result<i32, AnyError> {
    let mut signals = Signals {
        interrupt: signal(SignalKind::interrupt())?,
        terminate: signal(SignalKind::terminate())?,
    };
    let has_external_store = ["MINIO_S3_ENDPOINT", "AWS_S3_BUCKET"]
        .iter()
        .any(|name| std::env::var_os(name).is_some());
    let mut variables = Variables::new();
    let mut store = None;
    if !has_external_store || args.data_dir.is_some() {
        variables = embedded_server_variables()?;
        store = Some(start_store(args, &variables).await?);
    }

    let run = run_parts(args, &variables, &mut signals);
    let is_exactly_once = match &mut store {
        None => run.await?,
        Some(store) => tokio::select! {
            is_exactly_once = run => is_exactly_once?,
            error = store.failure() => return Err(error),
        },
    };
    Ok(if is_exactly_once { 0 } else { 3 })
}

/// Runs the producers, the pipelines and the reader, and then shuts them down gracefully. Returns
/// whether each event came through exactly once.
async fn run_parts(
    args: &Args,
    variables: &Variables,
    signals: &mut Signals,
) -> Result<bool, AnyError> {
    let mut store = Vec::new();
    for (variable, value) in variables {
        store.push((option_of(variable), value.as_str()));
    }
    let prepare = async {
        let queue = tables::open(args, &store, UTC).await?;
        reader::prepare(&queue, &args.output).await
    };
    let _locked_file = tokio::select! {
        prepared = prepare => prepared?,
        () = signals.next() => return Err("interrupted before it began".into()),
    };
    eprintln!(
        "events go to {}; Ctrl-C ends that in order",
        args.output.display()
    );
    let mut producers = Group::start(&[Part::NewYork, Part::Paris], variables, OnCrash::Restart);
    let mut pipelines = Group::start(
        &vec![Part::Pipeline; args.pipelines.into()],
        variables,
        OnCrash::Restart,
    );
    let mut reader = Group::start(&[Part::Reader], variables, OnCrash::Restart);
    let seconds = if args.seconds == 0 {
        u64::MAX
    } else {
        args.seconds
    };
    tokio::select! {
        () = sleep(Duration::from_secs(seconds)) => {}
        () = signals.next() => {}
        error = producers.failure() => return Err(error),
        error = pipelines.failure() => return Err(error),
        error = reader.failure() => return Err(error),
    }
    // Shut down from upstream to downstream, so that each process can drain its input.
    let ended = async {
        let mut stages = producers.end(2).await?;
        // Wait only for the active pipeline. The standbys are killed when the group is dropped.
        stages.extend(pipelines.end(1).await?);
        stages.extend(reader.end(1).await?);
        check::run(args, &store, &stages).await
    };
    tokio::select! {
        is_exactly_once = ended => is_exactly_once,
        () = signals.next() => Err("interrupted before all events were through".into()),
    }
}

/// The restart policy of a child process.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnCrash {
    Restart,
    Fail,
}

/// A set of supervised child processes. Dropping the group kills them.
struct Group {
    parts: Vec<Part>,
    stop: CancellationToken,
    running: JoinSet<Result<Vec<Summary>, AnyError>>,
}

impl Group {
    fn start(parts: &[Part], variables: &Variables, on_crash: OnCrash) -> Self {
        let stop = CancellationToken::new();
        let started_ms = now_us() / 1_000;
        let mut running = JoinSet::new();
        for &part in parts {
            running.spawn(supervise(
                part,
                variables.clone(),
                started_ms,
                stop.clone(),
                on_crash,
            ));
        }
        Self {
            parts: parts.to_vec(),
            stop,
            running,
        }
    }

    /// Waits until a child has ended and won't be restarted, and returns the reason.
    async fn failure(&mut self) -> AnyError {
        match self.running.join_next().await {
            Some(Ok(Err(error))) => error,
            Some(ended) => format!("a part has ended: {ended:?}").into(),
            None => std::future::pending().await,
        }
    }

    /// Asks all children to shut down, waits for `count` of them, and returns the latencies that
    /// those children report.
    async fn end(mut self, count: usize) -> Result<Vec<Summary>, AnyError> {
        self.stop.cancel();
        let mut stages = Vec::new();
        let mut ended = 0;
        while ended < count {
            match timeout(SHUTDOWN_NOTICE_INTERVAL, self.running.join_next()).await {
                Ok(part) => {
                    let joined = part.ok_or("no part is left")?;
                    stages.extend(joined??);
                    ended += 1;
                }
                Err(_) => eprintln!("still waiting for {:?} to end", self.parts),
            }
        }
        Ok(stages)
    }
}

/// Runs `part` as a child process until it exits successfully, and returns the latencies that it
/// reports. After a crash, the child is restarted with backoff if `on_crash` allows that.
async fn supervise(
    part: Part,
    variables: Variables,
    started_ms: i64,
    stop: CancellationToken,
    on_crash: OnCrash,
) -> Result<Vec<Summary>, AnyError> {
    let name = part
        .to_possible_value()
        .map(|value| value.get_name().to_owned())
        .unwrap_or_default();
    let mut is_first_start = true;
    let mut failures = 0;
    loop {
        let started = Instant::now();
        let output = run_child(&name, &variables, started_ms, &stop).await?;
        if output.status.success() {
            return parse_summaries(output.stdout);
        }

        // An error counts as a failure only during startup or shutdown. A kill never counts.
        let was_killed = output.status.code().is_none();
        let was_starting = started.elapsed() < STARTUP_PERIOD;
        let has_failed = !was_killed && (was_starting || stop.is_cancelled());
        failures = if has_failed { failures + 1 } else { 0 };

        // An immediate failure of the first start usually means wrong options, so a retry wouldn't
        // help. The child has printed the reason.
        let cannot_start = has_failed && was_starting && is_first_start;
        let problem = format!("{name} has ended ({})", output.status);
        if on_crash == OnCrash::Fail || failures == MAX_FAILURES || cannot_start {
            return Err(problem.into());
        }

        is_first_start = false;
        eprintln!("{problem}; it is started again");
        sleep(RESTART_DELAY * (failures + 1)).await;
    }
}

/// Runs this program with `--part=NAME` until it exits. Shuts it down once `stop` is cancelled.
async fn run_child(
    name: &str,
    variables: &Variables,
    started_ms: i64,
    stop: &CancellationToken,
) -> Result<Output, AnyError> {
    let mut process = Command::new(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .args([
            format!("--part={name}"),
            format!("--started-ms={started_ms}"),
        ])
        .envs(variables.iter().map(|(name, value)| (name, value)))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        // A separate process group doesn't get the terminal's Ctrl-C, which lets the supervisor
        // shut the child down gracefully.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()?;

    let mut stdin = process.stdin.take();
    let mut ended = std::pin::pin!(process.wait_with_output());
    let output = tokio::select! {
        output = &mut ended => output?,
        () = stop.cancelled() => {
            if let Some(stdin) = &mut stdin {
                // A line asks the child to shut down. The write fails harmlessly if the child
                // has just exited.
                let _ = stdin.write_all(b"\n").await;
            }
            ended.await?
        }
    };
    Ok(output)
}

/// Parses the latencies that a child has printed, with one JSON object on each line.
fn parse_summaries(stdout: Vec<u8>) -> Result<Vec<Summary>, AnyError> {
    let mut summaries = Vec::new();
    for line in String::from_utf8(stdout)?.lines() {
        summaries.push(serde_json::from_str(line)?);
    }
    Ok(summaries)
}

/// Picks a free port and credentials for the embedded server, and returns them as environment
/// variables. The server keeps the same port and credentials when it is restarted.
fn embedded_server_variables() -> Result<Variables, AnyError> {
    let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
    let Credentials {
        access_key,
        secret_key,
    } = Credentials::random();
    Ok(vec![
        ("MINIO_S3_ENDPOINT", format!("http://{address}")),
        ("MINIO_S3_BUCKET", BUCKET.to_owned()),
        ("MINIO_S3_ACCESS_KEY", access_key),
        ("MINIO_S3_SECRET_ACCESS_KEY", secret_key),
    ])
}

/// The option of the library that stands for one of these variables.
fn option_of(variable: &str) -> &'static str {
    match variable {
        "MINIO_S3_ENDPOINT" => "endpoint_url",
        "MINIO_S3_BUCKET" => "bucket",
        "MINIO_S3_ACCESS_KEY" => "access_key_id",
        _ => "secret_access_key",
    }
}

async fn start_store(args: &Args, variables: &Variables) -> Result<Group, AnyError> {
    // A server in memory isn't restarted: its data is gone.
    let on_crash = match args.data_dir {
        Some(_) => OnCrash::Restart,
        None => OnCrash::Fail,
    };
    let mut store = Group::start(&[Part::Store], variables, on_crash);
    let address = variables[0].1.trim_start_matches("http://");
    let listens = async {
        while TcpStream::connect(address).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = listens => {}
        error = store.failure() => return Err(error),
    }
    Ok(store)
}

/// Runs the embedded server until `stop` is cancelled. Its address, bucket and credentials come
/// from the environment.
pub(crate) async fn serve(args: &Args, stop: CancellationToken) -> Result<(), AnyError> {
    let variable = |name: &str| std::env::var(name).map_err(|error| format!("{name}: {error}"));
    let credentials = Credentials {
        access_key: variable("MINIO_S3_ACCESS_KEY")?,
        secret_key: variable("MINIO_S3_SECRET_ACCESS_KEY")?,
    };
    let config = Config {
        listen: variable("MINIO_S3_ENDPOINT")?
            .trim_start_matches("http://")
            .parse()?,
        data_dir: args.data_dir.clone(),
        credentials: Some(credentials),
        ..Config::in_memory(&variable("MINIO_S3_BUCKET")?)
    };
    let server = Server::start(config).await?;
    stop.cancelled().await;
    server.shutdown().await;
    Ok(())
}
