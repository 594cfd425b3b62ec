"""The names, keys and JSON encoding that the task libraries of all languages share."""

from __future__ import annotations

import json
import re
from typing import Any, NamedTuple, NoReturn

from .._core.records import Record
from .._core.wire import to_bytes

TASK_GROUP = "tasks"
# A delayed job has a random value here. A restore can append the job again, at another offset and time.
NONCE_HEADER = "sidelog-task-nonce"
LOST_HEADER = "sidelog-task-lost"  # describes what JSON has removed from the input
CRON_MARK_HEADER = "sidelog-task-cron"  # marks a cron that a library has stored, and each of its runs
QUEUE_NAME_LENGTH_MAX = 186


class EncodedInput(NamedTuple):
    data: bytes | None
    lost: bytes | None = None  # the value of LOST_HEADER


def check_name(what: str, name: str, length_max: int = 200) -> str:
    if (
        not isinstance(name, str)
        or len(name) > length_max
        or not re.fullmatch(r"[\w-][\w.-]*", name, re.ASCII)
    ):
        raise ValueError(
            f"{what} must be 1 to {length_max} of A-Z a-z 0-9 . _ - without a leading dot, not {name!r}"
        )
    return name


def journal_log_of(queue_name: str) -> str:
    return f"{queue_name}.{TASK_GROUP}.steps"


def checkpoint_key_of(record: Record) -> bytes:
    """A job keeps its offset and append time after a restore, and when it is retried from its dead letter."""
    return f"steps/{record.offset}/{record.append_time}".encode()


def output_key_of(log_uid: str, offset: int) -> bytes:
    return f"output/{log_uid}/{offset}".encode()


def task_record(task: str, value: EncodedInput, key: str | None, headers: dict[str, str]) -> Record:
    if "task" in headers:
        raise ValueError('headers must not include "task", which holds the name of the task')
    if value.lost is not None:
        headers = {**headers, LOST_HEADER: value.lost.decode()}
    return Record(
        value.data, None if key is None else to_bytes("key", key), headers={"task": task, **headers}
    )


def header_text(record: Record, name: str) -> str | None:
    for found, value in record.headers:
        if found == name:
            return value.decode(errors="replace")
    return None


def own_headers(record: Record) -> dict[str, str]:
    """Returns the headers from `enqueue` and its hook."""
    return {
        name: value.decode(errors="replace")
        for name, value in record.headers
        if name not in ("task", NONCE_HEADER, LOST_HEADER, CRON_MARK_HEADER)
    }


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON value")


_STRICT_JSON = json.JSONDecoder(parse_constant=_refuse_constant)


def decode_json(data: bytes | None) -> Any:
    """Unlike `json.loads`, it refuses NaN and UTF-16, which workers in other languages cannot read."""
    return _STRICT_JSON.decode(data.decode()) if data else None
