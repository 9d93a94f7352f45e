"""Waiting in a process that gevent has patched, where a native wait would stop all greenlets."""

import sys
import threading
import weakref
from collections.abc import Callable
from importlib import import_module
from time import monotonic
from typing import Any

from . import _native
from ._types import Seconds

_READABLE = 1
# The main thread's hub, once that thread has used s3mq. gevent doesn't tell it to other threads.
_main_hub: Any = None
# The native ids of the real threads that s3mq has started. They never wait in a hub, because a hub that wakes up after
# the interpreter has ended crashes the process.
_own_threads: set[int] = set()


def _gevent() -> Any:
    """The gevent module. s3mq never imports it, since a patched program has already done so."""
    return sys.modules["gevent"]


def _has_patched(module: str) -> bool:
    return "gevent.monkey" in sys.modules and _gevent().monkey.is_module_patched(module)


def has_green_threads() -> bool:
    return _has_patched("threading")


def _is_in_own_thread() -> bool:
    return threading.get_native_id() in _own_threads


def is_cooperative() -> bool:
    """Whether other greenlets may need this thread. After `patch_all(thread=False)`, they are in the main thread."""
    if has_green_threads():
        return not _is_in_own_thread()
    return _has_patched("socket") and threading.current_thread() is threading.main_thread()


def is_in_hub() -> bool:
    """Whether this code runs in gevent's hub. Signal handlers run there, and block all greenlets until they return."""
    return is_cooperative() and _gevent().getcurrent() is _gevent().get_hub()


def _hub() -> Any:
    global _main_hub
    if (hub := _gevent().get_hub()).main_hub:
        _main_hub = hub
    return hub


def _is_in_main_thread() -> bool:
    return bool(_hub().main_hub)


def start_thread(work: Callable[[], None], name: str) -> None:
    """Starts a daemon thread, or its equivalent under gevent.

    Under gevent, a `Thread` is a greenlet of the caller's real thread. In gevent's pool it would stop when the caller's
    task ends. So the work goes to the main thread, where the program's sockets are, or else to a real thread.
    """
    if not has_green_threads():
        threading.Thread(target=work, name=name, daemon=True).start()
    elif _is_in_main_thread():
        _gevent().spawn(work)
    elif _main_hub is not None:
        _main_hub.loop.run_callback_threadsafe(_gevent().spawn, work)
    else:
        _gevent().monkey.get_original("_thread", "start_new_thread")(_run_own_thread, (work,))


def _run_own_thread(work: Callable[[], None]) -> None:
    thread_id = threading.get_native_id()
    _own_threads.add(thread_id)
    try:
        work()
    finally:
        _own_threads.remove(thread_id)


def _sleep(seconds: float, *, keeps_hub_alive: bool) -> None:
    if _is_in_own_thread():
        _gevent().monkey.get_original("time", "sleep")(seconds)
    else:
        _gevent().sleep(seconds, ref=keeps_hub_alive)


def repeat(work: Callable[[], None], seconds: float) -> None:
    """Calls `work` repeatedly in the background, without keeping `gevent.wait()` from returning."""

    def run() -> None:
        while True:
            _sleep(seconds, keeps_hub_alive=False)
            work()

    start_thread(run, "s3mq-timer")


def sleep_until(is_done: Callable[[], bool], deadline: float | None) -> bool:
    """Waits until `is_done()`, or returns False at the deadline.

    It polls, since gevent's locks raise LoopExit if only another thread can free them.
    """
    seconds = 0.0
    while not is_done():
        if deadline is not None and monotonic() >= deadline:
            return False
        _sleep(seconds, keeps_hub_alive=True)
        seconds = min(seconds + 0.001, 0.02)
    return True


class _Waiters:
    """The calls that a hub waits for. All share one file descriptor, which is watched while there are any."""

    def __init__(self, hub: Any) -> None:
        self.wakeups = _native.Wakeups()
        # The calls, each with the event that its greenlet waits for.
        self.calls: dict[int, tuple[_native.Call[object], Any]] = {}
        self.watcher = hub.loop.io(self.wakeups.fileno(), _READABLE)

    def wake(self) -> None:
        # In a forked child, each call is to raise its own ForkError.
        for token in list(self.calls) if _native.is_forked() else self.wakeups.take():
            if token in self.calls:
                self.calls[token][1].set()

    def pause(self) -> None:
        """Makes all calls give up what they hold, such as their turn at a consumer, until their greenlets run again."""
        for call, event in self.calls.values():
            call.pause()
            event.set()


_waiters: weakref.WeakKeyDictionary[Any, _Waiters] = weakref.WeakKeyDictionary()


def wait[T](call: _native.Call[T], timeout: Seconds | None) -> T:
    """Waits for a call in a greenlet.

    The greenlet itself polls the call, so a kill or a timeout can't come between a result and its return.
    """
    seconds, hub, token = _native.seconds(timeout), _hub(), id(call)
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
                raise TimeoutError("the call timed out, but it goes on in the background")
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
            # The watcher refers to its hub, so both would outlive the hub's thread.
            if not hub.main_hub:
                _waiters.pop(hub).watcher.close()
        call.cancel()
