"""Holds the deltalake client against two judges: MinIO's trace, and Python's deltalake.

The store is the MinIO that the environment names. Nothing else may use it meanwhile, since the trace has all requests.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import threading
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from deltalake import DeltaTable

from scripts.built import ROOT, program

PRODUCERS = 2
MESSAGES = 2_000
# The share by which the counted requests may differ from the traced ones.
TOLERANCE = 0.02

Json = Any


def check(holds: bool, problem: str) -> None:
    if not holds:
        sys.exit(problem)


@contextmanager
def traced_requests(mc: str) -> Iterator[list[Json]]:
    """Gives a list that has all requests of the block once the block is left."""
    bucket = f"store/{os.environ['MINIO_S3_BUCKET']}"
    marker = f"marker-{uuid.uuid4()}"
    requests: list[Json] = []
    has_marker = threading.Event()

    def await_marker(name: str) -> None:
        """Asks for an absent object until the trace shows that request, and so all earlier ones."""
        nonlocal marker
        marker = f"{marker}-{name}"
        has_marker.clear()
        while not has_marker.wait(0.2):
            check(trace.poll() is None, "`mc admin trace` has ended")
            subprocess.run([mc, "stat", f"{bucket}/{marker}"], capture_output=True, check=False)

    def read() -> None:
        for line in trace.stdout or ():
            if marker in line:
                has_marker.set()
            request = json.loads(line)
            # mc's own requests are those for the markers.
            if "minio-go" not in request["request"]["headers"].get("User-Agent", ""):
                requests.append(request)

    command = [mc, "admin", "trace", "--json", "--verbose", "store"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as trace:
        threading.Thread(target=read, daemon=True).start()
        try:
            await_marker("before")
            yield requests
            await_marker("after")
        finally:
            trace.kill()


def summary_of(role: subprocess.Popen[str]) -> Json:
    events, _ = role.communicate()
    check(role.returncode == 0, f"exit code {role.returncode} of {role.args!r}")
    return json.loads(events.splitlines()[-1])


def run_roles(binary: str, path: str) -> tuple[Json, list[Json]]:
    """Returns the summary of the consumer, and that of each producer."""
    # The preflight has a connection of its own, whose requests no summary counts.
    shared = ["--client=deltalake", f"--lake-path={path}", "--commit-interval=50ms", "--no-preflight"]
    commands = [[binary, "consumer", *shared, f"--producers={PRODUCERS}"]]
    for number in range(PRODUCERS):
        schedule = ["--rate=1000", f"--messages={MESSAGES}", f"--producer-id={number}"]
        commands.append([binary, "producer", *shared, *schedule, "--checkpoint-interval=10"])

    roles = [subprocess.Popen(command, stdout=subprocess.PIPE, text=True) for command in commands]
    try:
        # The producers come first, since the consumer would wait for one that has failed.
        produced = [summary_of(producer) for producer in roles[1:]]
        return summary_of(roles[0]), produced
    finally:
        for role in roles:
            role.kill()


def check_requests(summaries: list[Json], traced: int) -> None:
    counted = sum(row["attempts"] for summary in summaries for row in summary["requests"])
    print(f"the roles counted {counted} requests, and MinIO traced {traced}")
    check(abs(counted - traced) <= TOLERANCE * traced, "the counted requests differ from MinIO's trace")


def check_messages(path: str, consumed: Json) -> None:
    options = {
        "endpoint_url": os.environ["MINIO_S3_ENDPOINT"],
        "access_key_id": os.environ["MINIO_S3_ACCESS_KEY"],
        "secret_access_key": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
        "region": "us-east-1",
        "allow_http": "true",
    }
    table = DeltaTable(f"s3://{os.environ['MINIO_S3_BUCKET']}/{path}", storage_options=options)
    rows = table.to_pyarrow_table(engine="datafusion").to_pylist()
    read = Counter((row["producer"], row["seq"]) for row in rows)
    sent = Counter((producer, seq) for producer in range(PRODUCERS) for seq in range(MESSAGES))
    print(f"the ledger counted {consumed['received']} messages, and deltalake read {len(rows)}")
    check(read == sent, "deltalake doesn't read each message exactly once")
    check(consumed["received"] == len(rows), "the ledger has counted other messages than deltalake reads")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=program, required=True, help="the s3mq to check")
    binary = str(parser.parse_args().binary)
    mc = subprocess.check_output([ROOT / "scripts/setup/program.sh", "mc"], text=True).strip()
    scheme, _, address = os.environ["MINIO_S3_ENDPOINT"].partition("://")
    keys = f"{os.environ['MINIO_S3_ACCESS_KEY']}:{os.environ['MINIO_S3_SECRET_ACCESS_KEY']}"
    path = f"deltalake-{uuid.uuid4()}"

    with tempfile.TemporaryDirectory() as directory:
        os.environ.update({"MC_CONFIG_DIR": directory, "MC_HOST_store": f"{scheme}://{keys}@{address}"})
        with traced_requests(mc) as requests:
            consumed, produced = run_roles(binary, path)
    check_requests([consumed, *produced], len(requests))
    check_messages(path, consumed)


if __name__ == "__main__":
    main()
