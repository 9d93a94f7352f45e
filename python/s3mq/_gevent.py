"""Waiting in a process that gevent has patched, where a native wait would stop all greenlets."""

import sys
import threading
import weakref
from collections.abc import Callable
from importlib import import_module
from time import monotonic
from typing import Any, TypeVar

from . import _native
from ._types import Seconds

T = TypeVar("T")
_READABLE = 1


def _gevent() -> Any:
    """It is never imported here: the program has, if it is patched."""
    return sys.modules["gevent"]


def _has_patched(module: str) -> bool:
    return "gevent.monkey" in sys.modules and _gevent().monkey.is_module_patched(module)


def has_green_threads() -> bool:
    return _has_patched("threading")


def is_cooperative() -> bool:
    """Whether other greenlets may need this thread. After `patch_all(thread=False)`, they are in the main one."""
    return has_green_threads() or (_has_patched("socket") and threading.current_thread() is threading.main_thread())


def is_in_hub() -> bool:
    """Signal handlers run there while all greenlets wait, and none can go on until they return."""
    return is_cooperative() and _gevent().getcurrent() is _gevent().get_hub()


def repeat(work: Callable[[], None], seconds: float) -> None:
    """Does it again and again in a greenlet, which doesn't keep `gevent.wait()` from returning."""

    def run() -> None:
        while True:
            _gevent().sleep(seconds, ref=False)
            work()

    _gevent().spawn(run)


class _Waiters:
    """The calls that a hub waits for. All share one file descriptor, which is watched while there are any."""

    def __init__(self, hub: Any) -> None:
        self.wakeups = _native.Wakeups()
        # Each with the event that its greenlet waits for.
        self.calls: dict[int, tuple[_native.Call[object], Any]] = {}
        self.watcher = hub.loop.io(self.wakeups.fileno(), _READABLE)

    def wake(self) -> None:
        # In a forked child, each call is to raise its own ForkError.
        for token in list(self.calls) if _native.is_forked() else self.wakeups.take():
            if token in self.calls:
                self.calls[token][1].set()

    def pause(self) -> None:
        """Has all calls give up what they hold, such as their turn at a consumer, until their greenlets run again."""
        for call, event in self.calls.values():
            call.pause()
            event.set()


_waiters: weakref.WeakKeyDictionary[Any, _Waiters] = weakref.WeakKeyDictionary()


def wait(call: _native.Call[T], timeout: Seconds | None) -> T:
    """The greenlet itself polls the call, so a kill or a timeout can't come between a result and its return."""
    seconds, hub, token = _native.seconds(timeout), _gevent().get_hub(), id(call)
    deadline = None if seconds is None else monotonic() + seconds
    if (waiters := _waiters.get(hub)) is None:
        waiters = _waiters[hub] = _Waiters(hub)
    if is_in_hub():
        waiters.pause()
        return call.wait(timeout)
    try:
        while (result := call.poll(waiters.wakeups, token)) is None:
            left = None if deadline is None else deadline - monotonic()
            if left is not None and left <= 0:
                raise TimeoutError("it goes on in the background")
            event = import_module("gevent.event").Event()
            waiters.calls[token] = call, event
            if not waiters.watcher.active:
                waiters.watcher.start(waiters.wake)
            event.wait(left)
        return result[0]
    finally:
        waiters.calls.pop(token, None)
        if not waiters.calls:
            waiters.watcher.stop()
        call.cancel()
