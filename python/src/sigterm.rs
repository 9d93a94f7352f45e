//! Closes the producers and consumers before SIGTERM's default action ends the process.
//!
//! A thread of our own does that, since Python may be blocked. Python's calls block meanwhile, so
//! that the program neither acknowledges more messages nor reacts to errors. Python doesn't know of
//! the handler, so a program that asks still sees the default action, and can set its own handler.

use std::io::{self, Read, Write};
use std::os::fd::IntoRawFd;
use std::process;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering::SeqCst};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use pyo3::prelude::*;
use tokio::runtime::Runtime;
use tokio::time::{Instant, timeout_at};

use crate::runtime::runtime;
use crate::{call, consumer, producer};

/// The times after the signal until which messages are committed, until which subscriptions are
/// closed, and at which the process ends whatever hangs. `docker stop` kills it after 10 s.
const COMMITTING: Duration = Duration::from_millis(3_500);
const RELEASING: Duration = Duration::from_millis(4_500);
const LATEST_END: Duration = Duration::from_millis(4_700);

static IS_TERMINATING: AtomicBool = AtomicBool::new(false);
/// The pipe that wakes the closing thread; -1 until that thread is started.
static WAKE_FD: AtomicI32 = AtomicI32::new(-1);
/// The process that has the closing thread.
static CLOSING_PID: AtomicU32 = AtomicU32::new(0);

/// Never returns once SIGTERM has come.
#[inline]
pub(crate) fn block_if_terminating() {
    while IS_TERMINATING.load(SeqCst) {
        thread::park();
    }
}

/// Sets the handler if SIGTERM has its default action. The GIL keeps Python from setting one
/// meanwhile.
#[pyfunction]
#[allow(unsafe_code, reason = "Python's handlers need its main thread")]
pub(crate) fn close_on_sigterm() -> PyResult<()> {
    // SAFETY: zeroes are a valid `sigaction`, and without a new action the call only fills in the
    // current one.
    let mut action = unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGTERM, std::ptr::null(), &mut action);
        action
    };
    if action.sa_sigaction != libc::SIG_DFL {
        return Ok(());
    }
    if WAKE_FD.load(SeqCst) == -1 {
        start_closing_thread(runtime()?)?;
    }
    action.sa_sigaction = on_signal as extern "C" fn(libc::c_int) as libc::sighandler_t;
    action.sa_flags = libc::SA_RESTART;
    // SAFETY: the handler makes only async-signal-safe calls, and Python never unloads an extension.
    unsafe { libc::sigaction(libc::SIGTERM, &action, std::ptr::null_mut()) };
    Ok(())
}

#[allow(unsafe_code, reason = "a signal handler may only call C's functions")]
extern "C" fn on_signal(_: libc::c_int) {
    // A forked child has the handler, but neither the thread nor any messages of its own. Only the
    // process id tells, since the signal can arrive before the handlers of the fork have run.
    if process::id() != CLOSING_PID.load(SeqCst) {
        raise_with_default_action();
    } else if !IS_TERMINATING.swap(true, SeqCst) {
        // SAFETY: the descriptor is never closed, and the buffer has one byte.
        unsafe { libc::write(WAKE_FD.load(SeqCst), [0_u8].as_ptr().cast(), 1) };
    }
}

#[allow(unsafe_code, reason = "the standard library has no signals")]
fn raise_with_default_action() {
    // SAFETY: neither call takes a pointer, and both are async-signal-safe.
    unsafe {
        libc::signal(libc::SIGTERM, libc::SIG_DFL);
        libc::raise(libc::SIGTERM);
    }
}

#[allow(
    unsafe_code,
    reason = "`exit` would run the handlers of a live interpreter"
)]
fn start_closing_thread(runtime: &'static Runtime) -> io::Result<()> {
    let (mut woken, wake) = io::pipe()?;
    let closing = move || {
        let _ = woken.read_exact(&mut [0]);
        let (done, finished) = mpsc::channel();
        runtime.spawn(async move {
            if let Some(loss) = close_all().await {
                let _ = writeln!(io::stderr(), "s3mq: SIGTERM: {loss}");
            }
            let _ = done.send(());
        });
        let _ = finished.recv_timeout(LATEST_END);
        raise_with_default_action();
        // Process 1 of a container ignores the default action, so it exits as a shell reports it.
        // SAFETY: the call takes no pointer.
        unsafe { libc::_exit(128 + libc::SIGTERM) }
    };
    let thread = thread::Builder::new().name("s3mq-sigterm".to_owned());
    thread.spawn::<_, ()>(closing)?;
    CLOSING_PID.store(process::id(), SeqCst);
    WAKE_FD.store(wake.into_raw_fd(), SeqCst);
    Ok(())
}

/// Commits the messages, and then closes the consumers. Returns what was lost, in words.
async fn close_all() -> Option<String> {
    let begun = Instant::now();
    // The acknowledged messages may have led to those that aren't committed yet.
    let consumers = consumer::pause_all();
    let unconfirmed = producer::close_all(begun + COMMITTING).await;
    if unconfirmed > 0 {
        return Some(format!(
            "messages that may be lost, since they aren't known to be committed: {unconfirmed}; \
             no more acknowledgements were saved"
        ));
    }

    let closed = timeout_at(begun + RELEASING, consumers.close()).await;
    let _ = timeout_at(begun + RELEASING, call::all_closed()).await;
    let cause = match closed {
        Ok(Ok(())) => return None,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the store didn't answer in time".to_owned(),
    };
    Some(format!("acknowledged messages may come again: {cause}"))
}
