"""Enqueues one job of a blocking queue in the caller's thread, which needs no coroutine in the I/O thread."""

from __future__ import annotations

from collections.abc import Mapping

from .._client import Client
from .._core.errors import Error
from .._core.identity import REPLACEMENT_CODES
from .._io.session import Session
from .remote import QueueWriter, RemoteQueue
from .setup import QueueSetup
from .values import Enqueued, Submission

_DIRECT_CALLS_MAX = 16  # further concurrent callers share batches in the I/O thread


class DirectEnqueues:
    def __init__(self, setup: QueueSetup, writers: Mapping[Session, QueueWriter]):
        self._setup, self._writers = setup, writers
        self._calls: set[object] = set()

    def enqueue(self, client: Client, submission: Submission, deadline: float) -> list[Enqueued] | None:
        """Returns None if nothing was stored, and `RemoteQueue.enqueue` must handle the submission."""
        session = client._state.background.session
        writer = None if session is None else self._writers.get(session)
        if session is None or writer is None or (target := writer.target) is None:
            return None
        if len(submission.records) != 1 or len(self._calls) >= _DIRECT_CALLS_MAX:
            return None
        jobs: list[Enqueued] = []
        queue, call = RemoteQueue(self._setup, writer, session, deadline), object()
        try:
            self._calls.add(call)
            client._run_until(queue._append(*target, submission, jobs), deadline)
        except Error as error:
            if error.outcome_unknown or error.code not in REPLACEMENT_CODES:
                raise
            return None
        finally:
            self._calls.discard(call)
        return jobs
