"""What the tables of the manual have in common."""

import re
from collections.abc import Iterable

from .run import Json


def table(columns: Iterable[str], rows: Iterable[Iterable[object]]) -> str:
    head = list(columns)
    lines = [f"| {' | '.join(map(str, cells))} |" for cells in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def origin(document: Json, more: str = "") -> str:
    return f"Measured on {document['machine']}, with {document['version']}{more}."


def command(arguments: str) -> str:
    lines = re.findall(r"(\S.{0,105})(?: (?=--)|$)", f"s3mq {arguments}")
    return "```sh\n" + " \\\n  ".join(lines) + "\n```"


def ms(us: float, digits: int = 1) -> str:
    return f"{us / 1e3:,.{digits}f}"


def percentiles(row: Json) -> list[str]:
    return [ms(row["p50_us"]), ms(row["p99_us"])]


def goal(text: str, is_met: bool) -> str:
    return text if is_met else f"{text}, **missed**"
