"""Running servers, and talking to them."""

import http.client
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from signal import SIGKILL

from conftest import PATIENCE

Service = subprocess.Popen[bytes]


class Services(ExitStack):
    """Starts programs in a directory, and kills them and their workers at the end. They write to the test's output."""

    def __init__(self, directory: Path, environment: Mapping[str, str]) -> None:
        super().__init__()
        self.directory, self.environment = directory, os.environ | environment
        # Servers inherit this socket, so requests wait in its backlog while none is ready.
        self.listener = self.enter_context(socket.create_server(("127.0.0.1", 0), backlog=256))

    def python(self, *arguments: str | Path) -> Service:
        process = Service(
            [sys.executable, *arguments],
            cwd=self.directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            pass_fds=[self.listener.fileno()],
            start_new_session=True,
        )
        self.callback(_kill, process)
        return process

    def request(self, method: str, path: str, body: str | None = None) -> tuple[int, str]:
        """The status is 0 if there was no answer."""
        with closing(http.client.HTTPConnection(*self.listener.getsockname(), timeout=PATIENCE)) as connection:
            try:
                connection.request(method, path, body, {"Content-Type": "application/json"})
                with connection.getresponse() as response:
                    return response.status, response.read().decode()
            except OSError, http.client.HTTPException:
                return 0, ""


def _kill(process: Service) -> None:
    # The id of a reaped process may belong to another process by now.
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, SIGKILL)
        process.wait()


def until(has_happened: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + PATIENCE
    while not has_happened():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.02)
