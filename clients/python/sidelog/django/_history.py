# mypy: ignore-errors
"""Stores the parts of a TaskResult that a queue does not keep: the arguments, and each attempt's details.

One indexed log holds these events under the result's id. The history never determines whether a job runs, so
a failed write is only logged.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from django.tasks.base import TaskError

from .. import Client, Code, Error, KeyChanged, KeyHistory, LogInfo, Record
from .._core.logs import create_log_request
from .._core.records import encode_json
from .._core.request import send
from .._core.wire import milliseconds
from .._tasks.setup import unless_refused
from ._call import Call, time_of
from ._options import Options

_REPLACED = (Code.LOG_CHANGED, Code.WRONG_CLUSTER)

logger = logging.getLogger("sidelog.django")


@dataclass
class Attempt:
    number: int
    worker: str
    started_at: datetime
    error: TaskError | None = None


@dataclass
class History:
    call: Call
    job_id: str | None = None
    attempts: list[Attempt] = field(default_factory=list)
    is_reported: bool = False  # `task_finished` was sent for the task's failure

    def add(self, attempt: Attempt) -> None:
        last = self.attempts[-1] if self.attempts else None
        if last and last.number == attempt.number and last.error is None:
            self.attempts.pop()  # a snooze or a shutdown does not use an attempt
        self.attempts.append(attempt)


def _is_reported(events: list[dict[str, Any]]) -> bool:
    """Returns True if `task_finished` was sent for a failure. A dead job can be retried, and fail again."""
    if any(event.get("state") == "canceled" for event in events):
        return True
    latest = next((event for event in reversed(events) if event["event"] != "enqueued"), {"event": None})
    # Workers of 0.6 do not write "last".
    return latest["event"] == "finished" or (latest["event"] == "failed" and bool(latest.get("last", True)))


class HistoryLog:
    def __init__(self, client: Client, options: Options):
        self._client, self._timeout = client, options.timeout
        self._log = f"{options.namespace}-history"
        self._retain = timedelta(milliseconds=milliseconds("results", options.results, 3650))
        self._is_prepared = False

    def on_log_replaced(self, log: str) -> None:
        """The new log may lack the index."""
        logger.warning("log %s was replaced by a new log", log)
        self._is_prepared = False

    def write(self, result_id: str, event: str, **details: Any) -> None:
        def append() -> None:
            self.prepare()
            self._client.append(self._log, {"event": event, **details}, key=result_id, timeout=self._timeout)

        if not self._retain:
            return
        try:
            self._retry_on((*_REPLACED, Code.LOG_NOT_FOUND), append)
        except (Error, ValueError) as error:
            logger.warning("could not write the history of task %s to %s: %s", result_id, self._log, error)

    def read(self, result_id: str) -> History | None:
        history: History | None = None
        by_fence: dict[int, Attempt] = {}
        records = self._fetch(result_id).records if self._retain else []
        events = [record.json() for record in records]
        for record, event in zip(records, events, strict=True):
            if event["event"] == "enqueued":  # a worker may have written "started" first
                history = history or History(Call.from_json(event["call"]), event["job"])
                history.call = Call.from_json(event["call"])
            elif event["event"] == "started":
                history = history or History(Call.from_json(event["call"]))
                history.job_id = event["job"]
                attempt = Attempt(event["attempt"], event["worker"], time_of(record.append_time))
                by_fence[event["fence"]] = attempt
                history.add(attempt)
            elif event["event"] == "failed" and event["fence"] in by_fence:
                by_fence[event["fence"]].error = TaskError(**event["error"])
        if history is not None:
            history.is_reported = _is_reported(events)
        return history

    def claim_report(self, result_id: str, state: str) -> bool:
        """Returns True for only one of the callers that want to send `task_finished` for a failure."""
        record = Record(encode_json({"event": "finished", "state": state}), result_id.encode())

        def claim() -> bool:
            self.prepare()
            while True:
                found = self._fetch(result_id)
                if _is_reported([each.json() for each in found.records]):
                    return False
                with suppress(KeyChanged):
                    self._client.append_if(
                        self._log, [record], {result_id: found.next_offset}, timeout=self._timeout
                    )
                    return True

        return not self._retain or self._retry_on((*_REPLACED, Code.LOG_NOT_FOUND), claim)

    def _fetch(self, result_id: str) -> KeyHistory:
        def fetch() -> KeyHistory:
            return self._client.fetch_key(self._log, result_id, start="earliest", timeout=self._timeout)

        try:
            return self._retry_on(_REPLACED, fetch)
        except Error as error:
            if error.code in (Code.LOG_NOT_FOUND, Code.NO_KEY_INDEX):  # nothing has been written yet
                return KeyHistory([], 0, True)
            raise

    def _retry_on[T](self, codes: tuple[Code, ...], call: Callable[[], T]) -> T:
        try:
            return call()
        except Error as error:
            if error.code not in codes:
                raise
        self._client.forget(self._log)
        self._is_prepared = False
        return call()

    def prepare(self) -> None:
        """Needs `admin` only for a change. The retention never shrinks, because backends share the log."""
        if self._is_prepared or not self._retain:
            return
        info = self._describe_or_create()
        if not info.key_index:
            self._client.ensure_log(self._log, key_index=True, timeout=self._timeout)
        if not info.retain and not info.retain_bytes:
            logger.warning("log %s keeps its records forever; limit it with: sidelog log alter", self._log)
        if info.retain and info.retain < self._retain:
            try:
                self._client.alter_log(self._log, retain=self._retain, timeout=self._timeout)
            except Error as error:
                if error.code != Code.FORBIDDEN:
                    raise
                logger.warning("could not extend the retention of %s: %s", self._log, error)
        self._is_prepared = True

    def _describe_or_create(self) -> LogInfo:
        try:
            return self._client.describe_log(self._log, timeout=self._timeout)
        except Error as error:
            if error.code != Code.LOG_NOT_FOUND:
                raise
        # Unlike `ensure_log`, this sets the retention atomically, and only for a new log.
        request = create_log_request(self._log, self._retain // timedelta(milliseconds=1), 0, True)
        self._client._run(unless_refused(send(request), Code.LOG_EXISTS), self._timeout)
        return self._client.describe_log(self._log, timeout=self._timeout)
