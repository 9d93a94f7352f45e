"""A user's program, which opens the queue with the calls of a report. fixed_program.rs is the same in Rust."""

import argparse
import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import s3mq

SETTINGS = "start-us seconds warmup-seconds rate keys message-bytes producers number handlers work-us"
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("role", choices=["producer", "plain", "shared", "key_shared"])
for name in SETTINGS.split():
    parser.add_argument(f"--{name}", type=int, required=True)
arguments = parser.parse_args()
messages = arguments.rate * arguments.seconds
lines: list[str] = []
queue = s3mq.Queue("orders")


def sleep_until(offset_seconds: float) -> None:
    time.sleep(max(0, arguments.start_us / 1e6 + offset_seconds - time.time()))


def count_requests() -> None:
    """Counts the requests after the warm-up, and before anything closes."""
    begin = arguments.warmup_seconds
    end = arguments.seconds - 1
    sleep_until(begin)
    before = sum(queue.requests().values())
    sleep_until(end)
    sent = sum(queue.requests().values()) - before
    lines.append(f"requests {sent / (end - begin)}")


def produce() -> None:
    producer = queue.producer(commit_interval=0.25, keys=True)
    with producer:
        for number in range(arguments.number, messages, arguments.producers):
            offset_seconds = number / arguments.rate
            sleep_until(offset_seconds)
            due_us = arguments.start_us + int(offset_seconds * 1e6)
            producer.send(str(due_us).ljust(arguments.message_bytes), key=str(number % arguments.keys))


def note_arrival(message: s3mq.Message) -> None:
    lines.append(f"handled {int(message.data)} {time.time_ns() // 1_000}")


def handle(message: s3mq.Message) -> None:
    note_arrival(message)
    time.sleep(arguments.work_us / 1e6)
    message.ack()


def consume() -> None:
    consumer = queue.consumer(commit_interval=0.25)
    with consumer:
        for message in itertools.islice(consumer, messages):
            note_arrival(message)


def give_to_any_handler() -> None:
    consumer = queue.subscribe("a", type="shared", commit_interval=0.25)
    with consumer, ThreadPoolExecutor(arguments.handlers) as handlers:
        for message in itertools.islice(consumer, messages):
            handlers.submit(handle, message)


def give_to_handler_of_key() -> None:
    consumer = queue.subscribe("a", type="key_shared", commit_interval=0.25)
    handlers = [ThreadPoolExecutor(1) for _ in range(arguments.handlers)]
    with consumer:
        for message in itertools.islice(consumer, messages):
            handlers[hash(message.key) % len(handlers)].submit(handle, message)
        for handler in handlers:
            handler.shutdown()


ROLES = {"producer": produce, "plain": consume, "shared": give_to_any_handler, "key_shared": give_to_handler_of_key}
counting = threading.Thread(target=count_requests)
counting.start()
ROLES[arguments.role]()
counting.join()
print("\n".join(lines))
