"""Recomputes what `s3mq report`, `compare`, `capacity` and a bench of several intervals say from the files of the results.

usage: python -m scripts.checks.decisions report DIR            every table of the page, those of its charts too, from the JSON, CSV and .hlog files
       python -m scripts.checks.decisions compare DIR DIR       means, intervals and findings, by scipy's Welch test
       python -m scripts.checks.decisions capacity DIR RATE     the rate that was found, from the path of the search
       python -m scripts.checks.decisions choice DIR MS P50_MS  the cheapest commit interval whose p50 is below P50_MS

Prints how much was compared, and exits with 1 where something disagrees. Needs numpy, scipy and hdrhistogram.
"""

import argparse
import csv
import json
import math
import re
import subprocess
import sys
import tempfile
from html.parser import HTMLParser
from pathlib import Path

import numpy as np
from hdrh.histogram import HdrHistogram
from hdrh.log import HistogramLogReader
from scipy import stats

from scripts.built import add_binary_option


class Compared:
    def __init__(self):
        self.count, self.wrong = 0, []

    def close(self, what, said, exact, relative=0.006, absolute=0.0):
        self.count += 1
        if said is None or exact is None:
            if said != exact:
                self.wrong.append(f"{what}: said {said}, exactly {exact}")
        elif abs(said - exact) > abs(exact) * relative + absolute:
            self.wrong.append(f"{what}: said {said}, exactly {exact}")

    def same(self, what, said, exact):
        self.count += 1
        if said != exact:
            self.wrong.append(f"{what}: said {said!r}, exactly {exact!r}")


class Tables(HTMLParser):
    """The tables of a page, by the label of the region that each is in: a list of rows, the head first."""

    def __init__(self):
        super().__init__()
        self.tables, self.label, self.cell = {}, None, None

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        if attributes.get("role") == "region":
            self.label = attributes["aria-label"]
            self.tables[self.label] = []
        elif tag == "tr" and self.label:
            self.tables[self.label].append([])
        elif tag in ("td", "th") and self.label:
            self.cell = ""

    def handle_data(self, data):
        if self.cell is not None:
            self.cell += data

    def handle_endtag(self, tag):
        if tag in ("td", "th") and self.cell is not None:
            self.tables[self.label][-1].append(self.cell)
            self.cell = None
        elif tag == "table":
            self.label = None


def number(text):
    text = text.strip().strip("~$").replace(",", "").removesuffix("/s")
    if not text:
        return None
    factor = {"k": 1e3, "M": 1e6, "G": 1e9}.get(text[-1], 1.0)
    return float(text[:-1]) * factor if factor != 1.0 else float(text)


def milliseconds(text: str) -> float:
    """A time such as `~58 ms` or `1.12 s`."""
    amount, unit = text.split()[:2]
    return number(amount) * {"ms": 1, "s": 1e3}[unit]


def results(directory):
    """The results of a sweep, lowest rate first."""
    files = [file for file in Path(directory).glob("*.json") if re.fullmatch(r"[0-9.]+", file.stem)]
    found = {float(file.stem): json.loads(file.read_text()) for file in sorted(files, key=lambda file: float(file.stem))}
    for document in found.values():
        document["result"]["ages"] = document["run"].get("client") == "deltalake"
    return found


def usd_a_month(result):
    return sum(result["bill"]["parts"].values()) if result.get("bill") else sum_of_cost(result)


def usd_with_all_commits(result):
    return result["fewer_commits"]["usd_per_month"] if result.get("fewer_commits") else usd_a_month(result)


def high_usd(result: dict) -> float:
    """The bill with all commits, or that of an uneven run's dearest third, plus the polls."""
    usd, thirds = usd_with_all_commits(result), result.get("thirds_usd_per_month")
    if thirds and not result["ages"] and result["verdict"]["outcome"] == "sustained" and result["cost"]["requests_usd_per_month"]:
        ratios = [third / usd_a_month(result) for third in thirds]
        ratios.append((result["producer"]["achieved_rate"] or result["rate"]) / result["rate"])
        if max(thirds) > 1.1 * min(thirds) or any(abs(ratio - 1) > 0.08 for ratio in ratios):
            usd = max(usd, *thirds)
    return usd + result.get("polling_usd_per_month", 0)


def shown_verdicts(result: dict) -> set[str]:
    """What an answer may call a stored verdict. A busy machine excuses a run that fell behind."""
    outcome = result["verdict"]["outcome"]
    if outcome == "lossy":
        return {"lossy"}
    if outcome == "sustained":
        return {"undecided (too short)" if result["tentative"] else "sustained"}
    return {"undecided (too short)" if result["tentative"] else "not sustained", "undecided (slow machine)"}


def sum_of_cost(result):
    cost = result["cost"]
    names = ("requests_usd_per_month", "storage_usd_per_month", "retention_usd_per_month", "machines_usd_per_month")
    return sum(cost[name] or 0 for name in names)


def floor_ms(document: dict, percentile: float) -> float | None:
    """That share of the time between two data files, and the store's round trips."""
    run, result = document["run"], document["result"]
    producer, trips_us = result["producer"], result.get("round_trips_us")
    if trips_us is None or result["ages"]:
        return None
    if run["autocommit_duration_ms"] == "auto":
        return trips_us / 2e3
    if run["arrival"] == "burst" or producer["committed"] < 10 * producer["files"]:
        return None
    between_ms = 1e3 * producer["sending_seconds"] * run["producers"] / max(producer["files"] - run["producers"], 1)
    return percentile / 100 * min(between_ms, run["autocommit_duration_ms"]) + trips_us / 2e3


def end_ms(document, percentile, end):
    """The `low` or the `high` end of a percentile's confidence interval."""
    intervals = document["result"].get("confidence_intervals", [])
    us = next((one[f"{end}_us"] for one in intervals if one["percentile"] == percentile and one["low_us"]), None)
    return us and us / 1e3


def percentile_ms(histogram, percentile):
    """The percentile by the nearest rank, which rounds up. hdrh would round the rank to the nearest message."""
    count = histogram.get_total_count()
    rank = math.ceil(percentile / 100 * count)
    return histogram.get_value_at_percentile(100 * rank / count) / 1e3


def latencies(directory, rate):
    reader = HistogramLogReader(str(Path(directory) / f"{rate:.15g}.hlog"), HdrHistogram(1, 2**40, 3))
    whole = HdrHistogram(1, 2**40, 3)
    while (interval := reader.get_next_interval_histogram()) is not None:
        if interval.get_tag() == "e2e":
            whole.add(interval)
    return whole


def growth(compared, document, row):
    """Holds a month's objects and bytes in a row of the answer against what the run wrote."""
    if not row.get("objects/month") or document["run"].get("average_rate"):
        return
    producer = document["result"]["producer"]
    runs_a_month = 730 * 3600 / producer["sending_seconds"]
    # A month has no short first and last batch, and no commits that end a stream.
    extra = 3 * document["run"]["producers"] * runs_a_month
    # A hedged PUT leaves a second copy of its file.
    copies = 1 + sum(one["attempts"] for one in producer["requests"] if one["purpose"] == "hedged_put") / producer["files"]
    objects = (copies * producer["files"] + producer["commits"]) * runs_a_month
    compared.close("objects a month", number(row["objects/month"].replace(" million", "M")), objects, 0.03, extra)
    # Without the bench's times, the log takes about 400 bytes for each commit and for each file.
    written = (copies * producer["file_bytes"] + 400 * (producer["commits"] + producer["files"])) * runs_a_month
    # A checkpoint takes about 22 bytes a file. Each is 5 % larger than the last, so all add up to about 20.5 times that.
    checkpoints = 20.5 * 22 * producer["files"] * runs_a_month if document["run"]["checkpoint_interval"] else 0
    amount, unit = row["bytes/month"].split()
    compared.close("bytes a month", number(amount) * 1024 ** "BKMGTP".index(unit[0]), written + checkpoints, 0.03, extra * 800)


def report(compared, binary, directory):
    with tempfile.TemporaryDirectory() as place:
        file = Path(place) / "report.html"
        subprocess.run([binary, "report", directory, "--output", file], check=True, stdout=subprocess.DEVNULL)
        html = file.read_text()
    page = Tables()
    page.feed(html)
    tables, found = page.tables, results(directory)

    def rows(name):
        head, *rest = tables[name]
        compared.same(f"{name}: rates", [number(row[0]) for row in rest], list(found))
        return [(found[number(row[0])]["result"], dict(zip(head, row))) for row in rest]

    head, *rest = tables["Answer"]
    for document, cells in zip(found.values(), rest, strict=True):
        result, row = document["result"], dict(zip(head, cells))
        said = row["verdict"]
        compared.same(f"verdict {said} fits {result['verdict']}", said in shown_verdicts(result), True)
        for name in ("p50", "p99") if result["verdict"]["outcome"] != "collapsed" else ():
            compared.close(name, milliseconds(row[name]), result["consumer"]["latency"][f"{name}_us"] / 1e3, 0.005, 0.51)
        growth(compared, document, row)
    sustained = [one["result"] for one in found.values() if one["result"]["verdict"]["outcome"] == "sustained"]
    for result, label in zip(sustained, re.findall(r"<b>(~?\$[^<+]*)</b>", html), strict=True):
        ends = label.removesuffix(" at this pace").split(" to ")
        for said, usd in ((ends[0], usd_a_month(result)), (ends[-1], high_usd(result))):
            compared.close("cost", number(said), usd, 0, 0.51 if usd >= 10 else 0.0051)
    for result, row in rows("Messages"):
        for name, exact in (("planned", result["producer"]["planned"]), ("committed", result["producer"]["committed"]),
                            ("received", result["consumer"]["received"])):
            compared.same(name, number(row[name]), exact)
    for result, row in rows("Requests"):
        counts = {}
        for role in ("producer", "consumer"):
            for request in result[role]["requests"]:
                for name, count in ((request["purpose"], request["attempts"]), ("failed", request["failed"]), ("throttled", request["throttled"])):
                    counts[name] = counts.get(name, 0) + count
        for name, purpose in (("data PUT", "data_put"), ("commit PUT", "commit_put"), ("log GET", "commit_get_hit"),
                              ("log GET in vain", "commit_get_miss"), ("data GET", "data_get"), ("LIST", "list"),
                              ("hedged GET", "hedged_get"), ("hedged PUT", "hedged_put"), ("failed", "failed"), ("throttled", "throttled")):
            compared.same(f"{name} requests", number(row[name]), counts.get(purpose, 0))
    for result, row in rows("Stages, mean ms"):
        for stage in result["consumer"]["stages"]:
            compared.close(stage["stage"], number(row[stage["stage"].replace("_", " ")]), stage["mean_us"] / 1e3, absolute=0.001)

    whole = {rate: latencies(directory, rate) for rate, one in found.items() if one["result"]["verdict"]["outcome"] != "collapsed"}
    head, *rest = tables["Values: End-to-end latency against rate"] if len(found) > 1 else [[]]
    for row in rest:
        for name, said in zip(head[1:], row[1:]):
            if name.endswith((" low", " high")):
                compared.close(f"{row[0]}/s {name}", number(said), end_ms(found[number(row[0])], float(name.split()[0][1:]), name.split()[1]))
                continue
            histogram = whole.get(number(row[0]))
            percentile = float(name[1:])
            is_known = histogram and histogram.get_total_count() * (1 - percentile / 100) >= 10 - 1e-6
            exact = percentile_ms(histogram, percentile) if is_known else None
            compared.close(f"{row[0]}/s {name}", number(said), exact)
    head, *rest = next(table for name, table in tables.items() if name.startswith("Values: Latency by percentile"))
    for row in rest:
        for name, said in zip(head[1:], row[1:]):
            if name == "best case":
                compared.close(f"floor at {row[0]}", number(said), floor_ms(found[min(found)], float(row[0].rstrip("%"))))
            elif name.endswith((" low", " high")):
                compared.close(f"{name} at {row[0]}", number(said), end_ms(found[min(found)], float(row[0].rstrip("%")), name.split()[-1]))
            elif name.endswith(" runs"):
                continue
            elif number(said) is not None:
                exact = percentile_ms(whole[number(name.split("/s")[0])], float(row[0].rstrip("%")))
                compared.close(f"{name} at {row[0]}", number(said), exact)
    for rate in found:
        intervals = list(csv.DictReader((Path(directory) / f"{rate:.15g}.intervals.csv").open()))
        grouped = f"{rate:.15g}" if rate % 1 else f"{rate:,.0f}"
        head, *rest = tables[f"Values: Latency over time at {grouped}/s"]
        # The interval in which the warm-up ended is left out if it is a dip.
        measured = [one for one in intervals if one["max"]]
        if found[rate]["run"]["warmup_seconds"] and len(measured) > 1 and float(measured[0]["max"]) < float(measured[1]["max"]):
            intervals.remove(measured[0])
        # The highest of the intervals that end within each place.
        ends, before = [float(row[0]) for row in rest], 0.0
        for end, row in zip(ends, rest):
            within = [one for one in intervals if before + 1e-6 < float(one["time_from_start"]) <= end + 1e-6]
            for name in ("p50", "p99", "max"):
                values = [float(one[name]) * 1e3 for one in within if one[name]]
                compared.close(f"{rate}/s {name} at {end} s", number(row[head.index(name)]), max(values, default=None), absolute=0.001)
            before = end


def runs_of(directory):
    """The runs that a directory stands for."""
    numbered = sorted((one for one in Path(directory).iterdir() if one.is_dir() and results(one)), key=lambda one: one.name)
    return [results(one) for one in numbered] or [results(directory)]


def compare(compared, binary, before, after):
    done = subprocess.run([binary, "compare", before, after, "--force"], check=True, stdout=subprocess.PIPE, text=True)
    lines = [re.split(r" {2,}", line.strip()) for line in done.stdout.splitlines()]
    start = next(index for index, line in enumerate(lines) if line[0] == "rate/s")
    rows = [line for line in lines[start + 1:] if len(line) == 7]
    sets, p_values, findings = [runs_of(before), runs_of(after)], [], []
    figures = {
        "p50": lambda result: result["consumer"]["latency"]["p50_us"] / 1e3,
        "p99": lambda result: result["consumer"]["latency"]["p99_us"] / 1e3,
        "achieved": lambda result: result["producer"]["achieved_rate"],
        "cost": usd_with_all_commits,
    }
    for rate, figure, said_before, said_after, change, interval, finding in rows:
        logs = [np.log([figures[figure](run[number(rate)]["result"]) for run in runs]) for runs in sets]
        # Values are exact to 0.1 %, and vary by that at least.
        variances = [max(one.var(ddof=1), 0.001**2 / 12) / len(one) for one in logs]
        error = math.sqrt(sum(variances))
        degrees = sum(variances) ** 2 / sum(one**2 / (len(log) - 1) for one, log in zip(variances, logs))
        difference = logs[1].mean() - logs[0].mean()
        for said, log in ((said_before, logs[0]), (said_after, logs[1])):
            shown = number(said.removesuffix(" ms").removesuffix(" s"))
            last_digit = 10.0 ** -len(re.sub(r"^[^.]*\.?|\D", "", said))
            scale = 1000 if said.endswith(" s") else 1
            compared.close(f"{rate} {figure}", scale * shown, math.exp(log.mean()), 0, 0.551 * scale * last_digit)
        compared.close(f"{rate} {figure} change", float(change.split()[0]), 100 * (math.exp(difference) - 1), 0, 0.051)
        reach = stats.t.ppf(0.975, degrees) * error
        for said, end in zip(re.findall(r"[-+]?[0-9.]+", interval), (difference - reach, difference + reach)):
            compared.close(f"{rate} {figure} interval", float(said), 100 * (math.exp(end) - 1), 0, 0.051)
        p_values.append(min(1.0, 2 * stats.t.sf((abs(difference) - math.log(1.01)) / error, degrees)))
        findings.append((f"{rate} {figure}", finding, (difference > 0) == (figure == "achieved")))
    highest = 0.0
    for rank, index in enumerate(np.argsort(p_values)):
        highest = max(highest, p_values[index] * (len(p_values) - rank))
        what, finding, is_better = findings[index]
        exact = ("better" if is_better else "worse") if highest < 0.05 else "indistinguishable"
        if finding != "undecided":
            compared.same(what, finding, exact)


def capacity(compared, _, directory, rate):
    path = list(csv.DictReader((Path(directory) / "search.csv").open()))
    found = results(directory)
    longest = max(float(row["seconds"]) for row in path)
    met, missed = set(), set()
    for one in {float(row["rate"]) for row in path}:
        rows = [row for row in path if float(row["rate"]) == one]
        result = found[one]["result"]
        compared.same(f"{one} verdict", rows[-1]["verdict"].split(" (")[0], result["verdict"]["outcome"])
        compared.close(f"{one} p99", float(rows[-1]["p99_seconds"]), result["consumer"]["latency"]["p99_us"] / 1e6, 1e-9)
        compared.close(f"{one} cost", float(rows[-1]["usd_per_month"]), sum_of_cost(result), 1e-9)
        long = [row for row in rows if float(row["seconds"]) == longest]
        is_met = not long[-1]["unmet"] if long else any(not row["unmet"] for row in rows)
        (met if is_met else missed).add(one)
    compared.same("capacity", float(rate), max(one for one in met if one < min(missed, default=math.inf)))


def choice(compared, _, directory, interval_ms, limit_ms):
    settings = {run["run"]["autocommit_duration_ms"]: run["result"] for one in runs_of(directory) for run in one.values()}
    met = {interval: usd_with_all_commits(result) for interval, result in settings.items()
           if result["verdict"]["outcome"] == "sustained" and result["consumer"]["latency"]["p50_us"] < float(limit_ms) * 1e3}
    compared.same("commit interval", int(interval_ms), min(met, key=met.get))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["report", "compare", "capacity", "choice"])
    parser.add_argument("arguments", nargs="+", metavar="DIR")
    add_binary_option(parser)
    arguments = parser.parse_args()
    compared = Compared()
    globals()[arguments.command](compared, arguments.binary, *arguments.arguments)
    print(f"{arguments.command}: {compared.count} figures compared, {len(compared.wrong)} disagree", *compared.wrong[:20], sep="\n")
    sys.exit(bool(compared.wrong))


if __name__ == "__main__":
    main()
