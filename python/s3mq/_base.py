"""What the blocking and asyncio classes share: the methods that don't wait, and closing what was left open."""

import asyncio
import atexit
import math
import multiprocessing.util
import os
import sys
import threading
import warnings
import weakref
from collections.abc import Callable, Generator, Mapping
from contextlib import ExitStack
from functools import partial
from time import monotonic
from typing import Any, Literal, Self

from . import _native, _pandas
from ._callbacks import Callbacks
from ._errors import Error, UnavailableError, UnclosedWarning
from ._exit import await_closed, report_loss, uncaught_exception
from ._metrics import ConsumerMetrics, ProducerMetrics
from ._types import ArrowArray, ArrowStream, QueueOptions, Seconds
from ._waiting import end_logging, finish, refuse_eventlet, start_logging, wait

# How long to wait for closing after Ctrl-C or a cancellation, for all `with` blocks together. It then goes on in the
# background, and the exit waits for it.
INTERRUPTED_SECONDS = 0.7
MAX_BATCH_MESSAGES = 65_536

CloseReason = Literal["finished", "interrupted", "failed"]

_open: weakref.WeakSet[Closable] = weakref.WeakSet()
_has_started = False
_interrupted_at = -math.inf


def patience() -> float:
    """How long an interrupted program may still wait."""
    global _interrupted_at
    if monotonic() > _interrupted_at + 2 * INTERRUPTED_SECONDS:
        _interrupted_at = monotonic()
    return max(0, _interrupted_at + INTERRUPTED_SECONDS - monotonic())


def _start() -> None:
    global _has_started
    if not _has_started:
        _has_started = True
        start_logging()
        if multiprocessing.parent_process():
            # The forked workers of multiprocessing end without atexit. This finalizer comes after their own, since it
            # may end the process.
            multiprocessing.util.Finalize(None, _close_after_threads, exitpriority=-1_000)


def open_queue(
    url: str, storage_options: Mapping[str, object] | None, options: QueueOptions
) -> _native.Call[_native.Queue]:
    refuse_eventlet()
    given = [(name, str(value)) for name, value in (storage_options or {}).items() if value is not None]
    call = _native.open_queue(url, given, options)
    _start()
    return call


class BaseQueue:
    _queue: _native.Queue

    @classmethod
    def _of(cls, native: _native.Queue) -> Self:
        made = cls.__new__(cls)
        made._queue = native
        return made

    @property
    def url(self) -> str:
        """The table's place, as s3://BUCKET/PATH."""
        return self._queue.url()

    def dead_letters(self) -> Self:
        """The queue of the messages that were buried or exceeded `max_redeliveries`, at PATH-dead-letter."""
        return self._of(self._queue.dead_letters())

    def requests(self) -> dict[str, int]:
        """Counts the requests of this queue and its producers and consumers, by purpose. Checkpoints are left out."""
        return self._queue.requests()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.url}>"


def prometheus_text(queue: BaseQueue, *more_queues: BaseQueue) -> str:
    """The metrics of these queues and their producers and consumers, as one page for Prometheus.

    Serve the page as "text/plain; version=0.0.4". This call sends no request and doesn't wait. After the first call,
    each subscription counts its backlog in the background every 5 s, and later pages include it.
    """
    queues = (queue, *more_queues)
    if wrong := [type(given).__name__ for given in queues if not isinstance(given, BaseQueue)]:
        raise TypeError(f"give each Queue as an argument of its own, not {wrong[0]}")
    return _native.prometheus_text([given._queue for given in queues])


def close_reason(error: BaseException | None) -> CloseReason:
    """Why a consumer is closed. Only "failed" counts against the messages that the program holds."""
    if error is None:
        return "finished"
    if isinstance(error, BaseExceptionGroup):
        return "failed" if "failed" in map(close_reason, error.exceptions) else "interrupted"
    orderly = (KeyboardInterrupt, SystemExit, asyncio.CancelledError, GeneratorExit, UnavailableError)
    return "interrupted" if isinstance(error, orderly) else "failed"


class Closable:
    """A producer or consumer. It closes in the background if it is dropped, or still open at exit or at SIGTERM."""

    _inner: _native.Producer | _native.Consumer
    # Set when the `with` block or the program ends. While it is None, the exception being handled decides.
    _reason: CloseReason | None = None

    def __init__(self) -> None:
        self._is_open = True
        _open.add(self)
        _native.close_on_sigterm()

    def _close(self, seconds: float | None = None) -> _native.Call[object]:
        self._is_open = False
        if isinstance(self._inner, _native.Producer):
            return self._inner.close(seconds)
        return self._inner.close(self._reason or close_reason(sys.exc_info()[1]))

    def _abandon(self) -> None:
        # This object may be collected while an unrelated exception is handled.
        self._reason = self._reason or "finished"
        # After an interruption, only the messages are worth waiting for, and no maintenance.
        self._close(0 if self._reason == "interrupted" else None).cancel()

    def __del__(self, is_forked: Callable[[], bool] = _native.is_forked) -> None:
        # The default keeps the function while the interpreter takes this module apart.
        if self._is_open and not is_forked():
            self._abandon()


def _fail_worker() -> None:
    sys.stdout.flush()
    os._exit(1)


@atexit.register
def _close_all(fail: Callable[[], None] = _native.fail_at_exit) -> None:
    """Closes whatever is open, and calls `fail` if messages are lost."""
    if _native.is_forked() or not _has_started:
        return

    def fail_on_loss() -> None:
        if report_loss():
            fail()

    # In reverse order, and all of them even if a warning is raised.
    with ExitStack() as steps:
        steps.callback(fail_on_loss)
        steps.callback(end_logging)
        steps.callback(await_closed)
        for closable in list(_open):
            closable._reason = close_reason(uncaught_exception())
            steps.callback(closable.__del__)


def _close_after_threads() -> None:
    """Closes everything once the other threads have ended. A multiprocessing worker may run its finalizers earlier."""
    ours = (threading.main_thread(), threading.current_thread())
    if others := [thread for thread in threading.enumerate() if not thread.daemon and thread not in ours]:

        def close() -> None:
            others[0].join()
            _close_after_threads()

        threading.Thread(target=close, daemon=False).start()
    else:
        _close_all(_fail_worker)


class BaseProducer(Closable):
    _inner: _native.Producer

    def __init__(self, native: _native.Producer) -> None:
        self._inner, self._callbacks = native, Callbacks()
        super().__init__()

    @property
    def committed(self) -> int:
        """How many messages, counted from the first, are known to be committed."""
        return self._inner.committed()

    @property
    def pending(self) -> int:
        """How many sent messages are neither known to be committed nor given up by `continue_after_outage`."""
        return self._inner.pending()

    def metrics(self) -> ProducerMetrics:
        """The producer's metrics. This call sends no request and doesn't wait."""
        return self._inner.metrics()

    def _split(self, batch: ArrowArray | ArrowStream) -> _native.RecordBatches:
        _pandas.check(batch)
        return self._inner.split(batch)

    def _abandon(self) -> None:
        pending = self.pending
        super()._abandon()
        if pending:
            problem = f"a producer was dropped with uncommitted messages ({pending}); close it, or use `with`"
            warnings.warn(problem, UnclosedWarning, stacklevel=3)


class BaseConsumer(Closable):
    _inner: _native.Consumer

    def __init__(self, native: _native.Consumer) -> None:
        self._inner = native
        super().__init__()

    def stop(self) -> None:
        """Ends the consumer's iteration and all polls, now and later. Messages can be acknowledged until `close`.

        This call doesn't wait, so a signal handler or another thread may make it.
        """
        self._inner.stop()

    @property
    def stopped(self) -> bool:
        """Whether `stop` or `close` was called."""
        return self._inner.is_stopped()

    def metrics(self) -> ConsumerMetrics:
        """The consumer's metrics. This call sends no request and doesn't wait, even during another thread's poll."""
        return self._inner.metrics()


class Confirmation:
    """The future of a message's commit. Wait for it with `result` or `await`.

    You may also drop it, since `flush` and `close` raise the commit's error too. If the error is `in_doubt`, the
    message may still have been committed, once.
    """

    __slots__ = ("_added", "_callbacks", "_commit")
    _added: list[Callable[[Confirmation], object]]

    def __init__(self, commit: _native.Commit, callbacks: Callbacks) -> None:
        self._commit = commit
        self._callbacks = callbacks

    def done(self) -> bool:
        """Whether the commit is made or has failed."""
        return self._commit.is_done()

    def result(self, timeout: Seconds | None = None) -> None:
        """Waits for the commit. Raises its error, or TimeoutError."""
        wait(self._commit.outcome(), timeout)

    def version(self, timeout: Seconds | None = None) -> int:
        """Like `result`, but returns the version that added the message or, for a batch, its last row."""
        return wait(self._commit.outcome(), timeout)

    def exception(self, timeout: Seconds | None = None) -> Error | None:
        """Like `result`, but returns the commit's error."""
        try:
            self.result(timeout)
        except Error as error:
            return error
        return None

    def cancelled(self) -> bool:
        """False: a message that was sent can't be taken back."""
        return False

    def add_done_callback(self, callback: Callable[[Confirmation], object]) -> None:
        """Calls `callback(self)` once the commit has succeeded or failed. Callbacks run in the order they were added.

        The callback runs in the caller's event loop or, if there is none, in a thread of the producer. `flush` and
        `close` wait for the callback, with two exceptions: when they are called from outside its event loop, and when
        they are called by another callback that has to finish first.
        """
        self._added = [*getattr(self, "_added", ()), callback]
        self._callbacks.add(self, partial(self._call, callback))

    def remove_done_callback(self, callback: Callable[[Confirmation], object]) -> int:
        """Removes a callback, and returns how often it had been added."""
        added = getattr(self, "_added", [])
        self._added = [other for other in added if other != callback]
        return len(added) - len(self._added)

    def _call(self, callback: Callable[[Confirmation], object]) -> None:
        if callback in self._added:
            callback(self)

    def __await__(self) -> Generator[Any]:
        yield from finish(self._commit.outcome()).__await__()
