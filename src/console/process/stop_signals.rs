//! Receives the signals that ask a process to stop: SIGINT, SIGTERM and SIGHUP.

use std::io;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind, signal};

pub(super) struct StopSignals {
    interrupt: unix::Signal,
    terminate: unix::Signal,
    /// The listener for SIGHUP; `None` if the process was started with SIGHUP ignored, as under
    /// `nohup`.
    hangup: Option<unix::Signal>,
}

impl StopSignals {
    /// Installs the handlers. From then on, these signals no longer end the process.
    pub(super) fn listen() -> io::Result<Self> {
        let interrupt = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        let hangup = if s3mq_system::hangup_is_ignored() {
            None
        } else {
            Some(signal(SignalKind::hangup())?)
        };
        Ok(Self {
            interrupt,
            terminate,
            hangup,
        })
    }

    /// Waits for the next signal. No signal is lost if the future is dropped.
    pub(super) async fn recv(&mut self) -> Signal {
        let hangup = async { self.hangup.as_mut()?.recv().await };
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => Signal::INT,
            _ = self.terminate.recv() => Signal::TERM,
            Some(()) = hangup => Signal::HUP,
        }
    }
}
