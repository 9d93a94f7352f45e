"""What polling costs in latency and in dollars, with a commit every 100 ms on modelled S3."""

from .markdown import PERCENTILES, percentiles, table
from .run import Run, latency

RATE = 10_000


def measure(run: Run) -> None:
    rows = []
    for number in range(1, 1 + run["runs"]):
        for mark, turn in run.turns():
            result = turn.bench(RATE, "--store-model s3-standard --commit-interval 100ms")
            usd = result["cost"]["requests_usd_per_month"]
            rows.append([f"{number}{mark}", *percentiles(latency(result)), f"{usd:.1f}"])
    print(table(["run", *PERCENTILES, "requests, $ a month"], rows))
