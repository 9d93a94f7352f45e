"""Calls the functions of a printed Python program with a workload. driver.rs does the same for Rust."""

import os
import runpy
import sys
import threading
import time
from typing import Any


def setting(name: str) -> int:
    return int(os.environ[f"DRIVER_{name}"])


def sleep_until(offset_seconds: float) -> None:
    time.sleep(max(0, setting("START_US") / 1e6 + offset_seconds - time.time()))


def handle(message: Any) -> None:
    lines.append(f"handled {int(message.data)} {time.time_ns() // 1_000}")
    if setting("WORK_US"):
        time.sleep(setting("WORK_US") / 1e6)


def count_requests() -> None:
    """Counts the requests after the warm-up, and before anything closes."""
    begin, end = setting("WARMUP_SECONDS"), setting("SECONDS") - 1
    sleep_until(begin)
    before = sum(program["queue"].requests().values())
    sleep_until(end)
    sent = sum(program["queue"].requests().values()) - before
    lines.append(f"requests {sent / (end - begin)}")


def produce(count: int) -> None:
    with program["open_producer"]() as producer:
        for number in range(setting("NUMBER") - 1, count, setting("PRODUCERS")):
            offset_seconds = number / setting("RATE")
            sleep_until(offset_seconds)
            due_us = setting("START_US") + int(offset_seconds * 1e6)
            producer.send(str(due_us).ljust(setting("MESSAGE_BYTES")), key=str(number % setting("KEYS")))


lines: list[str] = []
# The functions look for `handle` in their own globals, of which `run_path` returns only a copy.
program = runpy.run_path(sys.argv[1])["receive"].__globals__
program["handle"] = handle
counting = threading.Thread(target=count_requests)
counting.start()
messages = setting("RATE") * setting("SECONDS")
if setting("NUMBER") > 0:
    produce(messages)
elif setting("WORK_US"):
    program["receive"]("a", messages)
else:
    program["receive"](messages)
counting.join()
print("\n".join(lines))
