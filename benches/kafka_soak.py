"""Benches on a Kafka that fails, is far away, or has rules. Run it with scripts/with-kafka.sh, as the soak does."""

import argparse
import os
import signal
import subprocess
import tempfile
import time
from pathlib import Path

from benches.figures.kafka import Proxy, tool
from benches.figures.run import Json, Run, check, output, read_result
from scripts.built import add_binary_option

RATE = 2_000
POLICY = """
public class Policy implements org.apache.kafka.server.policy.CreateTopicPolicy {
    public void validate(RequestMetadata topic) {
        if (topic.numPartitions() > 9) throw new org.apache.kafka.common.errors.PolicyViolationException("nine at most");
    }
    public void configure(java.util.Map<String, ?> configuration) {}
    public void close() {}
}
"""


def home(broker: int) -> Path:
    return Path(os.environ["S3MQ_TEST_KAFKA"], "" if broker == 1 else str(broker))


def send(broker: int, which: signal.Signals) -> None:
    os.kill(int((home(broker) / "broker.pid").read_text()), which)


def kafka(variable: str = "KAFKA_BOOTSTRAP") -> str:
    return f"--transport kafka --kafka-bootstrap {os.environ[variable]}"


def await_replicas() -> None:
    deadline = time.monotonic() + 120
    while tool(
        "TopicCommand", f"--bootstrap-server {os.environ['KAFKA_BOOTSTRAP']} --describe --under-replicated-partitions"
    ):
        check(time.monotonic() < deadline, "the replicas don't catch up")


def through_failure(run: Run, broker: int, which: signal.Signals, seconds: int, flags: str) -> Json:
    """A bench in which a broker gets a signal once messages flow. Nothing may be lost, doubled or out of order."""
    await_replicas()
    earlier = set(home(broker).glob("data/*/*.log"))
    work = f"--rate {RATE} --duration {seconds} --warmup-seconds 0 --keys 1000 --kafka-partitions 12 {flags}"
    with run.start(f"bench --quiet {kafka()} {work} --keep-data --output-dir {run.scratch}") as bench:
        while not any(log.stat().st_size > 20_000 for log in set(home(broker).glob("data/s3mq-*/*.log")) - earlier):
            check(bench.child.poll() is None, "the bench ended before it sent anything")
            time.sleep(0.1)
        send(broker, which)
        bench.finish()
        print(bench.printed.read_text())
    result = read_result(run.scratch, RATE)
    stored = (run.scratch / f"{RATE}.json").read_text()
    check("3 replicas (min.insync.replicas 2)" in stored, "the topic isn't replicated")
    check(result["consumer"]["received"] == RATE * seconds, "not all messages came")
    # The Java client gives a broker up after 30 s.
    check(1e6 < result["consumer"]["latency"]["max_us"] < 45e6, "the failure doesn't show, or for too long")
    return result


def killed(run: Run) -> None:
    through_failure(run, 2, signal.SIGKILL, 25, "--producers 2")
    run.bench(100, f"{kafka()} --subscription workers", 2)
    output(home(2) / "start")


def frozen(run: Run) -> None:
    through_failure(run, 3, signal.SIGSTOP, 50, "")
    send(3, signal.SIGCONT)


def distant(run: Run) -> None:
    proxy = Proxy()
    proxy.delay_seconds = 0.2
    result = run.bench(1_000, f"{kafka('KAFKA_PROXY')} --keys 10000", 5)
    check(
        result["verdict"]["harness_bound"] and result["kafka_limits"]["held_back_ms"], "the client's limit isn't said"
    )


def quota(run: Run) -> None:
    for role in ("producer", "consumer"):
        change = f"--alter --entity-type clients --entity-name {role} --add-config {role}_byte_rate=40000"
        output(
            home(1) / "java",
            "kafka.admin.ConfigCommand",
            "--bootstrap-server",
            os.environ["KAFKA_BOOTSTRAP"],
            *change.split(),
        )
        said = run.s3mq(
            f"bench --quiet {kafka()} --kafka-config client.id={role} --rate 500 --message-size 200 --duration 6"
        )
        # Only the report explains every caveat. On a busy machine, the short answer explains another one.
        report = (run.scratch / "benchmark-results/report.html").read_text()
        check("a quota throttled s3mq" in report, f"{said}\nthe {role}'s quota isn't named")
        # A producer without a quota may really hold messages back, if the broker is slow.
        if role == "producer":
            check("held messages back for" not in report, f"{said}\nthe client is blamed for the quota")


def strict(run: Run) -> None:
    """Leaves the broker with a policy, and without deletion."""
    (run.scratch / "Policy.java").write_text(POLICY)
    output(home(1) / "java", "com.sun.tools.javac.Main", run.scratch / "Policy.java")
    with (home(1) / "server.properties").open("a") as properties:
        properties.write("create.topic.policy.class.name=Policy\ndelete.topic.enable=false\n")
    send(1, signal.SIGKILL)
    output("env", f"CLASSPATH={run.scratch}", home(1) / "start")
    bench = f"bench --quiet {kafka()} --rate 100 --duration 1"
    for flags, cause in (("--kafka-partitions 10", "nine at most"), ("", "delete.topic.enable=false")):
        done = subprocess.run(
            run.command(f"{bench} {flags}"), cwd=run.scratch, capture_output=True, text=True, check=False
        )
        print(done.stderr, end="")
        check(done.returncode == 1 and cause in done.stderr, f"`{cause}` isn't said")
        check(not list(run.scratch.glob("*/100.json")), "a rate was run")
    run.s3mq(f"{bench} --keep-data")


def main() -> None:
    cases = {case.__name__: case for case in (killed, frozen, distant, quota, strict)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "cases", nargs="+", choices=cases, help="`killed` and `frozen` need three brokers, the others one"
    )
    add_binary_option(parser)
    options = parser.parse_args()
    for name in options.cases:
        with tempfile.TemporaryDirectory() as scratch:
            cases[name](Run(Path(options.binary).resolve(), Path(scratch), {}, is_smoke=False, is_dry=True))
        print(f"ok  {name}", flush=True)


if __name__ == "__main__":
    main()
