"""Runs the `on_dead` hooks of a queue. Each hook is a group on the queue's dead-letter log.

A hook's position is stored before its group is deleted, so that a worker which still declares the hook can
continue there.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import math
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from .._core import admin, group_info, logs
from .._core.errors import Code, Error, Refused
from .._core.identity import KnownLogs, pin_of_uid
from .._core.job import Handler, Job
from .._core.leases import Lease
from .._core.logs import LogInfo
from .._core.producer import ProducerPool
from .._core.records import Record, encode
from .._core.request import Operation, send
from .._core.wire import datetime_of
from .._io.session import Session
from .._work.dispatcher import Companion, Dispatcher, LeaseKeeper, Warn
from .format import TASK_GROUP, header_text, journal_log_of
from .ids import JobRef
from .reading import KeyReader
from .setup import unless_refused

if TYPE_CHECKING:
    from .base_queue import BaseQueue

# With the default backoff, a failing hook is retried for about 80 minutes.
_HOOK_SETTINGS: admin.GroupSettings = {"max_attempts": 25, "job_timeout": 600}
_RESUME_SECONDS = 3600  # a hook that is declared again within this time, as after a rollback, misses no death
_REGISTRATION_WAIT = 2.0  # seconds for which a worker's jobs wait for the groups of its hooks
_CHECK_INTERVAL = 30.0  # seconds between checks for removed hooks
_CHECK_TIMEOUT = 10.0
# These checks span five minutes. A restart or a failover leaves a group without workers for a shorter time.
_IDLE_CHECKS_MIN = 11


class DeadHooks:
    """The hooks of a queue, for one worker or one call of `setup`."""

    def __init__(self, owner: BaseQueue[Any], log_uid: bytes):
        self.owner, self.log_uid = owner, log_uid
        self.dead_log = ""
        self._tasks = [name for name, task in owner._tasks.items() if task._on_dead is not None]
        # This log receives the dead letters whose hook has failed. It also marks the groups of the queue.
        self._failures_log = f"{owner.name}.{TASK_GROUP}.hooks"
        self._dead_log_uid = ""  # when the hooks were first registered
        self._unregistered = set(self._tasks)
        self._jobs_started_at: datetime | None = None
        self._warn: Warn = lambda _: None
        self._check_at = time.monotonic() + _CHECK_INTERVAL
        self._idle_checks: dict[str, int] = {}  # consecutive checks that found an undeclared group idle

    def open(self, warn: Warn) -> Operation[None]:
        self._warn = warn
        self.dead_log = (yield from group_info.describe_group(self.owner.name, TASK_GROUP)).dead_log

    def register_all(self) -> Operation[None]:
        """Creates the groups of the declared hooks."""
        for task in self._tasks:
            yield from self.register(task)

    async def register_before_jobs(self, session: Session) -> None:
        """Waits only briefly, so that jobs run in any case. The companions retry, and report errors."""
        with contextlib.suppress(Error, TimeoutError):
            await asyncio.wait_for(session.run(self.register_all()), _REGISTRATION_WAIT)
        self._jobs_started_at = self._jobs_started_at or datetime.now(UTC)

    def companions(self) -> list[Companion]:
        return [Companion(self.dead_log, self._group_of(task), _Hook(self, task)) for task in self._tasks]

    def register(self, task: str) -> Operation[LogInfo]:
        try:
            return (yield from self._register(task))
        except Refused as error:
            if error.code == Code.FORBIDDEN:
                error.args = (
                    f"the hook on_dead of the task {task!r} cannot be registered, so it misses deaths: "
                    f"{error}; call queue.setup() once with the permission admin, "
                    f"and give workers consume on {self.dead_log}",
                )
            raise

    async def check_removed(self, session: Session) -> None:
        """Deletes the groups of removed hooks if a check is due. Checks end when a permission is missing."""
        if time.monotonic() < self._check_at:
            return
        self._check_at = time.monotonic() + _CHECK_INTERVAL
        try:
            await asyncio.wait_for(session.run(self._check_removed()), _CHECK_TIMEOUT)
        except (Error, TimeoutError) as error:
            if isinstance(error, Refused) and error.code == Code.FORBIDDEN:
                self._check_at = math.inf

    def _check_removed(self) -> Operation[None]:
        declared = {self._group_of(task) for task in self._tasks}
        previous, self._idle_checks = self._idle_checks, {}  # a check that fails restarts every count
        for group in (yield from group_info.list_groups(self.dead_log)):
            if group.dead_log != self._failures_log or group.name in declared or group.worker_count:
                continue
            self._idle_checks[group.name] = previous.get(group.name, 0) + 1
            if self._idle_checks[group.name] < _IDLE_CHECKS_MIN:
                continue
            # The statistics do not show whether a retried call has finished, unless the backlog is empty.
            if group.dead_waiting or (group.retried and group.backlog):
                self._warn_of_kept(group.name, "it has dead or retried calls")
            else:
                yield from unless_refused(self._delete(group.name, group.lowest_offset), Code.GROUP_NOT_FOUND)

    def _delete(self, group: str, position: int) -> Operation[None]:
        try:
            journal = yield from self.owner._setup.create_journal()
            info = yield from logs.describe_log(KnownLogs(), self.dead_log)
            record = Record(b"%d" % position, _position_key(info, group))
            pin = pin_of_uid(bytes.fromhex(journal.uid))
            yield from ProducerPool(journal.name, pin, allows_duplicates=True).append(encode(record))
            yield from admin.delete_group(self.dead_log, group)
        except Refused as error:
            if error.code == Code.FORBIDDEN:
                self._warn_of_kept(group, "this worker lacks the permission to delete it")
            raise
        del self._idle_checks[group]
        self._warn(
            f"the queue has deleted the group {group}, whose hook on_dead has had no worker for 5 minutes; "
            "the hook will skip deaths unless it is declared again within an hour"
        )

    def _warn_of_kept(self, group: str, reason: str) -> None:
        self._warn(
            f"the queue keeps the group of a hook on_dead that has no worker, because {reason}; "
            f"if you have removed the hook, run: sidelog group delete {self.dead_log} {group}"
        )

    def _register(self, task: str) -> Operation[LogInfo]:
        log, group = self.dead_log, self._group_of(task)
        info = yield from unless_refused(logs.describe_log(KnownLogs(), log), Code.LOG_NOT_FOUND)
        if info is None:  # the server would recreate the log only with its next dead letter
            yield from logs.create_log(KnownLogs(), log, False)
            info = yield from logs.describe_log(KnownLogs(), log)
        self._dead_log_uid = self._dead_log_uid or info.uid
        if (yield from unless_refused(group_info.describe_group(log, group), Code.GROUP_NOT_FOUND)) is None:
            start = yield from self._start_of(info, task)
            settings: admin.GroupSettings = {**_HOOK_SETTINGS, "dead_log": self._failures_log, "start": start}
            yield from unless_refused(
                send(admin.define_group_request(log, group, settings)), Code.GROUP_EXISTS
            )
        self._unregistered.discard(task)
        return info

    def _start_of(self, info: LogInfo, task: str) -> Operation[admin.GroupStart]:
        if info.uid != self._dead_log_uid:
            return "earliest"
        key = _position_key(info, self._group_of(task))
        reading = KeyReader(journal_log_of(self.owner.name), key).read_all()
        if removals := (yield from unless_refused(reading, Code.LOG_NOT_FOUND, Code.NO_KEY_INDEX)):
            position: int = removals[-1].json()
            resumes = time.time() - removals[-1].append_time / 1000 < _RESUME_SECONDS
            start = max(info.log_start, position) if resumes else info.committed_end
            if start > position:
                skipped = f"the offsets {position} to {start - 1} of {self.dead_log}"
                self._warn(f"the hook on_dead of the task {task!r} was removed, and skips {skipped}")
            if resumes:
                return start
        # A group that is created late also covers the jobs that this worker has run meanwhile.
        if task in self._unregistered and self._jobs_started_at is not None:
            return self._jobs_started_at
        return info.committed_end

    def _group_of(self, task: str) -> str:
        """Several queues can share a dead-letter log, and a task's name can be as long as a group's."""
        return f"on-dead.{task[:150]}.{hashlib.sha256(f'{self.owner.name}/{task}'.encode()).hexdigest()[:8]}"


class _Hook(Dispatcher):
    """The hook's group receives every dead letter of its log, and skips those of other tasks."""

    def __init__(self, hooks: DeadHooks, task: str):
        self._hooks, self._task = hooks, task

    async def prepare(self, session: Session, log: str, warn: Warn) -> bytes:
        info = await session.run(session.router.on_any_cluster(lambda: self._hooks.register(self._task)))
        return pin_of_uid(bytes.fromhex(info.uid))

    async def maintain(self, session: Session, log: str) -> None:
        """A claim notices a group that has vanished."""

    def handler_for(self, session: Session, keeper: LeaseKeeper, lease: Lease) -> Handler:
        return self._handle

    def label_of(self, pin: bytes, job: Job) -> str:
        return f"queue {self._hooks.owner.name}, on_dead of the task {self._task!r}, attempt {job.attempt}"

    def _handle(self, job: Job) -> Any:
        owner, letter = self._hooks.owner, job.record

        def fact(name: str) -> str:
            return header_text(letter, f"dead-{name}") or ""

        if (fact("log"), fact("group"), fact("record")) != (owner.name, TASK_GROUP, "whole"):
            return None
        end = [name for name, _ in letter.headers].index("dead-record") + 1
        record = letter._replace(headers=list(letter.headers)[end:])
        if header_text(record, "task") != self._task:
            return None
        job_id = JobRef(bytes.fromhex(fact("log-uid")) or self._hooks.log_uid, int(fact("offset"))).id
        error, died_at = fact("error") or fact("reason"), datetime_of(letter.append_time)
        return owner._tasks[self._task]._report_death(record, job_id, error, int(fact("attempts")), died_at)


def _position_key(dead_log: LogInfo, group: str) -> bytes:
    return f"hook/{dead_log.uid}/{group}".encode()
