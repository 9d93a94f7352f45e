"""Proves that `s3mq capacity` finds the highest rate that a store carries.

usage: python -m scripts.soak.capacity_check [--seconds SECONDS] [--searches SEARCHES]

The embedded store takes data files no faster than a fault rule lets it. The truth is found first, by a sweep in steps of 2 %
around the rate at which the files would be as large as that. Then several searches run, and their answers have to lie within
5 % of each other and of the truth; 1.2 times the highest of them must not be sustained.

Prints what was found. Exits with 1 where it isn't so. Takes more than ten minutes: each search ends with
at least four long runs.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from scripts.built import add_binary_option

BYTES_PER_SECOND = 200_000
FLAGS = ["--s3-backend", "embedded", "--autocommit-duration-ms", "200", "--quiet"]
SLO = "p99<1s"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", default="10")
    parser.add_argument("--searches", type=int, default=5)
    add_binary_option(parser)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as place:
        place = Path(place)
        faults = place / "slow.toml"
        faults.write_text(f"[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\naction = 'bandwidth'\nbytes_per_second = {BYTES_PER_SECOND}\n")
        flags = [*FLAGS, "--faults", str(faults)]

        def run(name, *command):
            return subprocess.Popen([arguments.binary, *command, *flags, "--output-dir", str(place / name)], stdout=subprocess.PIPE, text=True)

        def met(name, rates):
            """Which of these rates are sustained within the objective, each for three times as long as a probe."""
            found = []
            for rate in rates:
                run(name, "bench", "--rate", str(rate), "--seconds-to-stream", str(3 * float(arguments.seconds))).communicate()
                result = json.loads((place / name / f"{rate}.json").read_text())["result"]
                if result["verdict"]["outcome"] == "sustained" and result["consumer"]["latency"]["p99_us"] < 1e6:
                    found.append(rate)
            return found

        searches = [run(f"search-{number}", "capacity", "--slo", SLO, "--seconds-to-stream", arguments.seconds)
                    for number in range(arguments.searches)]
        found = [int(re.search(r"capacity: (\d+) ", search.communicate()[0])[1]) for search in searches]
        print("searches:", *found, flush=True)
        middle = sorted(found)[len(found) // 2]
        truth = max(met("sweep", [round(middle * 1.02**step) for step in range(-4, 6)]))
        print(f"a sweep in steps of 2 %: {truth}", flush=True)
        beyond = met("beyond", [round(max(found) * 1.2)])
        print(f"1.2 times the highest: {'sustained' if beyond else 'not sustained'}")
        is_close = all(abs(one / truth - 1) <= 0.05 for one in found) and max(found) / min(found) <= 1.05
        sys.exit(not is_close or bool(beyond))


if __name__ == "__main__":
    main()
