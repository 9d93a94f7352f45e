//! A role as a process: it ends in order after a signal, and writes its events to standard output.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::commentary::Commentary;
use super::{consumer, producer};
use crate::exit::{Exit, Failure, interrupted};
use crate::model::config::{ConsumerArgs, ProducerArgs};
use crate::model::events::Event;
use crate::output::console::{Progress, say_json, warn};
use crate::system::machine::watch_pauses;
use crate::system::signals;
use crate::transport::Topic;
use s3mq_clock::Anchor;

/// How long a role may take to end in order once it was asked to stop: to commit the messages that
/// were handed over, and to get the answers to its requests.
pub(super) const STOP_GRACE: Duration = Duration::from_secs(3);

pub(crate) struct Process {
    pub(crate) anchor: Anchor,
    pub(crate) quiet: bool,
    pub(crate) exit_on_stdin_eof: bool,
}

impl Process {
    /// Returns the function that reports the role's events, to programs and to people.
    fn reporter(&self, label: &str, messages: Option<u64>) -> impl FnMut(Event) + use<> {
        let mut progress = Progress::new(label, messages, "messages", self.quiet);
        // Only the children of a bench watch their standard input.
        let mut commentary = Commentary::new(self.exit_on_stdin_eof, self.quiet);
        move |event| {
            progress.report(&event);
            commentary.observe(&event);
        }
    }

    /// Runs a producer of the topic that `connect` gives.
    pub(crate) async fn produce<T: Topic>(
        self,
        args: &ProducerArgs,
        connect: impl Future<Output = Result<T, Failure>>,
    ) -> Result<Exit, Failure> {
        watch_pauses();
        let settings = producer::Settings::new(args, self.anchor.clone())?;
        // A bench warns once itself, and its producers are quiet.
        if let Some(warning) = args
            .message
            .repetition_warning(settings.records.as_deref())
            .filter(|_| !self.quiet)
        {
            warn(&warning);
        }
        let (sender, line) = args.start_on_stdin.then(oneshot::channel).unzip();
        // A bench may follow the start time with the number of messages that the schedule ends
        // after.
        let ((end_sender, end_line), end) = (oneshot::channel::<String>(), settings.end.clone());
        let end_sender = Some(end_sender).filter(|_| args.start_on_stdin && self.exit_on_stdin_eof);
        let stop =
            signals::watch_and_read(self.exit_on_stdin_eof, sender.into_iter().chain(end_sender))?;
        tokio::spawn(async move {
            end_line
                .await
                .ok()?
                .trim()
                .parse()
                .ok()
                .map(|messages| end.after(messages))
        });
        let label = format!("producer {}", args.producer_id);
        let report = self.reporter(&label, settings.schedule.messages());
        let start = start_ns(line, self.anchor);
        until_stopped(&stop, async {
            producer::run(args, &settings, &connect.await?, &stop, start, report).await
        })
        .await
    }

    /// Runs a consumer of the topic that `connect` gives, which people call `name`.
    pub(crate) async fn consume<T: Topic>(
        self,
        args: &ConsumerArgs,
        name: &str,
        connect: impl Future<Output = Result<T, Failure>>,
    ) -> Result<Exit, Failure> {
        watch_pauses();
        let (sender, line) = args
            .bench_arrival
            .map(|_| oneshot::channel::<String>())
            .unzip();
        let stop = signals::watch_and_read(self.exit_on_stdin_eof, sender)?;
        let first_due =
            line.map(|line| Box::pin(async { line.await.ok()?.trim().parse().ok() }) as _);
        let files =
            consumer::Files::create(args, self.reporter("consumer", args.expected_messages))
                .map_err(|error| Failure::usage(format!("cannot write results: {error}")))?;
        let work = async {
            consumer::run(args, &connect.await?, &self.anchor, &stop, first_due, files).await
        };
        consumer::outcome(args, name, self.quiet, &until_stopped(&stop, work).await?)
    }
}

/// Runs `work` to its end, or until [`STOP_GRACE`] after `stop` was cancelled. Reports a failure as
/// an event too.
pub(crate) async fn until_stopped<T>(
    stop: &CancellationToken,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let given_up = async {
        stop.cancelled().await;
        tokio::time::sleep(STOP_GRACE).await;
    };
    let outcome = tokio::select! {
        outcome = work => outcome,
        () = given_up => Err(interrupted()),
    };
    outcome.map_err(report)
}

/// Reports a failure as an event too.
pub(crate) fn report(failure: Failure) -> Failure {
    say_json(&Event::Failed {
        error: failure.message.clone(),
        exit_code: failure.exit.code(),
        requests: None,
    });
    failure
}

/// The start of the schedule on the monotonic clock, in nanoseconds: the time that `line` has, or
/// now without `line`.
async fn start_ns(line: Option<oneshot::Receiver<String>>, anchor: Anchor) -> Result<u64, Failure> {
    let Some(line) = line else {
        return Ok(s3mq_clock::monotonic_ns());
    };
    let line = line.await.unwrap_or_default();
    line.trim().parse().ok().and_then(|us| anchor.ns_at(us)).ok_or_else(|| {
        let line = line.trim();
        Failure::runtime(format!(
            "--start-on-stdin: `{line}` is not a time in Unix microseconds, or is before this host booted"
        ))
    })
}
