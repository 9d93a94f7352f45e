"""Runs a `shared` and a `key_shared` bench at once on a MinIO cluster, with retention and beside busy loops.

    scripts/with-minio.sh --nodes 4 python -m scripts.soak.cluster_soak

Fails if a message is lost, if one comes twice though no consumer was expelled, or if memory grows. A consumer that a busy
host keeps from renewing its lease is expelled: that is reported, and is no failure.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from scripts.built import add_binary_option

TYPES = ("shared", "key_shared")
# From the first tenth of a bench to its last.
MAX_MEMORY_GROWTH = 0.2
# An expelled consumer has unsaved acknowledgements of at most so many seconds of the stream.
UNSAVED_SECONDS = 30
# For a bench to start, drain and clean up.
GRACE_SECONDS = 600
# It ends with its parent, however that ends.
BUSY_LOOP = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(100_000))"


def say(text: str) -> None:
    print(text, flush=True)


@contextmanager
def running(command: list[str], log: Path) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        yield process
    finally:
        # The roles of a bench end with it.
        process.kill()
        process.wait()


def bench(kind: str, options: argparse.Namespace) -> list[str]:
    flags = (
        f"--prefix soak-{os.getpid()}/{kind} --rate {options.rate} --duration {options.seconds}s --quiet "
        f"--producers 4 --consumers 2 --keys 64 --subscription soak --subscription-type {kind} "
        f"--commit-interval 1s --retention {options.retention_seconds}s --lease-seconds {options.lease_seconds}"
    )
    return [options.binary, "bench", *flags.split(), "--output-dir", str(options.output_dir / kind)]


def problems_of_result(kind: str, result: dict[str, Any], code: int, is_long: bool, rate: int) -> list[str]:
    """Prints the figures of a bench, and returns what is wrong with them."""
    consumer, committed = result["consumer"], result["producer"]["committed"]
    streams, leases = consumer["integrity"]["streams"], result.get("lost_leases", [])
    twice = sum(stream["duplicated"] for stream in streams)
    lost = sum(stream["lost"] for stream in streams) + consumer["lost_untracked"]
    missing = committed - sum(stream["received"] - stream["duplicated"] for stream in streams)
    removed = consumer["subscription"]["removed_versions"]
    expired = sum(one["expired_files"] for one in result["retention"])
    growth = {role: share for role, share in result["rss_growth"].items() if share is not None}
    memory = ", ".join(f"{role}s {share:+.1%}" for role, share in growth.items()) or "unknown"
    say(
        f"{kind}: {result['verdict']['outcome']}; {committed:,} committed, {lost:,} lost, {twice:,} twice; "
        f"{expired:,} files expired in {len(result['retention'])} rounds; memory: {memory}"
    )
    for lease in leases:
        cause = "the host didn't run it" if lease["cause"] == "not_scheduled" else "the cause is unknown"
        say(f"{kind}: consumer {lease['consumer']} could not keep its lease of {lease['lease_seconds']} s: {cause}")
    if not is_long:
        say(f"{kind}: too short to judge memory and retention")
    is_flat = len(growth) == 2 and max(growth.values()) <= MAX_MEMORY_GROWTH
    findings = [
        (not committed or result["unsent"], f"{result['unsent']:,} messages were not sent"),
        (lost or missing > 0, f"{max(lost, missing):,} messages were lost or never came"),
        (consumer["lost_files"], f"{consumer['lost_files']:,} data files could not be read"),
        (removed, f"{removed:,} versions were removed before they were acknowledged"),
        (twice > len(leases) * rate * UNSAVED_SECONDS, f"{twice:,} messages came twice, with {len(leases)} expelled"),
        (is_long and not expired, "retention expired nothing"),
        (is_long and not is_flat, f"memory is not flat: {memory}"),
        # Messages that come twice make it 3.
        (code != 0 and not (code == 3 and leases and twice), f"exit code {code}: {result['verdict']['reasons']}"),
    ]
    return [problem for is_found, problem in findings if is_found]


def problems_of(kind: str, code: int | None, options: argparse.Namespace) -> list[str]:
    result = options.output_dir / kind / f"{options.rate}.json"
    if code is None:
        return ["the bench was still running"]
    if not result.exists():
        log = (options.output_dir / f"{kind}.log").read_text(errors="replace")
        return [f"exit code {code}, and no result: {''.join(log.strip().splitlines()[-1:])}"]
    is_long = options.seconds >= 3 * options.retention_seconds
    return problems_of_result(kind, json.loads(result.read_text())["result"], code, is_long, options.rate)


def soak(options: argparse.Namespace) -> list[str]:
    with ExitStack() as processes:
        for _ in range(options.busy_loops):
            processes.enter_context(running([sys.executable, "-c", BUSY_LOOP, str(os.getpid())], Path(os.devnull)))
        benches = {
            kind: processes.enter_context(running(bench(kind, options), options.output_dir / f"{kind}.log"))
            for kind in TYPES
        }
        deadline, problems = time.monotonic() + options.seconds + GRACE_SECONDS, []
        while benches:
            time.sleep(1)
            for kind, process in list(benches.items()):
                if process.poll() is not None or time.monotonic() > deadline:
                    del benches[kind]
                    for problem in problems_of(kind, process.returncode, options):
                        say(f"{kind}: FAILED: {problem}")
                        problems.append(problem)
        return problems


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_binary_option(parser)
    parser.add_argument("--seconds", type=positive, default=3600, help="how long to send [default: %(default)s]")
    parser.add_argument("--rate", type=positive, default=500, help="of each bench [default: %(default)s]")
    parser.add_argument("--busy-loops", type=int, default=2, help="how many [default: %(default)s]")
    parser.add_argument("--retention-seconds", type=positive, default=300, help="[default: %(default)s]")
    parser.add_argument("--lease-seconds", type=positive, default=3, help="[default: %(default)s]")
    parser.add_argument("--output-dir", type=Path, help="for results and logs [default: a new temporary one]")
    options = parser.parse_args()
    if "S3MQ_TEST_MINIO" not in os.environ:
        parser.error("run it under scripts/with-minio.sh --nodes 4")
    options.output_dir = options.output_dir or Path(tempfile.mkdtemp(prefix="s3mq-soak-"))
    options.output_dir.mkdir(parents=True, exist_ok=True)
    if any(options.output_dir.iterdir()):
        parser.error(f"{options.output_dir} is not empty")
    say(f"results and logs: {options.output_dir}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    if soak(options):
        sys.exit("the soak failed")
    say("the soak passed")


if __name__ == "__main__":
    main()
