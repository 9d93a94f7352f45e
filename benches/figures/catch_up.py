"""How fast a consumer works off a backlog, beside a plain reader."""

import asyncio
import json
import time

from .markdown import goal, origin, table
from .run import MINIO, Json, Run, check, plain_store, within

IN_FLIGHT = 256
READERS = {
    "receive": "consumer without a subscription",
    "exclusive": "`exclusive` subscription",
    "key_shared": "`key_shared` subscription",
}
MODEL = "--store-model s3-standard"
# Our goal for each reader, as a share of the plain reader's speed.
MIN_SHARE = 0.8


def preload(run: Run, name: str, versions: int) -> None:
    run.s3mq(f"preload --quiet --lake-path {name} --versions {versions}")


def read_plainly(name: str, versions: int) -> float:
    """The seconds that plain GETs of the entries and data files take, in any order and without decoding."""
    store = plain_store(name)
    unread = iter(range(1, versions + 1))

    async def reader() -> None:
        for version in unread:
            entry = await store.get_async(f"_delta_log/{version:020}.json")
            actions = [json.loads(line) for line in bytes(await entry.bytes_async()).splitlines()]
            for path in (action["add"]["path"] for action in actions if "add" in action):
                file = await store.get_async(path)
                await file.bytes_async()

    async def readers() -> None:
        await asyncio.gather(*[reader() for _ in range(IN_FLIGHT)])

    began = time.monotonic()
    asyncio.run(readers())
    return time.monotonic() - began


def plain(name: str, versions: int) -> float:
    # The reader gets a process of its own, because this process's peak memory counts as that of its children too.
    return float(within([], read_plainly, name, versions))


def read(run: Run, name: str, versions: int, reader: str) -> Json:
    """Receives a preloaded table. The time includes starting the process and opening the table."""
    subscription = "" if reader == "receive" else f"--subscription {reader} --subscription-type {reader}"
    with run.start(f"receive --lake-path {name} --format json --count {versions} {subscription}") as receiver:
        seconds, mb = receiver.finish()
    with receiver.printed.open("rb") as lines:
        found = sorted(json.loads(line)["position"]["version"] for line in lines)
    check(found == list(range(1, versions + 1)), f"{reader} didn't print each message once")
    return {"versions_per_second": versions / seconds, "mb": mb}


def speeds(run: Run, versions: int) -> Json:
    return {
        "plain": {"versions_per_second": versions / plain("small", versions)},
        **{reader: read(run, "small", versions, reader) for reader in READERS},
    }


def on_minio(run: Run) -> Json:
    preload(run, "small", run["minio_versions"])
    return speeds(run, run["minio_versions"])


def small_files(run: Run) -> Json:
    directory = f"--data-dir {run.scratch / 'small'}"
    with run.serve(directory):
        preload(run, "small", run["versions"])
    with run.serve(f"{directory} {MODEL}"):
        return speeds(run, run["versions"])


def measure(run: Run) -> Json:
    return {"modelled": small_files(run), "minio": within([MINIO], on_minio, run)}


def render(document: Json) -> list[str]:
    stores = [document["modelled"], document["minio"]]

    def row(reader: str, label: str) -> list[str]:
        rates, plain_rates = ([store[name]["versions_per_second"] for store in stores] for name in (reader, "plain"))
        is_met = all(rate >= MIN_SHARE * plain_rate for rate, plain_rate in zip(rates, plain_rates, strict=True))
        memory = f"{max(store[reader]['mb'] for store in stores):.0f} MB" if reader in READERS else ""
        return [label, *(f"{rate:,.0f}" for rate in rates), memory, goal(f"{MIN_SHARE} times the plain reader", is_met)]

    columns = ["reader", "versions/s on modelled S3 Standard", "versions/s on MinIO", "peak memory", "goal"]
    sizes = f"{document['versions']:,} versions on modelled S3 Standard, and {document['minio_versions']:,} on MinIO"
    return [
        table(columns, (row(*reader) for reader in (READERS | {"plain": "plain reader"}).items())),
        origin(document, f". The backlog had {sizes}"),
    ]
