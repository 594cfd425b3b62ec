# mypy: ignore-errors
"""One call of a task, in the forms that the queue, the history and the outbox store."""

from __future__ import annotations

import json
import re
import secrets
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from django.utils.json import normalize_json

from .._core.records import Record, encode_json
from .._core.wire import unix_ms_of
from .._tasks.format import decode_json, header_text
from .._tasks.guards import describe_for_header, with_original_keys

HOLD = timedelta(hours=1)  # how long a job waits for the end of its transaction
_SCALAR_TYPES = frozenset({str, int, float, bool, type(None)})


class ResultTimes(NamedTuple):
    """The Unix times in a result's id, which locate its job without the history. 0 means none."""

    enqueued_ms: int
    due_ms: int


@dataclass(frozen=True)
class Call:
    id: str | None  # the id of the result; None means that the job's id is used
    task: str
    queue: str
    args: list[Any]
    kwargs: dict[str, Any]
    key: str | None
    enqueued_at: datetime
    run_after: datetime | None = None
    lost: str | None = None  # describes what JSON has removed from the arguments

    @property
    def result_id(self) -> str:
        assert self.id is not None, "a submitted call has an id"
        return self.id

    @property
    def is_deferred(self) -> bool:
        return self.run_after is not None and self.run_after > self.enqueued_at

    def with_own_id(self) -> Call:
        """A job that is not yet in its log has no permanent id, but Django needs one id throughout."""
        due_ms = unix_ms_of("run_after", self.run_after) if self.run_after and self.is_deferred else 0
        times = f"{unix_ms_of('enqueued_at', self.enqueued_at):x}_{due_ms:x}"
        return replace(self, id=self.id or f"task_{times}_{secrets.token_hex(16)}")

    def to_input(self) -> dict[str, Any]:
        return {"args": self.args, "kwargs": self.kwargs, **({"id": self.id} if self.id else {})}

    def to_json(self) -> dict[str, Any]:
        run_after = self.run_after and self.run_after.isoformat()
        fields = {name: value for name, value in vars(self).items() if name != "lost" or value is not None}
        return {**fields, "enqueued_at": self.enqueued_at.isoformat(), "run_after": run_after}

    @classmethod
    def from_json(cls, value: dict[str, Any]) -> Call:
        return cls(
            **{name: value[name] for name in ("id", "task", "queue", "args", "kwargs", "key")},
            enqueued_at=datetime.fromisoformat(value["enqueued_at"]),
            run_after=value["run_after"] and datetime.fromisoformat(value["run_after"]),
            lost=value.get("lost"),
        )

    @classmethod
    def from_record(cls, record: Record, job_id: str, queue: str) -> Call:
        """A job whose input is invalid has no arguments, but it still has a result."""
        try:
            arguments = parse_input(decode_json(record.value))
        except ValueError, RecursionError:
            arguments = parse_input(None)
        times = times_in(arguments["id"] or "") or ResultTimes(0, 0)
        return cls(
            id=arguments["id"] or job_id,
            task=header_text(record, "task") or "",
            queue=queue,
            args=arguments["args"],
            kwargs=arguments["kwargs"],
            key=None if record.key is None else record.key.decode(errors="replace"),
            enqueued_at=time_of(times.enqueued_ms or record.append_time),
            run_after=time_of(times.due_ms) if times.due_ms else None,
        )


def time_of(unix_ms: int) -> datetime:
    return datetime.fromtimestamp(unix_ms / 1000, UTC)


def as_stored(value: Any) -> Any:
    """Returns the value that a reader will decode. Raises an error for a value such as NaN."""
    return json.loads(encode_json(value))


def normalized(value: Any) -> Any:
    """Equals Django's `normalize_json` for the value without its guards, but is faster for built-in types."""
    kind = type(value)
    if kind is dict:
        return {
            key if type(key) is str else normalize_json(key): (
                part if type(part) in _SCALAR_TYPES else normalized(part)
            )
            for key, part in value.items()
        }
    if kind is list or kind is tuple:
        return [part if type(part) in _SCALAR_TYPES else normalized(part) for part in value]
    return value if kind in _SCALAR_TYPES else normalize_json(with_original_keys(value))


def encode_arguments(args: Any, kwargs: Any) -> dict[str, Any]:
    """Returns the fields `args`, `kwargs` and `lost` of a call."""
    arguments = normalized({"args": args, "kwargs": kwargs})
    data = encode_json(arguments)
    lost = describe_for_header(arguments, data)
    return {**json.loads(data), "lost": lost and lost.decode()}


def times_in(result_id: str) -> ResultTimes | None:
    """Returns None unless `with_own_id` has created the id. The ids of release 0.10 have no times."""
    found = re.fullmatch(r"task_(?:([0-9a-f]{1,11})_([0-9a-f]{1,11})_)?[0-9a-f]{32}", result_id)
    return ResultTimes(int(found[1] or "0", 16), int(found[2] or "0", 16)) if found else None


def is_result_id(value: object) -> bool:
    return isinstance(value, str) and re.fullmatch(r"[A-Za-z0-9_-]{1,63}", value) is not None


def parse_input(value: Any) -> dict[str, Any]:
    """Validates a job's input, which another program may have written, and fills in the defaults."""
    defaults: dict[str, Any] = {"args": [], "kwargs": {}, "id": None}
    if value is None:
        return defaults
    if isinstance(value, dict) and value.keys() <= defaults.keys():
        parsed = {**defaults, **value}
        has_valid_id = parsed["id"] is None or is_result_id(parsed["id"])
        if isinstance(parsed["args"], list) and isinstance(parsed["kwargs"], dict) and has_valid_id:
            return parsed
    raise ValueError('the input of a Django task must have the form {"args": [...], "kwargs": {...}}')
