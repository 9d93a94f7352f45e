"""Calling the callbacks of a producer's confirmations, and waiting until they have run."""

import _thread
import asyncio
import threading
import weakref
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from . import _gevent
from ._waiting import logger

if TYPE_CHECKING:
    from ._base import Confirmation

Callback = Callable[[], object]

all_callbacks: weakref.WeakSet[Callbacks] = weakref.WeakSet()
# Whose callbacks each thread waits for.
_awaited: dict[threading.Thread, Callbacks] = {}


class Callbacks:
    """Calls a producer's callbacks in order, in a thread that lives while any are waiting.

    A callback that was added in an event loop is passed on to that loop.
    """

    def __init__(self) -> None:
        # How many callbacks were added so far, and how many of them the thread is done with.
        self.added = self._called = 0
        self._waiting: deque[tuple[Confirmation, Callback]] = deque()
        # Reentrant, and released wholly by a wait: a signal handler may flush in the middle of `add`.
        # gevent leaves this lock as it is, so it works between real threads. No greenlet waits while it has the lock.
        self._progress = threading.Condition(_thread.RLock())
        self._is_started = False
        self._thread: threading.Thread | None = None
        self._loops: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Due] = weakref.WeakKeyDictionary()
        all_callbacks.add(self)

    def add(self, confirmation: Confirmation, callback: Callback) -> None:
        confirmation.done()  # Raises after a fork, where the lock may be held for ever.
        if loop := _running_loop():
            callback = partial(self._loops.setdefault(loop, _Due()).add, loop, callback)
        with self._progress:
            self._waiting.append((confirmation, callback))
            try:
                if not self._is_started:
                    self._is_started = True
                    _gevent.start_thread(self._run, "s3mq-callbacks")
            finally:
                # Count last, or a signal handler that flushes would wait for a thread whose start it has interrupted.
                self.added += 1

    def _run(self) -> None:
        self._thread = threading.current_thread()
        while True:
            with self._progress:
                self._progress.notify_all()
                if not self._waiting:
                    self._is_started, self._thread = False, None
                    return
            confirmation, callback = self._waiting.popleft()
            if not confirmation.done():
                confirmation.exception()
            try:
                callback()
            except BaseException:  # noqa: BLE001 - later callbacks must still be called
                logger.exception("the callback of a confirmation failed")
            self._called += 1

    def _has_called(self, count: int | None) -> bool:
        """Whether the thread has called or passed on the first `count` callbacks. None means all, even new ones."""
        return self._called >= (self.added if count is None else count)

    def join(self, count: int | None = None, deadline: float | None = None) -> None:
        """Waits until `_has_called`, unless that would deadlock. Then runs the due callbacks of the caller's loop."""
        if not self._has_called(count):
            self._wait(count, deadline, threading.current_thread())
        self._call_due()

    async def join_async(self, count: int | None) -> None:
        if not self._has_called(count):
            await asyncio.to_thread(self._wait, count, None, threading.current_thread())
        self._call_due()

    def _wait(self, count: int | None, deadline: float | None, caller: threading.Thread) -> None:
        try:
            _awaited[caller] = self
            if self._needs(caller) or _gevent.is_in_hub():
                return
            has_called = partial(self._has_called, count)
            if _gevent.has_green_threads():
                is_done = _gevent.sleep_until(has_called, deadline)
            else:
                with self._progress:
                    is_done = self._progress.wait_for(has_called, None if deadline is None else deadline - monotonic())
            if not is_done:
                raise TimeoutError("callbacks are still running")
        finally:
            _awaited.pop(caller, None)

    def _needs(self, caller: threading.Thread) -> bool:
        """Whether the callback thread is `caller`, or waits for `caller` through the callbacks of other producers."""
        awaited, thread = _awaited.copy(), self._thread
        while thread and thread is not caller and thread in awaited:
            thread = awaited.pop(thread)._thread
        return thread is caller

    def _call_due(self) -> None:
        if (loop := _running_loop()) and (due := self._loops.get(loop)):
            due.call(loop)


class _Due:
    """The callbacks that one event loop has yet to call. A `flush` that blocks the loop calls them itself."""

    def __init__(self) -> None:
        self._callbacks: deque[Callback] = deque()
        self._is_calling = False

    def add(self, loop: asyncio.AbstractEventLoop, callback: Callback) -> None:
        self._callbacks.append(callback)
        loop.call_soon_threadsafe(self.call, loop)

    def call(self, loop: asyncio.AbstractEventLoop) -> None:
        if self._is_calling:
            return
        self._is_calling = True
        try:
            for _ in range(len(self._callbacks)):
                try:
                    self._callbacks.popleft()()
                except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - as the loop itself would
                    problem = "the callback of a confirmation failed"
                    loop.call_exception_handler({"message": problem, "exception": error})
        finally:
            self._is_calling = False
            if self._callbacks:
                loop.call_soon(self.call, loop)


def _running_loop() -> asyncio.AbstractEventLoop | None:
    with suppress(RuntimeError):
        return asyncio.get_running_loop()
    return None
