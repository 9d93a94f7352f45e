//! Runs blocking work, such as delta-rs's kernel or a pacer, as a coroutine on the simulation's
//! thread.
//!
//! A real thread would race with the tasks, and tokio's paused clock doesn't advance while a
//! blocking task runs. A coroutine is scheduled like any task, so simulated time passes while it
//! waits for a slow request or a full channel.

use std::cell::Cell;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::ptr::NonNull;
use std::task::{Context, Poll, Waker};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};

/// A coroutine's stack is as large as the stack of a thread of tokio.
const STACK_BYTES: usize = 2 << 20;

/// The coroutine that is running now.
struct Running {
    /// Suspends the coroutine.
    yielder: NonNull<Yielder<Waker, ()>>,
    /// Wakes the task that resumes the coroutine.
    waker: Waker,
}

thread_local! {
    static RUNNING: Cell<Option<Running>> = const { Cell::new(None) };
}

/// Runs blocking work in a coroutine, which a new task drives. If the simulation ends before the
/// work does, the coroutine's stack is unwound.
pub(crate) fn unblock(work: Box<dyn FnOnce() + Send>) -> impl Future<Output = ()> + Send {
    let stack = DefaultStack::new(STACK_BYTES).unwrap();
    let mut coroutine = Coroutine::with_stack(stack, |yielder, waker| {
        let _leave = Leave;
        let yielder = NonNull::from(yielder);
        RUNNING.set(Some(Running { yielder, waker }));
        work();
    });

    let task = tokio::task::spawn_local(poll_fn(move |context| {
        match coroutine.resume(context.waker().clone()) {
            CoroutineResult::Yield(()) => Poll::Pending,
            CoroutineResult::Return(()) => Poll::Ready(()),
        }
    }));
    async {
        task.await
            .unwrap_or_else(|error| resume_unwind(error.into_panic()))
    }
}

/// Polls the future until it is ready, and suspends the running coroutine between the polls.
pub(crate) fn block_on(mut future: Pin<&mut dyn Future<Output = ()>>) {
    let Running { yielder, mut waker } = RUNNING
        .take()
        .expect("only the work of `s3mq_seam::spawn_blocking` may block");
    while future
        .as_mut()
        .poll(&mut Context::from_waker(&waker))
        .is_pending()
    {
        // SAFETY: `RUNNING` is set only while its coroutine runs. It was taken above before this
        // suspension, and `Leave` clears it when the work returns or panics. So the yielder is that
        // of the current stack, which is alive.
        #[allow(
            unsafe_code,
            reason = "the kernel can't pass the yielder down to where it blocks"
        )]
        let yielder = unsafe { yielder.as_ref() };
        waker = yielder.suspend(());
    }
    RUNNING.set(Some(Running { yielder, waker }));
}

/// A guard that clears `RUNNING` when a coroutine ends.
struct Leave;

impl Drop for Leave {
    fn drop(&mut self) {
        RUNNING.take();
    }
}
