"""Where S3 is cheaper than Kafka. The bills are those of `s3mq plan`, and a bench checks each promised latency."""

import json
import shutil

from .markdown import command, release, table
from .run import ROOT, Json, Run

MESSAGE_BYTES = 1000
# At 200 MB/s, two processors are the limit of the bench, and not the model.
RATES = (100, 1_000, 10_000, 50_000)
CHART = "benches/results/cost.svg"
# The latencies that one can afford, each with the commit intervals that are tried for it, the cheapest first.
INTERVALS_MS = {600: (100,), 1_000: (500, 250), 5_000: (4_500, 4_000)}
TOPIC = (
    f"--message-size {MESSAGE_BYTES}B --subscription billing --subscription audit "
    "--lease-seconds 45 --ack-interval-ms 5000 --retention 1d"
)
PRODUCERS = "--producers 3"
# Each cluster with its field in a plan.
KAFKAS = {"tuned": "kafka_tuned", "default": "kafka"}
# The cell of the table whose assumptions are then changed one at a time. S3 Express is given the same latency.
USUAL_RATE, USUAL_MS = 10_000, 1_000
CHANGES = {
    "30 producers instead of three": "--producers 30",
    "six consumers in each group": f"{PRODUCERS} --consumers 6 --subscription-type key_shared --keys 1000",
    "10 MB/s before a compression of 4 to 1": f"{PRODUCERS} --compression-ratio 4 --data-compression zstd",
}
# docs/cost.md has the source.
NAT_USD_PER_GIB = 0.045
MONTH_SECONDS = 730 * 3600


def plan(run: Run, flags: str, interval_ms: int) -> Json:
    return json.loads(run.s3mq(f"plan {TOPIC} {flags} --commit-interval {interval_ms}ms --json"))


def highest_bill(planned: Json) -> float:
    return float(max(bill["usd_per_month"] for bill in planned["bill"]))


def kafka_bills(run: Run, flags: str, rate: int) -> dict[str, float]:
    planned = plan(run, f"{flags} --rate {rate}", USUAL_MS)
    return {name: planned[field]["usd_per_month"] for name, field in KAFKAS.items()}


def cell(run: Run, flags: str, rate: int, latency_ms: int, model: str = "s3-standard") -> Json:
    """The bill at the first commit interval with which a bench meets the latency. It is `None` if none does."""
    flags = f"{flags} --store-model {model}"
    tried = []
    for interval_ms in INTERVALS_MS[latency_ms]:
        result = run.bench(rate, f"{TOPIC} {flags} --commit-interval {interval_ms}ms")
        p99_ms = result["consumer"]["latency"]["p99_us"] / 1e3
        outcome = result["verdict"]["outcome"]
        tried.append({"interval_ms": interval_ms, "p99_ms": p99_ms, "outcome": outcome})
        if outcome == "sustained" and p99_ms < latency_ms:
            planned = plan(run, f"{flags} --rate {rate}", interval_ms)
            load = planned["per_second"][-1]
            gib = (load["bytes_sent"] + load["bytes_received"]) * MONTH_SECONDS / 2**30
            return {"latency_ms": latency_ms, "tried": tried, "usd": highest_bill(planned), "gib_a_month": gib}
    return {"latency_ms": latency_ms, "tried": tried, "usd": None}


def row(run: Run, rate: int) -> Json:
    return {
        "bytes_per_second": rate * MESSAGE_BYTES,
        "s3": [cell(run, PRODUCERS, rate, latency_ms) for latency_ms in INTERVALS_MS],
        "express": cell(run, PRODUCERS, rate, USUAL_MS, "s3-express"),
        "kafka": kafka_bills(run, PRODUCERS, rate),
    }


def usual_cell(row: Json) -> Json:
    return next(one for one in row["s3"] if one["latency_ms"] == USUAL_MS)


def changed(run: Run, name: str, flags: str) -> Json:
    """The usual cell with other flags."""
    return {"name": name, "s3": cell(run, flags, USUAL_RATE, USUAL_MS), "kafka": kafka_bills(run, flags, USUAL_RATE)}


def behind_nat(row: Json) -> Json:
    """The usual cell with a price for the bytes to and from S3."""
    s3 = dict(usual_cell(row))
    if s3["usd"] is not None:
        s3["usd"] += s3["gib_a_month"] * NAT_USD_PER_GIB
    return {"name": "a NAT gateway instead of the endpoint", "s3": s3, "kafka": row["kafka"]}


def measure(run: Run) -> Json:
    rows = {rate: row(run, rate) for rate in RATES}
    changes = [changed(run, name, flags) for name, flags in CHANGES.items()]
    interval_ms = usual_cell(rows[USUAL_RATE])["tried"][-1]["interval_ms"]
    arguments = f"plan {TOPIC} {PRODUCERS} --rate {USUAL_RATE} --commit-interval {interval_ms}ms"
    run.s3mq(f"{arguments} --chart cost.svg")
    if not run.is_dry:
        shutil.copy(run.scratch / "cost.svg", ROOT / CHART)
    return {
        "arguments": arguments,
        "rows": list(rows.values()),
        "changes": [*changes, behind_nat(rows[USUAL_RATE])],
    }


def dollars(usd: float) -> str:
    """Rounds to two digits, since these are estimates."""
    return f"{float(f'{usd:.2g}'):,.0f}"


def s3_cell(s3: Json, kafka: dict[str, float]) -> str:
    """A bill, with its commit interval if that isn't the first that was tried."""
    if s3["usd"] is None:
        return "-"
    text = dollars(s3["usd"])
    if s3["usd"] < min(kafka.values()):
        text = f"**{text}**"
    if len(s3["tried"]) > 1:
        text += f" at {s3['tried'][-1]['interval_ms'] / 1e3:g} s"
    return text


def cells(name: str, s3: list[Json], kafka: dict[str, float]) -> list[str]:
    return [name, *(s3_cell(one, kafka) for one in s3), *map(dollars, kafka.values())]


def rate_cells(row: Json) -> list[str]:
    return cells(f"{row['bytes_per_second'] / 1e6:g} MB/s", [*row["s3"], row["express"]], row["kafka"])


def render(document: Json) -> list[str]:
    first, usual = document["rows"][0], f"within {USUAL_MS / 1e3:g} s"
    s3 = [f"S3, within {one['latency_ms'] / 1e3:g} s" for one in first["s3"]]
    kafka = [f"Kafka, {name}" for name in first["kafka"]]
    changes = [cells(one["name"], [one["s3"]], one["kafka"]) for one in document["changes"]]
    return [
        table(["$ a month", *s3, f"S3 Express, {usual}", *kafka], map(rate_cells, document["rows"])),
        f"One different assumption can change the winner. At {USUAL_RATE * MESSAGE_BYTES / 1e6:g} MB/s:",
        table(["$ a month", f"S3, {usual}", *kafka], changes),
        *render_command(document),
    ]


def render_command(document: Json) -> list[str]:
    cell = f"{USUAL_RATE * MESSAGE_BYTES / 1e6:g} MB/s with a latency of up to {USUAL_MS / 1e3:g} s"
    caption = (
        f"The latencies were measured with {release(document)}, in benches of {document['seconds']} s. "
        f"This command gives the bill for {cell}:"
    )
    return [caption, command(document["arguments"])]


def render_headline(_document: Json) -> list[str]:
    return [
        f"![The monthly cost of S3 and of two Kafka clusters against the throughput]({CHART})",
        "This topic has three producers and two subscriptions. See [the method](docs/measurements.md#where-s3-is-cheaper).",
    ]
