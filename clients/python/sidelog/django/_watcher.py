# mypy: ignore-errors
"""A worker's thread that sends `task_finished` for the failures that only the server can decide."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from threading import Event, Thread

from django.db import connections
from django.urls import get_script_prefix

from .. import Code, Error, Job, Record, UnknownJob
from ._backend import Backend
from ._database import managed_connections
from ._dead_letters import DeadLetterReader
from ._failures import report_failure
from ._history import logger
from ._isolation import run_isolated
from ._results import FAILED_STATES

_ATTEMPTS_POLL_SECONDS = 0.25
_LETTERS_POLL_SECONDS = 3
_EXIT_WAIT_SECONDS = 3
_FOLLOWED_MAX = 10_000
# A log or group does not exist yet, or was replaced.
_EXPECTED_CODES = (Code.LOG_NOT_FOUND, Code.GROUP_NOT_FOUND, Code.LOG_CHANGED, Code.WRONG_CLUSTER)


class FailureWatcher:
    def __init__(self, backend: Backend, queue_names: list[str]):
        self._backend, self._script_prefix = backend, get_script_prefix()
        # Without the history, nothing shows whether a dead letter's own worker has sent the signal.
        names = queue_names if backend.supports_get_result else []
        self._readers = {name: DeadLetterReader(backend, name) for name in names}
        self._followed: dict[tuple[str, str, int], Job] = {}
        self._warned: set[tuple[str, int]] = set()
        self._stopped = Event()
        self._drains = False
        self._thread = Thread(target=self._watch, name="sidelog-failures", daemon=True)

    def follow(self, queue_name: str, job_id: str, claim: Job) -> None:
        """Checks the job once its attempt is settled, since it may be canceled or have timed out."""
        if len(self._followed) < _FOLLOWED_MAX:
            self._followed[queue_name, job_id, claim.fence] = claim

    def __enter__(self) -> FailureWatcher:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join(_EXIT_WAIT_SECONDS)

    def drain(self) -> None:
        """Stops after the dead letters that exist now."""
        self._drains = True
        self._stopped.set()
        self._thread.join()

    def _watch(self) -> None:
        read_at = time.monotonic() + _LETTERS_POLL_SECONDS
        while not self._stopped.wait(_ATTEMPTS_POLL_SECONDS):
            self._check_attempts()
            if time.monotonic() >= read_at:
                self._read_letters()
                read_at = time.monotonic() + _LETTERS_POLL_SECONDS
        self._check_attempts()
        self._read_letters()
        connections.close_all()

    def _check_attempts(self) -> None:
        for key, claim in self._followed.copy().items():
            name, job_id, _ = key
            with self._warning_once(name):
                try:
                    if not self._check_attempt(name, job_id, claim):
                        continue
                except Error as error:
                    if error.retriable or error.outcome_unknown:
                        return
                    del self._followed[key]
                    raise
                del self._followed[key]

    def _check_attempt(self, queue_name: str, job_id: str, claim: Job) -> bool:
        """Returns False until the attempt is settled."""
        try:
            status = self._backend.store.queue(queue_name).decided_status(job_id)
        except UnknownJob:
            return True
        if status.attempts > claim.attempt:
            return True
        if status.state in FAILED_STATES:
            self._report(queue_name, job_id, claim.record)
        return status.state != "running"

    def _read_letters(self) -> None:
        for name, reader in self._readers.items():
            if self._is_exiting():
                return
            with self._warning_once(name):
                for job_id, letter in reader.read():
                    if self._is_exiting():
                        return
                    self._report(name, job_id, letter)

    def _is_exiting(self) -> bool:
        return self._stopped.is_set() and not self._drains

    def _report(self, queue_name: str, job_id: str, record: Record) -> None:
        report = partial(report_failure, self._backend, queue_name, job_id, record)
        try:
            with managed_connections():
                run_isolated(report, self._script_prefix)
        except Error:
            raise
        except Exception:  # a malformed history must not stop the reports of other tasks
            logger.exception("could not send task_finished for the job %s", job_id)

    @contextmanager
    def _warning_once(self, queue_name: str) -> Iterator[None]:
        """The worker itself reports an unreachable server."""
        try:
            yield
        except Error as error:
            is_expected = error.retriable or error.outcome_unknown or error.code in _EXPECTED_CODES
            if not is_expected and (queue_name, error.code) not in self._warned:
                self._warned.add((queue_name, error.code))
                logger.warning(
                    "cannot send task_finished for some tasks of the queue %s: %s", queue_name, error
                )
