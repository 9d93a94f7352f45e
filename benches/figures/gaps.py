"""How often MinIO lists a growing log with a gap, by the log's length and the commit interval.

Empty files give the log's directory its size. MinIO reads their names for each LIST, but doesn't return them. The
drives are on the file system of `TMPDIR`.
"""

import os
import subprocess
import time
from pathlib import Path

from .aged import MAX_LINKS
from .markdown import origin, table
from .run import MINIO, Json, Run, check, output, plain_store, within


def pad(numbers: range) -> None:
    for log in Path(os.environ["S3MQ_TEST_MINIO"]).glob("node*/*/gaps/_delta_log"):
        for count, number in enumerate(numbers):
            name = f"{log}/-{number:020}.pad"
            if count % MAX_LINKS == 0:
                source = name
                Path(source).touch()
            else:
                os.link(source, name)


def listed_versions(after: int) -> list[int]:
    """Lists the end of the log, as a reader does from its checkpoint on."""
    objects = plain_store("gaps").list("_delta_log", offset=f"_delta_log/{after:020}").collect()
    return [int(Path(one["path"]).stem) for one in objects if one["path"].endswith(".json")]


def count_gaps(run: Run, interval_ms: int) -> Json:
    newest = listed_versions(0)[-1]
    arguments = f"producer --lake-path gaps --rate 200 --duration 1h --commit-interval {interval_ms}ms"
    with run.start(arguments, subprocess.DEVNULL) as producer:
        while listed_versions(newest)[-1] == newest:
            check(producer.child.poll() is None, "the producer has ended")
            time.sleep(0.1)
        listings = with_gap = 0
        end = time.monotonic() + run["seconds"]
        while time.monotonic() < end:
            versions = listed_versions(newest)
            listings += 1
            with_gap += len(versions) <= versions[-1] - newest
            newest = versions[-1]
    return {"listings": listings, "with_gap": with_gap}


def on_store(run: Run) -> Json:
    run.s3mq("producer --lake-path gaps --rate 10 --messages 1")
    counts = {}
    padded = 0
    for entries in run["entries"]:
        pad(range(padded, entries))
        padded = entries
        counts[str(entries)] = [count_gaps(run, interval_ms) for interval_ms in run["intervals_ms"]]
    return counts


def measure(run: Run) -> Json:
    return {
        "file_system": output("findmnt", "--noheadings", "--output=FSTYPE", f"--target={run.scratch}"),
        "counts": {str(nodes): within([MINIO, "--nodes", str(nodes)], on_store, run) for nodes in run["nodes"]},
    }


def render(document: Json) -> list[str]:
    rows = []
    for nodes, by_entries in document["counts"].items():
        for entries, counts in by_entries.items():
            rows.append([nodes, f"{int(entries):,}", *(f"{one['with_gap']} of {one['listings']:,}" for one in counts)])
    columns = ["nodes", "log entries", *(f"commits every {ms:,} ms" for ms in document["intervals_ms"])]
    method = f", on {document['file_system']}. Each cell counts the listings of {document['seconds']} s"
    return [table(columns, rows), origin(document, method)]
