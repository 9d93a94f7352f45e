"""Has the pipeline of examples/timezones convert a year of events, and compares with zoneinfo.

The events of New York and Paris are written by the `deltalake` Python package, some of them every minute around the days on
which clocks change; among them are times that don't exist, offsets of another season and of another zone, and what is no time
at all. The table that the pipeline makes has to be row for row what Python makes of the same events, and so has the file.
What Python can't convert has to be in the other table.

Needs a store in the environment (scripts/servers/start-seaweedfs.sh), and the Python packages deltalake and pyarrow.
"""

import argparse
import csv
import os
import subprocess
import sys
import tempfile
import uuid
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pyarrow as pa
from deltalake import DeltaTable, write_deltalake

from scripts.built import add_binary_option

ZONES = {"new-york": ZoneInfo("America/New_York"), "paris": ZoneInfo("Europe/Paris")}
YEAR = datetime(2026, 1, 1, tzinfo=UTC)
# From these days on, one of the zones changes its clocks within 36 hours.
CHANGES = [datetime(2026, month, day, tzinfo=UTC) for month, day in [(3, 8), (3, 28), (10, 24), (11, 1)]]


def moments():
    """Of a year, every 47 minutes; every minute where clocks change."""
    steps = {YEAR + timedelta(minutes=47 * step) for step in range(365 * 24 * 60 // 47)}
    for day in CHANGES:
        steps |= {day + timedelta(minutes=minute) for minute in range(36 * 60)}
    return sorted(steps)


def dates(zone):
    """Local times in the order of their moments, with what can't be converted between them."""
    for number, moment in enumerate(moments()):
        local = moment.astimezone(zone)
        yield local.isoformat(timespec="milliseconds")
        naive = local.replace(tzinfo=None)
        if number % 50 == 0:
            # Half an hour into an hour that is left out, an offset of the other season, no offset, and no time.
            yield from (f"{day}T02:30:00.000{offset}" for day, offset in [("2026-03-08", "-05:00"), ("2026-03-29", "+01:00")])
            yield f"{naive.isoformat()}+07:00"
            yield naive.isoformat()
            yield "noon"


def to_utc_ms(date, zone):
    """Milliseconds, or None. By the rule that examples/timezones/README.md gives, with nothing but datetime and zoneinfo."""
    try:
        given = datetime.fromisoformat(date)
    except ValueError:
        return None
    if given.utcoffset() is None or given.astimezone(zone).utcoffset() != given.utcoffset():
        return None
    return (given - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    add_binary_option(parser, "timezones")
    binary = parser.parse_args().binary
    bucket, path = os.environ["MINIO_S3_BUCKET"], f"tests/timezones-{uuid.uuid4()}"
    options = {
        "AWS_ENDPOINT_URL": os.environ["MINIO_S3_ENDPOINT"],
        "AWS_ACCESS_KEY_ID": os.environ["MINIO_S3_ACCESS_KEY"],
        "AWS_SECRET_ACCESS_KEY": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
        "AWS_REGION": "us-east-1",
        "AWS_ALLOW_HTTP": "true",
        "aws_conditional_put": "etag",
    }

    def rows(table):
        # The threads of the pyarrow engine call into Python, and abort it if it is exiting by then.
        read = DeltaTable(f"s3://{bucket}/{path}/{table}", storage_options=options).to_pyarrow_table(engine="datafusion")
        return read.to_pylist()

    expected, refused = [], []
    for order, (source, zone) in enumerate(ZONES.items()):
        events = [{"date": date, "message": f"{source} {number}"} for number, date in enumerate(dates(zone))]
        for number, event in enumerate(events):
            timestamp = to_utc_ms(event["date"], zone)
            if timestamp is None:
                refused.append((source, event["message"]))
            else:
                expected.append((timestamp, order, number, event["message"]))
        # Several versions, of which one is small.
        for begins, ends in [(0, 10), (10, len(events) // 2), (len(events) // 2, len(events))]:
            data = pa.Table.from_pylist(events[begins:ends])
            write_deltalake(f"s3://{bucket}/{path}/{source}", data, mode="append", storage_options=options)
    expected = [(timestamp, message) for timestamp, _, _, message in sorted(expected)]

    with tempfile.TemporaryDirectory() as directory:
        output = Path(directory) / "results.csv"
        for part in ["pipeline", "reader"]:
            command = [binary, f"--part={part}", f"--lake-path={path}", f"--output={output}", "--idle-timeout-ms=60000"]
            with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
                # It ends when it is through.
                process.stdin.write(b"\n")
                process.stdin.flush()
                if process.wait(120) != 0:
                    sys.exit(f"the {part} ends with exit code {process.returncode}")
        with open(output, newline="") as file:
            written = [(int(row["timestamp"]), row["message"]) for row in csv.DictReader(file)]

    # A Delta table has no row order, so both sides are sorted. The order of the file is compared as it is.
    unified = sorted((row["timestamp"], row["message"]) for row in rows("utc"))
    rejected = sorted((row["source"], row["message"]) for row in rows("rejected"))
    problems = [
        name
        for name, is_right in [
            ("the table has other events than Python makes", unified == sorted(expected)),
            ("the file has other events, or another order", written == expected),
            ("other events were rejected", rejected == sorted(refused)),
        ]
        if not is_right
    ]
    if problems:
        sys.exit("; ".join(problems))
    print(f"{len(expected):,} events of a year are as Python has them, {len(refused):,} were rejected as they should be")


if __name__ == "__main__":
    main()
