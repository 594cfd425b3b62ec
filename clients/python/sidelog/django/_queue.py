# mypy: ignore-errors
"""The queue that `Backend.queue` returns."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Coroutine, cast

from django.tasks import task_backends

from .. import Error, Queue, Record, Refused, TaskStatus
from .._core.identity import pin_of_uid
from .._core.scheduled import pending_record_of
from .._core.wire import Duration
from .._io.session import Session, deadline_after
from .._streams import consume
from .._tasks.ids import decode_job_id
from .._tasks.job import run_inline
from .._tasks.values import task_status
from ._failures import report_failure
from ._history import logger

if TYPE_CHECKING:
    from ._backend import Backend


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
