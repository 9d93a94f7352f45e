"""What SIGTERM does to a program that has set no handler."""

import os
import shutil
import signal
import sys

import pytest
from conftest import DENY, STALL, end, line, receive, rule, send

import s3mq

ONLY_LINUX = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
OPEN = "import s3mq, time; queue = s3mq.Queue('orders')\n"
HOLD = "producer = queue.producer(commit_interval=3600); producer.send('a'); producer.send('b')\n"
FORWARD = """
    import s3mq, time
    orders = s3mq.Queue("orders").subscribe("billing", max_redeliveries=0, lease=600, ack_interval=2)
    producer = s3mq.Queue("bills").producer(commit_interval=3600)
    first, held = next(orders), next(orders)
    orders.flush()
    producer.send(first.data)
    first.ack()
    import os; os.kill(os.getpid(), 15)
    time.sleep(600)
"""


def committed(queue: s3mq.Queue, count: int) -> list[bytes]:
    with queue.consumer() as consumer:
        return [receive(consumer).data for _ in range(count)]


@pytest.mark.parametrize("work", ["time.sleep(600)", "sum(range(10**15))", "while True: producer.send('c')"])
def test_messages_are_committed_whatever_the_main_thread_does(python, queue, work) -> None:
    process = python(OPEN + HOLD + "print()\n" + work)
    line(process)
    process.terminate()
    assert end(process) == (-signal.SIGTERM, "", "")
    assert committed(queue, 2) == [b"a", b"b"]


def test_the_workers_of_a_pool_commit_their_messages(python, queue) -> None:
    process = python("""
        import functools, multiprocessing, s3mq
        producer = functools.cache(lambda: s3mq.Queue("orders").producer(commit_interval=3600))
        def work(number): producer().send(str(number))
        with multiprocessing.get_context("fork").Pool(2) as pool:
            pool.map(work, range(100))
    """)
    code, _, complaints = end(process)
    assert code == 0 and "lost" not in complaints
    assert sorted(map(int, committed(queue, 100))) == list(range(100))


def test_acknowledgements_are_saved_and_a_held_message_keeps_its_attempt(python, store, queue) -> None:
    send(queue, "a", "b")
    assert end(python(FORWARD)) == (-signal.SIGTERM, "", "")
    assert committed(store.queue("bills"), 1) == [b"a"]
    with queue.subscribe("billing", max_redeliveries=0) as billing:
        assert receive(billing).data == b"b"


@pytest.mark.parametrize("store", [rule("action = 'stall'", "bills/*.parquet")], indirect=True, ids=["stall"])
def test_no_acknowledgement_is_saved_if_messages_are_lost(python, queue) -> None:
    send(queue, "a", "b")
    code, _, complaints = end(python(FORWARD))
    assert code == -signal.SIGTERM and "known to be committed: 1;" in complaints
    assert queue.statistics("billing").backlog == 2


@pytest.mark.parametrize("store", [STALL, DENY], indirect=True, ids=["stall", "403"])
def test_a_loss_is_reported_and_no_call_raises(python) -> None:
    process = python(OPEN + HOLD + "last = producer.send('c'); print(); last.result()")
    line(process)
    process.terminate()
    code, _, complaints = end(process)
    assert code == -signal.SIGTERM
    assert "known to be committed: 3;" in complaints and "Traceback" not in complaints


@pytest.mark.parametrize("store", [rule("action = 'stall'\nnth = [1, 2]", "*.parquet")], indirect=True, ids=["outage"])
def test_an_outage_that_is_over_counts_as_no_loss(python, queue) -> None:
    process = python("""
        import s3mq, time
        queue = s3mq.Queue("orders", stall_timeout=3)
        producer = queue.producer(continue_after_outage=True)
        assert producer.send("during").exception()
        while producer.send("after").exception(): pass
        print()
        time.sleep(600)
    """)
    line(process)
    process.terminate()
    code, _, complaints = end(process)
    assert code == -signal.SIGTERM and "SIGTERM" not in complaints


def test_a_subscription_is_released_while_its_event_loop_is_blocked(python, queue) -> None:
    send(queue, "a")
    process = python("""
        import asyncio, time, s3mq.aio
        async def main():
            billing = await (await s3mq.aio.Queue.open("orders")).subscribe("billing", lease=600, ack_interval=100)
            (await billing.poll()).ack()
            waiting = asyncio.create_task(billing.poll())
            await asyncio.sleep(0)
            print()
            time.sleep(600)
        asyncio.run(main())
    """)
    line(process)
    process.terminate()
    assert end(process) == (-signal.SIGTERM, "", "")
    statistics = queue.statistics("billing")
    assert (statistics.backlog, statistics.consumers) == (0, 0)


# `_Fork` runs no handlers, so the child is like one that gets the signal before they have run.
@pytest.mark.parametrize("fork", ["os.fork", pytest.param("ctypes.PyDLL(None)._Fork", marks=ONLY_LINUX)])
def test_a_forked_child_dies_alone(python, queue, fork) -> None:
    child = f"import ctypes, os\nif (pid := {fork}()) == 0: time.sleep(600)\nos.kill(pid, 15)\n"
    process = python(OPEN + HOLD + child + "print(os.waitpid(pid, 0)[1], producer.pending); producer.close()")
    assert end(process)[:2] == (0, "15 2\n")


@ONLY_LINUX
def test_process_1_exits_with_143(run, queue) -> None:
    # The tests' own PATH has only their virtual environment.
    unshare = shutil.which("unshare", path=os.defpath)
    container = [unshare, "--map-root-user", "--pid", "--fork", "--kill-child"]
    program = OPEN + HOLD + "import os; print(os.getpid()); os.kill(os.getpid(), 15); time.sleep(600)"
    assert end(run(*container, sys.executable, "-c", program)) == (143, "1\n", "")
    assert committed(queue, 2) == [b"a", b"b"]


@pytest.mark.parametrize("program", ["{handler}{hold}", "{hold}{handler}"])
def test_the_handler_of_a_program_is_kept(python, program) -> None:
    handler = "signal.signal(signal.SIGTERM, lambda *_: print('own'))\n"
    code = program.format(handler=handler, hold=HOLD) + "signal.raise_signal(15); producer.close()"
    assert end(python(OPEN + code)) == (0, "own\n", "")
