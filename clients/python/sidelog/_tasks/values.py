"""The arguments and results of a queue's calls."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, NamedTuple, TypedDict

from .._core.records import Record
from .._core.status import JobStatus
from .._core.wire import Duration, Text
from .debounce import Debounce, DebouncedCall
from .ids import JobRef

_TASK_STATES = {"not-reached": "waiting", "held": "running", "delayed": "retrying", "dying": "running"}


class BatchOptions(TypedDict, total=False):
    """The keyword arguments of `enqueue_many`."""

    key: str | None  # the tenant; keys share the workers fairly
    headers: Mapping[str, str] | None  # metadata that the function receives in `job.headers`
    timeout: Duration | None  # the time limit of the call, including its retries


class EnqueueOptions(BatchOptions, total=False):
    """The keyword arguments of `enqueue`. They have the same meaning as in `Client.append`."""

    after: Duration | None  # delays the job by this long
    at: datetime | None  # delays the job until this time, which must have a time zone
    idempotency_key: Text | None  # a repeated call with this key returns the first job
    replace: bool  # replaces the delayed job that has the same `idempotency_key`
    debounce: Debounce | None  # replaces the job with the same debounce key, unless that job is due


@dataclass(frozen=True)
class EnqueueCall:
    """The argument of the hook `around_enqueue`, which may change `headers`."""

    queue: str
    task: str
    key: str | None
    headers: dict[str, str]


class Submission(NamedTuple):
    """The validated arguments of one call that enqueues. With `once` or `due`, it has one record."""

    records: list[Record]
    once: bytes | None
    due: bytes | None
    options: EnqueueOptions
    debounce: DebouncedCall | None = None


@dataclass(frozen=True)
class Enqueued:
    """The result of `enqueue`."""

    id: str  # identifies the job in `status`, `result`, `output` and `cancel`, in any process
    duplicate: bool = False  # an earlier call with this idempotency key has enqueued the job


@dataclass(frozen=True)
class TaskStatus:
    """The state of a job.

    A job is scheduled, waiting, running or retrying, and ends as done, dead, canceled, discarded or lost.
    The state is "unknown" if the job has ended and the server no longer remembers how.
    """

    id: str  # the permanent id, unless the job is still scheduled
    state: str
    attempts: int  # for a job that has ended, 0 means unknown
    error: str | None  # of the last failed attempt
    result: Any  # what the function returned, if the job is done and the queue keeps results
    result_error: str | None  # why the result is missing
    due_at: datetime | None  # of a scheduled job, or of the next retry
    started_at: datetime | None  # of the attempt that is running or has succeeded
    ended_at: datetime | None
    worker: str | None  # the worker that is running the job
    offset: int | None  # the offset of the job's record, once it is in the log
    scheduled_id: int | None  # only while the job has no offset


@dataclass(frozen=True)
class DeadJob:
    """Describes the death of a job to the hook `on_dead`."""

    id: str
    queue: str
    task: str
    key: str | None
    headers: dict[str, str]
    error: str  # of the last attempt, or the reason for the death if that attempt has reported none
    attempts: int  # the number of times that the job was claimed
    died_at: datetime  # a job that is retried by hand can die again


@dataclass(frozen=True)
class OutputEvent:
    """An emitted `value`, a reset that discards all earlier values, or the end with the job's `state`."""

    type: Literal["value", "reset", "end"]
    value: Any = None
    state: str | None = None


def task_status(ref: JobRef, job: JobStatus) -> TaskStatus:
    return TaskStatus(
        id=ref.id,
        state=job.outcome or _TASK_STATES.get(job.state, job.state),
        attempts=job.attempts,
        error=job.error or job.reason,
        result=job.result,
        result_error=job.result_error,
        due_at=job.due_at,
        started_at=job.held_since or job.claimed_at,
        ended_at=job.settled_at or job.died_at,
        worker=job.worker,
        offset=None if ref.is_delayed else ref.number,
        scheduled_id=ref.number if ref.is_delayed else None,
    )


def bare_status(state: str) -> JobStatus:
    """Returns the status of a job that is not in a log."""
    outcome = state if state in ("done", "dead", "canceled") else None
    return JobStatus(-1, state, 0, "", None, None, None, None, None, outcome)
