# mypy: ignore-errors
"""Builds a TaskResult from a task's history and the status of its job."""

from __future__ import annotations

from dataclasses import dataclass, fields, replace
from datetime import datetime
from traceback import format_exception
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.base import TaskError
from django.tasks.exceptions import TaskResultDoesNotExist
from django.utils import timezone

from .. import TaskStatus
from ._history import History

UNFINISHED_STATES = ("scheduled", "waiting", "running", "retrying")
FAILED_STATES = ("dead", "canceled", "discarded", "lost")
_TRACEBACK_LENGTH_MAX = 32_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Result(TaskResult):  # type: ignore[misc, type-arg]  # the stub is generic and not frozen
    """A TaskResult that also identifies its job."""

    job_id: str | None = None  # for a queue's calls and the command; None while the task is in the outbox
    return_value_error: str | None = None  # why the return value of a successful task is not available

    def __post_init__(self) -> None:
        """Skips Django's conversion of the arguments, which are already decoded JSON."""

    @property
    def return_value(self) -> Any:
        if self.return_value_error:
            raise ValueError(f"The task succeeded, but its value is not available: {self.return_value_error}")
        # super() does not work in a dataclass with slots.
        return TaskResult.return_value.fget(self)  # type: ignore[attr-defined]

    def refresh(self) -> None:
        current = self.task.get_backend().get_result(self.id)
        for each in fields(self):
            if each.name != "task":
                object.__setattr__(self, each.name, getattr(current, each.name))

    async def arefresh(self) -> None:
        await sync_to_async(self.refresh)()


def error_of(error: BaseException) -> TaskError:
    text = "".join(format_exception(error)).encode(errors="replace").decode()
    if len(text) > _TRACEBACK_LENGTH_MAX:
        half = _TRACEBACK_LENGTH_MAX // 2
        text = f"{text[:half]}\n...\n{text[-half:]}"
    kind = type(error)
    return TaskError(exception_class_path=f"{kind.__module__}.{kind.__qualname__}", traceback=text)


def django_time(time: datetime | None) -> datetime | None:
    return (
        timezone.make_naive(time, timezone.get_default_timezone()) if time and not settings.USE_TZ else time
    )


def result_of(
    task: Task[..., Any], history: History, status: TaskResultStatus = TaskResultStatus.READY
) -> Result:
    call, attempts = history.call, history.attempts
    return Result(
        task=task,
        id=call.result_id,
        job_id=history.job_id,
        status=status,
        enqueued_at=django_time(call.enqueued_at),
        started_at=django_time(attempts[0].started_at) if attempts else None,
        last_attempted_at=django_time(attempts[-1].started_at) if attempts else None,
        finished_at=None,
        args=call.args,
        kwargs=call.kwargs,
        backend=task.backend,
        errors=[attempt.error for attempt in attempts if attempt.error],
        worker_ids=[attempt.worker for attempt in attempts],
    )


def succeeded(result: Result, value: Any, finished_at: datetime | None) -> Result:
    result = replace(result, status=TaskResultStatus.SUCCESSFUL, finished_at=finished_at)
    object.__setattr__(result, "_return_value", value)
    return result


def failed(result: Result, error: TaskError | None, finished_at: datetime | None) -> Result:
    errors = result.errors + ([error] if error else [])
    return replace(result, status=TaskResultStatus.FAILED, errors=errors, finished_at=finished_at)


def job_error(text: str) -> TaskError:
    """Describes a failure that the task did not raise, such as a crash or a cancellation."""
    return TaskError(exception_class_path="sidelog.Dead", traceback=text)


def result_with_status(task: Task[..., Any], history: History, status: TaskStatus) -> Result:
    result = replace(result_of(task, history), job_id=status.id)
    if status.state == "unknown":
        raise TaskResultDoesNotExist(f"the server no longer knows how task {result.id} ended")
    if status.state == "done":
        result = replace(result, return_value_error=status.result_error)
        return succeeded(result, status.result, django_time(status.ended_at))
    if status.state in UNFINISHED_STATES:
        return replace(result, status=TaskResultStatus.RUNNING) if status.state == "running" else result
    has_raised = status.state in ("dead", "discarded") and history.attempts and history.attempts[-1].error
    cause = ": ".join(filter(None, [f"the job is {status.state}", status.error]))
    return failed(result, None if has_raised else job_error(cause), django_time(status.ended_at))
