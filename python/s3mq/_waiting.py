"""Waiting for the native module, in a thread, a greenlet or an event loop, and passing its log records on."""

import asyncio
import logging
import sys
import threading
import weakref

from . import _gevent, _native
from ._errors import UnsupportedError
from ._types import Seconds

logger = logging.getLogger("s3mq")
_forwarding = threading.RLock()


def refuse_eventlet() -> None:
    if (patcher := sys.modules.get("eventlet.patcher")) and patcher.is_monkey_patched("thread"):
        raise UnsupportedError("eventlet has patched this process, and s3mq would block it; use gevent or threads")


def _report_log_level() -> None:
    """Tells the queue whether to make debug records. `logging` doesn't announce a change of its level."""
    _native.set_debug_logging(logger.isEnabledFor(logging.DEBUG))


def forward_logs() -> None:
    _report_log_level()
    for level, text in _native.take_logs():
        logger.log(level, text)


def _forward_until_the_end() -> None:
    with _forwarding:
        forward_logs()


def start_logging() -> None:
    """Starts forwarding log records in the background. The queue's own threads can't, as they never take the GIL."""
    if _gevent.has_green_threads():
        # Handlers may have gevent's locks and sockets, which a real thread can't use.
        _gevent.repeat(_forward_until_the_end, seconds=0.2)
        return

    def forward() -> None:
        while True:
            _native.wait_for_logs()
            _forward_until_the_end()

    threading.Thread(target=forward, name="s3mq-logging", daemon=True).start()


def end_logging() -> None:
    """Stops the forwarding thread: a daemon thread that writes to standard error at exit aborts the interpreter."""
    _forwarding.acquire(timeout=1)
    forward_logs()


def wait[T](call: _native.Call[T], timeout: Seconds | None = None) -> T:
    try:
        _report_log_level()
        return _gevent.wait(call, timeout) if _gevent.is_cooperative() else call.wait(timeout)
    finally:
        forward_logs()


class _Waiters:
    """The calls that an event loop waits for. All share one file descriptor."""

    def __init__(self) -> None:
        self.wakeups = _native.Wakeups()
        self.futures: dict[int, asyncio.Future[None]] = {}

    def wake(self) -> None:
        for token in self.wakeups.take():
            if (future := self.futures.get(token)) and not future.done():
                future.set_result(None)


_waiters: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Waiters] = weakref.WeakKeyDictionary()


async def finish[T](call: _native.Call[T]) -> T:
    """Awaits a call. The task itself polls it, so a cancellation can't come between a result and its return."""
    loop, token = asyncio.get_running_loop(), id(call)
    if (waiters := _waiters.get(loop)) is None:
        waiters = _waiters[loop] = _Waiters()
        loop.add_reader(waiters.wakeups.fileno(), waiters.wake)
    try:
        _report_log_level()
        while (result := call.poll(waiters.wakeups, token)) is None:
            waiters.futures[token] = loop.create_future()
            await waiters.futures[token]
        return result[0]
    finally:
        waiters.futures.pop(token, None)
        call.cancel()
        forward_logs()
