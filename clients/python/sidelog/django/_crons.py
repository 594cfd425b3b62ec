# mypy: ignore-errors
"""Parses the option `crons`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from django.conf import settings
from django.utils.json import normalize_json

from .._core.wire import Duration
from ._call import as_stored, parse_input
from ._registry import find_task

if TYPE_CHECKING:
    from ._backend import Backend

_FIELDS = ("task", "schedule", "args", "kwargs", "zone", "tenant")


@dataclass(frozen=True)
class CronEntry:
    task: str
    queue: str
    schedule: str | Duration
    input: dict[str, Any]
    zone: str
    key: str | None


def parse_cron(backend: Backend, entry: Mapping[str, Any]) -> CronEntry:
    if not isinstance(entry, Mapping) or not {"task", "schedule"} <= entry.keys() <= set(_FIELDS):
        raise ValueError(f"a cron must have a task and a schedule, and may have {', '.join(_FIELDS[2:])}")
    task = find_task(entry["task"]) if isinstance(entry["task"], str) else None
    if task is None:
        raise ValueError(f"task must be the dotted path of a declared task, not {entry['task']!r}")
    if backend.queues and task.queue_name not in backend.queues:
        raise ValueError(f"the task's queue {task.queue_name!r} must be in QUEUES")
    arguments: Any = normalize_json({"args": entry.get("args", []), "kwargs": entry.get("kwargs", {})})
    parse_input(as_stored(arguments))
    schedule, key = entry["schedule"], entry.get("tenant")
    needs_zone = isinstance(schedule, str) and not schedule.startswith(("CRON_TZ=", "TZ=", "@every"))
    zone = entry.get("zone", settings.TIME_ZONE if needs_zone else "")
    return CronEntry(
        entry["task"], task.queue_name, schedule, arguments, zone, None if key is None else str(key)
    )
