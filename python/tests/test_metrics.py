"""What producers and consumers say about themselves."""

import asyncio
import math
import sys
import time
from typing import Any

import pytest
from conftest import NEVER, PATIENCE, receive, send

import s3mq
from s3mq.testing import Store


def test_a_service_has_its_figures_and_one_page(store: Store, queue: s3mq.Queue) -> None:
    send(queue, "good", "bad", "later")
    invoices = store.queue("invoices")
    with queue.subscribe("billing", nack_delay=NEVER) as billing, invoices.producer(commit_interval=NEVER) as producer:
        producer.send("invoice")
        receive(billing).ack()
        receive(billing).bury("bad")
        receive(billing).nack()
        billing.flush()
        page = s3mq.prometheus_text(queue, invoices).splitlines()
        sent, got = producer.metrics(), billing.metrics()
    assert (sent.sent, sent.pending, sent.failed) == (1, 1, 0)
    assert (got.delivered, got.acknowledged, got.refused, got.buried, got.unacknowledged) == (3, 2, 1, 1, 1)
    assert got.oldest_unacknowledged_seconds is not None and got.waited_seconds["permits"] > 0
    assert got.store.requests["data_get"] > 0
    assert 's3mq_producer_pending{table="s3://my-bucket/invoices"} 1' in page
    assert 's3mq_subscription_dead_lettered_total{table="s3://my-bucket/orders",subscription="billing"} 1' in page
    assert (producer.metrics().pending, billing.metrics().delivered) == (0, 3)
    wrong: Any = [queue]
    with pytest.raises(TypeError, match="not list"):
        s3mq.prometheus_text(wrong)


def test_a_task_that_waits_for_its_table_says_so(store: Store, caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        queue = await s3mq.aio.Queue.open("s3://my-bucket/misspelled", store.storage_options)
        async with queue.consumer() as consumer:
            waiting, deadline = asyncio.create_task(consumer.poll()), time.monotonic() + PATIENCE
            while (figures := consumer.metrics()).waiting_for != "data" or "no table at" not in caplog.text:
                assert time.monotonic() < deadline
                await asyncio.sleep(0.01)
            assert (figures.has_table, figures.permits, figures.delivered) == (False, 1, 0)
            assert 's3mq_consumer_has_table{table="s3://my-bucket/misspelled"} 0' in s3mq.prometheus_text(queue)
            waiting.cancel()

    asyncio.run(main())


@pytest.mark.parametrize("unlimited", [sys.maxsize, 2**64 - 3, 2**64 - 1])
def test_a_wait_for_any_number_of_messages_has_infinite_permits(store: Store, unlimited: int) -> None:
    async def main() -> None:
        queue = await s3mq.aio.Queue.open("s3://my-bucket/orders", store.storage_options)
        async with queue.consumer() as consumer:
            waiting = asyncio.create_task(consumer.poll_batch(max_messages=unlimited))
            deadline = time.monotonic() + PATIENCE
            while not (permits := consumer.metrics().permits):
                assert time.monotonic() < deadline
                await asyncio.sleep(0.01)
            assert permits == math.inf
            assert 's3mq_consumer_permits{table="s3://my-bucket/orders"} +Inf\n' in s3mq.prometheus_text(queue)
            waiting.cancel()

    asyncio.run(main())
