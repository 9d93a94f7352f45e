"""Checks on MinIO that Spark reads s3mq's tables and s3mq reads Spark's, with the snippets of docs/rows.md.

usage: scripts/with-minio.sh python scripts/trials/spark.py S3MQ
"""

import argparse
import json
import os
import re
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

PAGE = Path(__file__).resolve().parents[2] / "docs" / "rows.md"
TIMEOUT_SECONDS = 600
FORMATS = ["", "--data-compression lz4", "--data-compression zstd --data-encoding prefix"]
# Spark's defaults are for large tables on a cluster.
LOCAL = {
    "spark.master": "local[2]",
    "spark.driver.memory": "2g",
    "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1",
    "spark.log.level": "OFF",
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.sql.shuffle.partitions": "1",
    "spark.sql.sources.parallelPartitionDiscovery.parallelism": "1",
    "spark.databricks.delta.snapshotPartitions": "1",
    "spark.databricks.delta.retentionDurationCheck.enabled": "false",
    "spark.hadoop.fs.s3a.aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
}
# Each column's type, a value in SQL, and the same as `receive` prints it.
EVERY_TYPE = {
    "flag": ("BOOLEAN", "true", "true"),
    "tiny": ("BYTE", "-128", "-128"),
    "small": ("SHORT", "32767", "32767"),
    "whole": ("INT", "-2147483648", "-2147483648"),
    "big": ("LONG", "9007199254740993", "9007199254740993"),
    "single": ("FLOAT", "0.1", "0.1"),
    "number": ("DOUBLE", "double('NaN')", '"NaN"'),
    "cents": ("DECIMAL(5,2)", "-1.5", "-1.50"),
    "price": ("DECIMAL(38,18)", "1.000000000000000001", "1.000000000000000001"),
    "text": ("STRING", f"'{'a' * 70}😀'", f'"{"a" * 70}😀"'),
    "bytes": ("BINARY", "X'00FF'", '"AP8="'),
    "day": ("DATE", "DATE'1500-01-01'", '"1500-01-01"'),
    "moment": ("TIMESTAMP", "TIMESTAMP'9999-12-31 23:59:59.123456Z'", '"9999-12-31T23:59:59.123456Z"'),
    "naive": ("TIMESTAMP_NTZ", "TIMESTAMP_NTZ'1969-12-31 23:59:59.999999'", '"1969-12-31T23:59:59.999999"'),
    "address": ("STRUCT<city: STRING, zip: INT>", "struct('Oslo', 1)", '{"city":"Oslo","zip":1}'),
    "items": ("ARRAY<STRUCT<sku: STRING>>", "array(struct('a'), NULL)", '[{"sku":"a"},null]'),
    "tags": ("MAP<INT, STRING>", "map(1, NULL, 2, 'b')", '{"1":null,"2":"b"}'),
}


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise SystemExit(f"FAILED: {what}: {found!r:.500} instead of {expected!r:.500}")
    print(f"ok: {what}", flush=True)


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit(f"FAILED: timed out waiting for {what}")
        time.sleep(2)


def last_event(output: str) -> Any:
    return json.loads(output.splitlines()[-1])


class Clients:
    """Spark and s3mq, on the tables below one prefix."""

    def __init__(self, binary: Path) -> None:
        self.binary = binary
        self.root = f"{os.environ['MINIO_S3_BUCKET']}/spark-{uuid.uuid4()}"
        self.names: dict[str, Any] = {}
        self.spark = self.run_snippet(0)["spark"]

    def run_snippet(self, index: int) -> dict[str, Any]:
        code = re.findall(r"```python\n(.*?)```", PAGE.read_text().split("## Spark\n")[1], re.DOTALL)[index]
        for placeholder, value in {
            "my-bucket": self.root,
            "http://localhost:9000": os.environ["MINIO_S3_ENDPOINT"],
            "ACCESS_KEY": os.environ["MINIO_S3_ACCESS_KEY"],
            "SECRET_KEY": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
        }.items():
            code = code.replace(placeholder, value)
        exec(code, self.names)  # noqa: S102
        return self.names

    def url(self, table: str) -> str:
        return f"s3a://{self.root}/{table}"

    def sql(self, table: str, statement: str) -> Any:
        return self.spark.sql(statement.format(t=f"delta.`{self.url(table)}`")).collect()

    def command(self, table: str, arguments: str) -> list[str]:
        return [str(self.binary), *arguments.split(), "--lake-path", f"s3://{self.root}/{table}"]

    def s3mq(self, table: str, arguments: str, exit_code: int = 0, lines: str = "") -> str:
        """Returns the output of a command, or the error of one that is expected to fail."""
        command = self.command(table, arguments)
        done = subprocess.run(command, input=lines, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
        if done.returncode != exit_code:
            raise SystemExit(f"FAILED: s3mq {arguments} exits with {done.returncode}: {done.stderr}")
        return done.stderr if exit_code else done.stdout

    def agree(self, table: str, what: str, count: int) -> None:
        rows = sorted(row[0] for row in self.sql(table, "SELECT string(data) FROM {t}"))
        received = sorted(self.s3mq(table, "receive --rows=false").splitlines())
        expect(f"both read the same {count} messages {what}", (len(received), received), (count, rows))


def sequences(rows: Any) -> list[list[int]]:
    return [sorted(row.seq for row in rows if row.producer == producer) for producer in range(len(FORMATS))]


def live_queue(clients: Clients) -> None:
    producers = []
    with ExitStack() as stack:
        for number, data_format in enumerate(FORMATS):
            arguments = (
                f"producer --producer-id {number} --rate 20 --seconds-to-stream 3600 --keys 5 --quiet {data_format} "
                "--group-commit --autocommit-duration-ms 2000 --checkpoint-interval 3"
            )
            producer = subprocess.Popen(clients.command("orders", arguments), stdout=subprocess.DEVNULL)
            producers.append(stack.enter_context(producer))
            stack.callback(producer.kill)
        clients.s3mq("orders", "receive --follow --count 600")
        names = clients.run_snippet(1)
        query, received = names["query"], clients.spark.table("received")
        strict = clients.spark.readStream.format("delta").load(clients.url("orders")).writeStream.format("noop").start()
        live = sequences(names["orders"].collect())
        expect("a batch read of the live queue has no gaps", live, [list(range(seen[-1] + 1)) for seen in live])

        # Only what both streams have passed may expire, however slow Spark is.
        until("the streams to start", lambda: query.lastProgress and strict.lastProgress)
        passed = time.time() - 10
        batch = max(stream.lastProgress["batchId"] for stream in (query, strict)) + 2
        until("the streams to go on", lambda: min(s.lastProgress["batchId"] for s in (query, strict)) >= batch)
        done = last_event(clients.s3mq("orders", f"maintain --retention {time.time() - passed:.0f}s"))
        expect("retention expires files and cleans the log", done["expired_files"] * done["deleted_log_files"] > 0, True)
        until("the stream without the option to fail", strict.exception)
        expect("expiry ends a stream without the option", "DELTA_SOURCE_IGNORE_DELETE" in str(strict.exception()), True)
        expect("the producers still run", [producer.poll() for producer in producers], [None] * len(FORMATS))
        clients.s3mq("orders", "receive --start latest --follow --count 100")

    in_log = clients.s3mq("orders", "receive").splitlines()
    query.processAllAvailable()
    query.stop()
    rows = received.collect()
    sent = [seen[-1] + 1 for seen in sequences(rows)]
    expect(f"the stream has each of {sum(sent)} messages once", sequences(rows), [list(range(count)) for count in sent])
    streamed = {row.data.decode() for row in rows}
    expect("the stream has all that s3mq receives", {message in streamed for message in in_log}, {True})
    left = sequences(clients.sql("orders", "SELECT * FROM {t}"))
    newest = [list(range(max(seen[0], 1), count)) for seen, count in zip(left, sent, strict=True)]
    expect("a batch read after expiry has the newest messages", left, newest)


def maintained_queues(clients: Clients) -> None:
    clients.s3mq("compacted", "preload --versions 1000")
    done = last_event(clients.s3mq("compacted", "maintain --retention 1d --compact"))
    expect("s3mq compacts a queue", done["compacted_files"], 1000)
    clients.agree("compacted", "after s3mq's compaction", 1000)

    produce = "producer --rate max --messages 10"
    clients.s3mq("feed", produce)
    clients.sql("feed", "ALTER TABLE {t} SET TBLPROPERTIES (delta.enableChangeDataFeed = true)")
    enabled = clients.sql("feed", "DESCRIBE HISTORY {t} LIMIT 1")[0].version
    clients.s3mq("feed", produce)
    clients.s3mq("feed", "maintain --retention 1d")
    changes = clients.sql("feed", f"SELECT _change_type FROM table_changes_by_path('{clients.url('feed')}', {enabled})")
    expect("the change data feed has a producer's messages", [row[0] for row in changes], ["insert"] * 10)
    clients.sql("feed", "OPTIMIZE {t}")
    clients.sql("feed", "VACUUM {t} RETAIN 0 HOURS")
    clients.agree("feed", "of a queue after Spark's OPTIMIZE and VACUUM", 20)


def tables_of_spark(clients: Clients) -> None:
    insert = "INSERT INTO {t} SELECT uuid(), int(id - 5), parse_json('[1]'), id % 2 FROM range(0, 10, 1, 1)"
    for mode in ("name", "id"):
        for statement in (
            (
                "CREATE TABLE {t} (body STRING, diff INT, extra VARIANT, part LONG) USING delta PARTITIONED BY (part) "
                f"TBLPROPERTIES (delta.columnMapping.mode = '{mode}', delta.enableDeletionVectors = true, "
                "delta.enableTypeWidening = true, delta.checkpointPolicy = 'v2', delta.checkpointInterval = 4)"
            ),
            insert,
            "ALTER TABLE {t} RENAME COLUMN body TO Data",
            "ALTER TABLE {t} ALTER COLUMN diff TYPE LONG",
            insert,
        ):
            clients.sql(mode, statement)
        clients.agree(mode, f"with mapping by {mode}, `Data`, `diff`, variant and a widened column", 20)

    clients.sql("name", "OPTIMIZE {t} WHERE part = 1")
    clients.sql("name", "VACUUM {t} RETAIN 0 HOURS")
    clients.agree("name", "after OPTIMIZE of one partition and VACUUM, from a V2 checkpoint", 20)
    clients.sql("id", "DELETE FROM {t} WHERE diff = 0")
    clients.agree("id", "with deletion vectors", 18)
    clients.sql("id", "REORG TABLE {t} APPLY (PURGE)")
    clients.agree("id", "after deletion vectors were purged", 18)


def tables_of_rows(clients: Clients) -> None:
    columns = ", ".join(f"{name} {kind}" for name, (kind, _, _) in EVERY_TYPE.items())
    values = ", ".join(f"CAST({value} AS {kind})" for kind, value, _ in EVERY_TYPE.values())
    lines = [
        "{" + ",".join(f'"{name}":{printed}' for name, (_, _, printed) in EVERY_TYPE.items()) + "}",
        "{" + ",".join(f'"{name}":null' for name in EVERY_TYPE) + "}",
    ]
    partitions = "PARTITIONED BY (flag, big, number, price, text, day, moment, naive)"
    for table, options in {"typed": "", "parts": f"{partitions} TBLPROPERTIES (delta.columnMapping.mode = 'id')"}.items():
        clients.sql(table, f"CREATE TABLE {{t}} ({columns}) USING delta {options}")
        clients.sql(table, f"INSERT INTO {{t}} VALUES ({values}), ({', '.join(['NULL'] * len(EVERY_TYPE))})")
        expect(f"s3mq reads every type of `{table}`", sorted(clients.s3mq(table, "receive").splitlines()), sorted(lines))

    def rows(table: str) -> list[tuple[str, str]]:
        return sorted(map(tuple, clients.sql(table, "SELECT string(struct(*)), nvl(hex(bytes), '') FROM {t}")))

    written = rows("typed")
    Path("schema.json").write_text(clients.spark.read.format("delta").load(clients.url("typed")).schema.json())
    for line in lines:
        clients.s3mq("rows", "send --schema schema.json", lines=line)
    expect("Spark reads every type that s3mq writes", rows("rows"), written)
    scalars = [(name, kind, value) for name, (kind, value, _) in EVERY_TYPE.items() if "<" not in kind]
    equal = " AND ".join(f"{name} = CAST({value} AS {kind})" for name, kind, value in scalars)
    for condition in (f"{equal} AND address.zip = 1", "number > 5 AND price > 1", "address.zip IS NULL"):
        expect(f"no bound hides {condition:.40}", len(clients.sql("rows", f"SELECT big FROM {{t}} WHERE {condition}")), 1)
    ours = clients.spark.read.format("delta").load(clients.url("rows"))
    expect("Spark skips files by their bounds", ours.where("big < 0").inputFiles(), [])
    clients.s3mq("typed", "send --append-to-existing", lines="\n".join(lines))
    expect("s3mq appends rows to Spark's table", rows("typed"), sorted(written * 2))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("s3mq", type=Path)
    binary = parser.parse_args().s3mq.resolve()
    if "MINIO_S3_ENDPOINT" not in os.environ:
        parser.error("MINIO_S3_ENDPOINT is not set; run this through scripts/with-minio.sh")
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        Path("spark-defaults.conf").write_text("".join(f"{name} {value}\n" for name, value in LOCAL.items()))
        os.environ.update(SPARK_CONF_DIR=directory, SPARK_LOCAL_IP="127.0.0.1", AWS_EC2_METADATA_DISABLED="true")
        clients = Clients(binary)
        try:
            for check in (tables_of_spark, tables_of_rows, maintained_queues, live_queue):
                check(clients)
        finally:
            clients.spark.stop()


if __name__ == "__main__":
    main()
