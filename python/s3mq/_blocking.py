"""The queue for threads. All classes may be shared between them, and release the GIL while they wait."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from time import monotonic
from typing import Self, Unpack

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
from ._exit import giving_up_on_interrupt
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
from ._waiting import wait


class Queue(BaseQueue):
    """A queue, whose table need not exist yet. The constructor connects, and fails unless the store answers.

    `url` is s3://BUCKET/PATH, or a PATH within the bucket of MINIO_S3_BUCKET or AWS_S3_BUCKET. If MINIO_S3_ENDPOINT is
    set, that is the store, with the keys in MINIO_S3_ACCESS_KEY and MINIO_S3_SECRET_ACCESS_KEY. Otherwise the AWS_*
    variables and profiles apply. `storage_options` override the environment. They have the same names as in deltalake,
    such as endpoint_url, region, access_key_id and secret_access_key. `QueueOptions` describes the other arguments.
    """

    def __init__(
        self, url: str, storage_options: Mapping[str, object] | None = None, **options: Unpack[QueueOptions]
    ) -> None:
        self._queue = wait(open_queue(url, storage_options, options))

    def producer(self, **options: Unpack[ProducerOptions]) -> Producer:
        """Opens a producer, and creates the table if there is none. `ProducerOptions` describes the arguments."""
        return Producer(wait(self._queue.producer(options)))

    def consumer(self, **options: Unpack[ConsumerOptions]) -> Consumer:
        """Opens a consumer that gets all messages and writes nothing. `ConsumerOptions` describes the arguments."""
        return Consumer(wait(self._queue.consumer(options)))

    def subscribe(self, name: str, **options: Unpack[SubscriptionOptions]) -> Subscription:
        """Consumes a subscription, and creates it if there is none. `SubscriptionOptions` describes the arguments.

        If the subscription already has a consumer, its type decides what happens: "exclusive" raises InUseError,
        "failover" waits here until that consumer ends, and "shared" and "key_shared" join it.
        """
        return Subscription(wait(self._queue.subscribe(name, options)))

    def subscriptions(self) -> list[str]:
        """The names of the queue's subscriptions."""
        return wait(self._queue.subscriptions())

    def statistics(self, subscription: str) -> Statistics:
        """The state of a subscription. For repeated calls, `Subscription.statistics` reads less."""
        return wait(self._queue.statistics(subscription))

    def seek(self, subscription: str, to: Start | Position) -> Position:
        """Moves a subscription, which must have no consumer.

        `to` is any value that the option `start` takes, a `Message.position`, or a position as text, like "17/0/3". All
        messages before the returned position count as acknowledged.
        """
        return wait(self._queue.seek(subscription, to))

    def delete_subscription(self, subscription: str) -> None:
        """Deletes a subscription that has no consumer."""
        wait(self._queue.delete_subscription(subscription))


class _Block(Closable):
    def close(self, timeout: Seconds | None = None) -> None:
        """Closes the consumer. After a TimeoutError, closing goes on in the background.

        A subscription saves its acknowledgements, and its other consumers get the unacknowledged messages.
        """
        wait(self._close(), timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None = None, *_: object) -> None:
        if _native.is_forked():
            return
        self._reason = close_reason(error)
        if kind is KeyboardInterrupt:
            with suppress(TimeoutError), giving_up_on_interrupt():
                wait(self._close(0), patience())
        elif kind is SystemExit:
            # A handler of SIGTERM raises this, so only the messages are worth waiting for.
            wait(self._close(0), None)
        else:
            self.close()


class Producer(BaseProducer, _Block):
    """Sends messages and commits them in order. Leaving the `with` block commits them all, even after an exception.

    After a failure of the store, every call raises that error. With `continue_after_outage`, an outage fails only some
    messages. The next `flush` raises an error for them, and so does `close`.
    """

    def send(self, data: Bytes | Row, key: Bytes | None = None) -> Confirmation:
        """Sends bytes, or a str as UTF-8, and returns before the commit.

        A table of rows takes a dict or JSON, and no `key`. A row that doesn't fit raises InvalidError, and doesn't
        affect other rows.

        The call waits only while the store is several batches behind. "key_shared" delivers the messages of a key in
        order.
        """
        return Confirmation(self._inner.try_send(data, key) or wait(self._inner.send(data, key)), self._callbacks)

    def send_batch(self, batch: ArrowArray | ArrowStream) -> Confirmation:
        """Sends the rows of an Arrow table, record batch or stream, in order and in as many commits as they need.

        For a table of bytes, `batch` has the column `data` and optionally `key`, each binary or string. One plain
        array, column or Series counts as `data`. A null key is no key. For a table of rows, columns are matched by name
        and are converted if every value fits. A null in `data`, or a row that doesn't fit, raises InvalidError, which
        says how many rows were sent.
        """
        commit = None
        for rows in self._split(batch):
            commit = wait(self._inner.send_rows(rows, commit))
        assert commit  # Even an empty table gives one record batch.
        return Confirmation(commit, self._callbacks)

    def flush(self, timeout: Seconds | None = None) -> None:
        """Commits what was sent without waiting for the end of the interval, and then waits for its callbacks."""
        # Count the callbacks first: later callbacks may belong to messages that this flush doesn't commit.
        self._commit(self._callbacks.added, self._inner.flush, timeout)

    def close(self, timeout: Seconds | None = None) -> None:
        """Commits what was sent, and waits for callbacks. After a TimeoutError, closing goes on in the background."""
        self._commit(None, lambda: self._close(_native.seconds(timeout)), timeout)

    def _commit(
        self, callbacks: int | None, start: Callable[[], _native.Call[object]], timeout: Seconds | None
    ) -> None:
        left = _native.seconds(timeout)
        call, deadline = start(), None if left is None else monotonic() + left
        try:
            wait(call, timeout)
        except Error:
            self._inner.confirm()
            self._callbacks.join(callbacks, deadline)
            raise
        self._callbacks.join(callbacks, deadline)


class Consumer(BaseConsumer, _Block):
    """Receives messages. Iterating waits for each, until `stop` is called.

    After a LostError, the consumer goes on with the next call. Any other error is raised by all later calls.
    """

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Message:
        while not (message := self._inner.try_receive()):
            if not wait(self._inner.receive(None)):
                raise StopIteration
        return message

    def poll(self, timeout: Seconds | None = None) -> Message | None:
        """The next message; None if none came in this time, or after `stop`."""
        while not (message := self._inner.try_receive()) and wait(self._inner.receive(timeout)):
            pass
        return message

    def poll_batch(self, timeout: Seconds | None = None, *, max_messages: int = MAX_BATCH_MESSAGES) -> Batch | None:
        """Like `poll`, but returns consecutive messages of one data file. A subscription gives 1,000 at most."""
        while not (batch := self._inner.take_batch(max_messages)) and wait(
            self._inner.receive_batch(timeout, max_messages)
        ):
            pass
        return batch

    def batches(self, *, max_messages: int = MAX_BATCH_MESSAGES) -> Iterator[Batch]:
        """Iterates over the results of `poll_batch`, until `stop` is called."""
        return iter(lambda: self.poll_batch(max_messages=max_messages), None)


class Subscription(Consumer):
    """A consumer that gets each message at least once, until it is acknowledged.

    Leaving its `with` block saves the acknowledgements made so far and adds none. An exception counts as a crash for
    the messages that the program holds, unless it is KeyboardInterrupt, SystemExit, CancelledError, GeneratorExit or
    UnavailableError.
    """

    def flush(self, timeout: Seconds | None = None) -> None:
        """Saves all acknowledgements and burials. They are durable when this returns."""
        wait(self._inner.flush(), timeout)

    def statistics(self) -> Statistics:
        """The subscription's state. Acknowledgements count once they are saved."""
        return wait(self._inner.statistics())
