"""What the tables of the manual have in common."""

import re
import textwrap
from collections.abc import Iterable

from .run import Json

NO_FIGURE = "-"
MISSED = "**missed**"
PERCENTILES = ("p50 latency", "p99 latency")


def table(columns: Iterable[str], rows: Iterable[Iterable[object]]) -> str:
    head = list(columns)
    lines = [f"| {' | '.join(map(str, cells))} |" for cells in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def release(document: Json) -> str:
    """The version without its commit."""
    return str(document["version"]).partition(" (")[0]


def origin(document: Json, more: str = "") -> str:
    """The caption of a table. The machine is `None` if the page has already named it."""
    place = f" on {document['machine']}," if document["machine"] else ""
    return f"Measured{place} with {release(document)}{more}."


def command(arguments: str) -> str:
    lines = re.findall(r"(\S.{0,105})(?: (?=--)|$)", f"s3mq {arguments}")
    return "```sh\n" + " \\\n  ".join(lines) + "\n```"


def ms(us: float | None) -> str:
    return NO_FIGURE if us is None else f"{us / 1e3:,.{1 if us < 9_950 else 0}f} ms"


def ms_above(us: float | None, reference_us: float | None) -> str:
    """A latency as its difference from a reference. The manual gives the reference in only one table."""
    if us is None or reference_us is None:
        return NO_FIGURE
    difference_ms = round((us - reference_us) / 1e3)
    return f"{difference_ms:+,} ms" if difference_ms else "0 ms"


def thousands(rate: float) -> str:
    return f"{round(rate, -3):,.0f}"


def published_p99_us(row: Json) -> float | None:
    """A row's p99, unless its verdict leaves open whether the backlog grew. The p99 would grow with the backlog."""
    is_sustained = row.get("verdict", "sustained").startswith("sustained")
    return row.get("p99_us") if is_sustained else None


def percentiles(row: Json) -> list[str]:
    """The cells for the columns `PERCENTILES`."""
    return [ms(row["p50_us"]), ms(published_p99_us(row))]


def runs_of(count: int) -> str:
    return "from one run" if count == 1 else f"the median of {count} runs"


def goal(text: str, is_met: bool) -> str:
    """A cell for a column `goal`."""
    return text if is_met else f"{text}, {MISSED}"


def for_page(block: str) -> str:
    """Wraps a paragraph, or removes a table's columns `goal`, which are only for whoever measures."""
    if block.startswith("```"):
        return block
    if not block.startswith("|"):
        return textwrap.fill(block, 120, break_long_words=False, break_on_hyphens=False)
    head, _rule, *rows = (line[2:-2].split(" | ") for line in block.splitlines())
    shown = [column for column, name in enumerate(head) if name != "goal"]
    return table((head[column] for column in shown), ([row[column] for column in shown] for row in rows))
