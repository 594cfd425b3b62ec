# mypy: ignore-errors
"""The class of the backend's tasks. Django 6.1 passes it the further arguments of `@task`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from django.tasks import Task

from .._core.leases import AttemptLimits
from .._core.wire import Duration
from .._tasks.limits import TaskLimits, parse_limits


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitedTask(Task):  # type: ignore[type-arg]  # only the stub is generic
    """A task that can override the backend's options of the same names."""

    max_attempts: int | None = None
    delay: Duration | None = None
    max_delay: Duration | None = None
    job_timeout: Duration | None = None


def limits_of(task: Task[..., Any], options: Mapping[str, Any]) -> AttemptLimits | None:
    """Raises ValueError or TypeError if a limit is invalid, or exceeds that in the backend's options."""
    own = {name: getattr(task, name, None) for name in TaskLimits.__annotations__}
    return parse_limits(task.module_path, own, options)
