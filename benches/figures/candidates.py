"""The guide's topic on s3mq's client, the deltalake library and Kafka, and the answer as it is printed."""

import re

from .beside_kafka import server
from .markdown import command, origin
from .run import ROOT, Json, Run, check

GUIDE = ROOT / "docs" / "deciding.md"
TOPIC_FILE = re.compile(r"topic\.toml <<'EOF'\n(.*?)^EOF$", re.DOTALL | re.MULTILINE)
# An interval that fits MinIO would be too long for S3, at whose prices the answer bills it.
BENCH = (
    "bench --config topic.toml --store-model s3-standard --commit-interval fit "
    "--vary client=s3mq,deltalake --transport delta,kafka"
)


def measure(run: Run) -> Json:
    files = TOPIC_FILE.findall(GUIDE.read_text())
    check(len(files) == 1, f"{GUIDE} must write topic.toml once")
    (run.scratch / "topic.toml").write_text(files[0])

    servers = server("kafka")
    # The JVM compiles only the code that it runs, so the broker warms up on the topic itself.
    seconds = 3 if run.is_smoke else 120
    run.s3mq(f"bench --quiet --config topic.toml --transport kafka --duration {seconds}s --output-dir warm-up")
    return {"servers": servers, "arguments": BENCH, "answer": run.s3mq(BENCH)}


def render_answer(document: Json) -> list[str]:
    _stores, headline, table, _notes = document["answer"].split("\n\n")
    return [f"```text\n{headline}\n\n{table}\n```"]


def render_method(document: Json) -> list[str]:
    notes = document["answer"].rpartition("\n\n")[2]
    return [
        command(document["arguments"]),
        "Below its table, the answer says what was measured:",
        f"```text\n{notes}\n```",
        origin(document, f" and {document['servers']}"),
    ]
