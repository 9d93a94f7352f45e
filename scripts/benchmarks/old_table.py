"""What the age of a table costs: as it is, compacted, and with all old messages expired."""

import time

from .markdown import ms, origin, table
from .run import Json, Run, check, stage

TABLE = "--lake-path old-table"
ROLE = f"{TABLE} --quiet --commit-interval 100ms"
MIB_PER_MB = 1e6 / 2**20
SPANS = {"commit_us": "commit", "discovered_us": "`discovered`", "latency_us": "latency"}


def state(run: Run, name: str, command: str, event: str) -> Json:
    """Brings the table into a state, streams through it, and makes a checkpoint."""
    with run.start(f"{command} {TABLE}") as maker:
        _, made_mb = maker.finish()
    with run.start(f"consumer {ROLE} --start latest --output-path /dev/null") as consumer:
        consumer.await_text('"ready"')
        with run.start(f"producer {ROLE} --rate 1000 --duration {run['seconds']}") as producer:
            produced, consumed = producer.event("produced"), consumer.event("consumed")
    check(consumed["received"] == produced["committed"], f"not everything came: {consumed}")
    with run.start(f"checkpoint {TABLE} --at-version {consumed['last_version']}") as checkpoint:
        checkpoint_seconds, checkpoint_mb = checkpoint.finish()
    spans = (produced["commit_time"], stage(consumed, "discovered"), consumed["latency"])
    return {
        "table": name,
        "made_seconds": maker.event(event)["seconds"],
        "made_mib": made_mb * MIB_PER_MB,
        "open_seconds": max(produced["cold_open_seconds"], consumed["cold_open_seconds"]),
        **{key: [span["p50_us"], span["p99_us"]] for key, span in zip(SPANS, spans, strict=True)},
        "checkpoint_seconds": checkpoint_seconds,
        "checkpoint_bytes": sum(row["bytes_sent"] for row in checkpoint.event("checkpointed")["requests"]),
        "checkpoint_mib": checkpoint_mb * MIB_PER_MB,
    }


def measure(run: Run) -> Json:
    versions = run["versions"]
    with run.serve():
        old = state(run, f"{versions:,} versions", f"preload --quiet --versions {versions}", "preloaded")
        compacted = state(run, "compacted", "maintain --retention 30d --compact", "maintained")
        # The compacted files have to be older than the retention.
        time.sleep(max(0, 12 - run["seconds"]))
        return {"rows": [old, compacted, state(run, "expired", "maintain --retention 10s", "maintained")]}


def render(document: Json) -> list[str]:
    columns = ["table", "time and memory to make it so", "time to open it"]
    columns += [*(f"{name}, p50 / p99 ms" for name in SPANS.values()), "a checkpoint's time, size and memory"]
    rows = [
        [row["table"], f"{row['made_seconds']:,.0f} s, {row['made_mib']:,.0f} MiB", f"{row['open_seconds']:.2f} s"]
        + [" / ".join(map(ms, row[key])) for key in SPANS]
        + [
            f"{row['checkpoint_seconds']:.1f} s, {row['checkpoint_bytes'] / 1e6:.1f} MB, {row['checkpoint_mib']:,.0f} MiB"
        ]
        for row in document["rows"]
    ]
    return [origin(document, f" and the embedded store, in runs of {document['seconds']} s"), table(columns, rows)]
