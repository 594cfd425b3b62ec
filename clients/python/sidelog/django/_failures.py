# mypy: ignore-errors
"""Sends `task_finished` for a task that has failed outside its function, as after a crash or a cancellation.

Several processes can notice such a failure. The one that first records it in the history sends the signal.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from django.tasks.signals import task_finished

from .. import Record, UnknownJob
from ._call import Call
from ._history import History
from ._results import FAILED_STATES, result_with_status

if TYPE_CHECKING:
    from ._backend import Backend


def report_failure(backend: Backend, queue_name: str, job_id: str, record: Record | None) -> None:
    """Does nothing if the job has not failed, or if the signal was already sent. Raises `Error`."""
    store = backend.store
    call = None if record is None else Call.from_record(record, job_id, queue_name)
    history = store.history.read(job_id if call is None else call.result_id)
    has_expired = history is None
    if history is None and call is not None:
        history = History(call)
    if history is None or history.is_reported:
        return
    try:
        status = store.queue(queue_name).decided_status(job_id)
    except UnknownJob:
        return
    if status.state in FAILED_STATES:
        result = result_with_status(backend._task_or_placeholder(history.call), history, status)
        if store.history.claim_report(result.id, status.state):
            if has_expired:  # `get_result` finds only unfinished jobs without the history
                store.history.write(result.id, "enqueued", job=status.id, call=history.call.to_json())
            task_finished.send_robust(type(backend), task_result=result)
