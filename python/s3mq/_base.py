"""What the blocking classes and those for asyncio share: all that doesn't wait, and the end of what isn't closed."""

from __future__ import annotations

import asyncio
import atexit
import math
import multiprocessing.util
import sys
import threading
import warnings
import weakref
from collections.abc import Callable, Generator, Mapping
from contextlib import ExitStack
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any, Literal

from . import _native, _pandas
from ._callbacks import Callbacks, all_callbacks
from ._errors import Error, UnavailableError, UnclosedWarning
from ._metrics import ConsumerMetrics, ProducerMetrics
from ._types import ArrowArray, ArrowStream, QueueOptions, Seconds
from ._waiting import end_logging, finish, refuse_eventlet, start_logging, wait

if TYPE_CHECKING:
    from typing_extensions import Self

# For how long after Ctrl-C or a cancellation closing is waited for, by all blocks and the exit together.
INTERRUPTED_SECONDS = 0.7
# How long any other exit waits for what is being closed.
EXIT_SECONDS = 3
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
            # Its forked workers end without atexit.
            multiprocessing.util.Finalize(None, _close_after_threads, exitpriority=0)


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
        """How many requests this queue and all that it opened have sent, by purpose, without those of checkpoints."""
        return self._queue.requests()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.url}>"


def prometheus_text(queue: BaseQueue, *more_queues: BaseQueue) -> str:
    """The metrics of these queues and of all that they have opened, as one page for Prometheus.

    Serve it as "text/plain; version=0.0.4". It sends no request and doesn't wait. From the first call on, each
    subscription also counts its backlog in the background, every 5 s, for the later pages.
    """
    queues = (queue, *more_queues)
    if wrong := [type(given).__name__ for given in queues if not isinstance(given, BaseQueue)]:
        raise TypeError(f"give each Queue as an argument of its own, not {wrong[0]}")
    return _native.prometheus_text([given._queue for given in queues])


def close_reason(error: BaseException | None) -> CloseReason:
    """Only a program that has failed counts against the messages that it holds."""
    if error is None:
        return "finished"
    if sys.version_info >= (3, 11) and isinstance(error, BaseExceptionGroup):  # noqa: F821 - new in 3.11
        return "failed" if "failed" in map(close_reason, error.exceptions) else "interrupted"
    orderly = (KeyboardInterrupt, SystemExit, asyncio.CancelledError, GeneratorExit, UnavailableError)
    return "interrupted" if isinstance(error, orderly) else "failed"


class Closable:
    """Closes in the background if it is dropped, or still open when the interpreter exits."""

    _inner: _native.Producer | _native.Consumer
    # Set when its block or the program ends. Without it, the exception that is being handled decides.
    _reason: CloseReason | None = None

    def __init__(self) -> None:
        self._is_open = True
        _open.add(self)

    def _close(self) -> _native.Call[object]:
        self._is_open = False
        if isinstance(self._inner, _native.Producer):
            return self._inner.close()
        return self._inner.close(self._reason or close_reason(sys.exc_info()[1]))

    def _abandon(self) -> None:
        # It may be collected while an unrelated exception is handled.
        self._reason = self._reason or "finished"
        self._close().cancel()

    def __del__(self, is_forked: Callable[[], bool] = _native.is_forked) -> None:
        # The default keeps the function while the interpreter takes this module apart.
        if self._is_open and not is_forked():
            self._abandon()


@atexit.register
def _close_all() -> None:
    if _native.is_forked() or not _has_started:
        return
    # In reverse order, and all of them even if a warning is raised.
    with ExitStack() as steps:
        steps.callback(end_logging)
        steps.callback(_await_closed)
        for closable in list(_open):
            closable._reason = close_reason(_uncaught_exception())
            steps.callback(closable.__del__)


def _close_after_threads() -> None:
    """A worker of multiprocessing may run its finalizers before it waits for its threads."""
    ours = (threading.main_thread(), threading.current_thread())
    if others := [thread for thread in threading.enumerate() if not thread.daemon and thread not in ours]:

        def close() -> None:
            others[0].join()
            _close_after_threads()

        threading.Thread(target=close, daemon=False).start()
    else:
        _close_all()


def _uncaught_exception() -> BaseException | None:
    """The one with which the interpreter exits. An interactive one outlives its exceptions."""
    return None if hasattr(sys, "ps1") else getattr(sys, "last_value", None)


def _await_closed() -> None:
    was_interrupted = isinstance(_uncaught_exception(), KeyboardInterrupt)
    deadline = monotonic() + (patience() if was_interrupted else EXIT_SECONDS)
    try:
        wait(_native.closed_all(), max(0, deadline - monotonic()))
        for callbacks in list(all_callbacks):
            callbacks.join(deadline=deadline)
    except (TimeoutError, KeyboardInterrupt):
        problem = "s3mq exits before all is closed: messages may be uncommitted, or acknowledgements unsaved"
        warnings.warn(problem, UnclosedWarning, stacklevel=1)


class BaseProducer(Closable):
    _inner: _native.Producer

    def __init__(self, native: _native.Producer) -> None:
        self._inner, self._callbacks = native, Callbacks()
        super().__init__()

    @property
    def committed(self) -> int:
        """How many of the first messages are known to be committed."""
        return self._inner.committed()

    @property
    def pending(self) -> int:
        """How many messages were sent and aren't known to be committed, or given up by `continue_after_outage`."""
        return self._inner.pending()

    def metrics(self) -> ProducerMetrics:
        """Its figures. It sends no request and doesn't wait."""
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
        """Ends its iteration and all polls, now and later. Messages can still be acknowledged until it is closed.

        It doesn't wait, and may be called by a signal handler or another thread.
        """
        self._inner.stop()

    @property
    def stopped(self) -> bool:
        """Whether `stop` or `close` was called."""
        return self._inner.is_stopped()

    def metrics(self) -> ConsumerMetrics:
        """Its figures. It sends no request and doesn't wait, also while another thread or task waits for a message."""
        return self._inner.metrics()


class Confirmation:
    """The future of a message's commit. Wait by `result` or `await`, or drop it: `flush` and `close` raise too.

    After an error the message may still have been committed, once, if the store's answer was lost.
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
        """Like `result`, and returns the table's version that has added the message; for a batch, its last row."""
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
        """Has `callback(self)` called once it is done, in the order of these calls.

        That is in the caller's event loop, or without one in a thread of the producer's. `flush` and `close` wait for
        it, unless they are called by a callback that it would have to wait for, or from outside of its loop.
        """
        self._added = [*getattr(self, "_added", ()), callback]
        self._callbacks.add(self, partial(self._call, callback))

    def remove_done_callback(self, callback: Callable[[Confirmation], object]) -> int:
        """Takes a callback back, and returns how often it was there."""
        added = getattr(self, "_added", [])
        self._added = [other for other in added if other != callback]
        return len(added) - len(self._added)

    def _call(self, callback: Callable[[Confirmation], object]) -> None:
        if callback in self._added:
            callback(self)

    def __await__(self) -> Generator[Any, None, None]:
        yield from finish(self._commit.outcome()).__await__()
