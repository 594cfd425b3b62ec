"""Reads what the earlier attempts of a job have stored. docs/reference/tasks.md describes the records."""

from __future__ import annotations

import itertools
import typing
from dataclasses import dataclass
from typing import Any, NamedTuple

from .._core.errors import Code, Refused
from .._core.records import Record
from .format import decode_json, header_text, output_key_of

_PAGE_RECORDS_MAX = 65535
_UNCOUNTED_VALUES = 64  # the first guess for a step that release 0.6 has stored without a count


class JournalPage(NamedTuple):
    records: list[Record]
    next_offset: int
    log_start: int


class JournalStore(typing.Protocol):
    """The log with checkpoints and output, as one attempt sees it. All reads are linearizable."""

    async def read_checkpoints(self, key: bytes) -> JournalPage:
        """Returns all records of a key. It must precede `read` and `append`."""

    async def read(self, key: bytes, start: int, limit: int) -> JournalPage:
        """Returns up to `limit` records. Raises OFFSET_OUT_OF_RANGE if `start` was trimmed."""

    async def read_last(self, key: bytes) -> list[Record]:
        """Returns the key's last record, if it has one. It does not create the log."""

    async def append(self, records: list[Record], keys: list[bytes], since: int) -> int:
        """Returns the next offset. Raises KeyChanged if one of `keys` has a record at `since` or later."""

    async def has_expired(self) -> bool:
        """Returns True if retention may have deleted all checkpoints of the job."""


class AttemptMark(NamedTuple):
    offset: int
    fence: int
    log_uid: str


@dataclass
class StoredStep:
    name: str
    record: Record
    mark: AttemptMark  # of the attempt that stored the step
    start: int  # no value of the step has a lower offset
    emitted: int | None  # the number of its values; None if release 0.6 stored the step
    is_nested: bool
    is_output_complete: bool  # the output then had exactly the values of all stored top-level steps
    output: list[Record] | None = None  # None until the values are loaded


class JobHistory:
    def __init__(self, store: JournalStore, job_offset: int, page: JournalPage):
        self._store, self._job_offset = store, job_offset
        self._first_offset = page.records[0].offset if page.records else 0
        self.marks: list[AttemptMark] = []
        self.steps: dict[str, StoredStep] = {}
        self.failures: dict[str, dict[str, Any] | None] = {}  # the caught errors; None if voided
        self._last_step: StoredStep | None = None
        self.next_seq = 0
        for record in page.records:
            self._add(record)
        self.is_complete = self.next_seq == len(page.records)  # otherwise checkpoints were deleted

    async def can_keep_output(self, log_uid: str) -> bool:
        """Returns True if the output is still as complete as the last step's record says."""
        last = self._last_step
        if not (self.is_complete and last and last.is_output_complete and last.mark.log_uid == log_uid):
            return False
        page = await self._read_output(last.mark, last.record.offset, 1)
        return page is not None and not page.records

    async def load_output(self) -> None:
        """Loads the values of all steps. If some were deleted, the history is no longer complete."""
        wanted = [step for step in self.steps.values() if step.output is None and step.emitted != 0]
        for mark, steps in itertools.groupby(wanted, lambda step: step.mark):
            self.is_complete = self.is_complete and await self._load(mark, list(steps))

    def _add(self, record: Record) -> None:
        entry = decode_json(record.value)
        self.next_seq = entry["seq"] + 1
        if "failed" in entry:
            self.failures[entry["failed"]] = entry["error"]
        elif "fence" in entry:
            self.marks.append(AttemptMark(record.offset, entry["fence"], entry["logUid"]))
        elif "step" in entry and self.marks:
            self._last_step = self.steps[entry["step"]] = StoredStep(
                name=entry["step"],
                record=record,
                mark=self.marks[-1],
                start=entry.get("from", self.marks[-1].offset),
                emitted=entry.get("emitted"),
                is_nested=entry.get("nested", False),
                is_output_complete=entry.get("outputComplete", False),
            )

    async def _load(self, mark: AttemptMark, steps: list[StoredStep]) -> bool:
        """Reads only near the records of one attempt, so that the output of the others costs nothing."""
        found: dict[str, list[Record]] = {step.name: [] for step in steps}
        start, end = min(step.start for step in steps), max(step.record.offset for step in steps)
        limit = 1 + sum(step.emitted or _UNCOUNTED_VALUES for step in steps)
        while start < end and any(len(found[step.name]) != step.emitted for step in steps):
            page = await self._read_output(mark, start, min(limit, _PAGE_RECORDS_MAX))
            if page is None:
                return False
            for record in page.records:
                for name in decode_json(dict(record.headers).get("steps")) or []:
                    if name in found and record.offset < self.steps[name].record.offset:
                        found[name].append(record)
            start, limit = page.next_offset, 2 * limit
        for step in steps:
            step.output = found[step.name]
        return all(len(found[step.name]) >= (step.emitted or 0) for step in steps)

    async def _read_output(self, mark: AttemptMark, start: int, limit: int) -> JournalPage | None:
        """Returns None if retention has deleted records since the checkpoints were read."""
        try:
            page = await self._store.read(output_key_of(mark.log_uid, self._job_offset), start, limit)
        except Refused as error:
            if error.code != Code.OFFSET_OUT_OF_RANGE:
                raise
            return None
        return None if page.log_start > self._first_offset else page


def is_output_value(record: Record) -> bool:
    return header_text(record, "type") == "value"
