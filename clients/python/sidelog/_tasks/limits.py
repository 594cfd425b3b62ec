"""A task's own attempts, backoff and timeout. Workers enforce them, so the queue's are the upper limits."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, NoReturn, TypedDict

from .._core import status
from .._core.errors import Error
from .._core.identity import KnownLogs
from .._core.job import Dead
from .._core.leases import AttemptLimits, Lease
from .._core.wire import Duration, milliseconds, ranged
from .._io.session import Session
from .format import TASK_GROUP

MAX_ATTEMPTS_DEFAULT = 10
_DELAY_MS_DEFAULT, _MAX_DELAY_MS_DEFAULT = 1000, 300_000
_TIMEOUT_MS_MIN = 100


class TaskLimits(TypedDict, total=False):
    """The keyword arguments of `queue.task` that override the queue's settings of the same names."""

    max_attempts: int | None  # attempts that crash their worker count
    delay: Duration | None
    max_delay: Duration | None
    job_timeout: Duration | None


class RepeatedDeath(Dead):
    """Its text is the error of an earlier attempt, and is stored as it is."""

    is_verbatim = True


def parse_limits(task: str, own: Mapping[str, Any], queue: Mapping[str, Any]) -> AttemptLimits | None:
    """Returns None if the task sets no limit. Raises ValueError if a limit exceeds the queue's."""
    if all(own.get(name) is None for name in TaskLimits.__annotations__):
        return None

    def check(option: str, value: float, limit: float) -> float:
        if value > limit:
            raise ValueError(
                f"{option} of the task {task!r} must be at most the queue's {limit:g}, "
                f"not {own[option] or '0 (no limit)'}; raise the queue's {option}"
            )
        return value

    max_attempts = timeout = math.inf
    if own.get("max_attempts") is not None:
        limit = queue.get("max_attempts") or MAX_ATTEMPTS_DEFAULT
        max_attempts = check("max_attempts", ranged("max_attempts", own["max_attempts"], 1, 10_000), limit)
    if (timeout_ms := _ms_of(own, "job_timeout")) is not None:
        if 0 < timeout_ms < _TIMEOUT_MS_MIN:
            raise ValueError(f"job_timeout must be at least 0.1 seconds, not {own['job_timeout']}")
        longest = (_ms_of(queue, "job_timeout") or math.inf) / 1000
        timeout = check("job_timeout", timeout_ms / 1000 or math.inf, longest)
    return AttemptLimits(max_attempts, timeout, _backoff_of(task, own, queue))


def _backoff_of(task: str, own: Mapping[str, Any], queue: Mapping[str, Any]) -> tuple[int, int] | None:
    """An omitted delay is the queue's, adjusted to fit the given one."""
    first, longest = _ms_of(own, "delay"), _ms_of(own, "max_delay")
    if first is None:
        if longest is None:
            return None
        inherited = _ms_of(queue, "delay")
        first = min(longest, _DELAY_MS_DEFAULT if inherited is None else inherited)
    if longest is None:
        inherited = _ms_of(queue, "max_delay")
        longest = max(first, _MAX_DELAY_MS_DEFAULT if inherited is None else inherited)
    if first > longest:
        raise ValueError(
            f"delay of the task {task!r} must be at most its max_delay {own['max_delay']}, not {own['delay']}"
        )
    return first, longest


def _ms_of(options: Mapping[str, Any], name: str) -> int | None:
    return None if options.get(name) is None else milliseconds(name, options[name], 7)


async def refuse_exhausted(session: Session, lease: Lease) -> NoReturn:
    """Makes a job dead whose last attempt has crashed, or has failed on a worker without its limits."""
    job = lease.job
    target = status.job_target(KnownLogs.only(job.log, lease.pin), job.log, TASK_GROUP, job.record.offset)
    try:
        last_error = (await session.waits.wait(target, lambda: 0, math.inf)).error
    except Error:
        last_error = ""
    raise RepeatedDeath(last_error or f"the worker of attempt {job.attempt - 1} crashed or lost its lease")
