"""The Python programs that python.py measures, in the wheel's environment. Each prints its result as an event.

usage: python_roles.py FUNCTION NUMBER...
"""

import json
import os
import sys
import time
from collections.abc import Callable
from typing import Any

import s3mq

Result = dict[str, Any]
MESSAGE_BYTES = 100
TOPIC = os.environ.get("TOPIC", "messages")


def say(event: str, **fields: object) -> None:
    print(json.dumps({"event": event, **fields}), flush=True)


def timed(work: Callable[[], int], count: int) -> Result:
    began = time.monotonic()
    if (done := work()) != count:
        sys.exit(f"{done} of {count} messages")
    return {"per_second": count / (time.monotonic() - began)}


def send(count: int) -> Result:
    def work() -> int:
        with s3mq.Queue(TOPIC).producer() as producer:
            for _ in range(count):
                producer.send(data)
        return producer.committed

    data = os.urandom(MESSAGE_BYTES)
    return timed(work, count)


def iterate(count: int) -> Result:
    def work() -> int:
        handled = 0
        with s3mq.Queue(TOPIC).subscribe("iterating") as subscription:
            for message in subscription:
                handled += len(message.data) == MESSAGE_BYTES
                message.ack()
                if handled == count:
                    break
        return handled

    return timed(work, count)


def send_batches(count: int) -> Result:
    import pyarrow as pa

    def work() -> int:
        with s3mq.Queue(TOPIC).producer() as producer:
            for first in range(0, count, len(batch)):
                producer.send_batch(batch.slice(0, count - first))
        return producer.committed

    batch = pa.record_batch({"data": [b"%0100d" % number for number in range(50_000)]})
    return timed(work, count)


def receive_batches(count: int) -> Result:
    import pyarrow as pa

    def work() -> int:
        queue, handled = s3mq.Queue(TOPIC), 0
        with queue.subscribe("batches") as consumer:
            for batch in consumer.batches():
                handled += pa.record_batch(batch).num_rows
                batch.ack()
                if handled >= count:
                    break
        return handled

    return timed(work, count)


def kafka_send(count: int) -> Result:
    from confluent_kafka import Producer
    from confluent_kafka.admin import AdminClient
    from confluent_kafka.cimpl import NewTopic

    def work() -> int:
        producer = Producer(servers | {"enable.idempotence": True})
        producer.list_topics(TOPIC)
        for _ in range(count):
            while True:
                try:
                    producer.produce(TOPIC, data)
                    break
                except BufferError:
                    producer.poll(0.001)
        return count - producer.flush()

    servers: dict[str, Any] = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP"]}
    admin, data = AdminClient(servers), os.urandom(MESSAGE_BYTES)
    admin.create_topics([NewTopic(TOPIC, 1)])[TOPIC].result()
    return timed(work, count)


def kafka_iterate(count: int) -> Result:
    from confluent_kafka import Consumer

    def work() -> int:
        consumer, handled = Consumer(settings), 0
        consumer.subscribe([TOPIC])
        while handled < count:
            if (message := consumer.poll(1)) is not None:
                handled += len(message.value() or b"") == MESSAGE_BYTES
                consumer.store_offsets(message)
        consumer.close()
        return handled

    settings: dict[str, Any] = {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP"],
        "group.id": TOPIC,
        "auto.offset.reset": "earliest",
        # At least once: an offset is stored after its message is handled.
        "enable.auto.offset.store": False,
        # By default it stops fetching for a second whenever its queue is full, and closing waits for a fetch.
        "fetch.queue.backoff.ms": 10,
        "fetch.wait.max.ms": 10,
    }
    return timed(work, count)


if __name__ == "__main__":
    result = globals()[sys.argv[1]](*map(int, sys.argv[2:]))
    say("result", **result)
