# mypy: ignore-errors
"""Holds the tasks that are enqueued inside a transaction until it ends.

The job is scheduled an hour ahead. A commit releases it, and a rollback cancels it. If the process dies or
the outcome is unknown, the job runs when it is due, so a committed task is never lost.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from threading import Thread

from .. import Error
from ._call import HOLD, Call
from ._checkpoints import note_write
from ._history import History, logger
from ._queue import BackendQueue
from ._store import Store
from ._transactions import Outcome, TransactionObserver

_IDS_PER_REQUEST_MAX = 1000
_RETRY_SECONDS = 1


@dataclass
class _HeldJob:
    queue: BackendQueue
    id: str
    is_due_at_commit: bool  # otherwise the job keeps its `run_after`
    commits_left: int  # one for each database; 0 once the job no longer waits


def send_held(store: Store, call: Call, transactions: list[TransactionObserver]) -> History:
    queue, is_due_at_commit = store.queue(call.queue), not call.is_deferred
    try:
        # The result's id replaces the random key that makes every scheduling request safe to resend.
        history = store.send(call, call.result_id, HOLD if is_due_at_commit else None)
    except Error as error:
        if error.outcome_unknown:  # the caller's transaction is about to be rolled back
            _retry_in_background(partial(queue.cancel_by_key, call.result_id))
        raise
    assert history.job_id is not None, "the job was sent"
    job = _HeldJob(queue, history.job_id, is_due_at_commit, len(transactions))
    for transaction in transactions:
        transaction.on_end(_settle, job)
        note_write(transaction)
    return history


def _settle(outcome: Outcome, jobs: list[_HeldJob]) -> None:
    if outcome is Outcome.UNKNOWN:  # the jobs keep waiting, so a rollback of another database cancels them
        logger.warning("the outcome of a commit is unknown, so its %d tasks run when they are due", len(jobs))
        return
    is_committed = outcome is Outcome.COMMITTED
    ids_by_queue: dict[BackendQueue, list[str]] = {}
    for job in jobs:
        if job.commits_left > 0:
            job.commits_left = job.commits_left - 1 if is_committed else 0
            if job.commits_left == 0 and (job.is_due_at_commit or not is_committed):
                ids_by_queue.setdefault(job.queue, []).append(job.id)
    is_reachable = True  # an outage delays the caller by one timeout, however many requests remain
    for queue, ids in ids_by_queue.items():
        change = queue.release_held if is_committed else queue.cancel_held
        for start in range(0, len(ids), _IDS_PER_REQUEST_MAX):
            request = partial(change, ids[start : start + _IDS_PER_REQUEST_MAX])
            if is_reachable and _try(request):
                continue
            is_reachable = False
            action = "release" if is_committed else "cancel"
            logger.warning("could not %s a transaction's tasks in %s; retrying", action, queue.log)
            _retry_in_background(request)


def _try(request: Callable[[], None]) -> bool:
    """Returns False if a retry may succeed. The transaction has ended, so its caller gets no error."""
    try:
        request()
    except Error as error:
        if error.retriable or error.outcome_unknown:
            return False
        logger.error("could not release or cancel a transaction's tasks, which run when due: %s", error)
    return True


def _retry_in_background(request: Callable[[], None]) -> None:
    def retry() -> None:
        give_up_at = time.monotonic() + HOLD.total_seconds()
        while not _try(request) and time.monotonic() < give_up_at:
            time.sleep(_RETRY_SECONDS)

    Thread(target=retry, name="sidelog-held-tasks", daemon=True).start()
