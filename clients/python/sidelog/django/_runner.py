# mypy: ignore-errors
"""Runs the jobs of one queue as Django tasks.

Every job has a thread, even if its task is async. Django runs an async task's queries in that thread, so
concurrent jobs never share a connection or a transaction.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from threading import Lock
from typing import Any

from .. import Job, Queue, TaskJob
from .. import Task as QueueTask
from .._tasks.ids import JobRef
from .._tasks.job import JobOrigin, run_inline
from ._attempt import TaskAttempt, WorkerProcess
from ._backend import Backend
from ._call import parse_input
from ._crons import parse_cron
from ._isolation import run_isolated
from ._registry import find_task, import_tasks, task_limits

_attempt: ContextVar[TaskAttempt] = ContextVar("django_attempt")


class WorkerQueue(Queue):
    def __init__(self, backend: Backend, queue_name: str, worker: WorkerProcess):
        super().__init__(**backend.store.queue_arguments(queue_name))
        self._backend, self._queue_name, self._worker = backend, queue_name, worker
        self._adapted: dict[str, QueueTask[Any, Any]] = {}
        self._adapting, self._limits = Lock(), task_limits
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
                backend = self._backend
                task = replace(
                    task, backend=backend.alias, queue_name=self._queue_name, priority=0, run_after=None
                )
                new_attempt = partial(TaskAttempt, backend, task, self._worker)
                self._adapted[name] = _AdaptedTask(self, name, new_attempt, self._worker.script_prefix)
            return self._adapted.get(name)


class _AdaptedTask(QueueTask[Any, Any]):
    """Encloses the whole attempt, including the hook `around_run` and the decoding of the arguments."""

    def __init__(
        self, queue: Queue, name: str, new_attempt: Callable[[Job, str], TaskAttempt], script_prefix: str
    ):
        super().__init__(queue, _run_attempt, {"name": name, "schema": parse_input})
        self._new_attempt, self._script_prefix = new_attempt, script_prefix

    async def _run(self, origin: JobOrigin, claim: Job) -> Any:
        attempt = self._new_attempt(claim, JobRef(origin.log_uid, claim.record.offset).id)
        run_job = super()._run

        def run() -> Any:
            _attempt.set(attempt)
            try:
                return run_inline(run_job(origin, claim))
            except BaseException as exception:
                attempt.fail_unless_started(exception)
                raise

        return run_isolated(run, self._script_prefix)


def _run_attempt(arguments: object, job: TaskJob) -> Any:
    return _attempt.get().run(job)
