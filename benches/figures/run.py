"""Runs s3mq and its servers, and reads what they report."""

import json
import os
import pickle
import re
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Any, Self
from unittest.mock import patch

ROOT = Path(__file__).resolve().parents[2]
SCRIPTS = ROOT / "scripts"
MINIO, KAFKA = (str(SCRIPTS / f"with-{server}.sh") for server in ("minio", "kafka"))
RSS_UNIT_BYTES = 1 if sys.platform == "darwin" else 1024

# Marks the figures of the binary that `--beside` names.
BESIDE = " (beside)"

Json = Any


def check(holds: object, problem: str) -> None:
    if not holds:
        sys.exit(problem)


def unless_failed(function: Callable[..., Json], *arguments: object) -> Json:
    """Returns `None` if a check of the function fails, so that a long part keeps its other figures."""
    try:
        return function(*arguments)
    except SystemExit as failure:
        print(failure, file=sys.stderr, flush=True)
        return None


def output(*command: str | Path, cwd: Path = ROOT, exits: Sequence[int] = (0,)) -> str:
    done = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, text=True, check=False)
    check(done.returncode in exits, f"{done.stdout}exit code {done.returncode} of: {shlex.join(map(str, command))}")
    return done.stdout.strip()


def compile_library(source: str, path: Path, *flags: str) -> None:
    """Compiles C source into a library for `LD_PRELOAD`."""
    command = ["cc", "-shared", "-fPIC", *flags, "-xc", "-", "-ldl", "-o", str(path)]
    subprocess.run(command, input=source, text=True, check=True)


def within(wrappers: Sequence[str], function: Callable[..., Json], *arguments: object) -> Json:
    """Calls a function in a new process, behind commands like with-minio.sh that start a server around it."""
    with tempfile.TemporaryDirectory() as directory:
        call = Path(directory, "call")
        call.write_bytes(pickle.dumps((function, arguments)))
        subprocess.run([*wrappers, sys.executable, "-m", "benches.figures.call", call], cwd=ROOT, check=True)
        return pickle.loads(call.read_bytes())


class Process:
    """A command of s3mq in the background. It prints to a file, and is killed at the end of its `with`."""

    def __init__(self, command: list[str], printed: Path, stdin: IO[bytes] | int) -> None:
        self.printed = printed
        with printed.open("wb") as stdout:
            self.began = time.monotonic()
            self.child = subprocess.Popen(command, stdin=stdin, stdout=stdout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.child.kill()
        self.child.wait()

    def tell(self, line: str) -> None:
        assert self.child.stdin, "the process needs a pipe as its input"
        self.child.stdin.write(f"{line}\n".encode())
        self.child.stdin.flush()

    def await_text(self, text: str) -> str:
        while True:
            is_running = self.child.poll() is None
            if text in (printed := self.printed.read_text()):
                return printed
            check(is_running, f"{self.child.args!r} ended without printing {text}")
            time.sleep(0.02)

    def finish(self) -> tuple[float, float]:
        """Waits for a good end. Returns the seconds since the start, and the peak resident MB."""
        _, status, usage = os.wait4(self.child.pid, 0)
        self.child.returncode = os.waitstatus_to_exitcode(status)
        check(status == 0, f"exit code {self.child.returncode} of: {self.child.args!r}")
        return time.monotonic() - self.began, usage.ru_maxrss * RSS_UNIT_BYTES / 1e6

    def event(self, name: str) -> Json:
        """Waits for a good end, and returns the last event of this name."""
        if self.child.returncode is None:
            self.finish()
        events = [json.loads(line) for line in self.printed.read_text().splitlines()]
        return next(event for event in reversed(events) if event["event"] == name)


@dataclass(frozen=True)
class Run:
    """What a part measures with. `run["seconds"]` is one of its settings in the table of `__main__.py`."""

    binary: Path
    scratch: Path
    settings: dict[str, Any]
    is_smoke: bool
    # Whether the checkout is to stay as it is.
    is_dry: bool

    def __getitem__(self, name: str) -> Any:
        return self.settings[name]

    def turns(self) -> list[tuple[str, Self]]:
        """This run, and one with the binary of `--beside` if that was given. Each has the mark for its figures."""
        if not self["beside"]:
            return [("", self)]
        return [("", self), (BESIDE, replace(self, binary=Path(self["beside"])))]

    def command(self, arguments: str) -> list[str]:
        print("$ s3mq", arguments, file=sys.stderr, flush=True)
        return [str(self.binary), *shlex.split(arguments)]

    def s3mq(self, arguments: str) -> str:
        # A missed objective (4) is a result.
        return output(*self.command(arguments), cwd=self.scratch, exits=(0, 4))

    def start(self, arguments: str, stdin: IO[bytes] | int = subprocess.DEVNULL) -> Process:
        return Process(self.command(arguments), Path(tempfile.mkdtemp(dir=self.scratch), "printed"), stdin)

    def bench(self, rate: int, flags: str, seconds: float | None = None) -> Json:
        """The result of a bench at one rate. It fails if a message is lost, doubled or out of order."""
        self.s3mq(f"bench --quiet --rate {rate} --duration {seconds or self['seconds']} {flags}")
        return read_result(self.scratch / "benchmark-results", rate)

    @contextmanager
    def serve(self, flags: str = "") -> Iterator[Process]:
        """Runs an empty embedded store, and puts the variables that reach it into the environment."""
        with self.start(f"serve {flags}", stdin=subprocess.PIPE) as server:
            exports = server.await_text("MINIO_S3_SECRET_ACCESS_KEY")
            with patch.dict(os.environ, re.findall(r"^export (\w+)=(.*)", exports, re.MULTILINE)):
                yield server


def plain_store(prefix: str) -> Any:
    """A client for plain requests to the store that the environment names."""
    # Imported here, so that the other parts need no package.
    from obstore.store import S3Store

    return S3Store(
        os.environ["MINIO_S3_BUCKET"],
        prefix=prefix,
        endpoint=os.environ["MINIO_S3_ENDPOINT"],
        access_key_id=os.environ["MINIO_S3_ACCESS_KEY"],
        secret_access_key=os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
        region="us-east-1",
        unsigned_payload=True,
        client_options={"allow_http": True},
    )


def delta_options() -> dict[str, str]:
    """The options with which deltalake reaches the store that the environment names."""
    return {
        "endpoint_url": os.environ["MINIO_S3_ENDPOINT"],
        "access_key_id": os.environ["MINIO_S3_ACCESS_KEY"],
        "secret_access_key": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
        "region": "us-east-1",
        "allow_http": "true",
    }


def read_result(directory: Path, rate: float) -> Json:
    return json.loads((directory / f"{rate:.0f}.json").read_text())["result"]


def latency(result: Json) -> Json:
    """The p50 and p99 of a run. The p99 is `None` if it has no confidence interval, or the run is undecided."""
    measured = result["consumer"]["latency"]
    is_bounded = any(one["percentile"] == 99 and one["high_us"] for one in result["confidence_intervals"])
    is_reliable = is_bounded and not result["tentative"]
    return {"p50_us": measured["p50_us"], "p99_us": measured["p99_us"] if is_reliable else None}


def verdict(result: Json) -> str:
    outcome = "undecided" if result["tentative"] else result["verdict"]["outcome"]
    return f"{outcome}{' (slow client)' if result['verdict']['harness_bound'] else ''}"
