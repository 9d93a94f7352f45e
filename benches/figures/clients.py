"""The deltalake library beside our own client, on MinIO and on modelled S3 Standard."""

import json
from dataclasses import asdict, dataclass

from .beside_kafka import server
from .markdown import NO_FIGURE, PERCENTILES, command, ms, origin, percentiles, table
from .run import MINIO, Json, Run, latency, verdict, within

RATE = 10_000
CLIENTS = ("s3mq", "deltalake")
MODELLED = "modelled S3"


@dataclass(frozen=True)
class Setting:
    store: str
    interval_ms: int
    preloaded_versions: int = 0

    def arguments(self, seconds: int) -> str:
        words = [f"bench --rate {RATE} --commit-interval {self.interval_ms}ms --duration {seconds}s"]
        words.append(f"--vary client={','.join(CLIENTS)}")
        if self.store == MODELLED:
            words.append("--store-model s3-standard")
        if self.preloaded_versions:
            words.append(f"--preload-versions {self.preloaded_versions}")
        return " ".join(words)


def bench(run: Run, setting: Setting) -> list[Json]:
    """Returns a row for each client."""
    print(run.s3mq(f"{setting.arguments(run['seconds'])} --quiet"), flush=True)
    rows = []
    for client in CLIENTS:
        stored = json.loads((run.scratch / f"benchmark-results/client-{client}/{RATE}.json").read_text())
        result = stored["result"]
        producer = result["producer"]
        requests = producer["running_requests"] + result["consumer"]["running_requests"]
        ends = [result["aging"]["early"], result["aging"]["late"]] if result.get("aging") else []
        row = {
            "client": client,
            "deltalake_version": stored["run"]["deltalake_version"],
            # Beside the column `client`, the usual remark would seem to be about the library.
            "verdict": verdict(result).replace("slow client", "slow machine"),
            "commits": producer["commits"],
            "lists": sum(request["attempts"] for request in requests if request["purpose"] == "list"),
            "aging": [end["commit_time"]["p50_us"] for end in ends],
        }
        rows.append(asdict(setting) | latency(result) | row)
    return rows


def measure(run: Run) -> Json:
    settings = [
        Setting("MinIO", 100),
        Setting("MinIO", 100, run["versions"]),
        Setting("MinIO", 1_000),
        Setting(MODELLED, 100),
        Setting(MODELLED, 1_000),
    ]
    rows = []
    for setting in settings:
        servers = [] if setting.store == MODELLED else [MINIO]
        rows += within(servers, bench, run, setting)
    return {"servers": server("delta"), "rows": rows}


def render(document: Json) -> list[str]:
    def cells(row: Json) -> list[str]:
        versions = row["preloaded_versions"]
        return [
            f"{row['store']}, log of {versions:,} versions" if versions else row["store"],
            f"{row['interval_ms']:,} ms",
            row["client"],
            *percentiles(row),
            f"{row['commits'] / document['seconds']:.1f}",
            f"{row['lists'] / row['commits']:.1f}",
            " to ".join(map(ms, row["aging"])) or NO_FIGURE,
            row["verdict"],
        ]

    first = document["rows"][0]
    setting = Setting(first["store"], first["interval_ms"])
    columns = ["store", "commit interval", "client", *PERCENTILES, "commits/s", "LISTs per commit"]
    versions = f", deltalake {first['deltalake_version']} and {document['servers']}"
    return [
        command(setting.arguments(document["seconds"])),
        table([*columns, "a commit, early to late", "verdict"], map(cells, document["rows"])),
        origin(document, f"{versions}. Each row is from one run of {document['seconds']} s"),
    ]
