# mypy: ignore-errors
"""One attempt of a Django task: the call of its function, its history, and its signals."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from functools import partial
from inspect import iscoroutinefunction
from typing import Any

from asgiref.sync import async_to_sync
from django.tasks import Task, TaskContext, TaskResultStatus
from django.tasks.signals import task_finished, task_started
from django.urls import get_script_prefix
from django.utils import timezone

from .. import Dead, Error, Job, Snooze, TaskJob
from .._tasks.format import LOST_HEADER, header_text
from .._tasks.job import run_inline
from ._backend import Backend
from ._call import Call, as_stored, normalized
from ._checkpoints import DeferredCheckpoints
from ._context import running
from ._database import managed_connections, refuse_open_transactions
from ._history import Attempt, History
from ._results import UNFINISHED_STATES, Result, error_of, failed, result_of, succeeded
from ._steps import AsyncJobView, close_steps, reopened_steps
from ._watcher import FailureWatcher

_LOSS_POLL_SECONDS = 0.2


@dataclass(frozen=True)
class WorkerProcess:
    """What the queues of one worker command share."""

    id: str
    watcher: FailureWatcher
    script_prefix: str = field(default_factory=get_script_prefix)


@dataclass(frozen=True, kw_only=True)
class _Context(TaskContext):  # type: ignore[misc, type-arg]  # the stub is generic and not frozen
    job: TaskJob

    @property
    def attempt(self) -> int:
        return self.job.attempt  # the history may be incomplete or turned off


class TaskAttempt:
    def __init__(
        self, backend: Backend, task: Task[..., Any], worker: WorkerProcess, claim: Job, job_id: str
    ):
        self._backend, self._store, self._task, self._worker = backend, backend.store, task, worker
        self._claim, self._job_id = claim, job_id
        self._history = History(Call.from_record(claim.record, job_id, task.queue_name), job_id)
        self._job: TaskJob | None = None
        self._has_started = False
        self._encoding_error: Exception | None = None  # Django's own backends report this error

    def run(self, job: TaskJob) -> Any:
        result, self._job = self._start(), job
        job._steps.deferral = DeferredCheckpoints(job)
        with managed_connections(), running(job):
            task_started.send_robust(type(self._backend), task_result=result)
            try:
                value = self._call(result, job)
            except BaseException as exception:
                job._note_raised(exception)
                run_inline(job._wait_for_steps())
                steps = job._steps
                steps.failure = steps.failure or steps.failures.dead_if_replayed(exception)
                self._fail(result, steps.failure if isinstance(steps.failure, Dead) else exception)
                raise
            self._succeed(result, value)
            return value

    def fail_unless_started(self, exception: BaseException) -> None:
        """Reports an attempt that was unable to start, because of its arguments or the hook `around_run`."""
        if not self._has_started and not isinstance(exception, Snooze):
            with managed_connections():
                self._fail(self._start(), exception)

    def _start(self) -> Result:
        self._has_started = True
        claim, history, call = self._claim, self._history, self._history.call
        if claim.attempt > 1 or call.id != self._job_id:  # otherwise the record has everything that is known
            with suppress(Error):
                stored = self._store.history.read(call.result_id) or history
                history.call = replace(call, enqueued_at=stored.call.enqueued_at)
                history.attempts = stored.attempts
        history.add(Attempt(claim.attempt, self._worker.id, datetime.now().astimezone()))
        self._store.history.write(
            call.result_id,
            "started",
            job=self._job_id,
            call=history.call.to_json(),
            attempt=claim.attempt,
            fence=claim.fence,
            worker=self._worker.id,
        )
        return result_of(self._task, history, TaskResultStatus.RUNNING)

    def _call(self, result: Result, job: TaskJob) -> Any:
        context = [_Context(task_result=result, job=job)] if self._task.takes_context else []
        arguments: dict[str, Any] = {"args": result.args, "kwargs": result.kwargs}
        if header_text(job.record, LOST_HEADER) is not None:  # the signals' receivers get no guards
            arguments = job._guard_input(as_stored(arguments))
        call = partial(self._task.func, *context, *arguments["args"], **arguments["kwargs"])
        value = async_to_sync(self._await)(call, job) if iscoroutinefunction(self._task.func) else call()
        job._steps.judge_return()
        if job._steps.failure is not None:  # the task has caught an error that still fails its attempt
            raise job._steps.failure
        refuse_open_transactions()
        try:
            return as_stored(normalized(value))
        except (TypeError, ValueError, RecursionError) as error:
            self._encoding_error = error
            # A retry would repeat the task's effects and then fail in the same way.
            raise Dead(f"the task's return value must be JSON: {error}") from error

    async def _await(self, call: Callable[[], Awaitable[Any]], job: TaskJob) -> Any:
        """Cancels an async task after a cancellation of its job, a timeout or a shutdown."""
        task = asyncio.current_task()
        assert task is not None

        async def watch() -> None:
            while not self._claim.lost.is_set():
                await asyncio.sleep(_LOSS_POLL_SECONDS)
            job._steps.may_heed_abort = True
            task.cancel()

        watcher = asyncio.create_task(watch())
        try:
            return await call()
        except BaseException as exception:
            job._note_raised(exception)
            await AsyncJobView(job)._wait_for_steps()  # they need this loop, which ends with the task
            raise
        finally:
            close_steps(job)
            watcher.cancel()

    def _fail(self, result: Result, exception: BaseException) -> None:
        """Must run in the exception's handler, where Django's receiver finds the traceback."""
        claim = self._claim
        is_failure = not isinstance(exception, Snooze) and not claim.lost.is_set()
        is_last = is_failure and (isinstance(exception, Dead) or claim.attempt >= claim.max_attempts)
        if is_failure:
            error = error_of(self._encoding_error or exception)
            self._store.history.write(
                result.id, "failed", fence=claim.fence, error=asdict(error), last=is_last
            )
        if is_last:
            self._finish(failed(result, error, timezone.now()))
        else:
            self._follow()

    def _succeed(self, result: Result, value: Any) -> None:
        if not self._claim.lost.is_set() or self._is_latest_attempt():
            self._finish(succeeded(result, value, timezone.now()))
        else:
            self._follow()

    def _is_latest_attempt(self) -> bool:
        """The server accepts a late result until the job has ended or is claimed again."""
        try:
            status = self._store.queue(self._task.queue_name).decided_status(self._job_id)
        except Error:
            return False
        return status.state in UNFINISHED_STATES and status.attempts <= self._claim.attempt

    def _follow(self) -> None:
        self._worker.watcher.follow(self._task.queue_name, self._job_id, self._claim)

    def _finish(self, result: Result) -> None:
        with nullcontext() if self._job is None else reopened_steps(self._job):
            task_finished.send_robust(type(self._backend), task_result=result)
