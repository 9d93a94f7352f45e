"""A round in which no process is killed, and which compares every byte: a backlog is read through a store that changes
bytes of data files and answers 404 for a while, and then by a subscription whose handler refuses some messages."""

import json
import random
import shutil
import sys
import tempfile
import time
from pathlib import Path
from subprocess import run

from scripts.chaos.chaos_store import Embedded, Failure, Process, draw_wrong_answers, last_line, toml

FILES, MESSAGES_A_FILE = 30, 20
PATIENCE_SECONDS = 120


class IntegrityRound:
    def __init__(self, binary: str, directory: Path, seed: int) -> None:
        self.binary, self.directory, self.seed, self.rng = binary, directory, seed, random.Random(seed)
        self.store = Embedded(binary, directory, None)
        self.table = f"--lake-path={self.store.prefix}/table"
        self.sent = ""

    def output(self, *arguments: str, text: str = "") -> str:
        command, environment = [self.binary, *arguments, self.table], self.store.environment()
        ended = run(
            command, input=text.encode(), env=environment, capture_output=True, timeout=PATIENCE_SECONDS, check=False
        )
        if ended.returncode != 0:
            raise Failure(f"{arguments[0]} ends with exit code {ended.returncode}: {ended.stderr.decode()[-300:]}")
        return ended.stdout.decode(errors="replace")

    def restart_store(self, rules: list[dict[str, object]]) -> None:
        self.store.process.end()
        faults = self.directory / "faults.toml"
        faults.write_text(toml(self.seed, rules))
        self.store.start(faults if rules else None)

    def send(self) -> None:
        self.store.start(None)
        for _ in range(FILES):
            lines = "".join(f"{self.rng.randbytes(100).hex()}\n" for _ in range(MESSAGES_A_FILE))
            self.output("send", text=lines)
            self.sent += lines

    def receive_through_wrong_answers(self) -> None:
        for number, rule in enumerate(draw_wrong_answers(self.rng, after=0)):
            self.restart_store([rule])
            if self.output("receive", f"--subscription=reader-{number}") != self.sent:
                raise Failure(f"what was received through {rule} is not what was sent")
            if not self.store.fired()[rule["action"]]:
                raise Failure(f"{rule} never fired")

    def refuse_some(self) -> None:
        """A fifth of the messages wait for an hour, from more files than fit in the limit."""
        self.restart_store([])
        # `s3mq consumer` takes only test messages.
        self.table += "-of-tests"
        for _ in range(FILES):
            self.output("producer", "--rate=max", f"--messages={MESSAGES_A_FILE}")
        arguments = ["consumer", self.table, "--subscription=refuser", "--nack-rate=0.2", "--nack-delay-ms=3600000"]
        # In an ordered subscription, a refused message rightly holds back the later ones without a key.
        arguments += ["--subscription-type=shared"]
        arguments += [f"--max-inflight-messages={3 * MESSAGES_A_FILE}", f"--expected-messages={FILES * MESSAGES_A_FILE}"]
        consumer = Process(self.binary, self.directory, "refuser", arguments, self.store.environment())
        try:
            consumer.until_ready()
            while json.loads(self.output("stats", "--subscription=refuser", "--json"))["backlog"] > (
                FILES * MESSAGES_A_FILE / 2
            ):
                if consumer.age() > PATIENCE_SECONDS or not consumer.is_running():
                    raise Failure(f"refused messages hold the others back: {last_line(consumer.err)}")
                time.sleep(0.2)
        finally:
            consumer.end()


def check_integrity(binary: str, seed: int) -> None:
    directory = Path(tempfile.mkdtemp(prefix=f"s3mq-chaos-{seed}-integrity-"))
    one = IntegrityRound(binary, directory, seed)
    try:
        one.send()
        one.receive_through_wrong_answers()
        one.refuse_some()
    except Failure as error:
        sys.exit(f"the round of integrity: {error}; its files: {directory}")
    finally:
        for process in one.store.processes:
            process.end()
    shutil.rmtree(directory)
    print("changed bytes, false 404s and refused messages cost no other message\n")
