"""Streams messages through a store that misbehaves while processes are killed, and proves that nothing was lost or doubled.

Each round is drawn from its seed: some faults of the store (answers that are lost, refusals, resets, stalls, cut
bodies, entries that stay hidden for a while, listings that lack overwritten keys), and some violence (a role or the store itself is killed and started
again, or frozen for up to 20 seconds). A third of the rounds are an `s3mq bench`, the others are producers and a consumer
of their own. The store is the embedded one, or the one that the environment names (MINIO_S3_ENDPOINT and its fellows,
as scripts/servers/start-seaweedfs.sh prints them) behind `s3mq serve --proxy`. What is kept of a round and compared
afterwards, with the faults gone:

  produced   what each producer said that it had committed; one that was killed, in its log until then
  table      the rows that the `deltalake` Python package reads: (producer, epoch, seq), each once, from 0 on
             without a gap, in a `_delta_log` without one
  received   the consumer's ledger, stream by stream; where a consumer was killed, that of the one after it, which
             begins at the beginning or at a version

All three have to be the same set. With --together, the rounds are of four producers that commit together, while messages leave
the table after ten seconds: then the consumer has to have all, and the table the end of each stream. With --subscriptions, they are of
consumers that share one (chaos_subscriptions.py), after a round of chaos_integrity.py. Before the rounds, `check` and a bench must refuse a store whose conditional PUT
is not atomic. A round that fails keeps its files and says how to run it again. Needs the Python
packages deltalake, pyarrow and boto3 (`scripts/servers/start-seaweedfs.sh` makes an environment that has them).
"""

import argparse
import collections
import itertools
import json
import os
import random
import re
import shutil
import sys
import tempfile
import time
from pathlib import Path

from scripts.built import add_binary_option

try:
    from scripts.chaos.chaos_integrity import check_integrity
    from scripts.chaos.chaos_store import Embedded, Failure, Process, Proxied, draw_faults, draw_omissions, draw_wrong_answers, freeze, last_line, toml
    from scripts.chaos.chaos_subscriptions import SubscriptionRound
    from scripts.chaos.chaos_table import Table
except ImportError as error:
    sys.exit(f"chaos.py needs the Python packages deltalake, pyarrow and boto3 ({error})")

# Short ones, so that a round that waits for a lost answer is over in seconds.
DEADLINES = ["--request-timeout-seconds=2", "--retry-timeout-seconds=20", "--stall-timeout-seconds=60"]
COMMITTED = re.compile(r"committed version=(\d+) messages=(\d+) epoch=([0-9a-f-]{36})")


class Round:
    """One round; `lost` and `doubled` are messages, of the table and of the consumer together."""

    def __init__(self, binary, directory, seed, seconds, longest_freeze, kill_behind, store, together):
        self.binary, self.directory, self.rng = binary, directory, random.Random(seed)
        self.seconds, self.longest_freeze, self.kill_behind = seconds, longest_freeze, kill_behind
        self.rules = [*draw_faults(self.rng), draw_omissions(random.Random(seed)), *draw_wrong_answers(random.Random(seed), after=2)]
        self.kind = "together" if together else self.rng.choice(["bench", "roles", "roles"])
        if together:
            # A producer that stood still for as long as the log is kept can't know what became of its files, and ends.
            self.seconds, self.longest_freeze = max(seconds, 15), min(longest_freeze, 5)
        self.violent, self.processes, self.killed = collections.Counter(), [], []
        self.lost = self.doubled = 0
        self.rate, self.commit_ms = self.rng.choice([200, 2_000] if together else [200, 2_000, 10_000]), self.rng.choice([20, 50, 100])
        faults = directory / "faults.toml"
        faults.write_text(toml(seed, self.rules))
        self.store = store(binary, directory, faults)

    def start(self, name, arguments):
        environment = {**self.store.environment(), "RUST_LOG": "s3mq=debug"}
        process = Process(self.binary, self.directory, name, arguments, environment)
        self.processes.append(process)
        return process

    def violence(self, roles):
        """What is done to whom, and when: seconds after the start."""
        targets = [*roles, "store"] + (["store behind"] if self.store.upstream_pid else [])
        events = []
        for _ in range(self.rng.choice([0, 1, 2, 3, 4])):
            target = self.rng.choice(targets)
            # A bench whose roles are killed has failed; that is for the tests.
            can_be_killed = (
                target == "store" or (self.kind == "roles" and target in roles) or (self.kind == "together" and target.startswith("producer")) or (target == "store behind" and self.kill_behind)
            )
            what = self.rng.choice(["kill", "freeze"]) if can_be_killed else "freeze"
            # As many short as long ones; the store is away for a moment only.
            freeze = self.longest_freeze ** self.rng.random()
            pause = freeze if what == "freeze" else self.rng.uniform(0.2, 2.5)
            events.append((self.rng.uniform(0.5, self.seconds), target, what, pause))
        return sorted(events)

    def suffer(self, events, pid):
        """Does what is on the list; `pid` finds a role's process, or None."""
        begun = time.monotonic()
        for at, target, what, pause in events:
            time.sleep(max(0.0, begun + at - time.monotonic()))
            own = {"store": self.store.process.process.pid, "store behind": self.store.upstream_pid}
            if what == "freeze":
                done = freeze(own[target] if target in own else pid(target), pause)
            else:
                done = self.restart(target, pause)
            if done:
                self.violent[f"{what} {target.rstrip(' 0123456789')}"] += 1

    def run(self):
        try:
            self.store.start(self.store.faults)
            received, produced = self.of_bench() if self.kind == "bench" else self.of_roles()
            self.store.lay_bare()
            table = Table(self.store, self.path, expires=self.kind == "together")
            compare = self.compare_expiring if self.kind == "together" else self.compare
            problems = table.check() + compare(table, received, produced)
            self.lost, self.doubled = self.lost + table.missing, self.doubled + table.twice
            if problems:
                raise Failure("; ".join(problems))
            self.store.clear()
            return {
                "versions": table.versions, "committed": sum(one["committed"] for one in produced), "table": len(table),
                "received": received["received"], "stall": received["store_stalls"]["longest_seconds"],
                "recovery": received["recovery_seconds"] or 0.0,
            }  # fmt: skip
        finally:
            for process in [*self.processes, *self.store.processes]:
                process.end()

    def of_bench(self):
        out = self.directory / "results"
        rate = str(self.rate)
        self.path, self.first_version = f"{self.store.prefix}/{rate}", 0
        bench = self.start("bench", [
            "bench", "--s3-backend=minio", f"--prefix={self.store.prefix}", "--keep-data", f"--output-dir={out}", "--quiet",
            "--range-start", rate, "--range-end", rate, "--range-step", "1", f"--seconds-to-stream={self.seconds}",
            f"--autocommit-duration-ms={self.commit_ms}", "--checkpoint-interval=20", "--drain-timeout-seconds=60", *DEADLINES,
        ])  # fmt: skip
        self.suffer(self.violence(["producer", "consumer"]), bench.child)
        code = bench.wait(self.seconds + 180)
        if code != 0:
            raise Failure(f"the bench ends with exit code {code}: {last_line(bench.err)}")
        result = json.loads((out / f"{rate}.json").read_text())["result"]
        return result["consumer"], result["producers"]

    def of_roles(self):
        self.path, self.first_version = f"{self.store.prefix}/table", 0
        self.count = 4 if self.kind == "together" else self.rng.choice([1, 1, 2, 4])
        # Now and then two producers share one id: their epochs tell them apart.
        shared = self.rng.random() < 0.3
        self.ids = [0 if shared else number for number in range(self.count)]
        self.options = ["--group-commit"] if self.kind == "together" or self.rng.random() < 0.5 else []
        self.options += ["--retention=10s"] if self.kind == "together" else []
        self.serial = collections.Counter()
        self.live = {"consumer": self.consumer()}
        for number in range(self.count):
            self.live[f"producer {number}"] = self.producer(number)
        for process in self.live.values():
            process.until_ready()
        self.suffer(self.violence([*self.live]), lambda role: self.live[role].process.pid if self.live[role].is_running() else None)
        for name, process in sorted(self.live.items(), key=lambda item: item[0] == "consumer"):
            code = process.wait(self.seconds + 180)
            if code != 0:
                raise Failure(f"the {name} ends with exit code {code}: {last_line(process.err)}")
        return self.live["consumer"].event("consumed"), [
            process.event("produced") for name, process in self.live.items() if name != "consumer"
        ]

    def name(self, role):
        self.serial[role] += 1
        return f"{role.replace(' ', '-')}-{self.serial[role]}"

    def consumer(self):
        return self.start(self.name("consumer"), [
            "consumer", f"--lake-path={self.path}", f"--producers={self.count}", f"--autocommit-duration-ms={self.commit_ms}",
            f"--start={self.first_version or 'earliest'}", "--drain-timeout-seconds=60", *DEADLINES,
        ])  # fmt: skip

    def producer(self, number):
        return self.start(self.name(f"producer {number}"), [
            "producer", f"--lake-path={self.path}", f"--rate={self.rate}", f"--seconds-to-stream={self.seconds}",
            f"--autocommit-duration-ms={self.commit_ms}", f"--producer-id={self.ids[number]}", "--checkpoint-interval=20",
            "--grace-seconds=60", *self.options, *DEADLINES,
        ])  # fmt: skip

    def restart(self, role, pause):
        """Kills it with -9 and starts its successor, unless it is through or about to be."""
        if role == "store":
            return self.store.kill_and_restart(pause)
        if role == "store behind":
            return self.store.kill_and_restart_behind(pause)
        process = self.live[role]
        is_through = role != "consumer" and process.age() > self.seconds
        if not process.is_running() or is_through:
            return False
        process.end()
        self.killed.append(process)
        if role == "consumer":
            self.first_version = self.rng.choice([0, self.some_version()])
            self.live[role] = self.consumer()
        else:
            self.live[role] = self.producer(int(role.split()[1]))
        self.live[role].until_ready()
        return True

    def some_version(self):
        """One that is there, so early that no stream has ended before."""
        told = [self.told(process) for process in self.processes if process.name.startswith("producer")]
        last = max((versions[-1][0] for versions in told if versions), default=0)
        # The end of a stream is a commit that brings no messages.
        ends = [after[0] for versions in told for before, after in itertools.pairwise(versions) if before[1] == after[1]]
        return self.rng.randint(0, min([last, *ends]))

    @staticmethod
    def told(process):
        """Each commit that a producer was told of: version, messages until then, epoch."""
        return [(int(version), int(messages), epoch) for version, messages, epoch in COMMITTED.findall(process.log())]

    def compare_expiring(self, table, consumed, produced):
        """The same where only the end of the table is left: what producers were told, against the consumer's ledger."""
        problems = []
        received = {one["stream"]["epoch"]: one for one in consumed["integrity"]["streams"]}
        least = {epoch: messages for process in self.killed for _, messages, epoch in self.told(process)}
        exactly = {one["epoch"]: one["committed"] for one in produced}
        for epoch, count in (least | exactly).items():
            one = received.get(epoch) or dict(received=0, lost=count, duplicated=0, out_of_order=0, beyond_end=0)
            self.lost += max(one["lost"], count - one["received"])
            self.doubled += one["duplicated"]
            is_all = one["received"] == count if epoch in exactly else one["received"] >= count
            if not is_all or one["lost"] or one["duplicated"] or one["out_of_order"] or one["beyond_end"]:
                problems.append(f"{epoch}: {count} reported as committed, received: {one}")
        if set(table.streams) - set(received):
            problems.append(f"in the table and not received: {set(table.streams) - set(received)}")
        return problems

    def compare(self, table, consumed, produced):
        """What doesn't hold between the producers' word, the table and the consumer's ledger."""
        problems = []
        for one in produced:
            epoch, committed = one["epoch"], one["committed"]
            held, (_, ends_with) = len(table.streams.get(epoch, ())), table.ends.get(epoch, (None, None))
            if not committed == held == ends_with:
                self.lost += max(0, committed - held)
                problems.append(f"{epoch}: {committed} reported as committed, {held} in the table, ends with {ends_with}")
        # What a producer that was killed had been told is there; what it hadn't may be.
        for process in self.killed:
            for version, messages, epoch in self.told(process):
                until_then = sum(at <= version for at, _ in table.streams.get(epoch, ()))
                before = sum(at < version for at, _ in table.streams.get(epoch, ()))
                # A group's leader also commits files that their producer isn't waiting for yet.
                is_told_in_part = "--group-commit" in self.options and before < messages < until_then
                if until_then != messages and not is_told_in_part:
                    self.lost += max(0, messages - until_then)
                    problems.append(f"{epoch}: {messages} told until version {version}, {until_then} in the table")
                    break
        if set(table.ends) - {one["epoch"] for one in produced}:
            problems.append(f"streams that nobody reported: {set(table.ends)}")
        received = {one["stream"]["epoch"]: one for one in consumed["integrity"]["streams"]}
        wanted = {epoch: count for epoch, count in table.since(self.first_version).items() if count}
        for epoch, count in wanted.items():
            one = received.pop(epoch, None) or dict(received=0, lost=count, duplicated=0, out_of_order=0, beyond_end=0)
            self.doubled += one["duplicated"]
            self.lost += max(one["lost"], count - (one["received"] - one["duplicated"]))
            # Lost are none, so that as many as there are, none twice, are all of them.
            if (one["received"], one["lost"], one["duplicated"], one["out_of_order"], one["beyond_end"]) != (count, 0, 0, 0, 0):
                problems.append(f"{epoch}: {count} in the table from version {self.first_version} on, received: {one}")
        if any(one["received"] or one["lost"] for one in received.values()):
            problems.append(f"received what the table does not hold: {received}")
        if consumed["received"] != sum(wanted.values()):
            problems.append(f"{consumed['received']} received, {sum(wanted.values())} in the table")
        return problems


def refuse_racy_store(binary, seed):
    """A store that writes some milliseconds after it has checked a condition must be refused, by name."""
    directory = Path(tempfile.mkdtemp(prefix=f"s3mq-chaos-{seed}-racy-"))
    faults, gap_ms = directory / "faults.toml", random.Random(seed).randrange(20, 100)
    faults.write_text(toml(seed, [dict(action="racy-condition", delay_ms=gap_ms)]))
    store, processes = Embedded(binary, directory, faults), []
    try:
        store.start(faults)
        for arguments in (["check"], ["bench", "--rate=100", "--duration=1s", f"--output-dir={directory / 'results'}"]):
            processes.append(Process(binary, directory, arguments[0], arguments, store.environment()))
        for process in processes:
            if process.wait(60) != 1 or "is not atomic" not in process.log():
                raise Failure(f"{process.name} does not refuse it: {last_line(process.err)}")
    except Failure as error:
        sys.exit(f"a store with racy conditions: {error}; its files: {directory}")
    finally:
        for process in [*processes, *store.processes]:
            process.end()
    shutil.rmtree(directory)
    print(f"a store that writes {gap_ms} ms after it has checked a condition is refused\n")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_binary_option(parser)
    parser.add_argument("--rounds", type=int, default=20, help="how many [default: 20]")
    parser.add_argument("--seed", type=int, default=1, help="of the first round; the others count on [default: 1]")
    parser.add_argument("--seconds", type=int, default=8, help="that each round streams for [default: 8]")
    parser.add_argument("--longest-freeze", type=float, default=20, help="in seconds, 1 at least [default: 20]")
    parser.add_argument("--store", choices=["embedded", "proxy", "both"], default="both" if Proxied.is_possible() else "embedded",
                        help="where `both`, every other round [default: both where the environment names a store]")  # fmt: skip
    parser.add_argument("--together", action="store_true",
                        help="rounds of four producers that commit together, with messages that expire")  # fmt: skip
    parser.add_argument("--subscriptions", action="store_true",
                        help="rounds of consumers that share a subscription, with keys")  # fmt: skip
    parser.add_argument("--kill-store-behind", action="store_true",
                        help="kill and restart SeaweedFS or a node of MinIO too, whose process is another one then")  # fmt: skip
    parser.add_argument("--output", type=Path, help="write what was found as JSON to this file")
    arguments = parser.parse_args()
    if arguments.store != "embedded" and not Proxied.is_possible():
        parser.error("--store proxy needs a store: set MINIO_S3_ENDPOINT and its fellows")
    stores = {"embedded": [Embedded], "proxy": [Proxied], "both": [Embedded, Proxied]}[arguments.store]
    fired, violent, rows, failed = collections.Counter(), collections.Counter(), [], 0
    refuse_racy_store(arguments.binary, arguments.seed)
    if arguments.subscriptions:
        check_integrity(arguments.binary, arguments.seed)
    print("| seed | store | kind | rate/s | faults fired | disturbances | versions | said to be committed | in the table | received "
          "| longest stall s | recovery s | result |")  # fmt: skip
    print("|---|---|---|---|---|---|---|---|---|---|---|---|---|", flush=True)
    for seed in range(arguments.seed, arguments.seed + arguments.rounds):
        directory = Path(tempfile.mkdtemp(prefix=f"s3mq-chaos-{seed}-"))
        store = stores[seed % len(stores)]
        if arguments.subscriptions:
            one = SubscriptionRound(arguments.binary, directory, seed, arguments.seconds, store)
        else:
            one = Round(arguments.binary, directory, seed, arguments.seconds, arguments.longest_freeze, arguments.kill_store_behind, store, arguments.together)
        found, problem = {}, None
        try:
            found = one.run()
        except Failure as error:
            problem = str(error)
        counts = one.store.fired()
        fired.update(counts)
        violent.update(one.violent)
        row = {
            "seed": seed, "store": store.name, "kind": one.kind, "rate": one.rate, "rules": one.rules, "fired": dict(counts),
            "violence": dict(one.violent), "lost": one.lost, "doubled": one.doubled, **found, "problem": problem,
        }  # fmt: skip
        rows.append(row)
        cells = [seed, store.name, one.kind, one.rate, shown(counts), shown(one.violent)]
        cells += [found.get(name, "") for name in ("versions", "committed", "table", "received", "stall", "recovery")]
        cells.append("whole" if found else f"**{problem}**")
        print("|", " | ".join(f"{cell:.1f}" if isinstance(cell, float) else str(cell) for cell in cells), "|", flush=True)
        if problem:
            failed += 1
            print(f"round {seed} failed; its files: {directory}; again: just chaos --rounds 1 --seed {seed} --store {store.name} "
                  f"--seconds {arguments.seconds} --longest-freeze {arguments.longest_freeze:g}{' --together' * arguments.together}{' --subscriptions' * arguments.subscriptions}", file=sys.stderr)  # fmt: skip
        else:
            shutil.rmtree(directory)

    def total(name):
        return sum(row.get(name, 0) for row in rows)

    def longest(name):
        return max(row.get(name, 0.0) for row in rows)

    if arguments.subscriptions:
        ending = "; a message may come twice if its consumer has failed"
    else:
        ending = f"; longest stall {longest('stall'):.1f} s, longest recovery {longest('recovery'):.1f} s"
    print(
        f"\n{len(rows)} rounds, {failed} failed; {sum(fired.values()):,} faults fired ({shown(fired)}); "
        f"{sum(violent.values())} disturbances ({shown(violent)}); {total('received'):,} messages, "
        f"{total('lost'):,} lost, {total('doubled'):,} doubled{ending}"
    )
    if arguments.kill_store_behind and Proxied.upstream_pid:
        print(f"the store behind is process {Proxied.upstream_pid} now")
    if arguments.output:
        arguments.output.write_text(json.dumps({"rounds": rows}, indent=2) + "\n")
    if not sum(fired.values()):
        sys.exit("no fault fired: this proves nothing")
    sys.exit(1 if failed else 0)


def shown(counts):
    return ", ".join(f"{count} {name}" for name, count in sorted(counts.items())) or "none"


if __name__ == "__main__":
    main()
