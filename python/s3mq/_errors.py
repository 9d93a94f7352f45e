"""The exceptions, by what the caller can do about them."""


class Error(Exception):
    """The base of all s3mq errors. It is raised directly when no subclass fits, as for a refused request.

    `in_doubt` says whether a failed message of a producer may be committed all the same, so that sending it again could
    make a duplicate.
    """

    def __init__(self, message: str = "", in_doubt: bool = False) -> None:
        super().__init__(message)
        self.in_doubt = in_doubt


class InvalidError(Error, ValueError):
    """An argument, option or variable is wrong. Trying again doesn't help."""


class CredentialsError(Error):
    """There are no credentials, or the store refuses them."""


class UnavailableError(Error):
    """The store gave no answer, or only temporary errors, until the timeout ran out."""


class UnsupportedError(Error):
    """The table can't be used in this way."""


class NotFoundError(Error):
    """There is no such subscription or table."""


class InUseError(Error):
    """Another consumer has the subscription."""


class TakenOverError(Error):
    """Another consumer has taken over. Subscribe again."""


class LostError(Error):
    """Committed messages are lost, and were skipped. The consumer goes on with the next call."""


class BrokenError(Error):
    """The log has a gap, can't be read, or was replaced, so messages may be lost. Nothing more is sent or delivered."""


class ClosedError(Error):
    """The producer or consumer was closed."""


class ForkError(Error, RuntimeError):
    """This process was forked after s3mq had started its threads, and can't use it."""


class UnclosedWarning(RuntimeWarning):
    """A producer was dropped with messages that weren't committed yet."""
