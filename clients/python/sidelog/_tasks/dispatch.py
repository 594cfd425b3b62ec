"""Connects queues to the worker, which then runs each job with the task that its header names."""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from .._core.identity import pin_of_uid, uid_of_pin
from .._core.job import Dead, Handler, Job, Snooze
from .._core.leases import Lease
from .._io.handoff import run_on_loop
from .._io.session import Session
from .._replacement import logger
from .._work.dispatcher import Companion, Dispatcher, LeaseKeeper, Warn
from .crons import recreate_crons
from .dead_hooks import DeadHooks
from .format import header_text
from .ids import JobRef
from .job import JobOrigin, run_inline
from .journal import LogJournal
from .limits import refuse_exhausted
from .retired_runs import RetiredRuns, marked_cron_of

if TYPE_CHECKING:
    from .base_queue import BaseQueue

_REPORTED_TASKS_MAX = 100
_UNKNOWN_TASK_SNOOZE = 10
_UNKNOWN_TASK_PATIENCE = 3600  # seconds in which a newer worker that knows the task may be deployed


class TaskDispatcher(Dispatcher):
    def __init__(self, queues: Sequence[BaseQueue[Any]]):
        self.logs = [each.name for each in queues]
        self._queues = dict(zip(self.logs, queues, strict=True))
        self._is_testing = any(each._memory is not None for each in queues)
        self._reported: set[tuple[str, str]] = set()
        self._retired_runs: dict[str, RetiredRuns] = {}  # for each prepared log
        self._hooks: dict[str, DeadHooks] = {}

    async def prepare(self, session: Session, log: str, warn: Warn) -> bytes:
        if self._is_testing:
            await asyncio.Event().wait()  # the worker stays idle until it is stopped
        setup = self._queues[log]._setup
        info = await session.run(session.router.on_any_cluster(lambda: setup.apply(warn, is_worker=True)))
        log_uid = bytes.fromhex(info.uid)
        self._retired_runs[log] = RetiredRuns(log, log_uid, warn)
        hooks = self._hooks.setdefault(log, self._queues[log]._hooks_for(log_uid))
        hooks.log_uid = log_uid
        await session.run(hooks.open(warn))
        await hooks.register_before_jobs(session)
        return pin_of_uid(log_uid)

    def companions_of(self, log: str) -> list[Companion]:
        return self._hooks[log].companions()

    def limit(self, log: str, leases: list[Lease]) -> None:
        if by_task := self._queues[log]._limits:
            for lease in leases:
                if limits := by_task.get(header_text(lease.job.record, "task") or ""):
                    lease.restrict(limits)

    async def maintain(self, session: Session, log: str) -> None:
        await self._hooks[log].check_removed(session)
        if crons := self._queues[log]._setup.crons:
            await session.run(recreate_crons(log, crons))

    def handler_for(self, session: Session, keeper: LeaseKeeper, lease: Lease) -> Handler:
        job, loop = lease.job, asyncio.get_running_loop()
        if lease.limits is not None and job.attempt > lease.limits.max_attempts:
            return lambda _: run_on_loop(loop, refuse_exhausted(session, lease))
        owner, lease.judges_own_abort = self._queues[job.log], True
        open_journal = functools.partial(LogJournal, loop, session, owner._setup, keeper, lease)
        origin = JobOrigin(
            uid_of_pin(lease.pin), loop, open_journal, lambda: lease.is_overdue(time.monotonic())
        )
        cron = marked_cron_of(job.record)
        if cron is not None and cron not in owner._setup.crons:
            retired_runs = self._retired_runs[job.log]

            def handle_undeclared(name: str, job: Job) -> Any:
                has_task = owner.find_task(header_text(job.record, "task") or "") is not None
                run_on_loop(loop, session.run(retired_runs.admit(name, job, has_task)))
                return self.handle(origin, job)

            return functools.partial(handle_undeclared, cron)
        task = owner._tasks.get(header_text(job.record, "task") or "")
        if task is not None and task._signature.is_async:
            return functools.partial(task._run, origin)  # needs no thread
        return functools.partial(self.handle, origin)

    def label_of(self, pin: bytes, job: Job) -> str:
        job_id, name = JobRef(uid_of_pin(pin), job.record.offset).id, header_text(job.record, "task")
        return f"queue {job.log}, task {name!r:.200}, {job_id}, attempt {job.attempt}"

    def handle(self, origin: JobOrigin, job: Job) -> Any:
        """Runs a plain task, or returns the coroutine of an async task."""
        owner, name = self._queues[job.log], header_text(job.record, "task")
        if not name:
            raise Dead('the record must have the header "task"')
        task = owner._tasks.get(name) or owner.find_task(name)
        if task is not None:
            return task._run(origin, job) if task._signature.is_async else run_inline(task._run(origin, job))
        problem = f"this worker has no task named {name!r:.200} in the queue {job.log!r}"
        if self._is_testing or time.time() - job.record.append_time / 1000 >= _UNKNOWN_TASK_PATIENCE:
            raise LookupError(problem)
        if (job.log, name) not in self._reported and len(self._reported) < _REPORTED_TASKS_MAX:
            self._reported.add((job.log, name))
            logger.warning("%s; its jobs wait up to an hour for another worker", problem)
        raise Snooze(_UNKNOWN_TASK_SNOOZE)
