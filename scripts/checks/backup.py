"""Runs `s3mq backup` beside a producer and the workers of a shared subscription, and restores the copy with `mc`.

The store is the MinIO that the environment names. A proxy lists the log with gaps. It also delays the listings of the
workers' objects, so that the workers rewrite those objects between a listing and the copy.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from scripts.built import ROOT, program

WORKERS = 3
FAULTS = """
[[rule]]
action = "omit"
key = "*/_delta_log/*"
delay_ms = 500
keys = 1

[[rule]]
action = "delay"
method = "LIST"
key = "{path}/_s3mq*"
delay_ms = 1100
"""


@contextmanager
def faulty_proxy(path: str) -> Iterator[str]:
    """Gives the proxy's address."""
    Path("faults.toml").write_text(FAULTS.format(path=path))
    command = ["s3mq", "serve", "--listen=127.0.0.1:0", "--exit-on-stdin-eof", "--faults=faults.toml"]
    command.append(f"--proxy={os.environ['MINIO_S3_ENDPOINT']}")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as proxy:
        for line in proxy.stdout or ():
            if found := re.match(r"export MINIO_S3_ENDPOINT=http://(\S+)", line):
                yield found[1]
                return
    sys.exit("`s3mq serve` didn't start")


@contextmanager
def running_producer(path: str, address: str) -> Iterator[subprocess.Popen[str]]:
    command = ["s3mq", "send", f"--lake-path={path}", "--commit-interval=50ms", f"--endpoint=http://{address}"]
    stop = threading.Event()
    with subprocess.Popen(command, stdin=subprocess.PIPE, text=True) as producer:

        def send() -> None:
            while not stop.wait(0.02):
                print("message", file=producer.stdin, flush=True)

        sender = threading.Thread(target=send)
        sender.start()
        try:
            yield producer
        finally:
            stop.set()
            sender.join()


@contextmanager
def running_workers(path: str) -> Iterator[None]:
    """Runs the workers of a shared subscription, and waits until all have joined it."""
    subscription = [f"--lake-path={path}", "--subscription=jobs"]
    # The lease is long, so that a busy machine doesn't end a worker.
    command = ["s3mq", "receive", *subscription, "--subscription-type=shared", "--follow", "--lease-seconds=60"]
    with ExitStack() as stack:
        workers = []
        for _ in range(WORKERS):
            worker = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
            stack.callback(worker.terminate)
            workers.append(worker)

        def refuse_ended_workers() -> None:
            if any(worker.poll() is not None for worker in workers):
                sys.exit("a worker has ended")

        while count_consumers(subscription) < WORKERS:
            refuse_ended_workers()
            time.sleep(0.1)
        yield
        refuse_ended_workers()


def count_consumers(subscription: list[str]) -> int:
    """Gives 0 until the subscription exists."""
    stats = subprocess.run(["s3mq", "stats", "--json", *subscription], capture_output=True, check=False)
    return int(json.loads(stats.stdout)["consumers"]) if stats.returncode == 0 else 0


def shell(script: str) -> int:
    return subprocess.run(["bash", "-ec", script], stdout=subprocess.DEVNULL, check=False).returncode


def wait_for_gaps(queue: str, producer: subprocess.Popen[str]) -> None:
    """Returns once a listing has had a gap, which shows that the producer commits and the fault works."""
    while producer.poll() is None:
        listing = subprocess.check_output(["mc", "ls", f"{queue}/_delta_log/"], text=True)
        versions = [int(version) for version in re.findall(r"(\d{20})\.json", listing)]
        if len(versions) <= max(versions):
            return
    sys.exit("the producer has ended")


def check_backup(path: str, address: str) -> None:
    bucket = f"store/{os.environ['MINIO_S3_BUCKET']}"
    if shell(f"echo first | s3mq send --lake-path {path}; s3mq receive --lake-path {path} --subscription billing"):
        sys.exit("the queue can't be created")

    with running_producer(path, address) as producer, running_workers(path):
        wait_for_gaps(f"{bucket}/{path}", producer)
        if shell(f"s3mq backup --lake-path {path} --to backup --endpoint http://{address}"):
            sys.exit("the backup fails")

    restored = f"{path}-restored"
    if shell(f"mc mirror backup/{path} {bucket}/{restored}"):
        sys.exit("the backup can't be copied back")
    messages = output("receive", f"--lake-path={restored}")
    if not messages.startswith("first\nmessage\n") or not output("receive", f"--lake-path={path}").startswith(messages):
        sys.exit("the restored queue has other messages than the original")
    if output("receive", f"--lake-path={restored}", "--subscription=billing") != messages.removeprefix("first\n"):
        sys.exit("the restored subscription doesn't go on where it was")
    names = [json.loads(line)["name"] for line in output("stats", f"--lake-path={restored}", "--json").splitlines()]
    if names != ["billing", "jobs"]:
        sys.exit(f"the restored queue has the subscriptions {names}")


def output(*arguments: str) -> str:
    return subprocess.check_output(["s3mq", *arguments], text=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=program, required=True, help="a program named s3mq")
    binary = Path(parser.parse_args().binary).absolute()
    mc = Path(subprocess.check_output([ROOT / "scripts/setup/program.sh", "mc"], text=True).strip())
    os.environ["PATH"] = f"{binary.parent}:{mc.parent}:{os.environ['PATH']}"
    keys = f"{os.environ['MINIO_S3_ACCESS_KEY']}:{os.environ['MINIO_S3_SECRET_ACCESS_KEY']}"

    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        path = f"backup-{uuid.uuid4()}"
        with faulty_proxy(path) as address:
            os.environ.update({"MC_CONFIG_DIR": f"{directory}/mc", "MC_HOST_store": f"http://{keys}@{address}"})
            check_backup(path, address)


if __name__ == "__main__":
    main()
