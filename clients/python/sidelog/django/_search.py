# mypy: ignore-errors
"""Finds an unfinished task in its queue, for a result whose history has expired or was never written."""

from __future__ import annotations

import time
from collections.abc import Iterator
from datetime import timedelta
from struct import pack

from .. import Code, Record, Refused, UnknownJob
from .._core import scheduled, wire
from .._core.errors import TimedOut
from .._core.identity import pin_of_uid
from .._core.request import Request, numbers, send
from .._io.session import deadline_after
from .._streams import consume
from .._tasks.ids import JobRef, decode_job_id
from ._call import HOLD, Call, ResultTimes, times_in
from ._history import History
from ._store import Store

_FIND_OFFSET = 0x34
_PAGE_SIZE = 1000
_HOLD_MS = HOLD // timedelta(milliseconds=1)
_CLOCK_SKEW_MS = 300_000
# The search of a log ends this many records after this long past the due time. Records that an outage has
# delayed for longer are the first that the server appends.
_LATE_MS, _LATE_RECORDS_MAX = 86_400_000, 1000
_MISSING = (Code.LOG_NOT_FOUND, Code.GROUP_NOT_FOUND, Code.LOG_CHANGED)


def find_unfinished(store: Store, queue_names: set[str], result_id: str) -> History | None:
    """The job that it returns may have ended. With no names, it searches all queues of the namespace."""
    deadline = deadline_after(store.options.timeout)
    for name in sorted(queue_names) or _stored_queue_names(store):
        try:
            if history := _QueueSearch(store, name, result_id, deadline).run():
                return history
        except Refused as error:
            if error.code not in _MISSING:
                raise
    return None


def _stored_queue_names(store: Store) -> list[str]:
    prefix = f"{store.options.namespace}."
    logs = store.client.list_logs(prefix, timeout=store.options.timeout)
    return [name for log in logs if "." not in (name := log.name.removeprefix(prefix))]


class _QueueSearch:
    def __init__(self, store: Store, queue_name: str, result_id: str, deadline: float):
        self._client, self._queue, self._queue_name = store.client, store.queue(queue_name), queue_name
        self._result_id, self._deadline = result_id, deadline

    def run(self) -> History | None:
        if (times := times_in(self._result_id)) is not None:
            return self._find_by_time(times)
        try:
            ref = decode_job_id(self._result_id)
        except UnknownJob:
            return None
        if ref.is_delayed or ref.log_uid != self._log_uid():
            return None
        record = next(self._read_log(ref.log_uid, ref.number), None)
        return self._match(record, ref) if record and record.offset == ref.number else None

    def _find_by_time(self, times: ResultTimes) -> History | None:
        """A record moves from the schedule to the log, so the search follows that order."""
        log_uid = self._log_uid()
        for scheduled_id, record in self._read_schedule(log_uid, times):
            if history := self._match(record, JobRef(log_uid, scheduled_id, is_delayed=True)):
                return history
        late_after_ms, late_count = (times.due_ms or times.enqueued_ms or wire.U64_MAX) + _LATE_MS, 0
        for record in self._read_log(log_uid, self._first_candidate(log_uid, times)):
            if history := self._match(record, JobRef(log_uid, record.offset)):
                return history
            late_count += record.append_time > late_after_ms
            if late_count >= _LATE_RECORDS_MAX:
                break
        return None

    def _match(self, record: Record, ref: JobRef) -> History | None:
        if ref.id != self._result_id and self._result_id.encode() not in (record.value or b""):
            return None
        call = Call.from_record(record, ref.id, self._queue_name)
        return History(call, ref.id) if call.id == self._result_id else None

    def _read_schedule(self, log_uid: bytes, times: ResultTimes) -> Iterator[tuple[int, Record]]:
        if times.due_ms:
            first_ms = last_ms = times.due_ms
        elif times.enqueued_ms:
            first_ms, last_ms = (times.enqueued_ms + _HOLD_MS + sign * _CLOCK_SKEW_MS for sign in (-1, 1))
        else:
            first_ms, last_ms = 0, wire.U64_MAX
        due_ms, scheduled_id, has_more, log = first_ms, 0, True, wire.text(self._queue.log)
        while has_more and due_ms <= last_ms:
            payload = log + pack(">QQH", due_ms, scheduled_id, _PAGE_SIZE) + pin_of_uid(log_uid)
            request = Request(wire.LIST_SCHEDULED, payload, scheduled._parse_page, wire.Feature.SCHEDULES)
            rows, has_more, _ = self._client._run_until(send(request), self._deadline)
            for scheduled_id, due_ms, _owner, record in rows:  # noqa: B007
                if record is not None:
                    yield scheduled_id, record

    def _first_candidate(self, log_uid: bytes, times: ResultTimes) -> int:
        """Skips the jobs that have ended, and those from before the task."""
        queue, since_ms = self._queue, max(0, times.enqueued_ms - _CLOCK_SKEW_MS)
        payload = wire.text(queue.log) + pack(">Q", since_ms) + pin_of_uid(log_uid)
        request = Request(_FIND_OFFSET, payload, numbers("3Q"))
        offset: int = self._client._run_until(send(request), self._deadline)[0]
        group = self._client.describe_group(queue.log, queue.group, timeout=self._time_left())
        return max(offset, group.lowest_offset)

    def _read_log(self, log_uid: bytes, offset: int) -> Iterator[Record]:
        """Continues at the new start of the log if the server deletes finished jobs meanwhile."""
        client, log, pin = self._client, self._queue.log, pin_of_uid(log_uid)
        while True:
            try:
                for record in consume(
                    client, log, offset, pin, on_damage=lambda _: None, timeout=self._time_left()
                ):
                    self._time_left()  # `timeout` limits only one request
                    yield record
                return
            except Refused as error:
                if error.code != Code.OFFSET_OUT_OF_RANGE:
                    raise
                if error.range is None or error.range.start <= offset:
                    return
                offset = error.range.start

    def _log_uid(self) -> bytes:
        return bytes.fromhex(self._client.describe_log(self._queue.log, timeout=self._time_left()).uid)

    def _time_left(self) -> float:
        """Returns the seconds until the deadline, and raises TimedOut after it."""
        seconds = self._deadline - time.monotonic()
        if seconds <= 0:
            raise TimedOut(Code.TIMED_OUT, f"the search for the task {self._result_id} timed out", True)
        return seconds
