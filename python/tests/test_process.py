"""Signals, forks, the GIL and the interpreter's exit, each in a process of its own."""

import signal

import pytest
from conftest import DENY, FIRST_COMMIT, STALL, Run, end, give_up_at_exit, line, receive, rule, send

import s3mq

OPEN = "import s3mq; queue = s3mq.Queue('orders')\n"
WAITS = {
    "send": "with queue.producer(max_batch_bytes=1) as producer:\n while True: producer.send('a'); producer.pending == 7 and print()",
    "result": "with queue.producer() as producer: print(); producer.send('a').result()",
    "iteration": "with queue.subscribe('a') as one: print(); next(one)",
    "standby": "one = queue.subscribe('a', type='failover'); print(); queue.subscribe('a')",
}


# The commit takes longer than any wait after an interruption.
@pytest.mark.parametrize("store", [rule("action = 'delay'\ndelay_ms = 4000", FIRST_COMMIT)], indirect=True, ids=["slow"])
def test_the_exit_waits_for_a_slow_store(python: Run, store: s3mq.testing.Store) -> None:
    programs = {
        "unclosed": ("producer = queue.producer(); producer.send('a')", 0),
        "dropped": ("queue.producer().send('a')", 0),
        "interrupted": ("with queue.producer() as one: one.send('a'); raise KeyboardInterrupt", -signal.SIGINT),
    }
    processes = {name: python(OPEN.replace("orders", name) + code) for name, (code, _) in programs.items()}
    for name, process in processes.items():
        code, _, complaints = end(process)
        assert code == programs[name][1], complaints
        assert "lost" not in complaints
        with store.queue(name).consumer() as consumer:
            assert receive(consumer).data == b"a"


@pytest.mark.parametrize("store", [STALL], indirect=True, ids=["stall"])
def test_ctrl_c_gives_up_the_wait_at_exit_and_counts_the_lost_messages(python: Run) -> None:
    process = python(OPEN + "producer = queue.producer(); producer.send('a'); producer.send('b')")
    give_up_at_exit(process)
    code, _, complaints = end(process)
    assert code == 1
    assert "2 messages are not committed, and lost" in complaints


@pytest.mark.parametrize("store", [DENY], indirect=True, ids=["403"])
def test_the_exit_fails_if_its_commit_is_refused(python: Run) -> None:
    code, _, complaints = end(python(OPEN + "producer = queue.producer(commit_interval=3600); producer.send('a')"))
    assert code == 1
    assert "1 message is not committed, and lost" in complaints


@pytest.mark.parametrize("store", [DENY], indirect=True, ids=["403"])
def test_the_exit_fails_only_for_a_loss_that_the_program_was_not_told_of(python: Run) -> None:
    dropped = python("""
        import s3mq
        s3mq.Queue("dropped").producer().send("a")
        s3mq._native.closed_all().wait()
    """)
    in_worker = python("""
        import multiprocessing, sys, s3mq
        work = lambda: s3mq.Queue("worker").producer().send("a")
        (worker := multiprocessing.get_context("fork").Process(target=work)).start()
        worker.join()
        sys.exit(worker.exitcode)
    """)
    told = python("""
        import contextlib, s3mq
        with contextlib.suppress(s3mq.Error), s3mq.Queue("told").producer() as producer:
            producer.send("a")
    """)
    assert [end(process)[0] for process in (dropped, in_worker, told)] == [1, 1, 0]


@pytest.mark.parametrize("store", [STALL], indirect=True, ids=["stall"])
def test_ctrl_c_ends_waits_that_would_never_end(python: Run) -> None:
    # The signal comes from a thread, which runs only while the main thread has released the GIL.
    prelude = """
import os, sys, threading
sys.setswitchinterval(1000)
is_waiting = threading.Event()
print = is_waiting.set
threading.Thread(target=lambda: (is_waiting.wait(), os.kill(os.getpid(), signal.SIGINT)), daemon=True).start()
"""
    processes = {name: python(OPEN.replace("orders", name) + prelude + code) for name, code in WAITS.items()}
    for name, process in processes.items():
        has_messages = name in ("send", "result")
        if has_messages:
            give_up_at_exit(process)
        code, _, complaints = end(process)
        assert code == -signal.SIGINT and "panic" not in complaints, name
        assert ("and lost" if has_messages else "KeyboardInterrupt") in complaints, complaints


@pytest.mark.parametrize("store", [STALL], indirect=True, ids=["stall"])
def test_timeouts_and_cancellations_end_such_waits_too(python: Run) -> None:
    process = python("""
        import asyncio, s3mq.aio
        producer = s3mq.Queue("orders").producer()
        for call in (producer.send("a").result, producer.flush, producer.close):
            try:
                call(timeout=0.01)
            except TimeoutError:
                print("timeout")

        async def produce(is_full):
            async with (await s3mq.aio.Queue.open("others")).producer(max_batch_bytes=1) as producer:
                while True:
                    await producer.send("a")
                    if producer.pending == 7:
                        is_full.set()

        async def main():
            producing = asyncio.create_task(produce(is_full := asyncio.Event()))
            await is_full.wait()
            producing.cancel()
            await asyncio.wait([producing])
            print(producing.cancelled())

        asyncio.run(main())
    """)
    give_up_at_exit(process)
    code, printed, complaints = end(process)
    assert (code, printed) == (1, 3 * "timeout\n" + "True\n") and "8 messages are not committed" in complaints


def test_a_signal_handler_may_close_what_the_main_thread_waits_for(python: Run, queue: s3mq.Queue) -> None:
    queue.producer().close()  # Without a table, the subscription would warn.
    process = python("""
        import s3mq
        with s3mq.Queue("orders").subscribe("billing") as billing:
            signal.signal(signal.SIGALRM, lambda *_: billing.close())
            try:
                signal.setitimer(signal.ITIMER_REAL, 0.3)
                print(list(billing))
            except s3mq.ClosedError:  # The signal came before the wait.
                print([])
    """)
    assert end(process) == (0, "[]\n", "")


def test_an_exception_of_a_signal_handler_skips_no_message(python: Run) -> None:
    process = python("""
        import os, threading, s3mq
        queue = s3mq.Queue("orders")

        def interrupt_and_send():
            os.kill(os.getpid(), signal.SIGINT)
            producer.send("a")

        with queue.producer(commit_interval=0) as producer, queue.consumer(poll_interval=0.002) as consumer:
            for poll in 3 * [consumer.poll, consumer.poll_batch]:
                try:
                    threading.Timer(0.01, interrupt_and_send).start()
                    poll()
                except KeyboardInterrupt:
                    print(poll(120) is not None)
    """)
    assert end(process) == (0, 6 * "True\n", "")


def test_forked_workers_of_multiprocessing_commit_what_they_leave_open(python: Run, queue: s3mq.Queue) -> None:
    process = python("""
        import multiprocessing, threading, s3mq

        def work(is_in_thread):
            global producer
            producer = s3mq.Queue("orders").producer(commit_interval=3600)
            threading.Timer(0.2, producer.send, ["b"]).start() if is_in_thread else producer.send("a")

        for is_in_thread in (False, True):
            (worker := multiprocessing.get_context("fork").Process(target=work, args=[is_in_thread])).start()
            worker.join()
    """)
    code, _, complaints = end(process)
    assert code == 0 and complaints.count("UnclosedWarning") == 2, complaints
    with queue.consumer() as consumer:
        assert [receive(consumer).data for _ in range(2)] == [b"a", b"b"]


def test_the_lease_is_renewed_while_a_handler_holds_the_gil(python: Run, queue: s3mq.Queue) -> None:
    send(queue, "a")
    process = python("""
        import ctypes, s3mq
        with s3mq.Queue("orders").subscribe("billing", lease=9) as billing:
            next(billing).ack()
            # PyDLL keeps the GIL during a call.
            ctypes.PyDLL(None).system(b"echo busy; read line")
    """)
    assert line(process) == "busy"
    # Only a consumer that is seen to renew its lease has a second one refused.
    for _ in range(2):
        with pytest.raises(s3mq.InUseError):
            queue.subscribe("billing")
    assert end(process) == (0, "", "")


def test_a_forked_child_gets_errors_and_leaves_its_parent_alone(python: Run, queue: s3mq.Queue) -> None:
    send(queue, "a")
    process = python("""
        import os, sys, warnings, s3mq, s3mq.testing
        warnings.simplefilter("ignore", DeprecationWarning)
        if not os.fork():
            print(next(s3mq.Queue("orders").consumer()).data)
            sys.exit()
        os.wait()
        queue = s3mq.Queue("orders")
        with queue.producer(commit_interval=3600) as producer, queue.subscribe("billing") as billing:
            sent, message = producer.send("b"), next(billing)
            if not os.fork():
                for call in (
                    lambda: producer.send("c"), producer.flush, sent.result, billing.poll, message.ack, queue.consumer,
                    lambda: s3mq.Queue("orders"), s3mq.testing.Store,
                ):
                    try:
                        sys.exit(f"{call} returned {call()}")
                    except s3mq.ForkError:
                        pass
                print(message.data)
                sys.exit()
            print(os.wait()[1])
            message.ack()
    """)
    assert end(process) == (0, "b'a'\nb'a'\n0\n", "")
    assert queue.statistics("billing").backlog == 1


def test_the_exit_closes_what_is_open_beside_threads_that_wait(python: Run, queue: s3mq.Queue) -> None:
    send(queue, "a")
    process = python("""
        import threading, s3mq
        queue = s3mq.Queue("orders")
        billing = queue.subscribe("billing", ack_interval=60, lease=180)
        next(billing).ack()
        threading.Thread(target=list, args=[queue.consumer()], daemon=True).start()
        producer = queue.producer(commit_interval=3600)
        producer.send("b")
    """)
    code, _, complaints = end(process)
    assert code == 0 and "a producer was dropped with uncommitted messages" in complaints and "panic" not in complaints
    with queue.subscribe("billing") as billing:
        assert receive(billing).data == b"b"


def test_a_message_that_keeps_failing_is_named(python: Run, queue: s3mq.Queue) -> None:
    send(queue, "bad", "good")
    process = python("""
        import s3mq
        with s3mq.Queue("orders").subscribe("billing", nack_delay=0.001) as billing:
            while (message := next(billing)).redeliveries < 5:
                assert message.data == b"bad"
                message.nack()
    """)
    code, _, complaints = end(process)
    assert code == 0, complaints
    assert complaints.count("the message 1/0/0 has failed 3 times") == 1 and "max_redeliveries" in complaints
