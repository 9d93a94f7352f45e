"""How often a process copies each byte of its messages, counted by valgrind. The kernel's copies aren't counted."""

import re
import subprocess

from .heavy import write_lines
from .markdown import goal, table
from .run import BESIDE, Json, Run, check

VALGRIND = ["valgrind", "--tool=dhat", "--mode=copy", "--dhat-out-file=/dev/null"]
# One more copy of the messages would exceed each limit.
MAX_COPIES = {"`send`": 1.5, "the pacer": 1.5, "`receive`": 3.0}


def copies_of(run: Run, arguments: str) -> float:
    with (run.scratch / "lines").open("rb") as lines:
        command = [*VALGRIND, *run.command(arguments)]
        done = subprocess.run(command, stdin=lines, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False)
    printed = done.stderr.decode()
    check(done.returncode == 0, printed)
    copied_bytes = int(re.findall(r"Total: +([\d,]+) bytes", printed)[-1].replace(",", ""))
    return float(copied_bytes / (run["megabytes"] * 1e6))


def measure(run: Run) -> Json:
    write_lines(run)
    size = run["message_bytes"]
    messages = run["megabytes"] * 10**6 // size
    # Valgrind is slow, so only a long interval gives full files.
    writing = "--quiet --commit-interval 10s"
    commands = {
        "`send`": f"send --lake-path sent {writing}",
        "the pacer": f"producer --lake-path paced {writing} --rate {messages} --messages {messages} --message-size {size}",
        "`receive`": "receive --lake-path sent",
    }
    copies = {}
    for mark, turn in run.turns():
        with run.serve():
            for name, command in commands.items():
                copies[name + mark] = copies_of(turn, f"{command} --no-hedging")
    is_met = all(copies[name] <= limit for name, limit in MAX_COPIES.items())
    return {"copies": copies, "failed": not is_met and not run.is_smoke}


def render(document: Json) -> list[str]:
    rows = []
    for name, copies in document["copies"].items():
        limit = "" if name.endswith(BESIDE) else goal(f"at most {MAX_COPIES[name]}", copies <= MAX_COPIES[name])
        rows.append([name, f"{copies:.2f}", limit])
    return [table(["process", "copies of a byte", "goal"], rows)]
