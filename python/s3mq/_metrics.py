"""What producers and consumers have counted since they were opened."""

from dataclasses import dataclass
from typing import Literal

WaitReason = Literal["data", "reads", "permits", "keys", "acknowledgements", "lease"]


@dataclass(frozen=True)
class StoreMetrics:
    """The metrics of a `Queue`'s connection, which its producers and consumers share.

    is_answering: False if the last attempt got no answer or a temporary error, or none has come for a second.
    unanswered_seconds: the length of all outages of more than a second, and of the present wait for an answer.
    requests: see `Queue.requests`.
    """

    is_answering: bool
    unanswered_seconds: float
    requests: dict[str, int]


@dataclass(frozen=True)
class ProducerMetrics:
    """The figures of a producer. Messages that were sent and are neither pending nor failed are committed."""

    sent: int
    pending: int
    failed: int
    store: StoreMetrics
    group_commit: bool


@dataclass(frozen=True)
class ConsumerMetrics:
    """The figures of a consumer. Without a subscription, the counts of acknowledgements and redeliveries stay 0.

    delivered: messages that the program has received, including the `redelivered` ones.
    acknowledged: messages that were acknowledged, including the buried ones.
    refused: deliveries that ended by `nack` or a dropped message.
    buried: messages that went to the dead letters, by `bury` or after `max_redeliveries`.
    unacknowledged: messages that were delivered or held back and aren't acknowledged, plus up to 63 next in line.
    awaiting_redelivery: unacknowledged messages that wait to come again, or for a refused message of their key.
    oldest_unacknowledged_seconds: the time since the oldest unacknowledged message was committed, by its writer's
        clock.
    lag_seconds: the time since the last delivered data file was committed; 0 once no more messages were found.
    permits: how many messages the program is waiting for; 0 while it is busy, and math.inf for any number.
    waiting_for: why the program gets nothing just now; None if it isn't waiting.
    waited_seconds: how long nothing was delivered, by reason. "permits" is the time in which the program didn't wait.
    has_table: False while the consumer waits for the table to be created.
    """

    delivered: int
    redelivered: int
    acknowledged: int
    refused: int
    buried: int
    unacknowledged: int
    awaiting_redelivery: int
    oldest_unacknowledged_seconds: float | None
    lag_seconds: float
    permits: float
    waiting_for: WaitReason | None
    waited_seconds: dict[WaitReason, float]
    has_table: bool
    store: StoreMetrics
