"""The MB/s of one process on a heavy topic, beside plain PUTs and GETs of the same store."""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from statistics import median

from .markdown import origin, runs_of, table
from .run import MINIO, RSS_UNIT_BYTES, Json, Run, check, plain_store, within

FILE_BYTES, AT_ONCE = 8 << 20, 32
# Each command, and the plain requests that it is compared with.
COMMANDS = {"send": "write", "receive": "read", "receive --subscription billing": "read", "bench": "both"}
STORES = {"modelled": "modelled S3 Standard", "minio": "MinIO"}


def plain_requests(megabytes: int) -> Json:
    """The MB/s of writing, of reading, and of both at once."""
    store, body = plain_store("plain"), os.urandom(FILE_BYTES)
    keys = [str(number) for number in range(megabytes * 10**6 // FILE_BYTES)]

    async def write(key: str) -> None:
        await store.put_async(key, body, use_multipart=False)

    async def read(key: str) -> None:
        await (await store.get_async(key)).bytes_async()

    async def speed(*steps: Callable[[str], Awaitable[None]]) -> float:
        left, began = iter(keys), time.monotonic()

        async def worker() -> None:
            for key in left:
                for step in steps:
                    await step(key)

        await asyncio.gather(*(worker() for _ in range(AT_ONCE * len(steps))))
        return len(keys) * FILE_BYTES / 1e6 / (time.monotonic() - began)

    speeds = {"write": asyncio.run(speed(write)), "read": asyncio.run(speed(read))}
    store.delete(keys)
    speeds["both"] = asyncio.run(speed(write, read))
    store.delete(keys)
    return speeds


def piped(run: Run, command: str) -> Json:
    """Times a whole process. Its output is discarded, since a disk or a reader would set the pace."""
    with (run.scratch / "lines").open("rb") as lines:
        began = time.monotonic()
        child = subprocess.Popen(run.command(f"{command} --lake-path heavy"), stdin=lines, stdout=subprocess.DEVNULL)
        _, status, usage = os.wait4(child.pid, 0)
    check(status == 0, f"{command} failed")
    return {
        "speed": run["megabytes"] / (time.monotonic() - began),
        "peak_mb": usage.ru_maxrss * RSS_UNIT_BYTES / 1e6,
        "cpu_seconds_per_gb": (usage.ru_utime + usage.ru_stime) / run["megabytes"] * 1e3,
    }


def bench(run: Run, offered: float) -> Json:
    """Offers as many MB/s as the plain requests carried, and counts until the consumer has all messages."""
    flags = f"--message-size {run['message_bytes']} --commit-interval 500ms"
    result = run.bench(round(offered * 1e6 / run["message_bytes"]), flags, round(run["megabytes"] / offered, 2))
    resources = [result[role]["resources"] for role in ("producer", "consumer")]
    seconds = max(result["producer"]["sending_seconds"], result["consumer"]["receiving_seconds"])
    return {
        "speed": result["consumer"]["received"] * run["message_bytes"] / 1e6 / seconds,
        "peak_mb": max(one["peak_rss_bytes"] for one in resources) / 1e6,
        "cpu_seconds_per_gb": sum(one["cpu_seconds"] for one in resources) / run["megabytes"] * 1e3,
    }


def one_round(run: Run) -> Json:
    # The plain requests get a process of their own, because this process's peak memory counts as its children's too.
    plain = within([], plain_requests, run["megabytes"])
    ours = {}
    for mark, turn in run.turns():
        # The input must come from memory, and not from the disk.
        subprocess.run(["cat", run.scratch / "lines"], stdout=subprocess.DEVNULL, check=True)
        figures = {command: piped(turn, command) for command in COMMANDS if command != "bench"}
        run.s3mq("clean --lake-path heavy --yes")
        figures["bench"] = bench(turn, plain["both"])
        for command, requests in COMMANDS.items():
            ours[command + mark] = figures[command] | {"plain": plain[requests]}
    print(ours, file=sys.stderr)
    return ours


def write_lines(run: Run) -> None:
    size = run["message_bytes"]
    with (run.scratch / "lines").open("wb") as lines:
        lines.writelines(b"%0*d\n" % (size, number) for number in range(run["megabytes"] * 10**6 // size))
        os.fsync(lines)


def on_store(run: Run) -> Json:
    write_lines(run)
    rounds = [one_round(run) for _ in range(run["runs"])]
    return {
        command: {
            name: (max if name == "peak_mb" else median)([one[command][name] for one in rounds]) for name in first
        }
        for command, first in rounds[0].items()
    }


def measure(run: Run) -> Json:
    with run.serve("--store-model s3-standard"):
        # The server is slow while it touches its memory for the first time.
        within([], plain_requests, run["megabytes"])
        modelled = on_store(run)
    smaller = replace(run, settings=run.settings | {"megabytes": run["minio_megabytes"]})
    return {"modelled": modelled, "minio": within([MINIO], on_store, smaller)}


def render(document: Json) -> list[str]:
    def row(store: str, command: str) -> list[str]:
        speed, plain, peak_mb = (document[store][command][name] for name in ("speed", "plain", "peak_mb"))
        cpu = f"{document[store][command]['cpu_seconds_per_gb']:.2f} s"
        return [STORES[store], f"`{command}`", f"{speed:,.0f}", f"{plain:,.0f}", cpu, f"{peak_mb:.0f} MB"]

    columns = ["store", "command", "s3mq, MB/s", "plain requests, MB/s", "processor time per GB", "peak memory"]
    size = document["message_bytes"]
    sizes = f"{document['megabytes']:,} MB on modelled S3 and {document['minio_megabytes']:,} MB on MinIO"
    return [
        table(columns, (row(store, command) for store in STORES for command in document[store])),
        origin(document, f". Each speed is {runs_of(document['runs'])} with {sizes}, in messages of {size:,} bytes"),
    ]
