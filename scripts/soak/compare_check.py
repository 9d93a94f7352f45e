"""Proves that `s3mq compare` finds the differences that there are, and no others.

usage: python -m scripts.soak.compare_check [DIR] [--seconds SECONDS] [--pairs PAIRS]

1. Real runs without any difference, taking turns between two sets of five: PAIRS pairs of sets.
2. Forty pairs of sets that are simulated: each run is one of the real ones, of whose latencies as many are drawn again.
3. Five runs with 50 ms more for each commit, injected: every comparison has to find them.
4. The same with other programs on the processors in half of the runs: that may hide the difference, and never turn it round.

Prints a line for each part: in how many comparisons any figure was found better or worse. Without a difference these are
false alarms, which may come in one of twenty. Exits with 1 where there are more than chance explains (once in a hundred
proofs), or where a difference was missed or turned round. Takes a quarter of an hour. Needs numpy, scipy and hdrhistogram.
"""

import argparse
import json
import os
import random
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
from scipy import stats

from scripts.built import add_binary_option
from scripts.checks.decisions import latencies

RATE, RUNS = 2000, 5
SLOWER = "[[rule]]\nmethod = 'PUT'\nkey = '*/_delta_log/*.json'\naction = 'delay'\ndelay_ms = 50\n"


def bench(binary, output, repeat, seconds, *flags):
    command = [binary, "bench", "--s3-backend", "embedded", "--rate", str(RATE), "--seconds-to-stream", str(seconds),
               "--autocommit-duration-ms", "100", "--quiet", "--repeat", str(repeat), "--output-dir", str(output), *flags]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def findings(binary, before, after):
    """What is found of each figure, as `better`, `worse` or `indistinguishable`."""
    command = [binary, "compare", ",".join(map(str, before)), ",".join(map(str, after)), "--force"]
    done = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True)
    rows = [re.split(r" {2,}", line.strip()) for line in done.stdout.splitlines()]
    return {row[1]: row[-1] for row in rows if row[0] == str(RATE)}


def simulated(run, place):
    """A run whose latencies are drawn from those of `run`."""
    result = json.loads((run / f"{RATE}.json").read_text())
    histogram = latencies(run, RATE)
    values, counts = zip(*((item.value_iterated_to, item.count_added_in_this_iter_step) for item in histogram.get_recorded_iterator()))
    drawn = np.random.multinomial(sum(counts), np.array(counts) / sum(counts)).cumsum()
    for percentile in result["result"]["consumer"]["percentiles"]:
        percentile["us"] = int(values[np.searchsorted(drawn, drawn[-1] * percentile["percentile"] / 100)])
    place.mkdir(parents=True)
    (place / f"{RATE}.json").write_text(json.dumps(result))
    return place


def load(stop_after):
    """Something else that uses the processors."""
    return [subprocess.Popen([sys.executable, "-c", f"import time\nend = time.time() + {stop_after}\nwhile time.time() < end: pass"])
            for _ in range(os.cpu_count())]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", nargs="?", type=Path, metavar="DIR", help="keep the real runs here, and use those that are there")
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--pairs", type=int, default=10)
    add_binary_option(parser)
    arguments = parser.parse_args()
    binary, failed = arguments.binary, False
    with tempfile.TemporaryDirectory() as place:
        place = Path(place)
        real = arguments.directory or place / "real"
        count = 2 * RUNS * arguments.pairs
        if not (real / str(count)).exists():
            bench(binary, real, count, arguments.seconds)
        runs = [real / str(number) for number in range(1, count + 1)]

        def say(what, comparisons, is_difference=False):
            nonlocal failed
            alarms = sum(any(one in ("better", "worse") for one in found.values()) for found in comparisons)
            # More would come of chance once in a hundred proofs.
            most = int(stats.binom.ppf(0.99, len(comparisons), 0.05))
            print(f"{what}: {alarms} of {len(comparisons)} comparisons find a difference", flush=True)
            failed |= not is_difference and alarms > most

        pairs = [runs[2 * RUNS * pair:][: 2 * RUNS] for pair in range(arguments.pairs)]
        say("real runs without one", [findings(binary, pair[::2], pair[1::2]) for pair in pairs])
        drawn = []
        for pair in range(40):
            sets = [[simulated(random.choice(runs), place / f"{pair}-{side}-{run}") for run in range(RUNS)] for side in range(2)]
            drawn.append(findings(binary, *sets))
        say("simulated runs without one", drawn)

        (place / "slower.toml").write_text(SLOWER)
        for what, is_loaded in (("50 ms more for each commit", False), ("the same beside other programs", True)):
            comparisons = []
            for attempt in range(5):
                sets = {"before": [], "after": []}
                for run in range(RUNS):
                    for side, flags in (("before", []), ("after", ["--faults", str(place / "slower.toml")])):
                        others = load(arguments.seconds + 1) if is_loaded and run % 2 else []
                        output = place / f"{is_loaded}-{attempt}-{side}-{run}"
                        bench(binary, output, 1, arguments.seconds, *flags)
                        [other.wait() for other in others]
                        sets[side].append(output)
                comparisons.append(findings(binary, sets["before"], sets["after"]))
            say(what, comparisons, is_difference=True)
            p50 = [found["p50"] for found in comparisons]
            failed |= "better" in p50 or (not is_loaded and p50 != ["worse"] * len(p50))
            print("  p50:", ", ".join(p50), flush=True)
    sys.exit(failed)


if __name__ == "__main__":
    main()
