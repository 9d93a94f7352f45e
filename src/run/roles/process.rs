//! Runs a role as a process, which shuts down gracefully after a signal and writes its events to
//! standard output.

use std::io::{stderr, stdout};
use std::pin::pin;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio_util::sync::CancellationToken;

use super::bench_link::{self, BenchLink, InstructionSender};
use super::commentary::{Commentary, OlderMessages, describe_interval};
use super::producer::Start;
use super::{consumer, producer};
use crate::base::exit::{Exit, Failure, interrupted};
use crate::base::system::machine::watch_pauses;
use crate::console::process::signals;
use crate::console::terminal::{
    Progress, eprint_warning, eprint_wrapped, hide_events, is_terminal, print_event,
};
use crate::results::events::Event;
use crate::spec::settings::{ConsumerSettings, ProducerSettings};
use crate::transport::Topic;

/// How long a role may take to shut down gracefully after it was asked to stop. In this time it
/// commits the messages that were handed over, and waits for its pending requests.
pub(super) const STOP_GRACE: Duration = Duration::from_secs(3);

/// A future that connects to a role's topic. It is boxed, since each function that passes it on
/// would otherwise copy it to the stack.
pub(crate) type Connect<'a, T> = BoxFuture<'a, Result<T, Failure>>;

/// The flags of a role that runs without a bench.
#[derive(Clone, Copy)]
pub(crate) struct StandaloneOptions {
    pub(crate) quiet: bool,
    /// Whether progress and a summary take the place of the events.
    pub(crate) progress: bool,
    pub(crate) start_on_stdin: bool,
}

/// A process that watches its signals and its standard input, and is about to run a role.
pub(crate) struct Process {
    /// Cancelled when the role must stop.
    pub(crate) stop: CancellationToken,
    pub(crate) quiet: bool,
    /// The channel from the bench that started this process; `None` for a standalone role.
    bench: Option<BenchLink>,
    /// How a standalone producer learns its start time. Unused in a bench.
    own_start: Start,
    older_messages: OlderMessages,
    prints_summary: bool,
}

impl Process {
    /// Sets up a child process of a bench. The child reads instructions from standard input, and
    /// ends when that input closes. It is quiet, since the bench shows the progress and the
    /// warnings for all its roles.
    pub(crate) fn in_bench() -> Result<Self, Failure> {
        let (line_sender, lines) = mpsc::unbounded_channel();
        let exit_on_stdin_eof = true;
        let signalled = signals::watch_and_read(exit_on_stdin_eof, Some(line_sender))?;
        let stop = CancellationToken::new();
        let (instructions, bench) = bench_link::channel(stop.clone());
        let following = follow_bench(lines, instructions, signalled, stop.clone());
        s3mq_seam::spawn(s3mq_seam::in_this_process(following));
        Ok(Self {
            stop,
            quiet: true,
            bench: Some(bench),
            own_start: Start::WhenReady,
            older_messages: OlderMessages::Ignore,
            prints_summary: false,
        })
    }

    /// Sets up the process for `s3mq producer` or `s3mq consumer`.
    pub(crate) fn standalone(options: StandaloneOptions) -> Result<Self, Failure> {
        if options.progress {
            hide_events();
        } else if !options.quiet && is_terminal(&stdout()) {
            eprint_wrapped(
                "note: --progress shows progress and a summary instead of the JSON below",
            );
        }

        let mut own_start = Start::WhenReady;
        let stop = if options.start_on_stdin {
            let (line_sender, lines) = mpsc::unbounded_channel();
            own_start = Start::OnStdin(lines);
            let exit_on_stdin_eof = false;
            signals::watch_and_read(exit_on_stdin_eof, Some(line_sender))?
        } else {
            signals::stop_token()?
        };
        Ok(Self {
            stop,
            quiet: options.quiet,
            bench: None,
            own_start,
            older_messages: OlderMessages::Warn,
            prints_summary: options.progress || (!options.quiet && is_terminal(&stderr())),
        })
    }

    /// Connects to the topic, and runs a producer on it.
    pub(crate) async fn produce<T: Topic>(
        self,
        settings: &ProducerSettings,
        connect: Connect<'_, T>,
    ) -> Result<Exit, Failure> {
        watch_pauses();
        let records = settings.records.as_deref();
        if !self.quiet
            && let Some(table) = settings.spec.table()
            && let topic = &settings.spec.topic
            && let Some(warning) = topic
                .message
                .repetition_warning(table.format_args(topic), records)
        {
            eprint_warning(&warning);
        }

        let label = format!("producer {}", settings.producer_id);
        let report = self.reporter(&label, settings.schedule.messages());
        let start = match self.bench {
            Some(bench) => Start::ByBench(bench),
            None => self.own_start,
        };
        let work = async {
            let topic = connect.await?;
            producer::run(settings, &topic, &self.stop, start, report).await
        };
        until_stopped(&self.stop, work).await
    }

    /// Connects to the topic, and runs a consumer on it.
    pub(crate) async fn consume<T: Topic>(
        self,
        settings: &ConsumerSettings,
        topic_name: &str,
        connect: Connect<'_, T>,
    ) -> Result<Exit, Failure> {
        watch_pauses();
        let report = self.reporter("consumer", settings.expected_messages);
        let files = consumer::Files::create(settings, report)
            .map_err(|error| Failure::usage(format!("cannot write results: {error}")))?;

        let is_standalone = self.bench.is_none();
        let work = async {
            let topic = connect.await?;
            consumer::run(settings, &topic, &self.stop, self.bench, files).await
        };
        let summary = until_stopped(&self.stop, work).await?;
        if is_standalone {
            consumer::warn_of_unchecked_messages(&summary);
        }
        consumer::outcome(settings, topic_name, self.quiet, &summary)
    }

    /// Returns the callback for the role's events. It prints them for programs, and shows progress
    /// and warnings to people.
    fn reporter(&self, label: &str, messages: Option<u64>) -> impl FnMut(Event) + use<> {
        let mut progress = Progress::new(label, messages, "messages", self.quiet);
        let mut commentary = Commentary::new(self.older_messages, self.prints_summary);
        move |event| {
            if let Some(figures) = describe_interval(&event) {
                progress.set_detail(&figures);
            }
            progress.report(&event);
            commentary.observe(&event);
        }
    }
}

/// Follows the instructions of a bench, and cancels `stop` if the bench is gone.
///
/// A signal is only reported. A service manager sends it to the bench too, which then stops its
/// roles in such an order that the messages in flight are still measured.
async fn follow_bench(
    lines: UnboundedReceiver<String>,
    role: InstructionSender,
    signalled: CancellationToken,
    stop: CancellationToken,
) {
    let mut reading = pin!(read_instructions(lines, role));
    tokio::select! {
        biased;
        // The end of standard input cancels `signalled` too. After an invalid line, only that end
        // or a signal stops the role.
        () = &mut reading => signalled.cancelled().await,
        () = signalled.cancelled() => {
            print_event(&Event::Signalled);
            reading.await;
        }
    }
    stop.cancel();
}

/// Parses each line as an instruction, and forwards it to the role. Stops at the first invalid
/// line.
async fn read_instructions(mut lines: UnboundedReceiver<String>, role: InstructionSender) {
    while let Some(line) = lines.recv().await {
        let Ok(instruction) = serde_json::from_str(&line) else {
            return;
        };
        role.send(instruction);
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
        biased;
        outcome = work => outcome,
        () = given_up => Err(interrupted()),
    };
    outcome.map_err(report_failure)
}

/// Prints `failure` as an [`Event::Failed`], and returns it unchanged.
pub(crate) fn report_failure(failure: Failure) -> Failure {
    print_event(&Event::Failed {
        error: failure.message.clone(),
        exit_code: failure.exit.code(),
        requests: None,
    });
    failure
}
