"""MinIO beside Kafka: a sweep, and the search for each one's capacity."""

import json
import os
import shutil

from .kafka import kafka_version
from .markdown import command, ms, origin, percentiles, table
from .run import ROOT, SCRIPTS, Json, Run, latency, output, read_result

REFERENCE = ROOT / "benchmark-results" / "reference"
SIDES = {"delta": "MinIO", "kafka": "Kafka"}
WORKLOAD = "--transport delta,kafka --message-size 100B --commit-interval 100ms --slo 'p99<500ms'"


def warm_up(run: Run) -> Json:
    """Lets the JVM compile the broker's code before anything counts. Returns the versions of the servers."""
    os.environ["S3MQ_KAFKA_BOOTSTRAP"] = os.environ["KAFKA_BOOTSTRAP"]
    work = "--rate 1k --duration 1s" if run.is_smoke else "--rate 20k --duration 20s"
    run.s3mq(f"bench --transport kafka --kafka-config linger.ms=0 {work} --output-dir warm-up")
    minio = output(output(SCRIPTS / "program.sh", "minio"), "--version").split()[2]
    return {"servers": f"MinIO {minio} and Kafka {kafka_version()}"}


def row(run: Run, directory: str, side: str, rate: float) -> Json:
    result = read_result(run.scratch / directory / side, rate)
    verdict = f"{result['verdict']['outcome']}{' (harness-bound)' if result['verdict']['harness_bound'] else ''}"
    return {"side": SIDES[side], "rate": rate, **latency(result), "verdict": verdict}


def headline(run: Run) -> Json:
    servers = warm_up(run)
    first, last, step = (2_000, 4_000, 2_000) if run.is_smoke else (10_000, 250_000, 120_000)
    arguments = f"bench {WORKLOAD} --range-start {first} --range-end {last} --range-step {step}"
    arguments += f" --duration {run['seconds']}s --retention 1d --broker-cost-per-month 400"
    print(run.s3mq(arguments))
    if not run.is_dry:
        shutil.rmtree(REFERENCE, ignore_errors=True)
        shutil.copytree(run.scratch / "benchmark-results", REFERENCE, ignore=shutil.ignore_patterns(".*", "*.html"))
    rows = [row(run, "benchmark-results", side, rate) for rate in (first, last) for side in SIDES]
    return {**servers, "arguments": arguments, "rows": rows}


def render_headline(document: Json) -> list[str]:
    rows = [[one["side"], f"{one['rate']:,}", *percentiles(one), one["verdict"]] for one in document["rows"]]
    return [origin(document), table(["", "messages/s", "p50 ms", "p99 ms", "verdict"], rows)]


def render_command(document: Json) -> list[str]:
    return [f"With {document['servers']}:", command(document["arguments"])]


def capacity(run: Run) -> Json:
    servers = warm_up(run)
    arguments = f"capacity {WORKLOAD} --duration {run['seconds']}s{' --max-rate 1k' if run.is_smoke else ''}"
    lines = [json.loads(line) for line in run.s3mq(f"{arguments} --json").splitlines()]
    rows = [
        row(run, "capacity-results", found["transport"], found["rate"])
        | {"missed": found["missed"] and row(run, "capacity-results", found["transport"], found["missed"])}
        for found in lines
        if found.get("is_confirmed")
    ]
    return {**servers, "arguments": arguments, "rows": rows}


def render_capacity(document: Json) -> list[str]:
    found, rows = {one["side"]: one for one in document["rows"]}, []
    for side in SIDES.values():
        if not (one := found.get(side)):
            rows.append([side, "no rate was confirmed", "", "", ""])
            continue
        missed = one["missed"]
        above = f"{missed['rate']:,.0f}: {missed['verdict']}, p99 {ms(missed['p99_us'])} ms" if missed else "none"
        # Where the search or our client ended first, the other side's limit is unknown.
        at_least = "" if missed and "harness-bound" not in missed["verdict"] else "at least "
        rows.append([side, f"{at_least}{one['rate']:,.0f}", *percentiles(one), above])
    columns = ["", "capacity with p99 < 500 ms, messages/s", "p50 ms", "p99 ms", "lowest rate that failed"]
    return [*render_command(document), origin(document), table(columns, rows)]
