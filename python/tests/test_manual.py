"""The code of the manual, the example service, and the command in the wheel."""

import json
import signal
import sys
from functools import partial

import pytest
from conftest import COMMAND, ROOT, Run, end, line, python_blocks, receive, send, snippets

import s3mq
from s3mq.testing import Store

# For each snippet that uses the package: a line that it prints, and whether it goes on until it gets a signal.
SNIPPETS = {
    "README.md": [("ann b'paid'", True)],
    "docs/deciding.md": [("b'paid'", True)],
    "docs/python.md": [
        ("backlog: 0", True),
        ("bob b'shipped'", True),
        ("[{'key': 'ann', 'data': b'paid'}, {'key': 'bob', 'data': b'shipped'}]", True),
        ("1", False),
    ],
    "docs/rows.md": [("eve 5", True)],
}


@pytest.mark.parametrize("page", SNIPPETS)
def test_the_snippets_run(page: str, python: Run, store: Store) -> None:
    processes = [python(code.replace("/orders", f"/orders{number}")) for number, code in enumerate(snippets(page))]
    for process, (printed, goes_on) in zip(processes, SNIPPETS[page], strict=True):
        assert printed in iter(partial(line, process), ""), end(process)
        if goes_on:
            process.send_signal(signal.SIGINT)
        code, _, complaints = end(process)
        assert code == (-signal.SIGINT if goes_on else 0), complaints


def test_the_service_bills_each_order_and_ends_on_a_signal(run: Run, store: Store, queue: s3mq.Queue) -> None:
    send(queue, '{"count": 2, "cents": 150}', '{"count": 1e999, "cents": 1}', '{"count": 1, "cents": 5}')
    service = run(sys.executable, ROOT / "examples/service.py", "orders", "invoices")
    with store.queue("invoices").consumer() as invoices, queue.dead_letters().consumer() as dead_letters:
        billed = [json.loads(receive(invoices).data) for _ in range(2)]
        assert billed == [{"id": "1-0-0", "cents": 300}, {"id": "1-0-2", "cents": 5}]
        assert b"1e999" in receive(dead_letters).data
    service.terminate()
    code, _, complaints = end(service)
    assert code == 0 and queue.statistics("billing").backlog == 0, complaints


def test_the_recipe_for_dead_letters_handles_those_of_one_subscription(queue: s3mq.Queue) -> None:
    send(queue, "bad for audit", "bad for billing")
    for name in ("audit", "billing"):
        with queue.subscribe(name) as subscription:
            for _ in range(2):
                message = receive(subscription)
                if message.data.endswith(name.encode()):
                    message.bury("bad")
                else:
                    message.ack()
    [recipe] = python_blocks("docs/messages.md")
    handled = []

    def handle(message):
        handled.append(message.data)
        variables["dead_letters"].stop()

    variables = {"queue": queue, "handle": handle}
    exec(recipe, variables)  # noqa: S102

    assert handled == [b"bad for billing"]
    assert queue.dead_letters().statistics("billing").backlog == 0


def test_the_command_shares_tables_and_subscriptions(run: Run, queue: s3mq.Queue) -> None:
    sender = run(COMMAND, "send", "--lake-path=orders", "-K:")
    sender.communicate("ann:a\nbob:b\n")
    send(queue, "c", "d")
    with queue.subscribe("billing") as billing:
        (first := receive(billing)).ack()
    assert (first.key, first.data) == ("ann", b"a")
    receiver = run(COMMAND, "receive", "--lake-path=orders", "--subscription=billing", "--count=2", "-K:")
    assert end(receiver)[:2] == (0, "bob:b\nkey:c\n")
    with queue.subscribe("billing") as billing:
        assert receive(billing).data == b"d"


def test_the_command_runs_a_bench_and_has_kafka(run: Run) -> None:
    bench = run(COMMAND, "bench", "--s3-backend=embedded", "--rate=100", "--duration=1s", "--assert=lost=0")
    code, _, complaints = end(bench)
    assert code == 0, complaints
    assert end(run(COMMAND, "--version"))[1].startswith(f"s3mq {s3mq.__version__} ")
    with open(COMMAND, "rb") as program:
        assert b"librdkafka" in program.read()
