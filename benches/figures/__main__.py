"""Measures the figures of the manual, stores them in benches/results, and writes them between the markers of its pages.

Wants an idle machine, and starts its own servers. A part that fails doesn't stop the others; the exit code is then 1.
docs/measurements.md and BENCHMARKS.md have the methods.
"""

import argparse
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from scripts.built import program, target_directory

from . import (
    beside_kafka,
    bills,
    calibration,
    candidates,
    catch_up,
    clients,
    code_cost,
    copies,
    fleet,
    floor,
    heavy,
    java_client,
    kafka,
    kafka_bytes,
    many,
    models,
    month,
    old,
    pathway,
    python,
    queries,
    sample,
    short,
    sweep,
)
from .markdown import for_page, release
from .run import KAFKA, MINIO, ROOT, Json, Run, check, output, within

RESULTS = ROOT / "benches" / "results"
README, MEASUREMENTS, BENCHMARKS = "README.md", "docs/measurements.md", "BENCHMARKS.md"
# Stands for the page of a part whose tables are only printed.
NO_PAGE = ""
BLOCK = re.compile(r"(<!-- begin: written by `just figures (\S+)` -->).*?(?=<!-- end -->)", re.DOTALL)
# These variables would choose another store or change an option.
AMBIENT = ("S3MQ_", "MINIO_S3_", "AWS_", "COLUMNS")


@dataclass(frozen=True)
class Part:
    measure: Callable[[Run], Json]
    # What each page shows of the stored figures.
    pages: dict[str, Callable[[Json], list[str]]]
    # Each setting is also an option.
    settings: dict[str, Any] = field(default_factory=dict)
    smoke: dict[str, Any] = field(default_factory=dict)
    servers: tuple[str, ...] = ()


# The shortest run that gives p99 an upper bound: 250 commit intervals of 100 ms after the warm-up.
P99_SECONDS = 28
# The most important parts come first.
PARTS = {
    "sweep": Part(
        sweep.measure,
        {README: sweep.render_pictures, MEASUREMENTS: sweep.render},
        {"seconds": 30, "rates": [10_000, 25_000, 50_000, 100_000, 150_000, 250_000]},
        {"rates": [1_000, 2_000]},
        servers=(MINIO,),
    ),
    "candidates": Part(
        candidates.measure,
        {README: candidates.render_answer, MEASUREMENTS: candidates.render_method},
        servers=(KAFKA,),
    ),
    "headline": Part(
        beside_kafka.headline,
        {MEASUREMENTS: beside_kafka.render_runs},
        {"seconds": P99_SECONDS, "runs": 3},
        servers=(MINIO, KAFKA),
    ),
    "capacity-kafka": Part(
        beside_kafka.kafka_capacity,
        {NO_PAGE: beside_kafka.render_kafka_capacity},
        {"seconds": 5, "max_seconds": 360, "messages": 8_000_000},
        {"messages": 10_000},
        servers=(KAFKA,),
    ),
    "sample": Part(sample.measure, {README: sample.render}, {"seconds": 7}),
    "models": Part(models.measure, {MEASUREMENTS: models.render}, {"seconds": 30}),
    "deltalake": Part(
        clients.measure, {MEASUREMENTS: clients.render}, {"seconds": 40, "versions": 10_000}, {"versions": 50}
    ),
    "pathway": Part(pathway.measure, {MEASUREMENTS: pathway.render}, {"seconds": 30}, servers=(MINIO,)),
    "floor": Part(
        floor.measure,
        {BENCHMARKS: floor.render, NO_PAGE: floor.render_goals},
        {"seconds": P99_SECONDS, "runs": 1, "nodes": [1, 4], "beside": ""},
        {"nodes": [1]},
    ),
    "many": Part(many.measure, {MEASUREMENTS: many.render}, {"seconds": 30, "producers": [4, 16]}, {"producers": [2]}),
    "short": Part(short.measure, {MEASUREMENTS: short.render}, {"runs": 25, "wheel": "", "beside": ""}),
    "catch-up": Part(
        catch_up.measure,
        {BENCHMARKS: catch_up.render},
        {"versions": 10_000, "minio_versions": 3_000},
        {"versions": 50, "minio_versions": 50},
    ),
    "heavy": Part(
        heavy.measure,
        {MEASUREMENTS: heavy.render},
        {"megabytes": 2_000, "minio_megabytes": 500, "message_bytes": 1_000, "runs": 3, "beside": ""},
        {"megabytes": 100, "minio_megabytes": 100},
    ),
    "copies": Part(
        copies.measure,
        {NO_PAGE: copies.render},
        {"megabytes": 400, "message_bytes": 1_000, "beside": ""},
        {"megabytes": 20},
    ),
    "old": Part(
        old.measure,
        {BENCHMARKS: old.render},
        {"versions": 864_000, "seconds": P99_SECONDS, "runs": 3},
        {"versions": 12_000},
        servers=(MINIO,),
    ),
    "month": Part(
        month.measure,
        {BENCHMARKS: month.render},
        {"files": [2_600_000, 13_000_000], "wheel": ""},
        {"files": [10_000, 100_000]},
        servers=(MINIO,),
    ),
    "queries": Part(
        queries.measure, {BENCHMARKS: queries.render}, {"versions": 86_400, "runs": 1}, {"versions": 1_100}
    ),
    "python": Part(
        python.measure,
        {MEASUREMENTS: python.render},
        {"runs": 3, "messages": 2_000_000, "wheel": ""},
        {"messages": 10_000},
        servers=(MINIO,),
    ),
    "java-client": Part(
        java_client.measure, {NO_PAGE: java_client.render}, {"seconds": P99_SECONDS}, servers=(KAFKA,)
    ),
    "calibration": Part(calibration.measure, {NO_PAGE: calibration.render}, {"seconds": 4, "repeats": 2}),
    "kafka": Part(kafka.measure, {NO_PAGE: kafka.render}, servers=(KAFKA,)),
    "kafka-bytes": Part(kafka_bytes.measure, {NO_PAGE: kafka_bytes.render}, {"seconds": 6}, servers=(KAFKA,)),
    "fleet": Part(fleet.measure, {NO_PAGE: fleet.render}, {"seconds": 5, "runs": 3}, {"seconds": 3}),
    "bills": Part(bills.measure, {README: bills.render_headline, MEASUREMENTS: bills.render}, {"seconds": 27}),
    "code-cost": Part(code_cost.measure, {BENCHMARKS: code_cost.render}, {"batches": 40, "runs": 3}, {"batches": 2}),
}
SMOKE = {"seconds": 2, "runs": 1, "repeats": 1}


def stored(name: str) -> Json:
    file = RESULTS / f"{name}.json"
    if not file.exists():
        return None
    return json.loads(file.read_text())


def rewritten(page: str) -> str:
    """A page as the stored figures make it. Nothing stands between the markers of a part without any."""
    text, last_machine = (ROOT / page).read_text(), ""
    parts = {name for name, part in PARTS.items() if page in part.pages}
    marked = {name for _, name in BLOCK.findall(text)}
    check(marked == parts, f"{page} needs markers for just these parts: {', '.join(sorted(parts))}")

    def block(match: re.Match[str]) -> str:
        nonlocal last_machine
        begin, name = match.groups()
        if not (document := stored(name)):
            return f"{begin}\n"
        # The stored name ends with the kernel's version, which no reader needs.
        processors = document["machine"].rpartition(", ")[0]
        machine = None if processors == last_machine else processors
        blocks = PARTS[name].pages[page](document | {"machine": machine})
        if machine and any(machine in one for one in blocks):
            last_machine = machine
        figures = "\n\n".join(map(for_page, blocks))
        return f"{begin}\n\n{figures}\n\n"

    return BLOCK.sub(block, text)


def current_releases() -> list[str]:
    """The newest release in the changelog, and the one before it."""
    releases = re.findall(r"^## (\d\S*)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    return [f"s3mq {number}" for number in releases[:2]]


def check_stored(name: str) -> None:
    document = stored(name)
    advice = f"run `just figures {name}`"
    check(document, f"{name} has no stored figures: {advice}")
    is_recent = release(document) in current_releases()
    check(is_recent, f"the figures of {name} are of {release(document)}, before the previous release: {advice}")


def pages(names: list[str]) -> list[str]:
    """The pages that show something of these parts."""
    showing = [part for name, part in PARTS.items() if name in names]
    return sorted({page for part in showing for page in part.pages} - {NO_PAGE})


def write(names: list[str]) -> None:
    for page in pages(names):
        (ROOT / page).write_text(rewritten(page))


def machine() -> str:
    cpu = re.search(r"model name\s*:\s*(.+)", Path("/proc/cpuinfo").read_text()) if sys.platform == "linux" else None
    return f"{os.cpu_count()} processors ({cpu[1] if cpu else platform.processor()}), {platform.system()} {platform.release()}"


def build(names: list[str]) -> Path:
    """Builds s3mq, and beside it the s3mq-calls that code-cost runs."""
    command = ["cargo", "build", "--release"]
    if any(KAFKA in PARTS[name].servers for name in names):
        command.append("--features=kafka")
    output(*command)
    return Path(target_directory(), "release", "s3mq")


def measure(name: str, binary: Path, options: argparse.Namespace) -> bool:
    """Runs a part beside its servers, and keeps its figures. Returns whether all went well."""
    part = PARTS[name]
    changes = (SMOKE | part.smoke if options.smoke else {}) | vars(options)
    settings = {key: changes.get(key, value) for key, value in part.settings.items()}
    is_dry = options.dry or options.smoke or "beside" in options
    version = output(binary, "--version")
    is_optimized = "debug build" not in version and "opt-level" not in version
    check(is_dry or is_optimized, f"{binary} isn't fully optimized: run `cargo build --release`, or add --dry")
    with tempfile.TemporaryDirectory() as scratch:
        try:
            figures = within(part.servers, part.measure, Run(binary, Path(scratch), settings, options.smoke, is_dry))
        except subprocess.CalledProcessError:
            return False
    # A wheel's path would mean nothing to a reader.
    settings.pop("wheel", None)
    text = json.dumps({"machine": machine(), "version": version} | settings | figures, indent=2)
    if not is_dry and pages([name]):
        (RESULTS / f"{name}.json").write_text(f"{text}\n")
    try:
        for render in part.pages.values():
            print("\n\n".join(render(json.loads(text))), end="\n\n", flush=True)
        if not is_dry:
            write([name])
    except (SystemExit, LookupError, TypeError, ValueError):
        # The figures are safe, and `--stored` can write the page once it is mended. The other parts go on.
        traceback.print_exc()
        return False
    return not figures.get("failed")


def positive(text: str) -> int:
    if not text.isdigit() or not int(text):
        raise argparse.ArgumentTypeError(f"{text} is no whole number above 0")
    return int(text)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="just figures", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} [default: those that write a page]")
    add("--binary", type=program, help="the s3mq to measure [default: builds the checkout]")
    add("--dry", action="store_true", help="print the figures, and change no file")
    add("--smoke", "--small", action="store_true", help="the same with very short runs, to see that the parts work")
    add("--stored", action="store_true", help="measure nothing: write the pages from benches/results")
    add("--check", action="store_true", help="measure nothing: fail if a page or its figures are outdated")
    add("--minutes", type=float, default=float("inf"), help="begin no part after this time")
    add("--beside", type=lambda path: os.path.abspath(program(path)), default=argparse.SUPPRESS, metavar="BINARY",
        help="for copies, floor, heavy and short: another s3mq that takes turns with the first; changes no file")  # fmt: skip
    settings = {key: value for part in PARTS.values() for key, value in part.settings.items()}
    for key, value in settings.items():
        one = value[0] if isinstance(value, list) else value
        kind: dict[str, Any] = {
            "type": positive if isinstance(one, int) else str,
            "nargs": None if one is value else "+",
        }
        users = ", ".join(f"{name}: {part.settings[key]}" for name, part in PARTS.items() if key in part.settings)
        if key != "beside":
            kind = {"action": "store_true"} if isinstance(one, bool) else kind
            add(f"--{key.replace('_', '-')}", default=argparse.SUPPRESS, help=f"[{users}]", **kind)
    options = parser.parse_args()
    options.parts = options.parts or [name for name in PARTS if pages([name])]
    if unknown := [name for name in options.parts if name not in PARTS]:
        parser.error(f"there is no part {unknown[0]}; choose from {', '.join(PARTS)}")
    for key in settings:
        if key in options and not any(key in PARTS[name].settings for name in options.parts):
            parser.error(f"--{key.replace('_', '-')} is no setting of {', '.join(options.parts)}")
    return options


def main() -> None:
    options = parse()
    if options.stored or options.check:
        if options.stored:
            write(options.parts)
        for name in options.parts:
            if pages([name]):
                check_stored(name)
        for page in pages(options.parts):
            is_current = (ROOT / page).read_text() == rewritten(page)
            check(is_current, f"{page} differs from the stored figures: run `just figures --stored`")
        return
    binary = Path(options.binary or build(options.parts)).resolve()
    for variable in [variable for variable in os.environ if variable.startswith(AMBIENT)]:
        del os.environ[variable]
    deadline, ends = time.monotonic() + 60 * options.minutes, {}
    for name in options.parts:
        print(f"\n== {name}", flush=True)
        began = time.monotonic()
        end = "NOT BEGUN" if began > deadline else "ok" if measure(name, binary, options) else "FAILED"
        ends[name] = (end, time.monotonic() - began)
    print("", *(f"{name:<14} {seconds:4.0f} s  {end}" for name, (end, seconds) in ends.items()), sep="\n")
    sys.exit(any(end != "ok" for end, _ in ends.values()))


if __name__ == "__main__":
    main()
