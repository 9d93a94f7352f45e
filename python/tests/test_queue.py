"""Sending and receiving from threads."""

import asyncio
import inspect
import logging
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest
from conftest import DENY, NEVER, PATIENCE, receive, rule, send

import s3mq
import s3mq.aio
from s3mq import _native
from s3mq._types import SubscriptionType
from s3mq._waiting import wait
from s3mq.testing import Store

TYPES = ["exclusive", "failover", "shared", "key_shared"]


def test_text_and_bytes_arrive_with_their_keys(queue: s3mq.Queue) -> None:
    with queue.producer(commit_interval=NEVER, compression="zstd") as producer:
        first = producer.send("größer", key="ä")
        producer.send(b"\xff\0", b"bob")
        producer.send(bytearray())
        producer.send(memoryview(b"a-b")[::2], "")
        assert (first.done(), producer.pending) == (False, 4)
        with pytest.raises(TimeoutError):
            first.result(0)
        producer.flush()
        assert (first.done(), first.exception(), producer.committed) == (True, None, 4)
    assert queue.requests()["commit_put"] == 3  # the table, the messages, the end
    with queue.consumer() as consumer:
        messages = [receive(consumer) for _ in range(4)]
        assert consumer.poll(0) is None
    contents = [("ä", "größer".encode()), ("bob", b"\xff\0"), (None, b""), ("", b"ab")]
    assert [(message.key, message.data) for message in messages] == contents
    assert messages[3].position == s3mq.Position(version=1, file=0, message=3)
    assert messages[0].commit_time and messages[0].commit_time.tzinfo == UTC
    messages[0].ack()  # There is no subscription that it could be too late for.


@pytest.mark.parametrize("group_commit", [False, True])
def test_the_interval_commits_and_callbacks_come_in_order(queue: s3mq.Queue, group_commit: bool) -> None:
    called: list[s3mq.Confirmation] = []
    with queue.producer(commit_interval=timedelta(milliseconds=20), group_commit=group_commit) as producer:
        producer.send("a").result(PATIENCE)
        sent = [producer.send("b") for _ in range(100)]
        for confirmation in sent:
            confirmation.add_done_callback(lambda done: called.extend([done] * done.done()))
    assert called == sent


@pytest.mark.parametrize("store", [DENY], indirect=True)
def test_a_refused_commit_is_raised_by_all_that_waits_for_it(queue: s3mq.Queue) -> None:
    producer = queue.producer(commit_interval=0)
    confirmation = producer.send("a")
    assert "status 403" in str(confirmation.exception()) and confirmation.done()
    calls: list[Callable[[], object]] = [
        confirmation.result,
        lambda: producer.send("b"),
        producer.flush,
        producer.close,
    ]
    for call in calls:
        with pytest.raises(s3mq.Error, match="status 403"):
            call()


@pytest.mark.parametrize("kind", TYPES)
def test_an_exception_in_the_block_acknowledges_nothing_more(queue: s3mq.Queue, kind: SubscriptionType) -> None:
    send(queue, *map(str, range(100)))
    with pytest.raises(ZeroDivisionError), queue.subscribe("billing", type=kind) as billing:
        for message in billing:
            _ = 1 / (int(message.data) - 10)
            message.ack()
    with pytest.raises(s3mq.ClosedError):
        message.ack()
    statistics = queue.statistics("billing")
    assert (statistics.type, statistics.backlog) == (kind, 90)
    with queue.subscribe("billing") as billing:
        assert receive(billing).data == b"10"


def test_a_subscription_is_flushed_moved_and_deleted(queue: s3mq.Queue) -> None:
    send(queue, "a", "b")
    with queue.subscribe("billing", lease="15s") as billing:
        receive(billing).ack()
        billing.flush()
        assert billing.statistics().acknowledged_until == (1, 0, 1)
        with pytest.raises(s3mq.InUseError):
            queue.subscribe("billing")
    assert queue.seek("billing", 1) == (1, 0, 0) and queue.statistics("billing").backlog == 2
    assert queue.subscriptions() == ["billing"]
    queue.delete_subscription("billing")
    with pytest.raises(s3mq.NotFoundError):
        queue.statistics("billing")


def test_what_is_refused_or_dropped_too_often_is_a_dead_letter(queue: s3mq.Queue) -> None:
    send(queue, "bad")
    with queue.subscribe("billing", nack_delay=0, max_redeliveries=1) as billing:
        receive(billing).nack()
        assert receive(billing).redeliveries == 1
        with queue.dead_letters().consumer() as dead_letters:
            while not (dead := dead_letters.poll(0.05)):
                assert billing.poll(0.05) is None
    assert (dead.key, dead.data, queue.statistics("billing").backlog) == ("key", b"bad", 0)


def test_a_start_is_a_word_a_version_a_time_or_an_age(queue: s3mq.Queue, caplog: pytest.LogCaptureFixture) -> None:
    send(queue, "old")
    future = datetime(2999, 1, 1, tzinfo=timezone(timedelta(hours=2)))
    starts: list[Any] = [
        "latest",
        3,
        future,
        "2999-01-01",
        timedelta(days=1),
        "1d",
        datetime.min.replace(tzinfo=UTC),
    ]
    consumers = [queue.consumer(start=start) for start in starts]
    send(queue, "new")
    assert [receive(consumer).data for consumer in consumers] == [b"new"] * 4 + [b"old"] * 3
    warning = ("s3mq", logging.WARNING, "2998-12-31T22:00:00Z is in the future; it counts as now")
    deadline = time.monotonic() + PATIENCE
    while warning not in caplog.record_tuples:
        assert time.monotonic() < deadline, caplog.record_tuples
        time.sleep(0.01)


@pytest.mark.parametrize("store", [rule("action = 'status'\nstatus = 404", "*/batches/*", "GET")], indirect=True)
def test_a_loss_is_raised_and_the_iteration_goes_on(store: Store, queue: s3mq.Queue) -> None:
    with queue.producer(group_commit=True) as producer:
        producer.send("lost")
    send(queue, "kept")
    with queue.subscribe("billing") as billing:
        with pytest.raises(s3mq.LostError):
            next(billing)
        assert next(billing).data == b"kept"

    async def in_batches() -> None:
        async with (await s3mq.aio.Queue.open(store.url("orders"), store.storage_options)).consumer() as consumer:
            with pytest.raises(s3mq.LostError):
                await anext(batches := consumer.batches())
            assert (await anext(batches)).data == [b"kept"]

    asyncio.run(in_batches())


def test_threads_share_a_producer_and_a_subscription(queue: s3mq.Queue) -> None:
    with queue.producer(max_batch_bytes=100) as producer, ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda key: [producer.send(str(number), key) for number in range(300)], "abcd"))
    handled: list[tuple[s3mq.Position, str | None, int]] = []

    def handle(billing: s3mq.Subscription) -> None:
        for message in billing:
            message.ack()
            handled.append((message.position, message.key, int(message.data)))
            if len(handled) == 1200:
                billing.stop()

    with queue.subscribe("billing") as billing, ThreadPoolExecutor(4) as pool:
        list(pool.map(handle, [billing] * 4))
    assert all([n for _, of, n in sorted(handled) if of == key] == list(range(300)) for key in "abcd")
    assert queue.statistics("billing").backlog == 0


def test_a_waiting_consumer_lets_others_flush_and_stop_it(queue: s3mq.Queue) -> None:
    with queue.subscribe("billing") as billing:
        waiting = threading.Thread(target=lambda: list(billing))
        waiting.start()
        billing.flush()
        assert billing.statistics().consumers == 1 and not billing.stopped
        billing.stop()
        waiting.join()
        assert billing.poll() is None
    with pytest.raises(s3mq.ClosedError):
        next(billing)


def test_a_dropped_producer_warns_and_commits(queue: s3mq.Queue) -> None:
    queue.producer().flush()
    with pytest.warns(s3mq.UnclosedWarning, match=r"uncommitted messages \(1\)"):
        confirmation = queue.producer(commit_interval=NEVER).send("a")
    confirmation.result(PATIENCE)
    _native.closed_all().wait(PATIENCE)  # While the store is there.


WRONG: list[tuple[str, dict[str, Any], type[Exception]]] = [
    ("producer", {"commit_interval": -1}, s3mq.InvalidError),
    ("producer", {"commit_interval": float("nan")}, s3mq.InvalidError),
    ("producer", {"commit_interval": "500"}, s3mq.InvalidError),
    ("producer", {"commit_intervall": 1}, TypeError),
    ("producer", {"retention": "1s"}, s3mq.InvalidError),
    ("producer", {"retention": 14}, s3mq.InvalidError),
    ("producer", {"group_commit": "no"}, TypeError),
    ("producer", {"compression": "gzip"}, s3mq.InvalidError),
    ("producer", {"id": 1 << 31}, s3mq.InvalidError),
    ("consumer", {"start": datetime.fromisoformat("2026-01-01")}, s3mq.InvalidError),
    ("consumer", {"start": 1.5}, TypeError),
    ("consumer", {"start": True}, TypeError),
    ("consumer", {"start": "yesterday"}, s3mq.InvalidError),
    ("consumer", {"lease": 1}, TypeError),
    ("subscribe", {"type": "keyed", "name": "a"}, s3mq.InvalidError),
    ("subscribe", {"max_redeliveries": -1, "name": "a"}, s3mq.InvalidError),
    ("subscribe", {"name": "a/b"}, s3mq.InvalidError),
]


def test_a_wrong_argument_is_refused_by_name(queue: s3mq.Queue) -> None:
    for method, arguments, kind in WRONG:
        with pytest.raises(kind, match=next(iter(arguments))):
            getattr(queue, method)(**arguments)
    wrong: list[tuple[Any, Any, type[Exception]]] = [
        (5, None, TypeError),
        (None, None, TypeError),
        ("a", 5, TypeError),
        ("a", b"\xff", s3mq.InvalidError),
        ("\ud800", None, UnicodeEncodeError),
    ]
    with queue.producer() as producer:
        for data, key, kind in wrong:
            with pytest.raises(kind):
                producer.send(data, key)
    with pytest.raises(s3mq.ClosedError):
        producer.send("late")
    assert producer.committed == 0


def test_failures_of_the_store_have_kinds(store: Store) -> None:
    options: dict[str, object] = {**store.storage_options, "allow_http": True, "session_token": None}
    for change, kind, words in [
        ({"secret_access_key": "wrong"}, s3mq.CredentialsError, "secret key"),
        ({"endpiont": "x"}, s3mq.InvalidError, "endpoint_url"),
    ]:
        with pytest.raises(kind, match=words):
            s3mq.Queue(store.url("orders"), options | change)
    queue = s3mq.Queue(store.url("orders"), options)
    with queue.producer(keys=False) as producer, pytest.raises(s3mq.UnsupportedError):
        producer.send("a", key="ann")
    with pytest.raises(s3mq.InvalidError, match="s3-standard"):
        Store(model="tape")


def test_every_option_is_taken_and_described(store: Store) -> None:
    values: dict[str, object] = {"compression": "lz4", "encoding": "prefix", "type": "shared", "start": "earliest"}
    values |= {"schema": '{"type": "struct", "fields": [{"name": "id", "type": "long"}]}', "key": "id", "keys": False}
    values["retention"] = "30s"
    openers: dict[type, Callable[..., Any]] = {
        s3mq.QueueOptions: lambda **options: store.queue(**options).consumer(),
        s3mq.ProducerOptions: store.queue().producer,
        s3mq.ConsumerOptions: store.queue().consumer,
        s3mq.SubscriptionOptions: lambda **options: store.queue().subscribe("billing", **options),
    }
    for options, opener in openers.items():
        kinds = options.__annotations__
        opener(**{name: values.get(name, "bool" in str(kind) or 30) for name, kind in kinds.items()}).close()
        assert all(
            f" {name}: " in f"{options.__doc__}{s3mq.ConsumerOptions.__doc__}".replace("\n", " ") for name in kinds
        )


def test_asyncio_has_every_method_and_all_have_docstrings() -> None:
    for name in s3mq.__all__:
        kind = getattr(s3mq, name)
        assert kind.__doc__, name
        if inspect.isclass(kind) and not issubclass(kind, (BaseException, dict, tuple, s3mq.Statistics)):
            for method in (method for method in dir(kind) if not method.startswith("_")):
                assert inspect.getdoc(getattr(kind, method)), (name, method)
                assert inspect.getdoc(getattr(getattr(s3mq.aio, name, kind), method)), (name, method)


@pytest.mark.parametrize("subscribes", [False, True])
def test_what_an_interrupted_wait_received_comes_next_by_any_call(queue: s3mq.Queue, subscribes: bool) -> None:
    with queue.producer(commit_interval=NEVER) as producer:
        for data in "abcde":
            producer.send(data)
    with queue.subscribe("billing") if subscribes else queue.consumer() as consumer:
        # As if a signal handler had raised just after each of these waits.
        assert wait(consumer._inner.receive(PATIENCE))
        first = consumer.poll_batch(PATIENCE)
        assert wait(consumer._inner.receive_batch(PATIENCE, 4))
        second = receive(consumer)
        third, last = consumer.poll_batch(PATIENCE, max_messages=2), consumer.poll_batch(PATIENCE)
        assert first and third and last
        assert (first.data, second.data, third.data, last.data) == ([b"a"], b"b", [b"c", b"d"], [b"e"])
        first.ack()
        second.ack()
        third.ack()
    if subscribes:
        assert queue.statistics("billing").backlog == 1


def test_a_subscription_that_cannot_deliver_says_why(queue: s3mq.Queue, caplog: pytest.LogCaptureFixture) -> None:
    send(queue, "kept")
    send(queue, "held back")
    with queue.subscribe("billing", max_inflight_bytes=1) as billing:
        kept, deadline = receive(billing), time.monotonic() + PATIENCE
        while "billing: new messages are held back, since unacknowledged ones fill the window" not in caplog.text:
            assert billing.poll(0.2) is None and time.monotonic() < deadline
        kept.nack()
        for expected in (b"kept", b"held back"):
            message = receive(billing)
            assert message.data == expected
            message.ack()
