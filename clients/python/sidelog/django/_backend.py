# mypy: ignore-errors
"""Implements Django's backend interface."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import Any

from django.core.checks import CheckMessage
from django.tasks import Task
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_enqueued

from .. import Queue, UnknownJob
from .._tasks.format import check_name as check_task_name
from ._call import Call, encode_arguments, is_result_id
from ._checks import check_backend
from ._context import current_key
from ._held import send_held
from ._history import History
from ._limits import LimitedTask, limits_of
from ._options import check_name, parse_options
from ._registry import PlaceholderTask, find_task, import_tasks, register
from ._results import UNFINISHED_STATES, Result, django_time, result_of, result_with_status
from ._search import find_unfinished
from ._store import Store, store_for
from ._transactions import open_transactions


class Backend(BaseTaskBackend):
    """Stores a task immediately. Inside a transaction, the task waits for the commit."""

    task_class = LimitedTask
    supports_defer = True
    supports_async_task = True

    @property
    def supports_get_result(self) -> bool:  # type: ignore[override]  # Django only reads it
        return bool(self.store.options.results)

    @cached_property
    def store(self) -> Store:
        return store_for(self.alias, parse_options(self.alias, self.options))

    def queue(self, name: str = "default") -> Queue:
        """Returns the sidelog queue. Its `wait`, `cancel`, `output` and `link` accept a result's `job_id`."""
        return self.store.queue(name)

    def validate_task(self, task: Task[..., Any]) -> None:
        if task.priority != 0:
            raise InvalidTask(
                "Backend does not support setting priority of tasks. Use a separate queue for urgent tasks."
            )
        if isinstance(task.run_after, timedelta):
            # Django documents a timedelta, but its own validation accepts only a datetime.
            return self.validate_task(replace(task, run_after=None))
        if not isinstance(task.run_after, (datetime, type(None))):
            raise InvalidTask(f"run_after must be a datetime or a timedelta, not {task.run_after!r}")
        super().validate_task(task)
        try:
            check_name("queue_name", task.queue_name)
            check_task_name("a task's dotted path", task.module_path)
            limits = limits_of(task, self.options)
        except (TypeError, ValueError) as error:
            raise InvalidTask(str(error)) from None
        register(task, limits)

    def enqueue(self, task: Task[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]) -> Result:
        self.validate_task(task)
        now = datetime.now(UTC)
        run_after = now + task.run_after if isinstance(task.run_after, timedelta) else task.run_after
        call = Call(
            id=None,
            task=task.module_path,
            queue=task.queue_name,
            **encode_arguments(args, kwargs),
            key=current_key.get(),
            enqueued_at=now,
            run_after=run_after and run_after.astimezone(UTC),
        )
        result = result_of(task, self._submit(call))
        task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Result:
        if not self.supports_get_result:
            raise NotImplementedError("This backend keeps no results, because its option 'results' is 0.")
        if not is_result_id(result_id):
            raise TaskResultDoesNotExist(result_id)
        return self._look_up(result_id)

    def check(self, **kwargs: Any) -> list[CheckMessage]:
        return list(check_backend(self))

    def _submit(self, call: Call) -> History:
        if transactions := open_transactions():
            return send_held(self.store, call.with_own_id(), transactions)
        return self.store.send(call.with_own_id() if call.run_after else call)

    def _look_up(self, result_id: str) -> Result:
        result = self._result_from(self.store.history.read(result_id))
        if result is None:
            result = self._result_from(find_unfinished(self.store, self.queues, result_id))
            if result is None or result.is_finished:
                # The result has expired, unless a worker has run the task during the search.
                result = self._result_from(self.store.history.read(result_id))
        if result is None:
            raise TaskResultDoesNotExist(result_id)
        return result

    def _result_from(self, history: History | None) -> Result | None:
        if history is None or history.job_id is None:
            return None
        task = self._task_of(history.call)
        try:
            status = self.queue(task.queue_name).status(history.job_id, timeout=self.store.options.timeout)
        except UnknownJob:
            return None
        if status.state not in UNFINISHED_STATES:  # the last attempt may have ended after the first read
            history = self.store.history.read(history.call.result_id) or history
        return result_with_status(task, history, status)

    def _task_of(self, call: Call) -> Task[..., Any]:
        import_tasks(tuple(self.store.options.imports))
        task = find_task(call.task)
        if task is None or (self.queues and call.queue not in self.queues):
            raise TaskResultDoesNotExist(
                f"{call.id} belongs to the task {call.task!r} in the queue {call.queue!r}, "
                "which this process does not declare"
            )
        run_after = django_time(call.run_after)
        return replace(task, backend=self.alias, queue_name=call.queue, priority=0, run_after=run_after)

    def _task_or_placeholder(self, call: Call) -> Task[..., Any]:
        try:
            return self._task_of(call)
        except TaskResultDoesNotExist:
            return PlaceholderTask.named(call.task, self.alias, call.queue)
