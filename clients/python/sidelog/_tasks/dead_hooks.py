"""Runs the `on_dead` hooks of a queue. Each hook is a group on the queue's dead-letter log.

A hook's position is stored before its group is deleted, so that a worker which still declares the hook can
continue there.
"""

from __future__ import annotations

import hashlib
import time
from typing import TYPE_CHECKING, Any

from .._core import admin, group_info, logs
from .._core.errors import Code, Refused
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


class DeadHooks:
    """The hooks of a queue, for one worker or one call of `setup`."""

    def __init__(self, owner: BaseQueue[Any], log_uid: bytes):
        self.owner, self.log_uid = owner, log_uid
        self.dead_log = ""
        self.has_undeclared = False  # workers of another release still run a hook that this one lacks
        self._tasks = [name for name, task in owner._tasks.items() if task._on_dead is not None]
        # This log receives the dead letters whose hook has failed. It also marks the groups of the queue.
        self._failures_log = f"{owner.name}.{TASK_GROUP}.hooks"
        self._dead_log_uid = ""  # when the hooks were first registered

    def apply(self, warn: Warn) -> Operation[None]:
        """Creates the groups of the declared hooks, and deletes those of other hooks that have no worker."""
        self.dead_log = (yield from group_info.describe_group(self.owner.name, TASK_GROUP)).dead_log
        for task in self._tasks:
            yield from self.register(task)
        try:
            yield from self.remove_undeclared()
        except Refused as error:
            if error.code != Code.FORBIDDEN:
                raise
            warn(f"the group of a removed hook on_dead could not be deleted: {error}")

    def companions(self) -> list[Companion]:
        return [Companion(self.dead_log, self._group_of(task), _Hook(self, task)) for task in self._tasks]

    def register(self, task: str) -> Operation[LogInfo]:
        try:
            return (yield from self._register(self._group_of(task)))
        except Refused as error:
            if error.code == Code.FORBIDDEN:
                error.args = (
                    f"the hook on_dead of the task {task!r} cannot be registered: {error}; "
                    "call queue.setup() once with the permission admin, "
                    f"and give workers consume on {self.dead_log}",
                )
            raise

    def remove_undeclared(self) -> Operation[None]:
        declared = {self._group_of(task) for task in self._tasks}
        listing = group_info.list_groups(self.dead_log)
        groups = (yield from unless_refused(listing, Code.FORBIDDEN, Code.LOG_NOT_FOUND)) or []
        undeclared = [
            each for each in groups if each.dead_log == self._failures_log and each.name not in declared
        ]
        self.has_undeclared = any(group.worker_count for group in undeclared)
        for group in undeclared:
            if group.worker_count == 0:
                journal = yield from self.owner._setup.create_journal()
                info = yield from logs.describe_log(KnownLogs(), self.dead_log)
                record = Record(b"%d" % group.lowest_offset, _position_key(info, group.name))
                pin = pin_of_uid(bytes.fromhex(journal.uid))
                yield from ProducerPool(journal.name, pin, allows_duplicates=True).append(encode(record))
                yield from unless_refused(admin.delete_group(self.dead_log, group.name), Code.GROUP_NOT_FOUND)

    def _register(self, group: str) -> Operation[LogInfo]:
        log = self.dead_log
        info = yield from unless_refused(logs.describe_log(KnownLogs(), log), Code.LOG_NOT_FOUND)
        if info is None:  # the server would recreate the log only with its next dead letter
            yield from logs.create_log(KnownLogs(), log, False)
            info = yield from logs.describe_log(KnownLogs(), log)
        self._dead_log_uid = self._dead_log_uid or info.uid
        if (yield from unless_refused(group_info.describe_group(log, group), Code.GROUP_NOT_FOUND)) is None:
            start = yield from self._start_of(info, group)
            settings: admin.GroupSettings = {**_HOOK_SETTINGS, "dead_log": self._failures_log, "start": start}
            yield from unless_refused(
                send(admin.define_group_request(log, group, settings)), Code.GROUP_EXISTS
            )
        return info

    def _start_of(self, info: LogInfo, group: str) -> Operation[Any]:
        if info.uid != self._dead_log_uid:
            return "earliest"
        reading = KeyReader(journal_log_of(self.owner.name), _position_key(info, group)).read_all()
        removals = yield from unless_refused(reading, Code.LOG_NOT_FOUND, Code.NO_KEY_INDEX)
        if not removals or time.time() - removals[-1].append_time / 1000 >= _RESUME_SECONDS:
            return "latest"
        return max(info.log_start, removals[-1].json())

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
