#!/usr/bin/env python3
"""The back of a shop: it enters each order of api.py into a ledger, once, and in order for each customer.

usage: SHOP_QUEUE=s3://BUCKET/orders billing.py LEDGER.db

Run as many as you need. An order may be delivered again, also while a consumer that was frozen still has it, so the ledger
ignores an id that it has. SHOP_LEASE and SHOP_STALL_TIMEOUT, like "10s", set those options.
"""

import json
import logging
import os
import signal
import sqlite3
import sys
from contextlib import closing

import s3mq

log = logging.getLogger("billing")

SCHEMA = """
    CREATE TABLE IF NOT EXISTS entries (
        number INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, customer TEXT NOT NULL, cents INTEGER NOT NULL, pid INTEGER
    )
"""
ENTER = """
    INSERT INTO entries (id, customer, cents, pid) VALUES (:id, :customer, :cents, :pid) ON CONFLICT (id) DO NOTHING
"""


def bill(ledger: sqlite3.Connection) -> None:
    queue = s3mq.Queue(os.environ["SHOP_QUEUE"], stall_timeout=os.environ.get("SHOP_STALL_TIMEOUT"))
    with queue.subscribe("billing", type="key_shared", lease=os.environ.get("SHOP_LEASE")) as billing:
        for batch in billing.batches():
            with ledger:
                ledger.executemany(ENTER, [json.loads(order) | {"pid": os.getpid()} for order in batch.data])
            # Only after the ledger's commit.
            batch.ack()


def main(path: str) -> None:
    # Closing may replace SystemExit with an error of the store.
    is_ending = False

    def end(*_: object) -> None:
        """Leaving the subscription's block saves the acknowledgements. What is cut off comes again."""
        nonlocal is_ending
        is_ending = True
        sys.exit()

    signal.signal(signal.SIGTERM, end)
    with closing(sqlite3.connect(path, timeout=600)) as ledger:
        ledger.execute(SCHEMA)
        while not is_ending:
            try:
                bill(ledger)
            except (s3mq.UnavailableError, s3mq.TakenOverError) as error:
                log.warning("the subscription has ended: %s", error)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    logging.basicConfig(level=logging.INFO)
    main(sys.argv[1])
