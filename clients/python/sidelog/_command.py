"""A small command that appends the lines of stdin to a log, or prints a log's records."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable

from ._client import connect
from ._core.errors import Error
from ._core.records import Record
from ._streams import Position, Producer, consume


def print_lines(records: Iterable[Record]) -> int | None:
    """Prints the records, and returns the offset after the last one."""
    end = None
    for record in records:
        sys.stdout.buffer.write((record.value or b"") + b"\n")
        end = record.offset + 1
    sys.stdout.buffer.flush()
    return end


def main() -> None:
    command, log, start, name = [*sys.argv[1:], None, None, None, None][:4]
    if log is None or command not in ("produce", "consume") or (start == "--position") != (name is not None):
        sys.exit("usage: sidelog.py produce LOG | consume LOG [FROM | --position NAME]")
    client = connect(wait=0)
    if command == "produce":
        producer, rest = Producer(client, log), b""
        while chunk := os.read(sys.stdin.fileno(), 1 << 16):  # the input that is available now
            *lines, rest = (rest + chunk).split(b"\n")
            producer.append(map(Record, lines))
        if rest:
            producer.append([Record(rest)])
    elif name is not None:
        position = Position(client, log, name)
        end = print_lines(position.consume())
        if end is not None:
            position.store(end)
    else:
        print_lines(consume(client, log, int(start) if start else None))


def run() -> None:
    """Runs `main`, and turns its errors into an exit status."""
    try:
        main()
    except (Error, OSError, ValueError) as error:
        sys.exit(f"sidelog: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
