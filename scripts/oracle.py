#!/usr/bin/env python3
"""Recomputes the figures of a bench from its raw output, and compares.

usage: oracle.py DIR [RATE ...]

DIR is the --output-dir of `s3mq bench --raw-output`. From nothing but {rate}.raw.csv (when each message
was due and when it was received; of several consumers, {rate}.consumer-N.raw.csv) and the configuration in
{rate}.json, every count, percentile and interval of {rate}.json, {rate}.csv, {rate}.intervals.csv,
{rate}.hlog and summary.csv is computed again and has to agree, of each consumer and of all together: counts,
extremes and lags exactly, percentiles within what the histogram promises (never below the exact value, at
most 0.1 % above it, never above the largest).

Prints a line for each file, with how much was compared and the worst disagreement of a percentile.
Exits with 1 where something disagrees. Needs numpy; without the package hdrhistogram, which reads the
log as any tool of that family would, {rate}.hlog is left out and said to be.
"""

import argparse
import csv
import json
import math
import re
import sys
import warnings
from fractions import Fraction
from pathlib import Path

try:
    import numpy as np
except ImportError:
    sys.exit("oracle.py needs the Python package numpy: pip install numpy hdrhistogram")

try:
    from hdrh.histogram import HdrHistogram
    from hdrh.log import HistogramLogReader
except ImportError:
    HistogramLogReader = None

PERCENTILES = (50, 75, 85, 95, 99)
# Three significant digits: a bucket is at most 1/1024 of its values wide.
MOST_ABOVE = 0.001
SHOWN_VIOLATIONS = 10


class Check:
    """What was compared of one file, and what disagreed."""

    def __init__(self, name):
        self.name, self.compared, self.worst, self.violations = name, 0, 0.0, []

    def holds(self, condition, what):
        self.compared += 1
        if not condition:
            self.violations.append(what)

    def same(self, what, told, exact):
        self.holds(told == exact, f"{what}: told {told}, exactly {exact}")

    def close(self, what, told, exact, rounding=0.0):
        if told is None or exact is None:
            return self.same(what, told, exact)
        self.holds(abs(told - exact) <= rounding + 1e-9 * abs(exact), f"{what}: told {told}, exactly {exact}")

    def percentile(self, what, told, exact, largest):
        """`told` is of a histogram; all in whole microseconds, None where nothing was measured."""
        if told is None or exact is None:
            return self.same(what, told, exact)
        self.holds(
            exact <= told <= min(exact * (1 + MOST_ABOVE), largest), f"{what}: told {told} us, exactly {exact} us"
        )
        if told != exact:
            self.worst = max(self.worst, abs(told - exact) / exact if exact else float("inf"))

    def report(self):
        verdict = f"{len(self.violations)} DISAGREE" if self.violations else "agree"
        print(f"{self.name}: {self.compared} compared, {verdict}, worst percentile off by {100 * self.worst:.4f} %")
        for violation in self.violations[:SHOWN_VIOLATIONS]:
            print(f"  {violation}")
        return not self.violations


class Exact:
    """The exact figures of some latencies; negative ones are in none, as documented."""

    def __init__(self, latencies_us):
        self.values = np.sort(latencies_us[latencies_us >= 0])
        self.count = len(self.values)
        self.negative = len(latencies_us) - self.count
        self.smallest, self.largest, self.mean = None, None, None
        if self.count:
            self.smallest, self.largest = int(self.values[0]), int(self.values[-1])
            self.mean = float(np.mean(self.values))

    def percentile(self, percentile):
        """Nearest rank, in whole numbers: the smallest value that `percentile` % of all don't exceed."""
        rank = max(math.ceil(self.count * Fraction(str(percentile)) / 100), 1)
        return int(self.values[rank - 1]) if self.count else None

    def compare(self, check, what, told, percentiles=PERCENTILES):
        """`told` gives what the file says of a percentile."""
        for percentile in percentiles:
            check.percentile(f"{what} p{percentile}", told(percentile), self.percentile(percentile), self.largest)


class Received:
    """What one consumer received, or all of them together."""

    def __init__(self, name, due_us, received_us, warming, late, behind):
        self.name, self.due_us, self.received_us = name, due_us, received_us
        # What came while a consumer caught up with its pause is late because of that, whenever it was due.
        self.warming, self.late, self.behind = warming & ~behind, late & ~behind, behind
        self.measured = ~(warming | late | behind)
        self.latency_us = received_us - due_us
        self.exact = Exact(self.latency_us[self.measured])

    @classmethod
    def of_consumer(cls, directory, name, run, pause, first_due_us):
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # numpy's, of a file without values
            # Of a table's subscription, the sixth column counts redeliveries, which aren't measured.
            columns = (0, 1, 5) if run["subscription"] and "kafka" not in run else (0, 1)
            values = np.loadtxt(directory / f"{name}.raw.csv", dtype=np.int64, delimiter=",", skiprows=1, usecols=columns, ndmin=2)
        values = values[~values[:, 2:].any(axis=1)]
        due_us, received_us = values[:, 0], values[:, 1]
        # Measured is what was due within the window, which is counted from the first message.
        since_first_us = due_us - (first_due_us or due_us[0]) if len(values) else due_us
        warm_us, measured_us = whole_us(run["warmup_seconds"]), whole_us(run["measured_seconds"])
        behind = np.zeros(len(values), dtype=bool)
        if pause:
            first = int(np.searchsorted(received_us, pause["ended_us"]))
            behind[first : first + pause["messages"]] = True
        return cls(name, due_us, received_us, since_first_us < warm_us, since_first_us >= warm_us + measured_us, behind)

    @classmethod
    def of_all(cls, name, consumers):
        columns = [(each.due_us, each.received_us, each.warming, each.late, each.behind) for each in consumers]
        columns = [np.concatenate(column) for column in zip(*columns)]
        order = np.argsort(columns[1], kind="stable")
        return cls(name, *(column[order] for column in columns))


class Run:
    """One rate: its raw values and its configuration."""

    def __init__(self, directory, rate):
        self.directory, self.rate = directory, rate
        document = json.loads((directory / f"{rate}.json").read_text())
        self.run, self.result = document["run"], document["result"]
        self.consumer, self.producer = self.result["consumer"], self.result["producer"]
        names = [f"{rate}.consumer-{each['number']}" for each in self.result["consumers"]]
        # One consumer's files are those of the rate.
        names = names if len(names) > 1 else [rate]
        pauses = [each["pause"] for each in self.result["consumers"]]
        first_due_us = self.result.get("first_due_us")
        self.consumers = [Received.of_consumer(directory, name, self.run, pause, first_due_us) for name, pause in zip(names, pauses)]
        self.all = Received.of_all(rate, self.consumers)
        self.tables = [each["table"] for each in self.result["consumers"]]
        self.is_kafka = "kafka" in self.run
        # The consumers of a subscription share the messages. Any other consumer is a group of its own.
        subscription = self.run["subscription"]
        self.names = [subscription["name"], *subscription.get("more_names", [])] if subscription else []
        size = len(self.tables) // len(self.names) if self.names else self.run["tables"]
        self.groups = [range(first, first + size) for first in range(0, len(self.tables), size)]
        self.interval_us = max(whole_us(self.run["interval_seconds"]), 1)

    def rows(self, file):
        with open(self.directory / file, newline="") as text:
            return list(csv.DictReader(text))

    def intervals(self, received):
        """In which interval of the timeline each message was received."""
        return (received.received_us - (self.result["timeline_start_us"] or 0)) // self.interval_us


def whole_us(seconds):
    return round(seconds * 1e9) // 1000


def us(field):
    """A field of seconds with six decimals, in microseconds."""
    return round(float(field) * 1e6) if field else None


def check_json(run):
    check = Check(f"{run.rate}.json")
    check_consumer(check, "", run.consumer, run.all)
    for each, received in zip(run.result["consumers"], run.consumers):
        check_consumer(check, f"{received.name}: ", each, received)
        check.holds(np.all(np.diff(received.received_us) >= 0), f"{received.name}: received times run back")
        check_streams(check, run, f"{received.name}: ", each, received)
    check_sums(check, run)
    check_groups(check, run)
    if run.is_kafka:
        costs = sum(usd or 0 for usd in run.result["cost"].values())
        check.close("cost of the broker", costs, run.run["broker_usd_per_month"] or 0)
    elif "steady_load" in run.producer:
        check_cost(check, run)
    check_schedule(check, run)
    check_pause(check, run)
    return check


def check_consumer(check, what, consumer, received):
    """The account of one consumer, or of all together."""
    exact, told = received.exact, consumer["latency"] or {"count": 0}
    # Messages without a stamp have no line in the raw values.
    check.same(f"{what}unreadable", consumer["unreadable"], 0)
    check.same(f"{what}received", consumer["received"], len(received.due_us))
    check.same(f"{what}warmup", consumer["warmup"], int(received.warming.sum()))
    check.same(f"{what}beyond_window", consumer["beyond_window"], int(received.late.sum()))
    check.same(f"{what}negative_latencies", consumer["negative_latencies"], exact.negative)
    check.same(f"{what}count", told["count"], exact.count)
    check.same(f"{what}min", told.get("min_us"), exact.smallest)
    check.same(f"{what}max", told.get("max_us"), exact.largest)
    check.close(f"{what}mean", told.get("mean_us"), exact.mean)
    exact.compare(check, f"{what}latency", lambda percentile: told.get(f"p{percentile}_us"))
    for row in consumer["percentiles"]:
        exact_us = exact.percentile(row["percentile"])
        check.percentile(f"{what}chosen p{row['percentile']}", row["us"], exact_us, exact.largest)
    # At least ten samples beyond a percentile support it.
    unsupported = [percentile for percentile in PERCENTILES if exact.count * (100 - percentile) < 1000]
    if exact.count:
        check.same(f"{what}unsupported_percentiles", told["unsupported_percentiles"], unsupported)
    # A message's stages add up to its latency, so the means do.
    stages = consumer["stages"]
    if stages and all(stage["count"] == exact.count for stage in stages):
        check.close(f"{what}sum of the stages' means", sum(stage["mean_us"] for stage in stages), exact.mean)
        # The raw values don't tell when a message was handed over; the first stage does.
        since_us = consumer["latency_since_handed_over"]["mean_us"]
        check.close(f"{what}mean since the hand-over", since_us, exact.mean - stages[0]["mean_us"])


def check_streams(check, run, what, consumer, received):
    """A consumer that has all has each message of each producer of its table once."""
    streams = {each["stream"]["epoch"]: each for each in consumer["integrity"]["streams"]}
    check.same(f"{what}messages of all streams", sum(each["received"] for each in streams.values()), len(received.due_us))
    if run.is_kafka or run.names or consumer["ended"] != "end_of_stream" or run.result["verdict"]["outcome"] == "lossy":
        return
    producers = [each for each in run.result["producers"] if each["table"] == consumer["table"]]
    check.same(f"{what}streams", sorted(streams), sorted(each["epoch"] for each in producers))
    for producer in producers:
        stream = streams.get(producer["epoch"], {})
        check.same(f"{what}of producer {producer['number']}", stream.get("received"), producer["committed"])


def check_groups(check: Check, run: Run) -> None:
    """Each subscription has the figures of its consumers, and each group all that a producer sent, in however many streams."""
    if "subscriptions" in run.result or len(run.names) > 1:
        check.same("subscriptions", [each["name"] for each in run.result.get("subscriptions", [])], run.names)
    for told, group in zip(run.result.get("subscriptions", []), run.groups):
        check.same(f"consumers of {told['name']}", told["consumers"], [index + 1 for index in group])
        check_consumer(check, f"{told['name']}: ", told, Received.of_all(run.rate, [run.consumers[index] for index in group]))
    if run.result["verdict"]["outcome"] in ("collapsed", "lossy"):
        return
    for group in run.groups:
        streams = [one for index in group for one in run.result["consumers"][index]["integrity"]["streams"]]
        for producer in run.result["producers"]:
            count = sum(one["received"] for one in streams if one["stream"]["epoch"][:8] == producer["epoch"][:8])
            check.same(f"of producer {producer['number']}", count, producer["committed"])


def check_sums(check, run):
    """What is counted of all processes together is the sum of what each counts."""
    for role, fields in (
        ("producer", ("planned", "committed", "files", "data_bytes", "file_bytes", "commits", "commit_retries", "conflicts")),
        ("consumer", ("received", "warmup", "beyond_window", "negative_latencies", "unreadable", "lost_files")),
    ):
        every = run.result[f"{role}s"]
        for field in fields:
            check.same(f"sum of {field}", run.result[role][field], sum(each[field] for each in every))
        for requests in ("requests", "running_requests"):
            told = {row["purpose"]: row["attempts"] for row in run.result[role][requests]}
            exact = {}
            for row in (row for each in every for row in each[requests]):
                exact[row["purpose"]] = exact.get(row["purpose"], 0) + row["attempts"]
            check.same(f"{role}s' {requests}", told, exact)


def check_cost(check: Check, run: Run) -> None:
    """A month of each process's steady load, or of its whole run if it has none, and of the data files."""
    prices, cost, seconds, month = run.run["prices"], run.result["cost"], run.producer["sending_seconds"], 730 * 3600

    def usd(puts: float, gets: float, lists: float, bytes_sent: float, bytes_received: float) -> float:
        requests = (puts + lists) * prices["put_list_per_million"] + gets * prices["get_per_million"]
        return requests / 1e6 + (bytes_sent * prices["upload_gb"] + bytes_received * prices["retrieval_gb"]) / 2**30

    def of_whole_run(rows: list[dict]) -> float:
        total = 0.0
        for row in (row for row in rows if row["purpose"] != "delete"):
            billed = row["attempts"] - row["failed"]
            reads_checkpoint = row["purpose"] == "checkpoint" and row["bytes_sent"] == 0
            gets = billed if "get" in row["purpose"] or row["purpose"] == "listen" or reads_checkpoint else 0
            total += usd(billed - gets, gets, 0, row["bytes_sent"] * billed / row["attempts"], row["bytes_received"])
        return total / seconds

    a_second = of_whole_run(run.producer["checkpoint_requests"])
    for each in run.result["producers"] + run.result["consumers"]:
        a_second += usd(**each["steady_load"]) if each["steady_load"] else of_whole_run(each["running_requests"])
    if run.run.get("kms_per_million") or run.run.get("average_rate", run.result["rate"]) < run.result["rate"]:
        return  # These take a model of the requests, which the raw values don't have.
    check.close("cost of requests", cost["requests_usd_per_month"], a_second * month)
    kept = run.run["retention_seconds"] + 86_400 if run.run["retention_seconds"] else month
    gigabytes = run.producer["file_bytes"] / seconds * kept / 2**30
    if (factor := run.result.get("whole_file_factor", 1)) != 1:
        # A model of the files scales the bytes to the whole payload file, so they agree only roughly.
        usd_a_month = factor * gigabytes * prices["storage_gb_month"]
        check.holds(abs(cost["storage_usd_per_month"] / usd_a_month - 1) < 0.02, "storage is not for the whole payload file")
        return
    check.close("cost of storage", cost["storage_usd_per_month"], gigabytes * prices["storage_gb_month"])
    if bill := run.result.get("bill"):
        parts, loads = bill["parts"], run.result["loads"]
        check.close("bill", bill["usd_per_month"], sum(parts.values()))
        check.close("requests of the bill", sum(parts[name] for name in ("data", "commits", "finding_commits", "subscriptions")), a_second * month)
        check.close("bill for data", parts["data"], (usd(**loads["uploads"]) + usd(**loads["downloads"])) * month)
        check.close("floor of storage", bill["floor"]["storage"], gigabytes * prices["storage_gb_month"])


def check_schedule(check, run):
    """The messages of all producers were due when those of one would have been."""
    if run.run["arrival"] == "poisson" or run.result["unsent"] or run.result["verdict"]["outcome"] in ("collapsed", "lossy"):
        return
    for group in run.groups:
        due_us = np.sort(np.concatenate([run.consumers[index].due_us for index in group]))
        exact_us = (np.arange(len(due_us)) * 1e12 / round(run.result["rate"] * 1e6)).astype(np.int64)
        if run.run["arrival"] == "burst":
            exact_us = exact_us // 1_000_000 * 1_000_000
        interval_ms = run.run["autocommit_duration_ms"]
        interval_us = 0 if interval_ms == "auto" else interval_ms * 1000
        is_sparse = run.run["arrival"] == "burst" or run.result["rate"] * interval_us < max(50e6, 10e6 * len(run.result["producers"]))
        check.holds(np.abs(due_us - due_us[0] - exact_us).max() <= is_sparse * interval_us, "due times are not those of one schedule")


def check_pause(check, run):
    """How the first consumer caught up with its pause, and how the others fared meanwhile."""
    pause, received = run.result["consumers"][0]["pause"], run.consumers[0]
    check.same("pause", run.consumer["pause"], pause)
    if not pause or not pause["messages"]:
        return
    before = Exact(received.latency_us[received.measured & (received.received_us < pause["ended_us"])])
    check.percentile("latency before the pause", pause["usual_latency_us"], before.percentile(99), before.largest)
    due_us, received_us = received.due_us[received.behind], received.received_us[received.behind]
    seconds = (int(received_us[-1]) - pause["ended_us"]) / 1e6
    check.same("behind_messages", pause["behind_messages"], int((due_us <= pause["ended_us"]).sum()))
    check.close("behind_seconds", pause["behind_seconds"], (pause["ended_us"] - int(due_us.min())) / 1e6)
    check.close("messages_per_second", pause["messages_per_second"], len(due_us) / seconds)
    has_caught_up = received_us[-1] - due_us[-1] <= pause["usual_latency_us"]
    check.close("caught_up_seconds", pause["caught_up_seconds"], seconds if has_caught_up else None)
    # Of the timeline, the intervals from the pause's beginning to the catching up.
    start_us = run.result["timeline_start_us"]
    first = (pause["ended_us"] - whole_us(pause["seconds"]) - start_us) // run.interval_us
    last = (int(received_us[-1]) - start_us) // run.interval_us if has_caught_up else math.inf
    if first == last:
        return check.same("pause_effect", run.result["pause_effect"], None)
    latencies_us = {"during_pause": [], "otherwise": []}
    for other in run.consumers[1:]:
        intervals = run.intervals(other)
        during = (intervals >= first) & (intervals <= last)
        latencies_us["during_pause"].append(other.latency_us[other.measured & during])
        latencies_us["otherwise"].append(other.latency_us[other.measured & ~during])
    for name, latencies_us in latencies_us.items():
        exact, told = Exact(np.concatenate([np.empty(0, dtype=np.int64), *latencies_us])), run.result["pause_effect"][name]
        told = told["other_consumers"] or {"count": 0}
        check.same(f"{name} count", told["count"], exact.count)
        exact.compare(check, f"{name} latency", lambda percentile: told.get(f"p{percentile}_us"))


def compare_chosen(check, what, row, exact):
    """The percentiles of a row that --percentiles chose: the columns name them."""
    chosen = [name[1:] for name in row if re.fullmatch(r"p[0-9.]+", name)]
    check.holds(chosen, f"{what}: no percentiles")
    exact.compare(check, what, lambda percentile: us(row[f"p{percentile}"]), chosen)


def check_summary(run):
    check, exact = Check(f"summary.csv, rate {run.rate}"), run.all.exact
    rows = [row for row in run.rows("summary.csv") if row["rate"] == run.rate]
    check.same("rows of this rate", len(rows), 1)
    for row in rows[:1]:
        check.same("received", int(row["received"]), len(run.all.due_us))
        check.same("measured", int(row["measured"]), exact.count)
        check.same("negative_latencies", int(row["negative_latencies"]), exact.negative)
        check.same("max", us(row["max"]), exact.largest)
        check.close("mean", float(row["mean"]) * 1e6 if row["mean"] else None, exact.mean, rounding=0.5)
        compare_chosen(check, "latency", row, exact)
        if "catch_up_factor" in row:
            check_catch_up(check, run, row)
    return check


def check_catch_up(check: Check, run: "Run", row: dict[str, str]) -> None:
    """How many times as fast as the producers of its table the first consumer read after its pause."""
    pause, received = run.consumer["pause"], run.consumers[0]
    if not pause or not pause["messages"]:
        check.same("catching up", (row["catch_up_factor"], row["catch_up_full_speed"]), ("", ""))
        return
    received_us = received.received_us[received.behind]
    seconds = (int(received_us[-1]) - pause["ended_us"]) / 1e6
    sent = sum(each["achieved_rate"] or 0 for each in run.result["producers"] if each["table"] == run.tables[0])
    check.close("catch_up_factor", float(row["catch_up_factor"]), len(received_us) / seconds / sent, rounding=0.0005)
    is_full_speed = seconds >= max(5, 10 * pause["usual_latency_us"] / 1e6)
    check.same("catch_up_full_speed", row["catch_up_full_speed"], str(is_full_speed).lower())


def check_consumer_csv(run, received):
    """Cumulative: each row is of all messages so far."""
    check = Check(f"{received.name}.csv")
    frequency, messages = max(int(run.result["rate"] / run.run["tables"] / 2), 1), len(received.due_us)
    counts = list(range(frequency, messages + 1, frequency))
    if messages % frequency:
        counts.append(messages)
    check_cumulative(check, run, received, counts)
    return check


def check_rate_csv(run):
    """The same of several consumers together, with a row for each interval of the timeline."""
    check, ends = Check(f"{run.rate}.csv"), range(len(run.rows(f"{run.rate}.intervals.csv")))
    counts = np.searchsorted(run.intervals(run.all), ends, side="right").tolist()
    check_cumulative(check, run, run.all, counts)
    return check


def check_cumulative(check, run, received, counts):
    """`counts` are the messages that each row is of."""
    # There is no row before something was measured.
    counted = np.cumsum(received.measured & (received.latency_us >= 0))
    counts = [count for count in counts if count and counted[count - 1]]
    rows = run.rows(f"{received.name}.csv")
    check.same("rows", len(rows), len(counts))
    times = [us(row["time_from_start"]) for row in rows]
    check.holds(times == sorted(times), "time runs back")
    for row, count in zip(rows, counts):
        exact = Exact(received.latency_us[:count][received.measured[:count]])
        exact.compare(check, f"after {count} messages", lambda percentile: us(row[f"p{percentile}"]))


def check_intervals(run):
    """Each row is of what was received in its interval alone."""
    check, rows = Check(f"{run.rate}.intervals.csv"), run.rows(f"{run.rate}.intervals.csv")
    intervals, of_consumers = run.intervals(run.all), [run.intervals(received) for received in run.consumers]
    check.holds(np.all((intervals >= 0) & (intervals < len(rows))), "messages came outside all intervals")
    sent = 0
    for index, row in enumerate(rows):
        inside = intervals == index
        what, end_us = f"row {index + 1}", run.result["timeline_start_us"] + (index + 1) * run.interval_us
        exact = Exact(run.all.latency_us[inside & run.all.measured])
        check.same(f"{what} time_from_start", us(row["time_from_start"]), (index + 1) * run.interval_us)
        check.same(f"{what} received", int(row["received"]), int(inside.sum()))
        check.same(f"{what} max", us(row["max"]), exact.largest)
        compare_chosen(check, what, row, exact)
        sent += int(row["sent"])
        # The slowest group of each table counts, and how long ago what came last to a consumer had been due.
        counts = [int(np.searchsorted(of_consumer, index, side="right")) for of_consumer in of_consumers]
        replaced = replaced_consumers(run, end_us - run.interval_us)
        lags = [
            end_us - int(run.consumers[member].due_us[count - 1])
            for member, count in enumerate(counts)
            if count and member not in replaced
        ]
        had = sum(
            min(sum(counts[member] for member in group if run.tables[member] == table) for group in run.groups)
            for table in set(run.tables)
        )
        check.same(f"{what} backlog", int(row["backlog"]), max(sent - had, 0))
        check.same(f"{what} lag", us(row["lag"]), max(lags, default=None))
    # Little's law: the area under the backlog is the time that all messages together spent in it.
    is_whole = len(run.consumers) == 1 and len(run.all.due_us) == sent
    if is_whole and rows and "mean_backlog" in rows[0] and run.producer["send_delay"] and not run.result.get("fleet"):
        area = sum(float(row["mean_backlog"]) for row in rows)
        latencies, delays = run.all.latency_us.sum(), sent * run.producer["send_delay"]["mean_us"]
        expected, margin = (latencies - delays) / run.interval_us, 0.002 * latencies / run.interval_us + 0.005 * len(rows)
        check.holds(abs(area - expected) <= margin, f"the mean backlogs add up to {area}, and not to {expected}")
    # A checkpoint is in the interval in which it began; one that was skipped never did.
    begun = [mark for mark in run.result["marks"] if mark["outcome"] != "skipped"]
    for index, row in enumerate(rows):
        expected = sum((mark["started_us"] - run.result["timeline_start_us"]) // run.interval_us == index for mark in begun)
        check.same(f"row {index + 1} checkpoints", int(row["checkpoints"]), expected)
    for role in ("producer", "consumer"):
        told, exact = run.result["rss_growth"][role], memory_growth(run, rows, role)
        check.close(f"growth of the {role}s' memory", told, exact)
    check.same("sum of sent", sent, run.producer["committed"] + run.result["unsent"])
    if run.producer["send_delay"]:
        latest = max((us(row["send_delay_max"]) or 0 for row in rows), default=0)
        check.same("largest send delay", latest, run.producer["send_delay"]["max_us"])
    return check


def replaced_consumers(run: Run, time_us: int) -> set[int]:
    """The consumers that had lost their leases before this time, and whose messages another consumer could take."""
    left = {lost["consumer"] - 1 for lost in run.result.get("lost_leases", []) if lost["at_us"] < time_us}
    replaced = set()
    for group in run.groups:
        served_tables = {run.tables[member] for member in group if member not in left}
        replaced |= {member for member in group if member in left and run.tables[member] in served_tables}
    return replaced


def memory_growth(run, rows, role):
    """The most memory in the last tenth of the sending against that in the first tenth after the warm-up."""
    warm_us, column = whole_us(run.run["warmup_seconds"]), f"{role}_rss_bytes"
    warm = [row for row in rows if int(row["sent"]) and us(row["time_from_start"]) - run.interval_us >= warm_us]
    held = [int(row[column]) for row in warm if row[column]]
    tenth = len(held) // 10
    return max(held[-tenth:]) / max(held[:tenth]) - 1 if tenth else None


def check_hlog(run, received, told_stages):
    check, intervals = Check(f"{received.name}.hlog"), run.intervals(received)
    # The log writes times to the millisecond.
    start_us, seen, stages = run.result["timeline_start_us"], set(), {}
    reader = HistogramLogReader(str(run.directory / f"{received.name}.hlog"), HdrHistogram(1, 2**40, 3))
    for histogram in iter(reader.get_next_interval_histogram, None):
        tag = histogram.get_tag()
        told_us = histogram.get_start_time_stamp() * 1000
        length_us = histogram.get_end_time_stamp() * 1000 - told_us
        index = round((told_us - start_us) / run.interval_us)
        what = f"interval {index + 1}"
        check.close(f"{what} start", told_us, start_us + index * run.interval_us, rounding=501)
        check.close(f"{what} length", length_us, run.interval_us, rounding=501)
        recorded = histogram.get_recorded_iterator()
        counts = [(bucket.value_iterated_to, bucket.count_added_in_this_iter_step) for bucket in recorded]
        if tag != "e2e":
            stages.setdefault(tag, []).extend(counts)
            continue
        check.holds(index not in seen, f"{what} is there twice")
        seen.add(index)
        exact = Exact(received.latency_us[(intervals == index) & received.measured])
        check.same(f"{what} count", histogram.get_total_count(), exact.count)
        for percentile in PERCENTILES:
            compare_with_counts(check, f"{what} p{percentile}", counts, percentile, exact.percentile(percentile))
        compare_with_counts(check, f"{what} max", counts, 100, exact.largest)
    # The reader stops at what it can't read.
    measured = received.measured & (received.latency_us >= 0)
    check.same("intervals", sorted(seen), sorted(set(intervals[measured].tolist())))
    for stage in told_stages:
        counts = sorted(stages.get(stage["stage"], []))
        check.same(f"{stage['stage']} count", sum(count for _, count in counts), stage["count"])
        for percentile in (50, 99):
            what, told_us = f"{stage['stage']} p{percentile}", stage[f"p{percentile}_us"]
            compare_with_counts(check, what, counts, percentile, told_us)
    return check


def compare_with_counts(check, what, counts, percentile, exact):
    """Nearest rank over buckets: (highest value, count), ascending."""
    rank = max(-(-sum(count for _, count in counts) * percentile // 100), 1)
    for value, count in counts:
        rank -= count
        if rank <= 0:
            # A bucket's highest value may be above the largest recorded one.
            return check.percentile(what, value, exact, float("inf"))
    return check.same(what, None, exact)


def checks(run):
    """All of one rate."""
    yield check_json(run)
    yield check_summary(run)
    yield check_intervals(run)
    logs = list(zip(run.consumers, run.result["consumers"]))
    for received in run.consumers:
        yield check_consumer_csv(run, received)
    if len(run.consumers) > 1:
        yield check_rate_csv(run)
        logs.append((run.all, run.consumer))
    for received, consumer in logs:
        if HistogramLogReader is None:
            print(f"{received.name}.hlog: not compared, needs the Python package hdrhistogram")
        else:
            yield check_hlog(run, received, consumer["stages"])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", metavar="DIR", type=Path)
    parser.add_argument("rates", metavar="RATE", nargs="*")
    arguments = parser.parse_args()
    raw = (path.name.removesuffix(".raw.csv") for path in arguments.directory.glob("*.raw.csv"))
    rates = arguments.rates or {name.partition(".consumer-")[0] for name in raw}
    if not rates:
        sys.exit(f"no raw values in {arguments.directory}; run the bench with --raw-output")
    agree = True
    for rate in sorted(rates, key=float):
        for check in checks(Run(arguments.directory, rate)):
            agree &= check.report()
    sys.exit(0 if agree else 1)


if __name__ == "__main__":
    main()
