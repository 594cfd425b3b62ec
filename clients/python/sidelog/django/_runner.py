# mypy: ignore-errors
"""Runs the jobs of one queue as Django tasks.

Every job has a thread, even if its task is async. Django runs an async task's queries in that thread, so
concurrent jobs never share a connection or a transaction.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import partial
from inspect import iscoroutinefunction
from threading import Lock
from typing import Any

from asgiref.sync import async_to_sync
from django.tasks import Task, TaskContext, TaskResultStatus
from django.tasks.signals import task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json

from .. import Dead, Error, Queue, Snooze, TaskJob
from .. import Task as QueueTask
from ._backend import Backend
from ._call import Call, as_stored, parse_input
from ._context import running
from ._crons import parse_cron
from ._database import managed_connections, refuse_open_transactions
from ._history import Attempt, History, time_of
from ._registry import find_task, import_tasks
from ._results import Result, error_of, failed, result_of, succeeded

_LOSS_POLL_SECONDS = 0.2


@dataclass(frozen=True, kw_only=True)
class _Context(TaskContext):  # type: ignore[misc, type-arg]  # the stub is generic and not frozen
    job: TaskJob

    @property
    def attempt(self) -> int:
        return self.job.attempt  # the history may be incomplete or turned off


class WorkerQueue(Queue):
    def __init__(self, backend: Backend, queue_name: str, worker_id: str):
        super().__init__(**backend.store.queue_arguments(queue_name))
        self._backend, self._queue_name, self._worker_id = backend, queue_name, worker_id
        self._adapted: dict[str, QueueTask[Any, Any]] = {}
        self._adapting = Lock()
        import_tasks(tuple(backend.store.options.imports))
        for name, entry in backend.store.options.crons.items():
            cron = parse_cron(backend, entry)
            if cron.queue == queue_name:
                task = self.find_task(cron.task)
                assert task is not None, "parse_cron has found the task"
                task.cron(cron.schedule, cron.input, name=name, zone=cron.zone, key=cron.key)

    def find_task(self, name: str) -> QueueTask[Any, Any] | None:
        with self._adapting:
            if name not in self._adapted and (task := find_task(name)):
                task = task.using(backend=self._backend.alias, queue_name=self._queue_name, priority=0)
                runner = _Runner(self._backend, replace(task, run_after=None), self._worker_id)
                self._adapted[name] = self.task(runner.run, name=name, schema=parse_input)
            return self._adapted.get(name)


async def _await_unless_lost(call: Callable[[], Awaitable[Any]], job: TaskJob) -> Any:
    """Cancels an async task after a cancellation of its job, a timeout or a shutdown."""
    task = asyncio.current_task()
    assert task is not None

    async def watch() -> None:
        while not job.lost.is_set():
            await asyncio.sleep(_LOSS_POLL_SECONDS)
        task.cancel()

    watcher = asyncio.create_task(watch())
    try:
        return await call()
    finally:
        watcher.cancel()


class _Runner:
    def __init__(self, backend: Backend, task: Task[..., Any], worker_id: str):
        self._sender, self._history = type(backend), backend.store.history
        self._task, self._worker_id = task, worker_id

    def run(self, arguments: dict[str, Any], job: TaskJob) -> Any:
        result = self._start(arguments, job)
        with managed_connections(), running(job):
            task_started.send_robust(self._sender, task_result=result)
            try:
                value = self._call(result, job)
            except BaseException as exception:
                if isinstance(exception, Snooze) or job.lost.is_set():
                    raise
                error = error_of(exception)
                self._history.write(result.id, "failed", fence=job.fence, error=asdict(error))
                if isinstance(exception, Dead) or job.attempt == job.max_attempts:
                    self._finish(failed(result, error, timezone.now()), job)
                raise
            self._finish(succeeded(result, value, timezone.now()), job)
            return value

    def _start(self, arguments: dict[str, Any], job: TaskJob) -> Result:
        call = Call(
            id=arguments["id"] or job.id,
            task=self._task.module_path,
            queue=self._task.queue_name,
            args=arguments["args"],
            kwargs=arguments["kwargs"],
            key=job.key,
            enqueued_at=time_of(job.record.append_time),
        )
        history = History(call, job.id)
        if job.attempt > 1 or arguments["id"]:  # otherwise the record has everything that is known
            with suppress(Error):
                stored = self._history.read(call.result_id) or history
                history = History(replace(call, enqueued_at=stored.call.enqueued_at), job.id, stored.attempts)
        history.add(Attempt(job.attempt, self._worker_id, datetime.now().astimezone()))
        self._history.write(
            call.result_id,
            "started",
            job=job.id,
            call=history.call.to_json(),
            attempt=job.attempt,
            fence=job.fence,
            worker=self._worker_id,
        )
        return result_of(self._task, history, TaskResultStatus.RUNNING)

    def _call(self, result: Result, job: TaskJob) -> Any:
        context = [_Context(task_result=result, job=job)] if self._task.takes_context else []
        call = partial(self._task.func, *context, *result.args, **result.kwargs)
        value = (
            async_to_sync(_await_unless_lost)(call, job) if iscoroutinefunction(self._task.func) else call()
        )
        refuse_open_transactions()
        try:
            return as_stored(normalize_json(value))
        except (TypeError, ValueError, RecursionError) as error:
            # A retry would repeat the task's effects and then fail in the same way.
            raise Dead(f"the task's return value must be JSON: {error}") from error

    def _finish(self, result: Result, job: TaskJob) -> None:
        if not job.lost.is_set():
            task_finished.send_robust(self._sender, task_result=result)
