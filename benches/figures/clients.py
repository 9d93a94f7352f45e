"""The deltalake library beside our own client, on MinIO and on modelled S3 Standard."""

import json
from dataclasses import asdict, dataclass

from .beside_kafka import server
from .markdown import command, ms, ms_above, origin, published_p99_us, table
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
        row = {
            "client": client,
            "deltalake_version": stored["run"]["deltalake_version"],
            # Beside the column `client`, the usual remark would seem to be about the library.
            "verdict": verdict(result).replace("slow client", "slow machine"),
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


def setting_cells(row: Json) -> list[str]:
    versions = row["preloaded_versions"]
    store = f"{row['store']}, log of {versions:,} versions" if versions else row["store"]
    return [store, f"{row['interval_ms']:,} ms"]


def latency_cells(ours: Json, library: Json) -> list[str]:
    """The library's latency, and its difference from ours."""
    p99_us = published_p99_us(library)
    verdicts = library["verdict"]
    if ours["verdict"] != library["verdict"]:
        verdicts += f" (s3mq: {ours['verdict']})"
    return [
        *setting_cells(library),
        ms(library["p50_us"]),
        ms_above(library["p50_us"], ours["p50_us"]),
        ms(p99_us),
        ms_above(p99_us, published_p99_us(ours)),
        verdicts,
    ]


def render(document: Json) -> list[str]:
    seconds = document["seconds"]
    our_rows, library_rows = ([row for row in document["rows"] if row["client"] == name] for name in CLIENTS)
    rows = [latency_cells(ours, library) for ours, library in zip(our_rows, library_rows, strict=True)]

    first = document["rows"][0]
    setting = Setting(first["store"], first["interval_ms"])
    latency_columns = ["the library's p50", "p50 above s3mq's", "the library's p99", "p99 above s3mq's", "verdict"]
    versions = f", deltalake {first['deltalake_version']} and {document['servers']}"
    return [
        command(setting.arguments(seconds)),
        table(["store", "commit interval", *latency_columns], rows),
        origin(document, f"{versions}. Each row is from one run of {seconds} s with each client"),
    ]
