"""The front of a shop: it takes orders, and answers 200 once they are committed. billing.py consumes them.

usage: SHOP_QUEUE=s3://BUCKET/orders uvicorn --app-dir examples/shop api:app

    curl localhost:8000/orders --json '{"id": "a1", "customer": "ann", "cents": 150}'

After any other answer, or none, the order may be committed or not: send it again, with the same id. A customer's orders are
billed in order if each is sent after the answer to the last. SHOP_STALL_TIMEOUT, like "10s", limits a request's wait.
"""

import logging
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import PlainTextResponse
from pydantic import BaseModel, Field

import s3mq
import s3mq.aio

log = logging.getLogger("api")


class Order(BaseModel):
    id: str
    customer: str
    cents: Annotated[int, Field(ge=0, lt=2**63)]


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[dict[str, object]]:
    queue = await s3mq.aio.Queue.open(os.environ["SHOP_QUEUE"], stall_timeout=os.environ.get("SHOP_STALL_TIMEOUT"))
    producer = await queue.producer(commit_interval=0.1, continue_after_outage=True)
    try:
        yield {"queue": queue, "producer": producer}
    finally:
        try:
            await producer.close()
        except s3mq.UnavailableError as error:
            log.warning("some orders were answered with 503: %s", error)


app = FastAPI(lifespan=lifespan)


@app.post("/orders")
async def take(order: Order, request: Request) -> None:
    producer: s3mq.aio.Producer = request.state.producer
    try:
        committed = await producer.send(order.model_dump_json(), key=order.customer)
        await committed
    except s3mq.UnavailableError as error:
        raise HTTPException(503, "the order may not be stored; send it again") from error


@app.get("/metrics", response_class=PlainTextResponse)
async def metrics(request: Request) -> str:
    return s3mq.prometheus_text(request.state.queue)
