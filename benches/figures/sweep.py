"""The README's picture: latency against rate on MinIO, up to overload. Its results stay as an example."""

import shutil

from .beside_kafka import server
from .markdown import origin
from .run import ROOT, Json, Run, latency, read_result, verdict

EXAMPLE = "benchmark-results/example"


def arguments(run: Run) -> str:
    rates = ",".join(f"{rate / 1e3:g}k" for rate in run["rates"])
    return f"bench --rates {rates} --message-size 1kB --commit-interval 100ms --duration {run['seconds']}s"


def measure(run: Run) -> Json:
    servers = server("delta")
    print(run.s3mq(arguments(run)), flush=True)
    results = run.scratch / "benchmark-results"
    rows = []
    for rate in run["rates"]:
        result = read_result(results, rate)
        rows.append({"rate": rate, **latency(result), "verdict": verdict(result)})
    if not run.is_dry:
        shutil.rmtree(ROOT / EXAMPLE, ignore_errors=True)
        shutil.copytree(results, ROOT / EXAMPLE)
    return {"servers": servers, "arguments": arguments(run), "rows": rows}


def render(document: Json) -> list[str]:
    method = (
        f"Each point is one run of {document['seconds']} s from [this sweep](#measure-your-own-store). "
        "The producer, the consumer and one MinIO node shared a machine. "
    )
    return [
        f"![The p50 and p99 latency on MinIO against the rate]({EXAMPLE}/latency.svg)",
        method + origin(document, f" and {document['servers']}"),
    ]
