"""Checks the manual: its links lead somewhere, its commands exist, and its examples print what they show.

All `console` blocks of a page run in order in one bash session, which starts in an empty directory. `s3mq` is on the
`PATH`, and the `MINIO_S3_*` variables name a new embedded store with the bucket `s3mq`. The README and the other pages
of `FIRST_PATH` share one session. The `sh` blocks of the README and the guide run there too, for a few seconds each.

- A command begins with `$` and a space. It may continue after a backslash, or with a here-document that ends with
  `EOF`.
- A command must succeed. If the output that you show contains `error:`, the command must fail instead.
- Each line that you show must match a whole line of standard output or standard error, in the same order. You may leave
  lines out, and `…` stands for any text within a line.
- Show only output that stays the same on a busy machine. Use only `s3mq` and coreutils, without `sleep` or fixed ports,
  and keep a page under about 20 seconds.
- For Kafka, use the broker `$KAFKA_BOOTSTRAP`, and run the check under `scripts/with-kafka.sh`. If that variable isn't
  set, all examples of such a page are skipped.

Inline code that begins with `s3mq` and has an option is a command that a reader may copy. It runs after the examples
of its page, and must succeed. To name an option without offering a command, leave `s3mq` out, as in `plan --chart`.

python/tests/test_manual.py runs the examples that are in Python.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from textwrap import dedent

from scripts.built import ROOT, program

FOLDERS = (
    "benches crates deploy docs examples python schemas scripts src "
    "tests/commands tests/simulated tests/support tests/system"
)
# A build of the wheel keeps files here for a while, and may run beside this check.
WHEEL_DATA = ROOT / "python/backend/data"
SUFFIXES = ("", ".md", ".rs", ".py", ".sh", ".js", ".json", ".toml", ".yaml", ".yml")
CODE_BLOCK = re.compile(r"^ *```(\w*)[^\n]*\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
# A command goes on after a backslash, and to the end of a here-document.
STEP = re.compile(r"^\$ ((?:.*\\\n)*(?:.*<< ?'?EOF.*\n(?:.*\n)*?EOF|.*)\n)((?:(?!\$ ).*\n)*)", re.MULTILINE)
END_OF_STEP = "the step ended with exit code"
TIMEOUT_SECONDS = 600
README = ROOT / "README.md"
# A newcomer reads these pages in this order, so their examples share a store and a directory.
GUIDE = [ROOT / page for page in ("README.md", "docs/how-it-works.md", "docs/deciding.md")]
FIRST_PATH = [*GUIDE, *(ROOT / "docs" / f"{page}.md" for page in ("messages", "operating"))]
SHORT_RUNS = {
    "check": "--round-trips 1",
    "bench": "--duration 3s",
}


def sources() -> list[Path]:
    """The pages, and the files that may name a page."""
    files = [*ROOT.iterdir(), *(file for folder in FOLDERS.split() for file in (ROOT / folder).rglob("*"))]
    files = [file for file in files if not file.is_relative_to(WHEEL_DATA)]
    return sorted(file for file in files if file.is_file() and file.suffix in SUFFIXES)


def blocks(page: Path, language: str) -> list[str]:
    return [dedent(code) for name, code in CODE_BLOCK.findall(page.read_text()) if name == language]


def prose(page: Path) -> str:
    return CODE_BLOCK.sub("", page.read_text())


def spans(page: Path) -> list[str]:
    """The inline code of a page, each on one line."""
    return [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", prose(page))]


def anchors(page: Path) -> set[str]:
    """The anchors that GitHub gives the headings of a page."""
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def broken_links(file: Path) -> Iterator[str]:
    """Checks the links of a page, and the pages that any file names in its errors, help or comments."""
    named = re.findall(
        r"(?<![\w/])(?:docs/(?:decisions/)?[\w-]+|[A-Z]{7,})\.md(?:#[\w-]+)?", file.read_text(errors="replace")
    )
    linked = re.findall(r"\]\((?!https?:)([^)\s]+)\)", prose(file)) if file.suffix == ".md" else []
    for base, links in ((ROOT, named), (file.parent, linked)):
        for link in links:
            path, _, anchor = link.partition("#")
            target = base / path if path else file
            if not target.exists() or (anchor and anchor not in anchors(target)):
                yield f"the link to {link} leads nowhere"


@cache
def is_accepted(binary: Path, *arguments: str) -> bool:
    """Whether s3mq knows a command and its option. With `--help` after them, it does nothing else."""
    done = subprocess.run([binary, *arguments, "--help"], capture_output=True, text=True, check=False)
    return done.returncode == 0 or "value" in done.stderr.partition("\n")[0]


def unknown_commands(page: Path, binary: Path) -> Iterator[str]:
    """Checks the commands that no test runs: those in `sh` blocks and in sentences."""
    code = "\n".join(blocks(page, "sh") + spans(page)).replace("\\\n", " ")
    for command, rest in re.findall(r"(?:^|[|(] ?) *s3mq ((?:subscription )?[a-z-]+)([^|#&;\n]*)", code, re.MULTILINE):
        for option in re.findall(r" (--[\w-]+)", rest) or ["--help"]:
            if not is_accepted(binary, *command.split(), option):
                yield f"`s3mq {command} {option}` doesn't exist"


@contextmanager
def new_store(binary: Path) -> Iterator[dict[str, str]]:
    """Runs an empty store, and gives an environment in which `s3mq` reaches that store and no other."""
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith(("S3MQ_", "MINIO_", "AWS_"))
    }
    environment["PATH"] = f"{binary.parent}:{environment['PATH']}"
    serve = [str(binary), "serve", "--listen=127.0.0.1:0", "--exit-on-stdin-eof"]
    with subprocess.Popen(serve, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as server:
        for line in server.stdout or ():
            environment.update(re.findall(r"^export (\w+)=(.*)", line))
            if "MINIO_S3_SECRET_ACCESS_KEY" in environment:
                yield environment
                return
    sys.exit("`s3mq serve` didn't start")


def run_in_one_shell(commands: list[str], binary: Path) -> list[tuple[str, str]]:
    """The output and the exit code of each command that ended."""
    script = "".join(f'{command}echo "{END_OF_STEP} $?"\n' for command in commands)
    with new_store(binary) as environment, tempfile.TemporaryDirectory() as empty, tempfile.TemporaryFile() as log:
        shell = subprocess.Popen(["bash", "-o", "pipefail", "-c", script], cwd=empty, env=environment,
                                 start_new_session=True, stdin=subprocess.DEVNULL, stdout=log, stderr=log)  # fmt: skip
        try:
            with suppress(subprocess.TimeoutExpired):
                shell.wait(TIMEOUT_SECONDS)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        log.seek(0)
        return re.findall(rf"(.*?){END_OF_STEP} (\d+)\n", log.read().decode(errors="replace"), re.DOTALL)


def has_lines(printed: str, shown: str) -> bool:
    """Whether the shown lines were printed in their order. In a line, `…` stands for any text."""
    lines = iter(printed.splitlines())
    patterns = (".*".join(map(re.escape, line.strip().split("…"))) for line in shown.splitlines() if line.strip("… "))
    return all(any(re.fullmatch(pattern, line.strip()) for line in lines) for pattern in patterns)


def shortened(code: str) -> Iterator[str]:
    """The long commands of a block, for seconds, and with Kafka if it runs. So short a run may miss its objective."""
    commands = code.replace("\\\n", " ").replace("cargo run --release -- ", "s3mq ")
    for name, flags in re.findall(rf"^s3mq ({'|'.join(SHORT_RUNS)})([^#\n]*)", commands, re.MULTILINE):
        kept = re.sub(r"--duration \S+", "", flags)
        if "KAFKA_BOOTSTRAP" in os.environ:
            kept = kept.replace("kafka:9092", os.environ["KAFKA_BOOTSTRAP"])
        else:
            kept = re.sub(r"--(transport|kafka-bootstrap) \S+", "", kept)
        kept = re.sub(r"--rates \S+|--range-start .* --range-step \S+", "--rates 1k", kept)
        yield f"s3mq {name} {kept} {SHORT_RUNS[name]} || [ $? = 4 ]\n"


def inline_commands(page: Path) -> list[str]:
    """The commands with options that a page offers outside its code blocks."""
    return [span for span in spans(page) if span.startswith("s3mq ") and " -" in span]


def steps_of(page: Path) -> Iterator[tuple[str, str]]:
    """Each command of a page, with the output that the page shows."""
    for language, code in CODE_BLOCK.findall(page.read_text()):
        if language == "console":
            yield from STEP.findall(dedent(code))
        elif language == "sh" and page in GUIDE:
            yield from ((command, "") for command in shortened(code))
    for command in inline_commands(page):
        yield f"{command}\n", ""


def failed_examples(page: Path, binary: Path) -> Iterator[str]:
    steps = [step for one in (FIRST_PATH if page == FIRST_PATH[0] else [page]) for step in steps_of(one)]
    if any("$KAFKA_BOOTSTRAP" in command for command, _ in steps) and "KAFKA_BOOTSTRAP" not in os.environ:
        print(f"{page.name}: its examples are skipped; run them under scripts/with-kafka.sh")
        return
    results = run_in_one_shell([command for command, _ in steps], binary) if steps else []
    for (command, shown), (printed, code) in zip(steps, results, strict=False):
        if (code != "0") != ("error:" in shown) or not has_lines(printed, shown):
            yield f"the page shows\n$ {command}{shown}but the command exited with {code} and printed\n{printed}"
    if len(results) < len(steps):
        yield f"this command didn't end: {steps[len(results)][0]}"


def problems(file: Path, binary: Path | None, files: list[Path]) -> Iterator[str]:
    yield from broken_links(file)
    if binary and file.suffix == ".md":
        yield from unknown_commands(file, binary)
        if file not in FIRST_PATH[1:] or FIRST_PATH[0] not in files:
            yield from failed_examples(file, binary)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", type=Path, metavar="FILE", help="[default: all files of the repository]")
    parser.add_argument("--binary", type=program, help="a program named s3mq; without it, only links are checked")
    options = parser.parse_args()
    binary = options.binary and Path(options.binary).absolute()
    if binary and binary.name != "s3mq":
        parser.error("the examples call `s3mq`: give --binary a file of that name")
    files = [file.resolve() for file in options.files] or sources()
    found = [f"{os.path.relpath(file)}: {text}" for file in files for text in problems(file, binary, files)]
    sys.exit("\n".join(dict.fromkeys(found)) or None)


if __name__ == "__main__":
    main()
