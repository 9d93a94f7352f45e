"""Waits at the interpreter's exit until the producers and consumers are closed."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from time import monotonic

from . import _native
from ._callbacks import all_callbacks
from ._waiting import wait

# A shorter wait isn't worth a line on standard error.
QUIET_SECONDS = 0.5

# The second Ctrl-C, if it came while a `with` block was closing after the first.
_second_interrupt: KeyboardInterrupt | None = None


def uncaught_exception() -> BaseException | None:
    """The exception with which the interpreter exits. An interactive interpreter outlives its exceptions."""
    return None if hasattr(sys, "ps1") else getattr(sys, "last_value", None)


@contextmanager
def giving_up_on_interrupt() -> Iterator[None]:
    """If a Ctrl-C in this block ends the program, its exit waits for nothing."""
    global _second_interrupt
    try:
        yield
    except KeyboardInterrupt as interrupt:
        _second_interrupt = interrupt
        raise


def await_closed() -> None:
    """Waits as `close` does, until Ctrl-C."""
    if _second_interrupt and _second_interrupt is uncaught_exception():
        return
    with suppress(KeyboardInterrupt):
        _await_store()
        _await_callbacks()


def report_loss() -> bool:
    """Says how many messages are lost without the program's knowledge. Returns whether there are any."""
    lost = _native.unconfirmed_messages()
    if lost:
        _say(f"{_messages(lost)} not committed, and lost")
    return lost > 0


def _await_store() -> None:
    try:
        wait(_native.closed_all(), QUIET_SECONDS)
    except TimeoutError:
        if uncommitted := _native.unconfirmed_messages():
            _say(f"waiting for the store, since {_messages(uncommitted)} not committed yet; Ctrl-C gives up")
        else:
            _say("waiting for the store, to save acknowledgements or finish maintenance; Ctrl-C gives up")
        wait(_native.closed_all())


def _await_callbacks() -> None:
    for callbacks in list(all_callbacks):
        try:
            callbacks.join(deadline=monotonic() + QUIET_SECONDS)
        except TimeoutError:
            _say("waiting for a producer's callbacks; Ctrl-C gives up")
            callbacks.join()


def _messages(count: int) -> str:
    return "1 message is" if count == 1 else f"{count:,} messages are"


def _say(line: str) -> None:
    # Filters of warnings and the settings of `logging` must not hide why the program hangs or fails.
    print(f"s3mq: {line}", file=sys.stderr, flush=True)
