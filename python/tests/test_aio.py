"""Sending and receiving from asyncio."""

import asyncio
import os
from typing import Any, cast

import pytest
from conftest import NEVER, PATIENCE, send

import s3mq
import s3mq.aio
from s3mq.testing import Store


async def connect(store: Store) -> s3mq.aio.Queue:
    return await s3mq.aio.Queue.open(store.url("orders"), store.storage_options)


def test_a_task_receives_what_another_sends(store: Store) -> None:
    async def produce(queue: s3mq.aio.Queue) -> None:
        async with queue.producer(commit_interval=0, max_batch_bytes=50) as producer:
            sent = [await producer.send(str(number), key="ann") for number in range(1000)]
            assert len((await asyncio.wait(cast(Any, sent[:500])))[0]) == 500
            await asyncio.gather(*sent)
            assert producer.committed == 1000

    async def main() -> None:
        queue = await connect(store)
        async with queue.subscribe("billing", type="key_shared") as billing:
            producing, numbers = asyncio.create_task(produce(queue)), []
            async for message in billing:
                numbers.append(int(message.data))
                message.ack()
                if len(numbers) == 1000:
                    billing.stop()
            await producing
        assert numbers == list(range(1000)) and (await queue.statistics("billing")).backlog == 0
        assert await queue.seek("billing", "earliest") == (0, 0, 0) and await queue.subscriptions() == ["billing"]
        await queue.delete_subscription("billing")
        with pytest.raises(s3mq.NotFoundError):
            await queue.statistics("billing")

    asyncio.run(main())


def test_cancelled_polls_take_no_message(store: Store, queue: s3mq.Queue) -> None:
    for file in range(5):
        send(queue, *(str(10 * file + number) for number in range(10)))

    async def main() -> None:
        async with (await connect(store)).subscribe("billing") as billing:
            numbers: list[int] = []
            for turns in range(10**9):
                polling = asyncio.create_task(billing.poll())
                for _ in range(turns % 5):
                    await asyncio.sleep(0)
                polling.cancel()
                await asyncio.wait([polling])
                if not polling.cancelled() and (message := polling.result()):
                    assert (int(message.data), message.redeliveries) == (len(numbers), 0)
                    numbers.append(int(message.data))
                    message.ack()
                if len(numbers) == 50:
                    break

    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_a_waiting_task_lets_others_flush_and_close(store: Store) -> None:
    async def main() -> None:
        billing = await (await connect(store)).subscribe("billing")
        waiting = asyncio.gather(billing.poll(), billing.poll_batch())
        await billing.flush()
        assert (await billing.statistics()).consumers == 1 and await billing.poll(0.01) is None
        await billing.close()
        assert list(await waiting) == [None, None]

    asyncio.run(main())


def test_a_sender_that_never_waits_lets_other_tasks_run(store: Store) -> None:
    async def main() -> None:
        async with (await connect(store)).producer(commit_interval=NEVER) as producer:
            await producer.send("")
            other = asyncio.create_task(asyncio.sleep(0))
            while not other.done():
                await producer.send("")
            assert producer.committed == 0

    asyncio.run(main())


def test_waiting_tasks_share_a_file_descriptor(store: Store) -> None:
    async def main() -> None:
        async with (await connect(store)).producer(commit_interval=NEVER) as producer:
            before = len(os.listdir("/dev/fd"))
            waiting = asyncio.gather(*[await producer.send("") for _ in range(2000)])
            await asyncio.sleep(0)
            assert len(os.listdir("/dev/fd")) < before + 100
            await producer.flush()
            await waiting

    asyncio.run(main())
