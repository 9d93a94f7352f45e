"""The queue for asyncio. The classes mirror those of `s3mq`, except that methods which wait must be awaited.

    queue = await s3mq.aio.Queue.open("s3://my-bucket/orders")
    async with queue.subscribe("billing") as billing:
        async for message in billing:
            await handle(message)
            message.ack()

Tasks may share all objects. A `send` that is cancelled sends nothing, and a `poll` that is cancelled takes nothing.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Generator, Mapping
from contextlib import suppress
from time import monotonic
from typing import Any, Self, Unpack

from . import _native
from ._base import (
    MAX_BATCH_MESSAGES,
    BaseConsumer,
    BaseProducer,
    BaseQueue,
    Closable,
    Confirmation,
    close_reason,
    open_queue,
    patience,
)
from ._errors import Error
from ._native import Batch, Message
from ._types import (
    ArrowArray,
    ArrowStream,
    Bytes,
    ConsumerOptions,
    Position,
    ProducerOptions,
    QueueOptions,
    Row,
    Seconds,
    Start,
    Statistics,
    SubscriptionOptions,
)
from ._waiting import finish

__all__ = ["Consumer", "Opening", "Producer", "Queue", "Subscription"]

# For how long calls that needn't wait may keep other tasks from running.
_TURN_SECONDS = 0.001


class Queue(BaseQueue):
    """See `s3mq.Queue`. `await Queue.open(url)` makes one."""

    def __init__(self, *_: object, **__: object) -> None:
        raise TypeError("connecting must be awaited: use `await s3mq.aio.Queue.open(url)`")

    @classmethod
    async def open(
        cls, url: str, storage_options: Mapping[str, object] | None = None, **options: Unpack[QueueOptions]
    ) -> Self:
        """Connects, with the arguments of `s3mq.Queue`."""
        return cls._of(await finish(open_queue(url, storage_options, options)))

    def producer(self, **options: Unpack[ProducerOptions]) -> Opening[Producer]:
        """See `s3mq.Queue.producer`. Use it in `async with`, or await it."""
        return Opening(Producer, lambda: self._queue.producer(options))

    def consumer(self, **options: Unpack[ConsumerOptions]) -> Opening[Consumer]:
        """See `s3mq.Queue.consumer`. Use it in `async with`, or await it."""
        return Opening(Consumer, lambda: self._queue.consumer(options))

    def subscribe(self, name: str, **options: Unpack[SubscriptionOptions]) -> Opening[Subscription]:
        """See `s3mq.Queue.subscribe`. Use it in `async with`, or await it."""
        return Opening(Subscription, lambda: self._queue.subscribe(name, options))

    async def subscriptions(self) -> list[str]:
        """The names of the queue's subscriptions."""
        return await finish(self._queue.subscriptions())

    async def statistics(self, subscription: str) -> Statistics:
        """See `s3mq.Queue.statistics`."""
        return await finish(self._queue.statistics(subscription))

    async def seek(self, subscription: str, to: Start | Position) -> Position:
        """See `s3mq.Queue.seek`."""
        return await finish(self._queue.seek(subscription, to))

    async def delete_subscription(self, subscription: str) -> None:
        """Deletes a subscription that has no consumer."""
        await finish(self._queue.delete_subscription(subscription))


class _Block(Closable):
    _turn_ends = 0.0

    async def _take_turns(self) -> None:
        await asyncio.sleep(0)
        self._turn_ends = monotonic() + _TURN_SECONDS

    async def close(self) -> None:
        """Closes the consumer. If this call is cancelled, closing goes on in the background.

        A subscription saves its acknowledgements, and its other consumers get the unacknowledged messages.
        """
        await finish(self._close())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None = None, *_: object) -> None:
        self._reason = close_reason(error)
        if kind is GeneratorExit or _native.is_forked():
            # A coroutine that is garbage collected can't wait.
            self.__del__()
        elif kind in (asyncio.CancelledError, KeyboardInterrupt):
            with suppress(TimeoutError):
                await asyncio.wait_for(finish(self._close(0)), patience())
        elif kind is SystemExit:
            await finish(self._close(0))
        else:
            await self.close()


class Opening[Opened: _Block]:
    """A producer or consumer that is opened by `async with`, which also closes it, or by `await`."""

    def __init__(self, kind: Callable[[Any], Opened], start: Callable[[], _native.Call[object]]) -> None:
        self._kind, self._start = kind, start

    def __await__(self) -> Generator[Any, None, Opened]:
        return self._kind((yield from finish(self._start()).__await__()))

    async def __aenter__(self) -> Opened:
        self._opened = await self
        return self._opened

    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None = None, *_: object
    ) -> Coroutine[Any, Any, None]:
        return self._opened.__aexit__(kind, error)


class Producer(BaseProducer, _Block):
    """See `s3mq.Producer`."""

    async def send(self, data: Bytes | Row, key: Bytes | None = None) -> Confirmation:
        """Sends a message. To wait for its commit, also await the returned confirmation. See `s3mq.Producer.send`."""
        if monotonic() > self._turn_ends:
            await self._take_turns()
        commit = self._inner.try_send(data, key) or await finish(self._inner.send(data, key))
        return Confirmation(commit, self._callbacks)

    async def send_batch(self, batch: ArrowArray | ArrowStream) -> Confirmation:
        """See `s3mq.Producer.send_batch`. If it is cancelled, the first rows may have been sent."""
        batches, commit = self._split(batch), None
        # A stream may take any time for its next batch.
        while rows := await asyncio.to_thread(next, batches, None):
            commit = await finish(self._inner.send_rows(rows, commit))
        assert commit  # Even an empty table gives one record batch.
        return Confirmation(commit, self._callbacks)

    async def flush(self) -> None:
        """See `s3mq.Producer.flush`."""
        await self._commit(self._callbacks.added, self._inner.flush())

    async def close(self) -> None:
        """Commits what was sent, and then waits for the callbacks. If cancelled, closing goes on in the background."""
        await self._commit(None, self._close())

    async def _commit(self, callbacks: int | None, call: _native.Call[object]) -> None:
        try:
            await finish(call)
        except Error:
            self._inner.confirm()
            await self._callbacks.join_async(callbacks)
            raise
        await self._callbacks.join_async(callbacks)


class Consumer(BaseConsumer, _Block):
    """See `s3mq.Consumer`."""

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        if message := await self.poll():
            return message
        raise StopAsyncIteration

    async def poll(self, timeout: Seconds | None = None) -> Message | None:
        """The next message; None if none came in this time, or after `stop`."""
        if monotonic() > self._turn_ends and not await self._goes_on():
            return None
        while not (message := self._inner.try_receive()) and await finish(self._inner.receive(timeout)):
            pass
        return message

    async def poll_batch(
        self, timeout: Seconds | None = None, *, max_messages: int = MAX_BATCH_MESSAGES
    ) -> Batch | None:
        """See `s3mq.Consumer.poll_batch`."""
        if not await self._goes_on():
            return None
        while not (batch := self._inner.take_batch(max_messages)) and await finish(
            self._inner.receive_batch(timeout, max_messages)
        ):
            pass
        return batch

    def batches(self, *, max_messages: int = MAX_BATCH_MESSAGES) -> AsyncIterator[Batch]:
        """Iterates over the results of `poll_batch`, until `stop` is called."""
        return _Batches(self, max_messages)

    async def _goes_on(self) -> bool:
        """Lets other tasks run. If one of them closes the consumer, the poll ends as a waiting poll would."""
        was_open = self._is_open
        await self._take_turns()
        return self._is_open or not was_open


class _Batches(AsyncIterator[Batch]):
    """An iterator over batches. Unlike a generator, it goes on after LostError."""

    def __init__(self, consumer: Consumer, max_messages: int) -> None:
        self._consumer, self._max_messages = consumer, max_messages

    async def __anext__(self) -> Batch:
        if batch := await self._consumer.poll_batch(max_messages=self._max_messages):
            return batch
        raise StopAsyncIteration


class Subscription(Consumer):
    """See `s3mq.Subscription`."""

    async def flush(self) -> None:
        """Saves all acknowledgements and burials. They are durable when this returns."""
        await finish(self._inner.flush())

    async def statistics(self) -> Statistics:
        """The subscription's state. Acknowledgements count once they are saved."""
        return await finish(self._inner.statistics())
