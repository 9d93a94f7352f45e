"""examples/shop through kills, a frozen consumer and an outage.

S3MQ_SHOP_KILLS says how many kills each of S3MQ_SHOP_ROUNDS has, and S3MQ_SEED in which order. With S3MQ_SHOP_STORE=minio,
the store is that of scripts/with-minio.sh.
"""

import json
import os
import random
import signal
import sqlite3
import threading
import time
import uuid
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

from conftest import COMMAND, PATIENCE, ROOT, Process, Run, line
from services import Service, Services, until

from s3mq.testing import Store

KILLS, ROUNDS = int(os.environ.get("S3MQ_SHOP_KILLS", "20")), int(os.environ.get("S3MQ_SHOP_ROUNDS", "1"))
SEED = int(os.environ.get("S3MQ_SEED", "1"))
# Read now: the tests run without these variables.
MINIO = {name: value for name, value in os.environ.items() if name.startswith("MINIO_S3_")}
IS_ON_MINIO = os.environ.get("S3MQ_SHOP_STORE") == "minio"
SHOP, CUSTOMERS = ROOT / "examples/shop", [f"customer{number}" for number in range(32)]
API, CONSUMERS = "api", ["billing0", "billing1", "billing2"]


class Shop:
    """The shop's processes, and customers who each send orders in turn. An order's cents are its number."""

    def __init__(self, services: Services) -> None:
        self.services, self.path = services, services.directory / "ledger.db"
        self.ledger = services.enter_context(closing(sqlite3.connect(self.path, PATIENCE, isolation_level=None)))
        self.running = {name: self.start(name) for name in [API, *CONSUMERS]}
        # For each customer, the status of each order.
        self.answers: dict[str, list[int]] = {customer: [] for customer in CUSTOMERS}

    def start(self, name: str) -> Service:
        if name != API:
            return self.services.python(SHOP / "billing.py", self.path)
        listen = f"--fd={self.services.listener.fileno()}"
        return self.services.python("-m", "uvicorn", f"--app-dir={SHOP}", listen, "--log-level=warning", "api:app")

    @contextmanager
    def customers(self) -> Iterator[None]:
        def buy(customer: str) -> None:
            answers = self.answers[customer]
            # No order is sent again, which would hide its loss.
            while not is_over.is_set():
                order = {"id": f"{customer}-{len(answers)}", "customer": customer, "cents": len(answers)}
                answers.append(self.services.request("POST", "/orders", json.dumps(order))[0])

        is_over = threading.Event()
        with ThreadPoolExecutor(len(CUSTOMERS)) as pool:
            buying = pool.map(buy, CUSTOMERS)
            try:
                yield
            finally:
                is_over.set()
            list(buying)

    def until(self, has_happened: Callable[[], object], what: str) -> None:
        """Only the API may end by itself, if a busy machine keeps it from starting within the short stall timeout."""

        def supervise() -> object:
            assert [self.running[name].poll() for name in CONSUMERS] == [None] * len(CONSUMERS)
            if (code := self.running[API].poll()) is not None:
                assert code == 3, "uvicorn has ended after its start"
                self.running[API] = self.start(API)
            return has_happened()

        until(supervise, what)

    def entries(self, condition: str = "1") -> list[tuple[str, int]]:
        if not self.ledger.execute("SELECT * FROM sqlite_master").fetchall():
            return []
        return self.ledger.execute(f"SELECT customer, cents FROM entries WHERE {condition} ORDER BY number").fetchall()

    def last_entry(self) -> int:
        return int(self.ledger.execute("SELECT max(number) FROM entries").fetchall()[0][0])

    def until_billing(self, name: str, after: int = 0) -> None:
        self.until(partial(self.entries, f"number > {after} AND pid = {self.running[name].pid}"), f"{name} bills")

    def until_answered(self, status: int) -> None:
        """Waits until each customer gets this status for an order that wasn't sent yet."""
        sent = {customer: len(answers) + 1 for customer, answers in self.answers.items()}
        self.until(lambda: all(status in self.answers[name][sent[name] :] for name in sent), f"all get {status}")

    def accepted(self) -> set[tuple[str, int]]:
        orders = ((name, *answer) for name, answers in self.answers.items() for answer in enumerate(answers))
        return {(name, cents) for name, cents, status in orders if status == 200}

    def until_all_is_billed(self) -> None:
        accepted = self.accepted()
        self.until(lambda: accepted.issubset(self.entries()), "each order that got a 200 is in the ledger")


def kill(shop: Shop, dice: random.Random) -> None:
    """Each process is killed at work, often while others still recover."""
    victims: list[str] = []
    for _ in range(KILLS):
        victims = victims or dice.sample(list(shop.running), len(shop.running))
        name = victims.pop()
        shop.until_answered(200) if name == API else shop.until_billing(name)
        # Anywhere within a commit interval.
        time.sleep(dice.uniform(0, 0.1))
        shop.running[name].kill()
        shop.running[name].wait()
        shop.running[name] = shop.start(name)
    for name in CONSUMERS:
        shop.until_billing(name)


def freeze(shop: Shop, name: str) -> None:
    shop.until_billing(name)
    shop.until_billing(name, after=shop.last_entry())
    frozen = shop.running[name]
    # A consumer that froze with the ledger's lock would stop the others, whatever the queue does.
    shop.ledger.execute("BEGIN EXCLUSIVE")
    shop.until_answered(200)  # So that the consumer holds orders, and enters them after the thaw.
    frozen.send_signal(signal.SIGSTOP)
    os.waitpid(frozen.pid, os.WUNTRACED)
    shop.ledger.execute("COMMIT")
    shop.until_answered(200)
    shop.until_all_is_billed()
    frozen.send_signal(signal.SIGCONT)
    shop.until_billing(name, after=shop.last_entry())


def outage(shop: Shop, proxy: Process) -> None:
    """Afterwards the store gets the requests that were given up long ago."""
    shop.until_answered(200)
    before = dict(shop.running)
    proxy.send_signal(signal.SIGSTOP)
    try:
        shop.until_answered(503)
    finally:
        proxy.send_signal(signal.SIGCONT)
    shop.until_answered(200)
    shop.until_all_is_billed()
    assert shop.running == before


def test_the_shop_bills_each_order_that_got_a_200_in_order(run: Run, store: Store, tmp_path: Path) -> None:
    variables, dice = MINIO if IS_ON_MINIO else store.environment, random.Random(SEED)
    proxy = run(COMMAND, "serve", "--listen=127.0.0.1:0", "--proxy", variables["MINIO_S3_ENDPOINT"])
    export = next(text for text in iter(partial(line, proxy), "") if text.startswith("export MINIO_S3_ENDPOINT="))
    options = {"SHOP_QUEUE": f"shop-{uuid.uuid4()}", "SHOP_LEASE": "1s", "SHOP_STALL_TIMEOUT": "3s"}
    with Services(tmp_path, variables | options | {"MINIO_S3_ENDPOINT": export.partition("=")[2]}) as services:
        shop = Shop(services)
        with shop.customers():
            for _ in range(ROUNDS):
                kill(shop, dice)
                freeze(shop, dice.choice(CONSUMERS))
                outage(shop, proxy)
        shop.until_all_is_billed()
        assert "s3mq_store_unanswered_seconds_total" in services.request("GET", "/metrics")[1]
        for process in shop.running.values():
            process.terminate()
        # uvicorn raises the signal again once it has stopped.
        assert [process.wait(PATIENCE) for process in shop.running.values()] == [-signal.SIGTERM, 0, 0, 0]

        billed = defaultdict(list)
        for customer, cents in shop.entries():
            billed[customer].append(cents)
        statuses = [status for answers in shop.answers.values() for status in answers]
        assert set(statuses) <= {0, 200, 503}
        for customer, answers in shop.answers.items():
            assert billed[customer] == sorted(billed[customer]) and billed[customer][-1] < len(answers)
        counts = {status: statuses.count(status) for status in (200, 503, 0)}
        print(f"{ROUNDS * KILLS} kills, answers by status: {counts}, {len(shop.entries())} billed")
