"""The README's first bench, recorded in a terminal. The recording and the text of the answer come from one run."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

from .markdown import origin
from .run import ROOT, Json, Run, check, output

RECORDING = "benches/results/first-bench.svg"
TERMTOSVG = (sys.executable, "-m", "termtosvg")
COLUMNS, ROWS = 104, 21
FRAME_MS = 500
LAST_FRAME_MS = 20_000


def record(run: Run, command: str, cast: Path) -> None:
    """Shows a command after a prompt, and runs it."""
    script = f"printf '%s\\n' {shlex.quote(f'$ {command}')}; {command}"
    shell = shlex.join(["sh", "-c", script])
    recorder = [*TERMTOSVG, "record", str(cast), f"--screen-geometry={COLUMNS}x{ROWS}", f"--command={shell}"]
    environment = os.environ | {"PATH": f"{run.binary.parent}:{os.environ['PATH']}", "TERM": "xterm-256color"}
    environment.pop("NO_COLOR", None)
    # The recorder stops when its input ends, so the pipe stays open until the command is done.
    with subprocess.Popen(recorder, cwd=run.scratch, env=environment, stdin=subprocess.PIPE) as process:
        check(process.wait() == 0, "the recorder failed")


def last_screen(cast: Path) -> list[str]:
    # Imported here, so that the other parts need no package.
    import pyte

    screen = pyte.Screen(COLUMNS, ROWS)
    stream = pyte.Stream(screen)
    _header, *events = cast.read_text().splitlines()
    for event in events:
        _seconds, _kind, text = json.loads(event)
        stream.feed(text)
    return [line.rstrip() for line in screen.display]


def measure(run: Run) -> Json:
    cast = run.scratch / "bench.cast"
    command = (
        "s3mq bench --range-start 10k --range-end 50k --range-step 20k \\\n"
        f"    --duration {run['seconds']}s --commit-interval 100ms --store-model s3-standard"
    )
    record(run, command, cast)
    lines = last_screen(cast)
    headlines = [number for number, line in enumerate(lines) if line.startswith("✓")]
    check(headlines, "the last screen has no headline of a bench that passed")

    picture = run.scratch / "bench.svg" if run.is_dry else ROOT / RECORDING
    timing = [f"--min-frame-duration={FRAME_MS}", f"--loop-delay={LAST_FRAME_MS}"]
    output(*TERMTOSVG, "render", cast, picture, "--template=window_frame", *timing)
    return {"answer": "\n".join(lines[headlines[0] :]).rstrip()}


def render(document: Json) -> list[str]:
    return [f"```text\n{document['answer']}\n```", origin(document)]
