"""A round of consumers that share a subscription while they are killed, frozen for longer than their lease, join and leave.

Each writes every message that it processes, with its place in the table, before it acknowledges it. Afterwards, against the
messages of the table:

  every message was processed;
  one was processed twice only where a consumer that had it failed, or where it is said to be delivered again;
  messages of one key were processed in their order (the first time), but for the type `shared`;
  the subscription has no backlog.
"""

import collections
import csv
import json
import random
import re
import subprocess
import time

import pyarrow.parquet

from scripts.chaos.chaos_store import Failure, Process, draw_faults, draw_omissions, draw_wrong_answers, freeze, last_line, toml

CURSORS = "*_s3mq/subscriptions/*"
LEASE_SECONDS = 2


class SubscriptionRound:
    """One round; `lost` and `doubled` are messages."""

    def __init__(self, binary, directory, seed, seconds, store):
        self.binary, self.directory, self.rng, self.seconds = binary, directory, random.Random(seed), max(seconds, 8)
        self.kind = self.rng.choice(["exclusive", "failover", "shared", "shared", "key_shared", "key_shared"])
        some = self.rng.uniform(0.05, 0.2)
        of_cursors = [
            dict(method="PUT", key=CURSORS, probability=some, action="apply-then-reset"),
            dict(method="PUT", key=CURSORS, probability=some, action="status", status=412),
            dict(method="PUT", key=CURSORS, probability=some, action="status", status=409),
        ]
        # What makes each request slow would make each lease end.
        mild = [rule for rule in draw_faults(self.rng) if rule["action"] not in ("stall", "bandwidth")]
        self.rules = self.rng.sample(of_cursors, 2) + mild[:2] + [draw_omissions(random.Random(seed)), *draw_wrong_answers(random.Random(seed), after=2)]
        self.rate, self.commit_ms = self.rng.choice([500, 2_000]), self.rng.choice([20, 50, 100])
        self.violent, self.processes = collections.Counter(), []
        self.lost = self.doubled = 0
        faults = directory / "faults.toml"
        faults.write_text(toml(seed, self.rules))
        self.store = store(binary, directory, faults)
        self.path = f"{self.store.prefix}/table"
        # Consumers that run, and those that failed: what they had may be processed again.
        self.live, self.failed, self.started = [], set(), 0

    def start(self, name, arguments):
        deadlines = ["--request-timeout-seconds=2", "--retry-timeout-seconds=20", "--stall-timeout-seconds=60"]
        process = Process(self.binary, self.directory, name, [*arguments, f"--lake-path={self.path}", *deadlines], self.store.environment())
        self.processes.append(process)
        return process

    def consumer(self):
        self.started += 1
        name = f"consumer-{self.started}"
        consumer = self.start(name, [
            "consumer", "--subscription=chaos", f"--subscription-type={self.kind}", f"--lease-seconds={LEASE_SECONDS}",
            "--ack-interval-ms=200", "--ack-timeout-seconds=10", "--work-time-us=20", "--drain-timeout-seconds=60",
            f"--autocommit-duration-ms={self.commit_ms}", f"--raw-output-path={self.directory / name}.csv",
        ])  # fmt: skip
        consumer.began = time.monotonic()
        self.live.append(consumer)

    def run(self):
        try:
            self.store.start(self.store.faults)
            for _ in range({"exclusive": 1, "failover": 2}.get(self.kind, 3)):
                self.consumer()
            producer = self.start("producer", [
                "producer", f"--rate={self.rate}", f"--seconds-to-stream={self.seconds}", "--keys=40",
                f"--autocommit-duration-ms={self.commit_ms}", "--grace-seconds=60",
            ])  # fmt: skip
            producer.until_ready()
            until = time.monotonic() + self.seconds
            while time.monotonic() < until:
                time.sleep(min(2, max(0.0, until - time.monotonic())))
                self.violence()
            if producer.wait(120) != 0:
                raise Failure(f"the producer ends with an error: {last_line(producer.err)}")
            self.drain()
            self.store.lay_bare()
            committed = producer.event("produced")["committed"]
            versions, problems, processed = self.check(committed)
            stats = self.stats()
            if stats["backlog"] or stats["unacknowledged"]:
                problems.append(f"a backlog is left: {stats}")
            if problems:
                raise Failure("; ".join(problems))
            self.store.clear()
            return {"versions": versions, "committed": committed, "table": committed, "received": processed}
        finally:
            for process in [*self.processes, *self.store.processes]:
                process.end()

    def violence(self):
        """Something happens to a consumer; one is there all the time."""
        several = self.kind in ("shared", "key_shared")
        what = self.rng.choice(["kill", "freeze", "nothing"] + ["leave", "join"] * several)
        running = [consumer for consumer in self.live if consumer.is_running()]
        target = self.rng.choice(running) if running else None
        if what in ("kill", "freeze", "leave") and target is None:
            return
        if what == "kill":
            self.failed.add(target.name)
            target.end()
            self.consumer()
        elif what == "freeze":
            self.failed.add(target.name)
            freeze(target.process.pid, self.rng.uniform(0.5, 2.5) * LEASE_SECONDS)
        elif what == "leave" and len(running) > 1:
            target.signal(15)
        elif what == "join" and len(running) < 5:
            self.consumer()
        else:
            return
        self.violent[what] += 1

    def drain(self):
        """Waits until all consumers have ended. Whoever lost its lease is replaced."""
        begun, first_end = time.monotonic(), None
        while time.monotonic() < begun + 120:
            ended = [consumer for consumer in self.live if not consumer.is_running()]
            if any(consumer.process.returncode == 0 for consumer in ended):
                first_end = first_end or time.monotonic()
            for consumer in ended:
                self.live.remove(consumer)
                code = consumer.process.returncode
                if code not in (0, 130, -9):
                    is_superseded = "was taken over" in consumer.log()
                    if consumer.name not in self.failed and not is_superseded:
                        raise Failure(f"{consumer.name} ends with exit code {code}: {last_line(consumer.err)}")
                    self.failed.add(consumer.name)
            # One that was started when others were at their end waits for what producers send next.
            if first_end and all(consumer.began > first_end - 5 for consumer in self.live) and self.stats()["backlog"] == 0:
                for consumer in self.live:
                    consumer.signal(15)
            if not self.live:
                if self.stats()["backlog"] == 0:
                    return
                self.consumer()
            time.sleep(0.2)
        raise Failure("the consumers have not ended after 120 s")

    def stats(self):
        command = [self.binary, "stats", f"--lake-path={self.path}", "--subscription=chaos", "--json"]
        said = subprocess.run(command, env=self.store.environment(), capture_output=True, text=True, timeout=60)
        if said.returncode != 0:
            raise Failure(f"s3mq stats: {said.stderr.strip()}")
        return json.loads(said.stdout)

    def messages(self):
        """The messages of the table, by their place: producer epoch, number and key; and how many versions it has."""
        client, bucket = self.store.client(), self.store.bucket

        def get(key):
            return client.get_object(Bucket=bucket, Key=key)["Body"].read()

        pages = client.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=f"{self.path}/_delta_log/")
        keys = sorted(item["Key"] for page in pages for item in page.get("Contents", ()) if re.search(r"/\d{20}\.json$", item["Key"]))
        messages = {}
        for key in keys:
            version = int(key.rsplit("/", 1)[1][:20])
            adds = [action["add"] for action in map(json.loads, get(key).splitlines()) if "add" in action]
            for file, add in enumerate(add for add in adds if add["dataChange"]):
                rows = pyarrow.parquet.read_table(pyarrow.BufferReader(get(f"{self.path}/{add['path']}")), columns=["seq", "key"])
                for message, (seq, of_key) in enumerate(zip(rows["seq"].to_pylist(), rows["key"].to_pylist())):
                    messages[version, file, message] = (add["tags"]["s3mq.epoch"], seq, of_key)
        return messages, len(keys)

    def processed(self):
        """When each message was processed, by which consumer and after how many deliveries, in the order of time."""
        times = []
        for number in range(1, self.started + 1):
            name = f"consumer-{number}"
            for path in (self.directory / f"{name}.csv", self.directory / f"{name}.csv.partial"):
                if path.exists():
                    with open(path, newline="") as file:
                        for row in csv.DictReader(file):
                            # A consumer that was killed may have left half a line.
                            if row["generation"]:
                                place = tuple(int(row[column]) for column in ("version", "file", "message"))
                                times.append((int(row["received_us"]), place, name, int(row["redeliveries"])))
        return sorted(times)

    def check(self, committed):
        messages, versions = self.messages()
        problems, first, last_of_key = [], {}, {}
        if len(messages) != committed:
            problems.append(f"{committed} committed, {len(messages)} in the table")
        processed = self.processed()
        for at, place, name, redeliveries in processed:
            if place in first:
                self.doubled += 1
                if first[place] not in self.failed:
                    problems.append(f"{place} was processed by {first[place]}, which did not fail, and again by {name}")
                continue
            first[place] = name
            epoch, seq, key = messages[place]
            if self.kind != "shared" and last_of_key.get((epoch, key), -1) > seq:
                problems.append(f"{place} of key {key} came to {name} after a later one")
            last_of_key[epoch, key] = seq
        self.lost = len(messages.keys() - first.keys())
        if self.lost:
            problems.append(f"{self.lost} messages were not processed: {sorted(messages.keys() - first.keys())[:5]}")
        return versions, problems[:5], len(processed)
