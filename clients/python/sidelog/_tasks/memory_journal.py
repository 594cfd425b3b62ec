"""The journal of the test mode. It uses the same `Recorder` as a worker, and never suspends."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

from .._core.job import Job
from .._core.records import Record
from .format import decode_json, header_text
from .history import JournalPage, is_output_value
from .job import run_inline
from .recorder import NOT_STORED, JournalChange, Recorder, ReplayedStep, StepFailure, StepNames, superseded

if TYPE_CHECKING:
    from .testing import RecordedJob


class MemoryStore:
    """The `JournalStore` of one job. It keeps the job's `steps` and `output` up to date for the test."""

    def __init__(self, recorded: RecordedJob):
        self.lock = threading.RLock()
        self._recorded = recorded
        self._records: dict[bytes | None, list[Record]] = {}
        self._next_offset = 0

    async def read_checkpoints(self, key: bytes) -> JournalPage:
        return JournalPage(list(self._records.get(key, [])), self._next_offset, 0)

    async def read(self, key: bytes, start: int, limit: int) -> JournalPage:
        records = [record for record in self._records.get(key, []) if record.offset >= start]
        return JournalPage(
            records[:limit], records[limit].offset if records[limit:] else self._next_offset, 0
        )

    async def read_last(self, key: bytes) -> list[Record]:
        return self._records.get(key, [])[-1:]

    async def append(self, records: list[Record], keys: list[bytes], since: int) -> int:
        if since != self._next_offset:
            raise superseded()
        for record in records:
            self._records.setdefault(record.key, []).append(record._replace(offset=self._next_offset))
            self._next_offset += 1
            value = decode_json(record.value)
            if is_output_value(record):
                self._recorded.output.append(value)
            elif header_text(record, "type") == "reset":
                self._recorded.output = []
            elif "step" in value:
                self._recorded.steps[value["step"]] = value["value"]
        return self._next_offset

    async def has_expired(self) -> bool:
        return False


class MemoryJournal:
    """A `Journal` that writes each change at once."""

    def __init__(self, store: MemoryStore, log_uid: bytes, job: Job):
        self._lock, self._recorder = store.lock, Recorder(store, log_uid, job)

    def add(self, change: JournalChange) -> None:
        with self._lock:
            self._open()
            run_inline(self._recorder.write([change]))

    def write_soon(self) -> None:
        """Every change is already written."""

    async def flush(self) -> None:
        """Every change is already written."""

    async def replay(self, name: str, enclosing: StepNames) -> Any:
        self._open()
        value = self._recorder.find(name)
        if value is not NOT_STORED and not isinstance(value, StepFailure):
            self.add(ReplayedStep(name, enclosing))
        return value

    async def finish(self, has_returned: bool) -> None:
        with self._lock:
            if has_returned and self._recorder.keeps_skipped_steps:
                await self._recorder.drop_skipped_steps()

    async def remove_partial_output(self) -> None:
        with self._lock:
            await self._recorder.remove_partial_output()

    def _open(self) -> None:
        with self._lock:
            if not self._recorder.is_open:
                run_inline(self._recorder.open())
