"""`flush` and `close` return after their callbacks have run."""

import asyncio
import threading
import time
from collections.abc import Callable
from functools import partial

import pytest
from conftest import DENY, NEVER, PATIENCE, Run, end

import s3mq
import s3mq.aio
from s3mq.testing import Store

ENDS = pytest.mark.parametrize("method", ["flush", "close"])


def slow(called: list[s3mq.Confirmation]) -> Callable[[s3mq.Confirmation], None]:
    def callback(confirmation: s3mq.Confirmation) -> None:
        time.sleep(0.001)
        called.append(confirmation)

    return callback


@ENDS
@pytest.mark.parametrize("blocks_a_loop", [False, True])
def test_callbacks_have_run(queue: s3mq.Queue, method: str, blocks_a_loop: bool) -> None:
    async def in_loop() -> None:
        check()

    def check() -> None:
        called: list[s3mq.Confirmation] = []
        with queue.producer(commit_interval=NEVER) as producer:
            sent = [producer.send("a") for _ in range(50)]
            for confirmation in sent:
                confirmation.add_done_callback(slow(called))
            getattr(producer, method)()
            assert called == sent

    asyncio.run(in_loop()) if blocks_a_loop else check()


@ENDS
def test_callbacks_have_run_in_asyncio_also_after_one_that_raises(store: Store, method: str) -> None:
    async def main() -> None:
        called: list[s3mq.Confirmation] = []
        errors: list[object] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(type(context["exception"])))
        queue = await s3mq.aio.Queue.open(store.url("orders"), store.storage_options)
        async with queue.producer(commit_interval=NEVER) as producer:
            sent = [await producer.send("a") for _ in range(1000)]
            sent[0].add_done_callback(lambda _: 1 / 0)
            for confirmation in sent:
                confirmation.add_done_callback(called.append)
            await getattr(producer, method)()
            assert called == sent and errors == [ZeroDivisionError]

    asyncio.run(main())


@ENDS
@pytest.mark.parametrize("store", [DENY], indirect=True, ids=["403"])
def test_callbacks_have_run_when_a_failure_is_raised(queue: s3mq.Queue, method: str) -> None:
    called: list[s3mq.Confirmation] = []
    with pytest.raises(s3mq.Error, match="status 403"), queue.producer(commit_interval=NEVER) as producer:
        for _ in range(50):
            producer.send("a").add_done_callback(slow(called))
        with pytest.raises(s3mq.Error, match="status 403"):
            getattr(producer, method)()
        count = len(called)
    assert count == 50


def test_flush_does_not_wait_for_the_callbacks_of_later_messages(queue: s3mq.Queue) -> None:
    called: list[s3mq.Confirmation] = []
    with queue.producer(commit_interval=NEVER) as producer:
        producer.send("a").add_done_callback(lambda _: producer.send("b").add_done_callback(called.append))
        producer.flush(PATIENCE)
        assert not called
    assert len(called) == 1


@ENDS
@pytest.mark.parametrize("producers", [1, 2])
def test_callbacks_may_wait_for_their_own_producer_or_for_each_other(
    queue: s3mq.Queue, method: str, producers: int
) -> None:
    ring = [queue.producer(commit_interval=0) for _ in range(producers)]
    meeting, returned = threading.Barrier(producers), []

    def callback(other: s3mq.Producer, _: s3mq.Confirmation) -> None:
        meeting.wait(PATIENCE)
        returned.append(getattr(other, method)(PATIENCE))

    for index, producer in enumerate(ring):
        producer.send("a").add_done_callback(partial(callback, ring[index - 1]))
    for producer in ring:
        producer.close()
    assert len(returned) == producers


def test_callbacks_in_a_loop_may_flush_and_stay_in_order(queue: s3mq.Queue) -> None:
    async def main() -> None:
        called: list[s3mq.Confirmation] = []
        with queue.producer(commit_interval=NEVER) as producer:
            sent = [producer.send("a") for _ in range(5)]
            for confirmation in sent:
                confirmation.add_done_callback(lambda done: (producer.flush(PATIENCE), called.append(done)))
        assert called == sent

    asyncio.run(main())


def test_a_signal_handler_may_flush_while_callbacks_are_added(python: Run) -> None:
    process = python("""
        import s3mq
        flushes = []
        with s3mq.Queue("orders").producer(commit_interval=0) as producer:
            signal.signal(signal.SIGALRM, lambda *_: flushes.append(producer.flush(120)))
            sent = producer.send("a")
            for count in range(50):
                signal.setitimer(signal.ITIMER_REAL, 0.001)
                while len(flushes) == count:
                    sent.add_done_callback(id)
                    sent.remove_done_callback(id)
    """)
    assert end(process) == (0, "", "")


@ENDS
def test_a_timeout_ends_the_wait_for_a_callback(queue: s3mq.Queue, method: str) -> None:
    released = threading.Event()
    with queue.producer(commit_interval=0) as producer:
        (sent := producer.send("a")).add_done_callback(lambda _: released.wait())
        sent.result(PATIENCE)
        with pytest.raises(TimeoutError):
            getattr(producer, method)(timeout=0.2)
        released.set()
