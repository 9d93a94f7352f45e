"""Processes that gevent or eventlet has patched."""

import signal
import sys
import textwrap

import pytest
from conftest import DENY, STALL, Run, end, give_up_at_exit, line, receive, send

import s3mq

PATCH = "import gevent.monkey; gevent.monkey.patch_all()\n"
PATCHES = {
    "first": PATCH,
    "after the import": "import s3mq\n" + PATCH,
    "without threads": PATCH.replace("()", "(thread=False)"),
}


def patched(code: str, patch: str = PATCH) -> str:
    return patch + "import gevent, s3mq\nqueue = s3mq.Queue('orders')\n" + textwrap.dedent(code)


@pytest.mark.parametrize("patch", PATCHES)
def test_greenlets_run_while_others_wait(python: Run, patch: str) -> None:
    code = """
        import os
        called, received = [], []
        with queue.producer(commit_interval=3600) as producer, queue.subscribe("billing", lease=120) as billing:
            def consume():
                for message in billing:
                    received.append(message.ack())
                    if len(received) == 501:
                        billing.stop()

            files = len(os.listdir("/dev/fd"))
            greenlets = [gevent.spawn(lambda: producer.send("a").result()) for _ in range(500)]
            greenlets.append(gevent.spawn(consume))
            while producer.pending < 500:
                gevent.sleep(0.001)
            assert len(os.listdir("/dev/fd")) < files + 100
            producer.send("b").add_done_callback(called.append)
            producer.flush()
            print(len(called))
            gevent.joinall(greenlets, raise_error=True)
        print(queue.statistics("billing").backlog, gevent.wait())
    """
    assert end(python(patched(code, PATCHES[patch]))) == (0, "1\n0 True\n", "")


@pytest.mark.parametrize("store", [STALL], indirect=True, ids=["stall"])
def test_timeouts_kills_and_ctrl_c_end_waits(python: Run) -> None:
    code = """
        with queue.producer(commit_interval=0) as producer:
            sent = producer.send("a")
            try:
                sent.result(0.01)
            except TimeoutError:
                print("timeout")
            print(gevent.with_timeout(0.01, producer.flush, timeout_value="gevent's timeout"))
            waiting = gevent.spawn(sent.result)
            gevent.sleep(0)
            waiting.kill()
            gevent.spawn(print, type(waiting.value).__name__)
            sent.result()
    """
    process = python(patched(code))
    assert [line(process) for _ in range(3)] == ["timeout", "gevent's timeout", "GreenletExit"]
    process.send_signal(signal.SIGINT)
    give_up_at_exit(process)
    status, _, complaints = end(process)
    assert status == -signal.SIGINT and "1 message is not committed, and lost" in complaints, complaints


def test_a_signal_handler_may_close_what_greenlets_wait_for(python: Run) -> None:
    code = """
        with queue.producer(commit_interval=3600) as producer, queue.subscribe("billing") as billing:
            def close(*_):
                billing.close()
                producer.close()
                print(producer.committed)

            signal.signal(signal.SIGALRM, close)
            producer.send("a").add_done_callback(id)
            waiting = gevent.spawn(list, billing)
            gevent.sleep(0)
            signal.setitimer(signal.ITIMER_REAL, 0.1)
            print(waiting.get())
    """
    status, printed, complaints = end(python(patched(code)))
    assert (status, sorted(printed.split()), complaints) == (0, ["1", "[]"], "")


def test_the_exit_closes_what_is_open_beside_greenlets_that_wait(python: Run, queue: s3mq.Queue) -> None:
    send(queue, "a")
    code = """
        billing = queue.subscribe("billing", ack_interval=60, lease=180)
        next(billing).ack()
        gevent.spawn(list, billing)
        producer = queue.producer(commit_interval=3600)
        producer.send("b").add_done_callback(lambda _: print("committed"))
    """
    status, printed, complaints = end(python(patched(code)))
    assert (status, printed) == (0, "committed\n") and "lost" not in complaints, complaints
    with queue.subscribe("billing") as billing:
        assert receive(billing).data == b"b"


@pytest.mark.parametrize("store", [DENY], indirect=True, ids=["403"])
def test_records_are_logged_while_no_call_waits(python: Run) -> None:
    code = """
        import logging, threading
        logged = threading.Event()
        logging.getLogger("s3mq").addFilter(lambda record: "status 403" in record.getMessage() and logged.set())
        queue.producer().send("a")
        print(logged.wait(120))
    """
    assert end(python(patched(code)))[:2] == (1, "True\n")


@pytest.mark.parametrize("store", [DENY], indirect=True, ids=["403"])
def test_records_are_logged_if_only_the_pool_has_used_s3mq(python: Run) -> None:
    code = """
        import gevent, logging, s3mq
        logged = []
        logging.getLogger("s3mq").addFilter(lambda record: "status 403" in record.getMessage() and logged.append(1))
        gevent.get_hub().threadpool.apply(lambda: s3mq.Queue("orders").producer().send("a"))
        while not logged:
            gevent.sleep(0.01)
    """
    status, _, complaints = end(python(PATCH + textwrap.dedent(code)))
    assert status == 1 and "1 message is not committed, and lost" in complaints


@pytest.mark.parametrize("patch", PATCHES)
@pytest.mark.parametrize("opened", ["open()", "pool.apply(open)"])
def test_the_pool_and_greenlets_add_callbacks_and_wait_for_them(python: Run, patch: str, opened: str) -> None:
    code = f"""
        import gevent, s3mq, sys, time
        pool, called = gevent.get_hub().threadpool, []

        def open():
            return s3mq.Queue("orders").producer(commit_interval=3600)

        def send(text, seconds=0):
            producer.send(text).add_done_callback(lambda _: (time.sleep(seconds), called.append(text)))

        def flush(name):
            for number in range(100):
                send(text := name + str(number))
                if number % 10 == 0:
                    producer.flush()
                    assert text in called

        with {opened} as producer:
            pool.apply(send, ["pool", 0.1])
            send("greenlet")
            producer.flush()
            print(*called)
            sys.setswitchinterval(1e-5)
            for task in [*(pool.spawn(flush, name) for name in "abc"), gevent.spawn(flush, "d")]:
                task.get()
        print(len(called))
    """
    assert end(python(PATCHES[patch] + textwrap.dedent(code))) == (0, "pool greenlet\n402\n", "")


@pytest.mark.skipif(sys.platform != "linux", reason="uses the C library's exit handlers")
@pytest.mark.parametrize("patch", PATCHES)
def test_a_slow_exit_is_clean_if_only_the_pool_has_used_s3mq(python: Run, patch: str) -> None:
    code = """
        import ctypes, gevent, s3mq

        # The process outlives the interpreter by half a second, as it may on a busy machine.
        libc = ctypes.CDLL(None)
        libc.__cxa_atexit(libc.usleep, ctypes.c_void_p(500_000), None)

        def send():
            with s3mq.Queue("orders").producer() as producer:
                producer.send("a").add_done_callback(lambda _: print("committed"))

        gevent.get_hub().threadpool.apply(send)
    """
    assert end(python(PATCHES[patch] + textwrap.dedent(code))) == (0, "committed\n", "")


def test_threads_of_the_pool_leave_no_files_open(python: Run) -> None:
    code = """
        import gc, gevent.threadpool, os
        with queue.producer(commit_interval=0) as producer:
            (sent := producer.send("a")).result()
            files = len(os.listdir("/dev/fd"))
            for _ in range(30):
                pool = gevent.threadpool.ThreadPool(1)
                pool.apply(sent.result)
                pool.kill()
            gc.collect()
            print(len(os.listdir("/dev/fd")) - files < 30)
    """
    assert end(python(patched(code))) == (0, "True\n", "")


def test_eventlet_is_refused_by_name(python: Run) -> None:
    status, _, complaints = end(python("import eventlet; eventlet.monkey_patch(); import s3mq; s3mq.Queue('orders')"))
    assert status == 1 and "s3mq.UnsupportedError: eventlet has patched" in complaints, complaints


def test_ended_threads_leave_no_descriptors_open(python: Run) -> None:
    code = """
        import gc, gevent, os, s3mq
        from gevent.threadpool import ThreadPool

        producer = s3mq.Queue("orders").producer(commit_interval=0.01)
        before = len(os.listdir("/dev/fd"))
        for _ in range(30):
            pool = ThreadPool(1)
            pool.apply(lambda: producer.send("a").result())
            pool.kill()
        while len(os.listdir("/dev/fd")) > before + 15:
            gevent.sleep(0.05)
            gc.collect()
        producer.close()
    """
    assert end(python(PATCH + textwrap.dedent(code)))[0] == 0
