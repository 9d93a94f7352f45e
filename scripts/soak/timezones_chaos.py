"""Kills and freezes the processes of examples/timezones, and sees that each event came through once.

Each round runs the whole example with two pipelines and a server that keeps its data on disk. Drawn from its seed, the
producers, pipelines, reader and server are killed, pipelines are frozen for longer than their lease, and now and then all of it
is killed and started again. Afterwards, the numbers of the events in results.csv are compared with what was sent.
"""

import argparse
import collections
import csv
import itertools
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from scripts.built import add_binary_option

PARTS = ["new-york", "paris", "pipeline", "pipeline", "reader", "store"]
LEASE_SECONDS = 3


def children(parent):
    """Process ids by part."""
    found = collections.defaultdict(list)
    for directory in Path("/proc").glob("[0-9]*"):
        try:
            status, command = (directory / "stat").read_text(), (directory / "cmdline").read_text().split("\0")
        except OSError:
            continue
        # The name in brackets may have spaces.
        state, parent_of, *_ = status.rpartition(")")[2].split()
        part = next((argument.removeprefix("--part=") for argument in command if argument.startswith("--part=")), None)
        if int(parent_of) == parent and part and state != "Z":
            found[part].append(int(directory.name))
    return found


def is_there(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def wait_until_gone(pids):
    for _ in range(600):
        if not any(is_there(pid) for pid in pids):
            return
        time.sleep(0.1)
    sys.exit(f"processes that nobody needs any more are still there: {pids}")


def until_all_run(process):
    while process.poll() is None and len(children(process.pid)) < len(set(PARTS)):
        time.sleep(0.1)


class Round:
    def __init__(self, binary, directory, seed, kills):
        self.random, self.directory, self.kills, self.done = random.Random(seed), directory, kills, collections.Counter()
        self.command = [
            binary, "--seconds=0", "--rate=3000", "--pipelines=2", f"--seed={seed}", f"--data-dir={directory / 'data'}",
            f"--output={directory / 'results.csv'}",
            # On a busy machine, a producer that was killed may take long to come back; without it, events would be out of order.
            "--idle-timeout-ms=10000",
        ]  # fmt: skip
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(("MINIO_", "AWS_"))}

    def start(self):
        with open(self.directory / "log", "ab") as log:
            return subprocess.Popen(self.command, stdout=subprocess.PIPE, stderr=log, env=self.environment, text=True)

    def run(self):
        process = self.start()
        try:
            while sum(self.done.values()) < self.kills:
                time.sleep(self.random.uniform(0.3, 1.5))
                if process.poll() is not None:
                    return f"it ended: {process.returncode}"
                if self.random.random() < 0.05:
                    pids = [pid for of_part in children(process.pid).values() for pid in of_part]
                    process.kill()
                    process.wait()
                    wait_until_gone(pids)
                    self.done["all"] += 1
                    process = self.start()
                    continue
                part = self.random.choice(PARTS)
                running = children(process.pid)[part]
                if not running:
                    continue
                pid = self.random.choice(running)
                if part == "pipeline" and self.random.random() < 0.5:
                    os.kill(pid, signal.SIGSTOP)
                    # Long enough for the other one to take over.
                    time.sleep(self.random.uniform(0.5, 2) * LEASE_SECONDS)
                    os.kill(pid, signal.SIGCONT)
                    self.done["frozen pipeline"] += 1
                else:
                    os.kill(pid, signal.SIGKILL)
                    self.done[part] += 1
            until_all_run(process)
            process.send_signal(signal.SIGINT)
            try:
                said = process.communicate(timeout=120)[0]
            except subprocess.TimeoutExpired:
                return "it hangs: 120 s after Ctrl-C it is still there"
            return self.check(process.returncode, said)
        finally:
            for pid in [pid for of_part in children(process.pid).values() for pid in of_part]:
                os.kill(pid, signal.SIGKILL)
            process.kill()
            process.wait()

    def check(self, code, said):
        """What is wrong; None where nothing is."""
        if code != 0:
            return f"exit code {code}: {said}"
        seen, times = collections.defaultdict(collections.Counter), []
        with open(self.directory / "results.csv", newline="") as file:
            for row in csv.DictReader(file):
                source, number = row["message"].split(" ")
                seen[source][int(number)] += 1
                times.append(int(row["timestamp"]))
        self.events = 0
        for source in ["new-york", "paris"]:
            sent, rejected = map(int, re.search(rf"^{source} +(\d+) +(\d+)$", said, re.MULTILINE).groups())
            self.events += sent
            doubled = [number for number, times in seen[source].items() if times > 1]
            if doubled or len(seen[source]) + rejected != sent:
                return f"{source}: {sent} were sent, {rejected} rejected, {len(seen[source])} came, {len(doubled)} more than once"
        disorder = sum(after < before for before, after in itertools.pairwise(times))
        return f"{disorder} events are out of order" if disorder else None


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    add_binary_option(parser, "timezones")
    parser.add_argument("--rounds", type=int, default=1, help="[default: 1]")
    parser.add_argument("--kills", type=int, default=8, help="of each round [default: 8]")
    parser.add_argument("--seed", type=int, default=1, help="of the first round [default: 1]")
    arguments = parser.parse_args()
    total, events, failures = collections.Counter(), 0, 0
    for seed in range(arguments.seed, arguments.seed + arguments.rounds):
        directory = Path(tempfile.mkdtemp(prefix=f"timezones-{seed}-"))
        one = Round(arguments.binary, directory, seed, arguments.kills)
        problem = one.run()
        total += one.done
        if problem:
            failures += 1
            print(f"seed {seed}: {problem} (files in {directory})", flush=True)
            continue
        shutil.rmtree(directory)
        events += one.events
        print(f"seed {seed}: {one.events:,} events, each once; {dict(one.done)}", flush=True)
    print(f"{arguments.rounds - failures} of {arguments.rounds} rounds whole, {events:,} events, {dict(total)}")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
