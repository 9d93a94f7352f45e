"""Holds the compressed bytes that a plan prices on Kafka against those of a bench on a real broker."""

import csv
import json
import random

from .kafka import bench
from .markdown import table
from .run import Json, Run

# By what share a plan may differ from a bench.
TOLERANCE = 0.2
# Each case has its rate, its payload file, its codec and its further options. The first warms the broker up.
CASES = [
    (10_000, "orders", "zstd", ""),
    (50, "orders", "zstd", ""),
    (500, "orders", "zstd", ""),
    (2_000, "orders", "zstd", ""),
    (2_000, "orders", "lz4", ""),
    (2_000, "short-orders", "zstd", ""),
    (500, "orders", "zstd", "--arrival poisson"),
    (2_000, "orders", "zstd", "--arrival burst"),
    (3_000, "orders", "zstd", "--producers 3"),
    (500, "orders", "zstd", "--keys 10000"),
    (10_000, "orders", "zstd", "--keys 10000"),
    (3_000, "orders", "zstd", "--keys 10000 --kafka-partitions 12"),
]


def write_orders(run: Run) -> None:
    dice = random.Random(1)
    with (run.scratch / "orders").open("w") as orders, (run.scratch / "short-orders").open("w") as short_orders:
        for number in range(20_000):
            head = {
                "order_id": 1_000_000 + number,
                "customer_id": dice.randrange(10**6),
                "status": dice.choice(["created", "paid", "shipped"]),
                "amount": round(dice.random() * 500, 2),
            }
            rest = {
                "created_at": f"2026-11-03T10:00:{number // 400:02}.{dice.randrange(1000):03}Z",
                "currency": dice.choice(["EUR", "USD"]),
                "country": dice.choice(["DE", "FR", "US", "GB"]),
                "channel": dice.choice(["web", "app"]),
                "payment_method": dice.choice(["card", "invoice", "wallet"]),
                "items": [{"sku": f"SKU-{dice.randrange(3000):04}", "quantity": dice.randrange(1, 4)}],
            }
            print(json.dumps(head), file=short_orders)
            print(json.dumps(head | rest), file=orders)


def compare(run: Run, rate: int, file: str, codec: str, flags: str) -> Json:
    """The bytes of a message: uncompressed, as the client sent it, and as the bench and the plan price it."""
    workload = f"--payload-file {file} {flags}"
    plan = json.loads(run.s3mq(f"plan --json --rate {rate} {workload} --data-compression {codec}"))["kafka"]
    producer = bench(run, rate, run["seconds"], f"{workload} --kafka-config compression.type={codec}")["producer"]
    with (run.scratch / "benchmark-results" / "summary.csv").open() as summary:
        bench_usd = float(next(csv.DictReader(summary))["kafka_estimate_usd_per_month"])

    planned = plan["ingress_bytes_per_second"] / rate
    return {
        "case": f"{rate:,}/s, {file}, {codec} {flags}".strip(),
        "raw": producer["data_bytes"] / producer["committed"],
        "sent": producer["file_bytes"] / producer["committed"],
        # Both prices are for the same cluster, so they are in proportion to the bytes.
        "bench": planned * bench_usd / plan["usd_per_month"],
        "plan": planned,
    }


def deviation(row: Json) -> float:
    return float(row["plan"] / row["bench"] - 1)


def measure(run: Run) -> Json:
    write_orders(run)
    rows = [compare(run, *case) for case in CASES]
    is_off = any(abs(deviation(row)) > TOLERANCE for row in rows)
    return {"rows": rows, "failed": is_off and not run.is_smoke}


def render(document: Json) -> list[str]:
    columns = ["bytes a message", "uncompressed", "sent", "the bench prices", "the plan prices", "deviation"]
    rows = []
    for row in document["rows"]:
        sizes = [f"{row[name]:.0f}" for name in ("raw", "sent", "bench", "plan")]
        rows.append([row["case"], *sizes, f"{deviation(row):+.0%}"])
    return [table(columns, rows)]
