# mypy: ignore-errors
"""The queue that `Backend.queue` returns."""

from __future__ import annotations

import time
from collections.abc import Coroutine
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import groupby
from struct import pack
from typing import TYPE_CHECKING, Any, cast

from django.tasks import task_backends

from .. import Error, Queue, Record, Refused, TaskStatus
from .._core import wire
from .._core.identity import KnownLogs, pin_of_uid
from .._core.request import Request, outcomes, raw, send
from .._core.scheduled import describe_scheduled, pending_record_of
from .._core.wire import Duration
from .._io.session import Session, deadline_after
from .._streams import consume
from .._tasks.ids import JobRef, decode_job_id
from .._tasks.job import run_inline
from .._tasks.values import task_status
from ._failures import report_failure
from ._history import logger

if TYPE_CHECKING:
    from ._backend import Backend

_NOT_PENDING = 1
_ARRIVAL_WAIT_SECONDS = 1


class BackendQueue(Queue):
    def __init__(self, alias: str, queue_name: str, timeout: Duration, **arguments: Any):
        super().__init__(**arguments)
        self._alias, self._queue_name, self._timeout = alias, queue_name, timeout

    def cancel(self, job_id: str, *, timeout: Duration | None = None) -> bool:
        """Also sends `task_finished`, because no worker sees a job that is canceled while it waits."""
        backend = cast("Backend", task_backends[self._alias])
        if self._memory is not None or not backend.supports_get_result:
            return super().cancel(job_id, timeout=timeout)
        record = self._read_record(job_id, timeout)  # the server may delete it after the cancellation
        if not super().cancel(job_id, timeout=timeout):
            return False
        try:
            report_failure(backend, self._queue_name, job_id, record)
        except Error as error:
            logger.warning("could not send task_finished for the canceled job %s: %s", job_id, error)
        return True

    def link(self, job_id: str, **options: Any) -> str:
        """Also accepts the id of a task whose transaction has committed, which it asks the server about."""
        if decode_job_id(job_id).is_delayed:
            job_id = self.status(job_id, timeout=self._timeout).id
        if decode_job_id(job_id).is_delayed:
            raise ValueError("a link needs a task that is due, and whose transaction has committed")
        return super().link(job_id, **options)

    def release_held(self, job_ids: list[str]) -> None:
        """Makes scheduled jobs due."""
        refs = [decode_job_id(each) for each in job_ids]
        if self._memory is not None:
            for job in (self._memory.find(ref).recorded for ref in refs):
                job.after, job.state = None, "waiting" if job.state == "scheduled" else job.state
            return
        self._change_scheduled(wire.RUN_SCHEDULED, b"", refs)
        with suppress(Error):
            self._wait_for_arrival(refs[-1])

    def cancel_held(self, job_ids: list[str]) -> None:
        """Sends no `task_finished`, because a task of a rolled-back transaction counts as never enqueued."""
        if self._memory is None:
            refs = [decode_job_id(each) for each in job_ids]
            job_ids = self._change_scheduled(wire.CANCEL_SCHEDULED, b"\0", refs)
        for job_id in job_ids:  # these have become due before the rollback
            super().cancel(job_id, timeout=self._timeout)

    def cancel_by_key(self, idempotency_key: str) -> None:
        """Unlike the client's call, this one is safe to resend, because no other job gets this key."""
        payload = wire.text(self.log) + wire.long_bytes(idempotency_key.encode()) + wire.NO_EXT
        request = Request(wire.CANCEL_SCHEDULED_KEY, payload, raw, wire.Feature.SCHEDULE_IDS)
        self.client._run(send(request), self._timeout)

    def create(self) -> None:
        """Creates the queue if it is missing. Unlike `setup`, this changes no settings or crons."""
        deadline = deadline_after(self._timeout)

        def create_on(session: Session) -> Coroutine[Any, Any, object]:
            return session.run(session.router.on_any_cluster(self._setup.create), deadline)

        run_inline(self._on_session(create_on))

    def decided_status(self, job_id: str) -> TaskStatus:
        """Like `status`, but a job is already dead while the server writes its dead letter."""
        ref, timeout = decode_job_id(job_id), self._timeout
        ref, job = run_inline(self._call(lambda queue: queue.wait(ref, lambda: 0), deadline_after(timeout)))
        return task_status(ref, replace(job, outcome="dead") if job.state == "dying" else job)

    def _change_scheduled(self, op: int, flags: bytes, refs: list[JobRef]) -> list[str]:
        """Returns the ids of the jobs that were no longer pending."""
        not_pending = []
        for log_uid, same_log in groupby(refs, lambda ref: ref.log_uid):
            numbers = [ref.number for ref in same_log]
            ids = pack(f">H{len(numbers)}Q", len(numbers), *numbers)
            payload = wire.text(self.log) + flags + ids + pin_of_uid(log_uid)
            request = Request(op, payload, partial(_parse_outcomes, len(numbers)), wire.Feature.SCHEDULES)
            for number, outcome in zip(numbers, self.client._run(send(request), self._timeout), strict=True):
                if outcome == _NOT_PENDING:
                    not_pending.append(JobRef(log_uid, number, is_delayed=True).id)
        return not_pending

    def _wait_for_arrival(self, ref: JobRef) -> None:
        """Keeps a later task from overtaking a released one. A full log must not block the caller."""
        known, pause = KnownLogs.only(self.log, pin_of_uid(ref.log_uid)), 0.0005
        deadline = deadline_after(_ARRIVAL_WAIT_SECONDS)
        while (
            self.client._run_until(describe_scheduled(known, self.log, ref.number), deadline).state
            == "pending"
        ):
            if time.monotonic() + pause >= deadline:
                return
            time.sleep(pause)
            pause *= 1.5

    def _read_record(self, job_id: str, timeout: Duration | None) -> Record | None:
        """Returns None if the record is deleted, or if this client may not read it."""
        try:
            ref = decode_job_id(self.status(job_id, timeout=timeout).id)
            pin = pin_of_uid(ref.log_uid)
            if ref.is_delayed:
                return self.client._run(pending_record_of(self.log, pin, ref.number), timeout)
            return next(consume(self.client, self.log, ref.number, pin, timeout=timeout), None)
        except Refused:
            return None


def _parse_outcomes(count: int, fields: wire.Fields) -> bytes:
    _changed_count = fields.number("Q")
    return outcomes(count)(fields)
