"""The tests run against the installed package: scripts/checks/test-python.sh."""

import os
import re
import signal
import subprocess
import sys
import sysconfig
import textwrap
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

import s3mq
import s3mq.testing

ROOT = Path(__file__).resolve().parents[2]
COMMAND = str(Path(sysconfig.get_path("scripts"), "s3mq"))
# In seconds: a commit interval that never ends within a test, and the limit for waits that should succeed.
NEVER, PATIENCE = 3600, 120
Process = subprocess.Popen[str]
Run = Callable[..., Process]


def rule(action: str, key: str, method: str = "PUT") -> str:
    return f"[[rule]]\nmethod = '{method}'\nkey = '{key}'\n{action}\n"


FIRST_COMMIT = "*/_delta_log/*01.json"
# With either rule, the table is created, and no message is ever committed.
STALL = rule("action = 'stall'", FIRST_COMMIT)
DENY = rule("action = 'status'\nstatus = 403", FIRST_COMMIT)


def python_blocks(page: str) -> list[str]:
    return re.findall(r"^```python\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)


def snippets(page: str, *, of_servers: bool = False) -> list[str]:
    """The Python code of a page that uses the package. A server's code begins with its command, in a comment."""
    found = [code for code in python_blocks(page) if "import s3mq" in code or of_servers]
    return [code for code in found if code.startswith(("# uvicorn", "# gunicorn", "# celery")) == of_servers]


def send(queue: s3mq.Queue, *messages: str) -> None:
    with queue.producer(commit_interval=NEVER) as producer:
        for message in messages:
            producer.send(message, key="key")


def receive(consumer: s3mq.Consumer) -> s3mq.Message:
    message = consumer.poll(PATIENCE)
    assert message
    return message


def line(process: Process) -> str:
    assert process.stdout
    return process.stdout.readline().rstrip("\n")


def end(process: Process) -> tuple[int, str, str]:
    printed, complaints = process.communicate(timeout=PATIENCE)
    return process.returncode, printed, complaints


def give_up_at_exit(process: Process) -> None:
    """Presses Ctrl-C once the exit says that it waits."""
    assert process.stderr
    while "waiting for the store" not in (complaint := process.stderr.readline()):
        assert complaint, "the exit didn't wait"
    process.send_signal(signal.SIGINT)


@pytest.fixture(autouse=True)
def no_other_store(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith(("AWS_", "MINIO_", "S3MQ_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture
def store(request: pytest.FixtureRequest) -> Iterator[s3mq.testing.Store]:
    """An embedded store. The fixture's parameter gives its fault rules."""
    with s3mq.testing.Store("my-bucket", faults=getattr(request, "param", None)) as store:
        yield store


@pytest.fixture
def queue(store: s3mq.testing.Store) -> s3mq.Queue:
    return store.queue("orders")


@pytest.fixture
def run(store: s3mq.testing.Store, tmp_path: Path) -> Iterator[Run]:
    """Starts a program with the store's variables, and kills it at the end of the test."""
    with ExitStack() as stack:

        def start(*command: str | Path) -> Process:
            environment, pipe = os.environ | store.environment | {"PYTHONUNBUFFERED": "1"}, subprocess.PIPE
            process = Process(command, cwd=tmp_path, env=environment, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
            stack.enter_context(process)
            stack.callback(process.kill)
            # So that no test waits for ever for a line.
            watchdog = threading.Timer(3 * PATIENCE, process.kill)
            watchdog.start()
            stack.callback(watchdog.cancel)
            return process

        yield start


@pytest.fixture
def python(run: Run) -> Run:
    """Starts Python code. It gets Ctrl-C even if the tests run in the background, where that is ignored."""
    prelude = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
    return lambda code, *arguments: run(sys.executable, "-c", prelude + textwrap.dedent(code), *arguments)
