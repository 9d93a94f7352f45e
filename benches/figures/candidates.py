"""The guide's topic on s3mq's client, the deltalake library and Kafka, and the answer as it is printed."""

import re

from .beside_kafka import warm_up
from .markdown import command, origin
from .run import ROOT, Json, Run, check

GUIDE = ROOT / "docs" / "deciding.md"
TOPIC_FILE = re.compile(r"topic\.toml <<'EOF'\n(.*?)^EOF$", re.DOTALL | re.MULTILINE)
BENCH = "bench --config topic.toml --commit-interval fit --vary client=s3mq,deltalake --transport delta,kafka"


def measure(run: Run) -> Json:
    files = TOPIC_FILE.findall(GUIDE.read_text())
    check(len(files) == 1, f"{GUIDE} must write topic.toml once")
    (run.scratch / "topic.toml").write_text(files[0])

    servers = warm_up(run)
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
        origin(document, f", {document['servers']}"),
    ]
