"""Ages a queue on MinIO without s3mq, since a day of real commits would take hours.

One object's file in MinIO's directory is linked under many names. A checkpoint is rewritten to name many data files.
"""

import io
import json
import os
import random
import shutil
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

from .run import Run, plain_store

YOUNG_VERSIONS = 100
# ext4 allows 65,000 links to a file.
MAX_LINKS = 60_000
ROWS_AT_ONCE = 100_000


def execute(run: Run, arguments: str) -> float:
    """Runs a command with one line as its input, and returns how many seconds it took."""
    line = run.scratch / "line"
    line.write_text("hello\n")
    with line.open("rb") as stdin, run.start(arguments, stdin) as process:
        seconds, _ = process.finish()
    return seconds


def file_names() -> Iterator[str]:
    """Random names of data files, which are the same at each call."""
    numbers = random.Random(0)
    while True:
        digits = numbers.randbytes(16).hex()
        yield f"part-{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}.parquet"


def replaced(struct: Any, name: str, column: Any) -> Any:
    """An Arrow array of structs with another column for one field."""
    columns = [column if field.name == name else struct.field(field.name) for field in struct.type]
    return type(struct).from_arrays(columns, fields=list(struct.type))


class Log:
    """The log of a preloaded queue, which is extended without s3mq."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.store = plain_store(f"{name}/_delta_log")
        self.minio = Path(os.environ["S3MQ_TEST_MINIO"])
        self.directory = self.minio / "node0" / os.environ["MINIO_S3_BUCKET"] / name / "_delta_log"
        info = json.loads(self.read(f"{YOUNG_VERSIONS:020}.json").splitlines()[0])
        del info["commitInfo"]["s3mq.stamps"]
        self.empty_commit = json.dumps(info).encode()

    def read(self, name: str) -> bytes:
        return bytes(self.store.get(name).bytes())

    def latest(self) -> int:
        version = int(json.loads(self.read("_last_checkpoint"))["version"])
        while (self.directory / f"{version + 1:020}.json").exists():
            version += 1
        return version

    def extend_to(self, last: int) -> None:
        """Appends empty commits, which all have the present time."""
        versions = range(self.latest() + 1, last)
        self.store.put(f"{last:020}.json", self.empty_commit)
        entries = (self.directory / f"{version:020}.json" for version in versions)
        self.link(self.directory / f"{last:020}.json", entries)

    def link(self, original: Path, copies: Iterable[Path]) -> None:
        """Gives a small object further names. MinIO keeps such an object as a directory with one file."""
        for count, copy in enumerate(copies):
            if count % MAX_LINKS == 0:
                source = shutil.copy(original / "xl.meta", self.minio / f"source-of-{copy.name}")
            os.mkdir(copy)
            os.link(source, f"{copy}/xl.meta")

    def write_checkpoint(self, version: int, times_ms: Sequence[int]) -> int:
        """Writes a checkpoint that names a data file for each of these times, and returns its size in bytes."""
        # Imported here, so that the other parts need no package.
        import pyarrow as pa  # type: ignore[import-untyped]
        import pyarrow.compute as pc  # type: ignore[import-untyped]
        import pyarrow.parquet as pq  # type: ignore[import-untyped]

        template = pq.read_table(io.BytesIO(self.read(f"{YOUNG_VERSIONS:020}.checkpoint.parquet")))
        is_add = template["add"].is_valid()
        others = template.filter(pc.invert(is_add))
        names = file_names()
        file = io.BytesIO()
        with pq.ParquetWriter(file, template.schema, compression="zstd") as writer:
            writer.write_table(others)
            for first in range(0, len(times_ms), ROWS_AT_ONCE):
                times = times_ms[first : first + ROWS_AT_ONCE]
                rows = template.filter(is_add).take([0] * len(times))
                adds = rows["add"].combine_chunks()

                tags = adds.field("tags")
                sequence_numbers = pa.array(range(first, first + len(times))).cast(pa.string())
                values = pc.replace_with_mask(tags.items, pc.equal(tags.keys, "s3mq.firstSeq"), sequence_numbers)
                adds = replaced(adds, "tags", pa.MapArray.from_arrays(tags.offsets, tags.keys, values, type=tags.type))
                adds = replaced(adds, "path", pa.array(islice(names, len(times)), pa.string()))
                adds = replaced(adds, "modificationTime", pa.array(times, pa.int64()))
                writer.write_table(rows.set_column(rows.schema.get_field_index("add"), rows.field("add"), adds))

        self.store.put(f"{version:020}.checkpoint.parquet", file.getvalue())
        hint = {"version": version, "size": len(others) + len(times_ms)}
        self.store.put("_last_checkpoint", json.dumps(hint).encode())
        return file.tell()
