"""What the endpoint's scheme costs: one sweep over loopback, plain HTTP and HTTPS, and `send` with hashed uploads."""

import os
from pathlib import Path
from statistics import median
from unittest.mock import patch

from .heavy import piped, write_lines
from .markdown import ms, origin, table
from .run import MINIO, Json, Run, check, latency, verdict, within

LOOPBACK, HTTP, HTTPS = "loopback", "plain HTTP", "HTTPS"


def signing_endpoint() -> dict[str, str]:
    """0.0.0.0 reaches this host too. It isn't a loopback address, so s3mq signs the uploads."""
    return {"MINIO_S3_ENDPOINT": os.environ["MINIO_S3_ENDPOINT"].replace("127.0.0.1", "0.0.0.0")}


def sweep(run: Run, scheme: str) -> Json:
    if scheme == HTTP:
        os.environ.update(signing_endpoint())
    rows = []
    for rate in run["rates"]:
        result = run.bench(rate, f"--message-size {run['message_bytes']} --commit-interval 100ms")
        check(("hashing_seconds" in result) == (scheme == HTTP), f"unexpected hashing over {scheme}")
        producer = result["producer"]
        cores = producer["resources"]["cpu_seconds"] / producer["sending_seconds"]
        rows.append(latency(result) | {"verdict": verdict(result), "producer_cores": cores})
    return rows


def send_speeds(run: Run) -> dict[str, float]:
    """The MB/s of `send` on modelled S3, which checks a signed hash, but not a checksum."""
    write_lines(run)
    speeds: dict[str, list[float]] = {}
    with run.serve("--store-model s3-standard"):
        ways = {"no hash": {}, "checksum": {"AWS_CHECKSUM_ALGORITHM": "SHA256"}, "signed": signing_endpoint()}
        for _ in range(run["runs"]):
            for way, variables in ways.items():
                for mark, turn in run.turns():
                    with patch.dict(os.environ, variables):
                        speeds.setdefault(way + mark, []).append(piped(turn, "send")["speed"])
                    run.s3mq("clean --lake-path heavy --yes")
    return {name: median(values) for name, values in speeds.items()}


def measure(run: Run) -> Json:
    sweeps = {}
    for scheme in (LOOPBACK, HTTP, HTTPS):
        server = [MINIO, "--tls"] if scheme == HTTPS else [MINIO]
        sweeps[scheme] = within(server, sweep, run, scheme)
    has_sha = not {"sha_ni", "sha2"}.isdisjoint(Path("/proc/cpuinfo").read_text().split())
    return {"sweeps": sweeps, "send": send_speeds(run), "has_sha_instructions": has_sha}


def render(document: Json) -> list[str]:
    rows = []
    for index, rate in enumerate(document["rates"]):
        megabytes = f"{rate * document['message_bytes'] / 1e6:.0f}"
        for scheme, results in document["sweeps"].items():
            result = results[index]
            rows.append([megabytes, scheme, result["verdict"], ms(result["p50_us"]), f"{result['producer_cores']:.2f}"])
    has = "has" if document["has_sha_instructions"] else "has no"
    return [
        table(["MB/s", "endpoint", "verdict", "p50 latency", "producer's cores"], rows),
        origin(document, f". Each row is one run of {document['seconds']} s, and the processor {has} SHA instructions"),
    ]


def render_send(document: Json) -> list[str]:
    return [table(["`send`", "MB/s"], ([name, f"{speed:.0f}"] for name, speed in document["send"].items()))]
