"""What a day-old queue costs on MinIO, beside a young one."""

import os
import time
from statistics import median

from .aged import YOUNG_VERSIONS, Log, execute
from .markdown import NO_FIGURE, ms_above, origin, runs_of, table
from .run import Json, Run, check

HOURS_A_DAY = 24
DAY_MS = 86_400_000
# The least time between writing the log's first hour and writing the rest. A round's cutoff has to fall between them.
PAUSE_SECONDS = 20
# A p99 takes 250 commit intervals after the warm-up.
MIN_P99_SECONDS = 25
# After this long without a commit, opening a long log takes a listing.
IDLE_SECONDS = 7
JOBS = {
    "send": "opening the queue and sending one message",
    "restart": "restarting a subscription",
    "round": "a round before anything has expired",
    "idle": f"sending one message after {IDLE_SECONDS} s without a commit",
    "expiry": "a round that expires an hour and cleans its log",
}


def jobs(run: Run, name: str, runs: int) -> Json:
    """The median seconds of the jobs that delete nothing. Each restart and each round finds two new messages."""
    commands = {
        "send": "send",
        "restart": "receive --subscription billing --start latest",
        "round": "maintain --retention 7d",
    }
    run.s3mq(f"{commands['restart']} --lake-path {name}")
    seconds: dict[str, list[float]] = {job: [] for job in commands}
    for _ in range(runs):
        # A slow round leaves the queue idle, and the next send would then take a listing.
        execute(run, f"send --lake-path {name}")
        for job, command in commands.items():
            seconds[job].append(execute(run, f"{command} --lake-path {name}"))
    # A subscription that stays behind would keep a later round from cleaning the log.
    run.s3mq(f"subscription delete --subscription billing --lake-path {name}")
    return {job: median(times) for job, times in seconds.items()}


def idle(run: Run, name: str) -> Json:
    """The seconds of sending one message to a queue that nobody uses."""
    time.sleep(IDLE_SECONDS)
    return {"idle": execute(run, f"send --lake-path {name}")}


def stream(run: Run, name: str) -> Json:
    """The latency of a running stream."""
    flags = f"--quiet --lake-path {name} --commit-interval 100ms"
    warmup_seconds = run["seconds"] / 10
    with run.start(f"consumer {flags} --start latest --warmup-seconds {warmup_seconds}") as consumer:
        consumer.await_text('"ready"')
        run.s3mq(f"producer {flags} --rate 10000 --duration {run['seconds']}")
        latency = consumer.event("consumed")["latency"]
    has_p99 = run["seconds"] - warmup_seconds >= MIN_P99_SECONDS
    return {"p50_us": latency["p50_us"], "p99_us": latency["p99_us"] if has_p99 else None}


def expiry(run: Run, cutoff: float, versions: int) -> float:
    """The seconds of a round that expires the first versions, which were written before the Unix time `cutoff`."""
    with run.start(f"maintain --lake-path old --retention {time.time() - cutoff:.0f}s") as process:
        seconds, _ = process.finish()
        done = process.event("maintained")
    is_exact = done["expired_files"] == versions and versions <= done["deleted_log_files"] < 2 * versions
    check(is_exact, f"the round didn't remove just the first {versions} versions: {done}")
    return seconds


def measure(run: Run) -> Json:
    day = run["versions"]
    hour = day // HOURS_A_DAY
    check(hour > YOUNG_VERSIONS, f"--versions must be at least {HOURS_A_DAY * (YOUNG_VERSIONS + 1)}")
    for name in ("young", "old"):
        run.s3mq(f"preload --quiet --lake-path {name} --versions {YOUNG_VERSIONS}")

    log = Log("old")
    first_hour_ms = [int(time.time() * 1e3) - DAY_MS] * hour
    log.extend_to(hour)
    log.write_checkpoint(hour, first_hour_ms)
    # The store's times have whole seconds.
    cutoff = time.time() + 3
    os.sync()
    young = stream(run, "young") | jobs(run, "young", run["runs"]) | idle(run, "young")
    time.sleep(max(0, cutoff + PAUSE_SECONDS - time.time()))

    log.extend_to(day)
    log.write_checkpoint(day, first_hour_ms + [int(time.time() * 1e3)] * (day - hour))
    os.sync()
    old = stream(run, "old") | jobs(run, "old", run["runs"]) | idle(run, "old")

    # One run is all that there can be, since its round writes a checkpoint.
    log.extend_to(log.latest() + hour // 2)
    checkpoints = len(list(log.directory.glob("*.checkpoint.parquet")))
    later = jobs(run, "old", 1)
    new_checkpoints = len(list(log.directory.glob("*.checkpoint.parquet"))) - checkpoints
    check(new_checkpoints == 1, "`send` has written a checkpoint that was due; choose another number of --versions")

    execute(run, "send --lake-path old")
    old["expiry"] = expiry(run, cutoff, hour)
    return {"young": young, "old": old, "later": later}


def render(document: Json) -> list[str]:
    queues = [document[name] for name in ("young", "old", "later")]
    rows = []
    for job, label in JOBS.items():
        rows.append([label, *(f"{queue[job]:.2f} s" if job in queue else NO_FIGURE for queue in queues)])
    for percentile in ("p50", "p99"):
        label = f"{percentile} latency of a running stream, above that of the young queue"
        young_us, *aged_us = (queue.get(f"{percentile}_us") for queue in queues)
        rows.append([label, NO_FIGURE, *(ms_above(us, young_us) for us in aged_us)])

    recent = document["versions"] // HOURS_A_DAY // 2
    columns = ["", "young", "old, just after a checkpoint", f"old, {recent:,} commits after a checkpoint"]
    method = (
        f". The young queue began with {YOUNG_VERSIONS} versions, and the old queue with {document['versions']:,}. "
        f"In the first two columns, each of the first three rows is {runs_of(document['runs'])}. "
        "The other figures are from one run"
    )
    return [table(columns, rows), origin(document, method)]
