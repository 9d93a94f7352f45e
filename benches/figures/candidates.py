"""The guide's topic on s3mq's client, the deltalake library and Kafka, and the answer as it is printed."""

import re

from .beside_kafka import warm_up
from .markdown import command, origin
from .run import ROOT, Json, Run, check

GUIDE = ROOT / "docs" / "deciding.md"
# The guide writes its file in several steps.
PART_OF_FILE = re.compile(r"topic\.toml <<'EOF'\n(.*?)^EOF$", re.DOTALL | re.MULTILINE)
BENCH = "bench --config topic.toml --vary client=s3mq,deltalake --transport delta,kafka"


def measure(run: Run) -> Json:
    parts = PART_OF_FILE.findall(GUIDE.read_text())
    check(parts, f"{GUIDE} writes no topic.toml")
    (run.scratch / "topic.toml").write_text("".join(parts))

    servers = warm_up(run)
    arguments = f"{BENCH} --duration {run['seconds']}s"
    return {"servers": servers, "arguments": arguments, "answer": run.s3mq(arguments)}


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
