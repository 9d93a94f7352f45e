"""A bench on workers with skewed clocks, each in a network namespace of its own, beside a local bench.

Runs in a network that has no link to anything else. Needs Linux, `unshare`, `ip` and `cc`.
"""

import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from .markdown import goal, origin, runs_of, table
from .run import MINIO, SCRIPTS, Json, Run, check, compile_library, output, within

RATE = 3_200
SKEWS_US = [2_000_000, -1_234_567, -2_000_000, 730_000, 0, 1_555_000, -40_000, 3_000]
# What other work on the machine may add to the fastest round trip.
BUSY_MS = 100
# Less than any clock of the first four workers is off by, against the leader's or another.
FASTEST_MESSAGE_MS = 600
LABELS = {
    "local p50": "p50 latency on one host",
    "fleet's p50": "p50 latency on the workers with wrong clocks",
    "stated uncertainty": "uncertainty that the bench reports",
    "true error": "true error of the corrected clocks",
    "PUT + GET": "time of one PUT and one GET",
}

# Linux has no namespace for the wall clock, so a preloaded library shifts it.
SKEW_LIBRARY = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int failed = real(clock, time);
    if (failed || clock != CLOCK_REALTIME) return failed;
    long long ns = time->tv_sec * 1000000000LL + time->tv_nsec + SKEW_US * 1000LL;
    *time = (struct timespec){ns / 1000000000, ns % 1000000000};
    return 0;
}
"""


def shell(script: str, *within: str) -> None:
    subprocess.run([*within, "sh", "-ec", script], check=True)


def make_host(index: int, directory: Path, stack: ExitStack) -> list[str]:
    """Makes a host with its own network, monotonic clock and wall clock. Returns the words that run a command on it."""
    library = directory / f"skew-{index}.so"
    compile_library(SKEW_LIBRARY, library, f"-DSKEW_US={SKEWS_US[index]}")
    hold = ["unshare", "--net", "sh", "-c", "echo; read -r _"]
    holder = stack.enter_context(subprocess.Popen(hold, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    check(bool(holder.stdout and holder.stdout.readline()), "cannot make a network namespace")
    enter = ["nsenter", f"--target={holder.pid}", "--net"]
    link, near, far = f"host{index}", f"198.51.100.{2 * index + 2}", f"198.51.100.{2 * index + 3}"
    shell(f"ip link add {link} type veth peer name {link} netns {holder.pid}")
    # MinIO listens on the loopback address of this script's namespace, so the link has to carry that.
    up = f"ip link set {link} up; echo 1 > /proc/sys/net/ipv4/conf/{link}/route_localnet"
    shell(f"ip address add {near}/31 dev {link}; {up}")
    shell(f"ip address add {far}/31 dev {link}; {up}; ip route add 127.0.0.1 via {near}", *enter)
    clock = ["unshare", "--time", f"--monotonic={1_000 * (index + 1)}", "--kill-child"]
    return [*enter, *clock, "env", f"LD_PRELOAD={library}"]


def bench(run: Run, pairs: int, flags: str = "") -> Json:
    result = run.bench(RATE, f"--commit-interval 100ms --producers {pairs} --consumers {pairs} {flags}")
    counts, planned = (result["producer"]["committed"], result["consumer"]["received"]), RATE * run["seconds"]
    check(counts == (planned, pairs * planned), f"committed and received: {counts}")
    for role in ("producer", "consumer"):
        check(abs(result[role]["wall_clock_step_us"]) < 500_000, f"a {role} took its offset for a clock step")
    return result


def compare(run: Run, hosts: list[list[str]], name: str) -> dict[str, float]:
    pairs, seconds = len(hosts) // 2, run["seconds"]
    put_ms, get_ms = re.findall(r"^(?:PUT|GET) +([\d.]+)", run.s3mq("check"), re.MULTILINE)
    local = bench(run, pairs)
    with ExitStack() as stack:
        workers = []
        for index, host in enumerate(hosts):
            command = [*host, *run.command(f"worker --run {name} --name {index}")]
            workers.append(subprocess.Popen(command, stdout=subprocess.DEVNULL))
            stack.callback(workers[-1].kill)
        result = bench(run, pairs, f"--run {name} --workers={len(hosts)} --join-timeout-seconds=60")
        check(all(worker.wait(30) == 0 for worker in workers), "a worker failed")
    fleet, errors_us = result["fleet"], []
    check(len(fleet["hosts"]) == len(hosts), "a worker had no role")
    for host in fleet["hosts"]:
        skew_us = SKEWS_US[int(host["name"])]
        for bounds in (host["offset_before"], host["offset_after"]):
            check(bounds["min_us"] <= skew_us <= bounds["max_us"], f"the offset {skew_us} is not within {bounds}")
        errors_us.append(host["offset_us"] - skew_us)
    error_us = max(abs(consumer - producer) for consumer in errors_us[:pairs] for producer in errors_us[pairs:])
    check(error_us <= fleet["uncertainty_us"], f"latencies are wrong by {error_us} us, more than is stated")
    # Clocks that aren't corrected make a stream's latencies all long or all negative. A busy machine does neither.
    for consumer in result["consumers"]:
        negative = consumer["negative_latencies"]
        check(negative < RATE * seconds / pairs / 2, f"{negative} latencies of a consumer are negative")
        least_ms = consumer["latency"]["min_us"] / 1e3
        check(least_ms <= FASTEST_MESSAGE_MS, f"the lowest latency of a consumer is {least_ms} ms")
    return {
        "local p50": local["consumer"]["latency"]["p50_us"] / 1e3,
        "fleet's p50": result["consumer"]["latency"]["p50_us"] / 1e3,
        "stated uncertainty": fleet["uncertainty_us"] / 1e3,
        "true error": error_us / 1e3,
        "PUT + GET": float(put_ms) + float(get_ms),
    }


def compare_all(run: Run) -> Json:
    with ExitStack() as stack:
        hosts = [make_host(index, run.scratch, stack) for index in range(4 if run.is_smoke else len(SKEWS_US))]
        return {str(number): compare(run, hosts, f"runs/{number}") for number in range(1, run["runs"] + 1)}


def medians(runs: Json) -> dict[str, float]:
    return {name: median(run[name] for run in runs.values()) for name in runs["1"]}


def goals(runs: Json) -> dict[str, bool]:
    ms = medians(runs)
    uncertainty, difference = ms["stated uncertainty"], abs(ms["fleet's p50"] - ms["local p50"])
    return {
        "p50 equals the local one within the uncertainty": difference <= uncertainty,
        "the uncertainty is at most one PUT and one GET": uncertainty <= ms["PUT + GET"],
    }


def measure(run: Run) -> Json:
    # MinIO may have to be installed, which it can't be from within.
    output(SCRIPTS / "setup/program.sh", "minio")
    as_root = ["--map-root-user"] if os.getuid() else []
    own_network = ["unshare", "--net", *as_root, "sh", "-ec", 'ip link set lo up; exec "$@"', "sh"]
    runs = within([*own_network, MINIO], compare_all, run)
    ms = medians(runs)
    check(ms["stated uncertainty"] <= ms["PUT + GET"] + BUSY_MS, "the bounds are too wide")
    met = goals(runs)
    print(*(goal(text, is_met) for text, is_met in met.items()), sep="\n")
    return {"runs_ms": runs, "failed": not run.is_smoke and not all(met.values())}


def render(document: Json) -> list[str]:
    rows = [[LABELS[name], f"{ms:.1f} ms"] for name, ms in medians(document["runs_ms"]).items()]
    more = f". Each figure is {runs_of(document['runs'])} of {document['seconds']} s"
    return [table(["figure", "measured"], rows), origin(document, more)]
