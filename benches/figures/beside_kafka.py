"""MinIO beside Kafka: repeated runs at one rate, and the search for Kafka's capacity."""

import csv
import json
import os
from pathlib import Path

from . import kafka_tools
from .kafka import kafka_version
from .markdown import PERCENTILES, command, goal, origin, percentiles, table, thousands
from .run import SCRIPTS, Json, Run, check, latency, output, read_result, unless_failed, verdict

SIDES = {"delta": "MinIO", "kafka": "Kafka"}
# Low enough that servers and clients don't wait for the processors that they share.
RATE = 10_000
LIMIT_MS = 500
WORKLOAD = f"--message-size 100B --slo 'p99<{LIMIT_MS}ms'"
COMMITS = "--commit-interval 100ms"
BENCH = f"bench --transport delta,kafka {WORKLOAD} {COMMITS} --retention 1d"
# Our goal for the capacity of Kafka, as a share of what its own tools carry.
MIN_SHARE = 0.8


def server(side: str) -> str:
    """Points s3mq at the server of a side, and returns its name and version."""
    if side == "delta":
        return f"MinIO {output(output(SCRIPTS / 'setup/program.sh', 'minio'), '--version').split()[2]}"
    os.environ["S3MQ_KAFKA_BOOTSTRAP"] = os.environ["KAFKA_BOOTSTRAP"]
    return f"Kafka {kafka_version()}"


def warm_up(run: Run) -> str:
    """Lets the JVM compile the broker's code before anything counts. Returns the versions of the servers."""
    servers = " and ".join(map(server, SIDES))
    work = "--rate 1k --duration 1s" if run.is_smoke else "--rate 20k --duration 20s"
    run.s3mq(f"bench --quiet --transport kafka --kafka-config linger.ms=0 {work} --output-dir warm-up")
    return servers


def row(directory: Path, side: str) -> Json:
    result = read_result(directory / side, RATE)
    return {"side": SIDES[side], "rate": RATE, **latency(result), "verdict": verdict(result)}


def headline(run: Run) -> Json:
    servers = warm_up(run)
    arguments = f"{BENCH} --rate {RATE} --duration {run['seconds']}s"
    directories = [run.scratch / str(number) for number in range(run["runs"])]
    for directory in directories:
        print(run.s3mq(f"{arguments} --quiet --output-dir {directory.name}"), flush=True)
    rows = [row(directory, side) for directory in directories for side in SIDES]
    return {"servers": servers, "arguments": arguments, "rows": rows}


def capacity(run: Run) -> Json:
    servers = server("kafka")
    arguments = f"capacity --transport kafka {WORKLOAD}"
    arguments += f" --duration {run['seconds']}s --max-seconds {run['max_seconds']}"
    arguments += " --max-rate 2k" if run.is_smoke else ""
    events = map(json.loads, run.s3mq(f"{arguments} --json").splitlines())
    found = [event for event in events if "is_confirmed" in event]
    check(found, f"no rate met the objective on {servers}")
    with (run.scratch / "capacity-results" / "search.csv").open(newline="") as file:
        search = [{key: value for key, value in one.items() if "usd" not in key} for one in csv.DictReader(file)]
    return {"servers": servers, "arguments": arguments, **found[0], "search": search}


def kafka_capacity(run: Run) -> Json:
    """Kafka's own tools come first, and warm the broker up for the search."""
    tools = unless_failed(kafka_tools.measure, run) or []
    print(*tools, sep="\n", flush=True)
    search = capacity(run)
    is_met = run.is_smoke or all(is_near_tool(search, tool) for tool in tools)
    return search | {"tools": tools, "failed": not tools or not is_met}


def is_near_tool(search: Json, tool: Json) -> bool:
    return bool(search["rate"] >= MIN_SHARE * tool["rate"])


def highest_rate(search: Json) -> str:
    if not search["is_confirmed"]:
        return f"{search['rate']:,.0f} (unconfirmed)"
    return f"{'at least ' if search['at_least'] else ''}{search['rate']:,.0f}"


def render_runs(document: Json) -> list[str]:
    rows = [
        [f"{side}, run {number}", *percentiles(one), one["verdict"]]
        for side in SIDES.values()
        for number, one in enumerate((one for one in document["rows"] if one["side"] == side), 1)
    ]
    caption = origin(document, f", {document['servers']}")
    return [command(document["arguments"]), table(["", *PERCENTILES, "verdict"], rows), caption]


def search_caption(document: Json) -> str:
    missed = f" The next higher rate that it tried, {document['missed']:,.0f}, failed." if document["missed"] else ""
    return f"The search took {len(document['search'])} runs.{missed} " + origin(document, f" and {document['servers']}")


def render_kafka_capacity(document: Json) -> list[str]:
    tools = [
        [
            f"Kafka's own tools with `batch.size={one['batch_size']}`",
            thousands(one["rate"]),
            f"{100 * document['rate'] / one['rate']:.0f} %",
            goal(f"at least {100 * MIN_SHARE:.0f} %", is_near_tool(document, one)),
        ]
        for one in document["tools"]
    ]
    columns = ["client on Kafka", "messages/s", "share of this rate that s3mq reached", "goal"]
    sent = f"Kafka's tools sent {document['messages']:,} messages for each row. " if tools else ""
    return [
        command(document["arguments"]),
        table(columns, [["`s3mq capacity`", highest_rate(document), "", ""], *tools]),
        sent + search_caption(document),
    ]
