"""Where S3 is cheaper than Kafka, by `s3mq plan`. Nothing is timed, so this needs no idle machine."""

import json

from .markdown import command, release, table
from .run import Json, Run

MESSAGE_BYTES = 1000
RATES = (100, 1_000, 10_000, 50_000, 200_000)
HEADLINE_RATES = (100, 50_000)
# The latencies that one can afford. As in `plan`, the store gets STORE_MS of them, and the commit interval the rest.
LATENCIES_MS, STORE_MS = (600, 1_000, 5_000), 500
TOPIC = (
    f"--message-size {MESSAGE_BYTES}B --subscription billing --subscription audit "
    "--lease-seconds 45 --ack-interval-ms 5000 --retention 1d"
)
PRODUCERS = "--producers 3"
# The defaults, and what makes the estimate lowest.
KAFKAS = {"on EC2": 'rules = "ec2"', "on MSK, fetching from followers": 'rules = "msk"\nfetch_from_followers = true'}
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


def plan(run: Run, flags: str, latency_ms: int = USUAL_MS) -> Json:
    return json.loads(run.s3mq(f"plan {TOPIC} {flags} --commit-interval {latency_ms - STORE_MS}ms --json"))


def highest_bill(planned: Json) -> float:
    return float(max(bill["usd_per_month"] for bill in planned["bill"]))


def kafka_bills(run: Run, flags: str) -> dict[str, float]:
    def bill(assumptions: str) -> float:
        (run.scratch / "prices.toml").write_text(f"[kafka]\n{assumptions}\n")
        estimate = plan(run, f"{flags} --prices prices.toml")["kafka"]
        return float(estimate["traffic_usd_per_month"] + estimate["disks_usd_per_month"])

    return {name: bill(assumptions) for name, assumptions in KAFKAS.items()}


def row(run: Run, rate: int) -> Json:
    flags = f"{PRODUCERS} --rate {rate}"
    return {
        "bytes_per_second": rate * MESSAGE_BYTES,
        "s3_by_latency_ms": {ms: highest_bill(plan(run, flags, ms)) for ms in LATENCIES_MS},
        "express": highest_bill(plan(run, f"{flags} --prices s3-express")),
        "kafka": kafka_bills(run, flags),
    }


def changed(run: Run, name: str, change: str, usd_per_gib: float = 0.0) -> Json:
    """The usual cell with other flags, and with a price for the bytes to and from S3."""
    flags = f"{change} --rate {USUAL_RATE}"
    planned = plan(run, flags)
    load = planned["per_second"][-1]
    gib = (load["bytes_sent"] + load["bytes_received"]) * MONTH_SECONDS / 2**30
    return {"name": name, "s3": highest_bill(planned) + gib * usd_per_gib, "kafka": kafka_bills(run, flags)}


def measure(run: Run) -> Json:
    return {
        "arguments": f"plan {TOPIC} {PRODUCERS} --rate {USUAL_RATE} --commit-interval {USUAL_MS - STORE_MS}ms",
        "rows": [row(run, rate) for rate in RATES],
        "changes": [
            *(changed(run, name, change) for name, change in CHANGES.items()),
            changed(run, "a NAT gateway instead of the endpoint", PRODUCERS, NAT_USD_PER_GIB),
        ],
    }


def dollars(usd: float) -> str:
    """Rounds to two digits, since these are estimates."""
    return f"{float(f'{usd:.2g}'):,.0f}"


def cells(name: str, s3: list[float], kafka: dict[str, float]) -> list[str]:
    marked = [f"**{dollars(usd)}**" if usd < min(kafka.values()) else dollars(usd) for usd in s3]
    return [name, *marked, *map(dollars, kafka.values())]


def rate_cells(row: Json) -> list[str]:
    s3 = [*row["s3_by_latency_ms"].values(), row["express"]]
    return cells(f"{row['bytes_per_second'] / 1e6:g} MB/s", s3, row["kafka"])


def render(document: Json) -> list[str]:
    first, usual = document["rows"][0], f"within {USUAL_MS / 1e3:g} s"
    s3 = [f"S3, within {int(latency_ms) / 1e3:g} s" for latency_ms in first["s3_by_latency_ms"]]
    kafka = [f"Kafka {name}" for name in first["kafka"]]
    changes = [cells(one["name"], [one["s3"]], one["kafka"]) for one in document["changes"]]
    return [
        table(["$ a month", *s3, f"S3 Express, {usual}", *kafka], map(rate_cells, document["rows"])),
        f"One different assumption can change the winner. At {USUAL_RATE * MESSAGE_BYTES / 1e6:g} MB/s:",
        table(["$ a month", f"S3, {usual}", *kafka], changes),
        *render_command(document),
    ]


def render_command(document: Json) -> list[str]:
    cell = f"{USUAL_RATE * MESSAGE_BYTES / 1e6:g} MB/s with a latency of up to {USUAL_MS / 1e3:g} s"
    caption = f"The bills were calculated with {release(document)}. This command gives the bill for {cell}:"
    return [caption, command(document["arguments"])]


def render_headline(document: Json) -> list[str]:
    rows = [
        [
            f"{row['bytes_per_second'] / 1e6:g} MB/s",
            f"${dollars(row['s3_by_latency_ms'][str(USUAL_MS)])}",
            " to ".join(f"${dollars(usd)}" for usd in sorted(row["kafka"].values())),
        ]
        for row in document["rows"]
        if row["bytes_per_second"] / MESSAGE_BYTES in HEADLINE_RATES
    ]
    return [
        table(["after compression", "S3 through a VPC endpoint, a month", "Kafka's disks and traffic, a month"], rows)
    ]
