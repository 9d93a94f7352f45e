"""Options and results. An option that is left out or None has the default of the Rust library."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, NamedTuple, Protocol, TypedDict

Seconds = float | timedelta | str
Bytes = bytes | bytearray | memoryview | str
Row = Mapping[str, object]
Start = str | int | datetime | timedelta
SubscriptionType = Literal["exclusive", "failover", "shared", "key_shared"]


class ArrowSchema(Protocol):
    def __arrow_c_schema__(self) -> object: ...


class ArrowArray(Protocol):
    def __arrow_c_array__(self) -> tuple[object, object]: ...


class ArrowStream(Protocol):
    def __arrow_c_stream__(self) -> object: ...


class JsonText(str):
    """The text of a received column of JSON. A producer stores it as it is, and not as a string in quotes."""

    __slots__ = ()


class QueueOptions(TypedDict, total=False):
    """The keyword arguments of `Queue`. Times are seconds, timedeltas or text like "500ms".

    request_timeout: the limit of an attempt that makes no progress (default: 30 s).
    retry_timeout: how long a request is retried while the store answers others (default: 60 s).
    stall_timeout: how long a store that answers nothing is waited for (default: 120 s).
    hedging: whether an unusually slow GET or data PUT is sent a second time (default: True).
    notifications: whether the store's notifications are used if it has any, as MinIO does (default: True).
    """

    request_timeout: Seconds | None
    retry_timeout: Seconds | None
    stall_timeout: Seconds | None
    hedging: bool | None
    notifications: bool | None


class ProducerOptions(TypedDict, total=False):
    """The keyword arguments of `Queue.producer`. Times are seconds, timedeltas or text like "500ms".

    commit_interval: how often a batch is committed (default: 1 s). With 0 (the bench's `auto`), each batch is committed
        as soon as the previous commit is done.
    group_commit: share commits with the table's other producers that have the same interval (default: only while this
        producer and enough others send in nearly every interval).
    continue_after_outage: fail only the messages that have waited for `stall_timeout`, and send later ones once the
        store is back (default: False). A failed message may still be committed, but never twice, and never after a
        later one.
    retention: expire the table's messages that are older than this, at least 10 s (default: never). Below an hour, it
        must be text or a timedelta. Only one producer of a table needs this option.
    keep_unacknowledged: make retention keep the messages that a subscription hasn't acknowledged (default: True).
    compact: make retention also merge small data files, so that queries stay fast (default: False).
    schema: create a table of rows with these columns, as an Arrow schema or Delta's JSON. An existing table must have
        them.
    add_columns: add the nullable columns and struct fields that `schema` has and the table lacks (default: False).
    key: the column of a new table's `schema` whose values are the keys of its rows.
    keys: True requires a table with keys, False creates one without. By default a new table has them.
    max_batch_bytes: the size at which a batch is committed before its interval is over (default: 8 MiB).
    compression: the compression of data files (default: "none").
    encoding: the encoding of the messages in data files (default: "plain").
    checkpoint_interval: the least number of versions between two checkpoints. With 0, none are made. By default it is
        1,000, and a queue with retention gets extra checkpoints where they are cheap.
    id: the value of the column `producer` (default: -1).
    append_to_existing: also write to a table that s3mq didn't create (default: False).
    """

    commit_interval: Seconds | None
    group_commit: bool | None
    continue_after_outage: bool | None
    retention: Seconds | None
    keep_unacknowledged: bool | None
    compact: bool | None
    schema: ArrowSchema | str | bytes | None
    add_columns: bool | None
    key: str | None
    keys: bool | None
    max_batch_bytes: int | None
    compression: Literal["none", "lz4", "zstd"] | None
    encoding: Literal["plain", "prefix"] | None
    checkpoint_interval: int | None
    id: int | None
    append_to_existing: bool | None


class ConsumerOptions(TypedDict, total=False):
    """The keyword arguments of `Queue.consumer`. Times are seconds, timedeltas or text like "500ms".

    start: "earliest" (the default), "latest", "snapshot" (the rows that the table has now), a version (int), a
        datetime with a time zone, an age (timedelta), or one of them as text, like "2026-12-24T08:00:00Z" or "2h".
        An existing subscription resumes instead.
    commit_interval: the producers' commit interval, which sets how often the log is polled while commits can't be
        predicted (default: 1 s).
    poll_interval: poll the log at this fixed interval, instead of when a commit is due or notified.
    max_inflight_bytes: the limit for data that is fetched ahead or not yet acknowledged (default: 64 MiB, and up
        to 224 MiB of fetched data while more raises the throughput).
    key: the column that has the keys of rows, if the table doesn't name one. A subscription keeps it.
    rows: whether a table with a column `data` delivers whole rows, or that column alone. By default it delivers rows if
        another writer has created it with further columns. A subscription keeps its first choice.
    ignore_removes: read past a version in which another writer removed rows, instead of failing (default: False).
        Rewritten rows come again.
    skip_change_commits: pass over such a version and any rows that it adds, with a warning in the log (default: False).
    """

    start: Start | None
    commit_interval: Seconds | None
    poll_interval: Seconds | None
    max_inflight_bytes: int | None
    key: str | None
    rows: bool | None
    ignore_removes: bool | None
    skip_change_commits: bool | None


class SubscriptionOptions(ConsumerOptions, total=False):
    """The keyword arguments of `Queue.subscribe`: those of `ConsumerOptions`, and these.

    type: how messages are divided among the consumers. By default an existing subscription keeps its type, and a new
        one is "exclusive".
    nack_delay: when a refused message is delivered again (default: 1 s). Later messages of its key wait until it is
        acknowledged or buried, except with "shared".
    max_backoff: double `nack_delay` with each delivery of a message, up to this.
    ack_timeout: deliver a message again that wasn't acknowledged in this time (default: never).
    max_redeliveries: how often a message is delivered again before it moves to `Queue.dead_letters` (default: no
        limit). A message that crashes its consumers can take four crashes, even with a lower limit.
    ack_interval: the longest time between two saves of acknowledgements (default: 1 s), and at most a third of the
        lease.
    lease: how long the messages of a crashed or frozen consumer stay reserved for it (default: a tenth
        of the time since its last message, from 3 s to 45 s).
    """

    type: SubscriptionType | None
    nack_delay: Seconds | None
    max_backoff: Seconds | None
    ack_timeout: Seconds | None
    max_redeliveries: int | None
    ack_interval: Seconds | None
    lease: Seconds | None


class Position(NamedTuple):
    """The place of a message: its version, which data file of that version, and which message of that file."""

    version: int
    file: int
    message: int


@dataclass(frozen=True)
class DeadLetter:
    """Which subscription gave up on a message, its position in the table that it is from, and why."""

    subscription: str
    position: Position
    deliveries: int
    reason: str


@dataclass(frozen=True)
class Statistics:
    """The state of a subscription, as its consumers last saved it.

    backlog: committed messages that aren't acknowledged.
    unacknowledged: messages of the backlog that were delivered, plus up to 63 next in line for each consumer.
    acknowledged_until: all messages before this position are acknowledged.
    versions_behind: the number of versions from that position to the latest version.
    """

    type: SubscriptionType
    backlog: int
    unacknowledged: int
    acknowledged_until: Position
    versions_behind: int
    consumers: int
