"""The README's picture: latency against rate on MinIO, for a short and a long commit interval."""

import shutil

from .beside_kafka import server
from .markdown import origin
from .run import ROOT, Json, Run, latency, read_result, verdict

PICTURE = "docs/latency.svg"
INTERVALS_MS = {"100ms": 100, "1s": 1_000}


def arguments(run: Run) -> str:
    rates = ",".join(f"{rate / 1e3:g}k" for rate in run["rates"])
    return f"bench --rates {rates} --commit-interval {','.join(INTERVALS_MS)} --duration {run['seconds']}s"


def measure(run: Run) -> Json:
    servers = server("delta")
    print(run.s3mq(arguments(run)), flush=True)
    results = run.scratch / "benchmark-results"
    rows = []
    for interval, interval_ms in INTERVALS_MS.items():
        for rate in run["rates"]:
            result = read_result(results / f"interval-{interval}", rate)
            rows.append({"interval_ms": interval_ms, "rate": rate, **latency(result), "verdict": verdict(result)})
    if not run.is_dry:
        shutil.copyfile(results / "latency.svg", ROOT / PICTURE)
    return {"servers": servers, "arguments": arguments(run), "rows": rows}


def render(document: Json) -> list[str]:
    method = (
        f"Each point is one run of {document['seconds']} s from [this sweep](#measure-your-own-store). "
        "The producer, the consumer and one MinIO node shared a machine. "
    )
    return [
        f"![The p50 and p99 latency on MinIO against the rate, for two commit intervals]({PICTURE})",
        method + origin(document, f" and {document['servers']}"),
    ]
