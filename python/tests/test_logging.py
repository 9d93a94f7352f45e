"""The queue's debug records in Python's `logging`."""

import logging
import time
from unittest import mock

import pytest
from conftest import PATIENCE, send

import s3mq


def test_debug_records_are_made_only_once_they_are_wanted(queue: s3mq.Queue, caplog: pytest.LogCaptureFixture) -> None:
    with mock.patch.object(logging.getLogger("s3mq"), "log") as log:
        send(queue, "unlogged")
    assert not any("version=" in call.args[1] for call in log.call_args_list if call.args[0] == logging.DEBUG)

    caplog.set_level(logging.DEBUG, logger="s3mq")
    send(queue, "logged")
    deadline = time.monotonic() + PATIENCE
    while not any(level == logging.DEBUG and "version=" in text for _, level, text in caplog.record_tuples):
        assert time.monotonic() < deadline
        time.sleep(0.01)
