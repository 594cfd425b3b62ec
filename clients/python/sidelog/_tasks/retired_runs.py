"""Handles the runs of a marked cron that this worker does not declare. TypeScript has the same rules.

A cron is deleted only after the snoozes of one of its runs add up to an hour. The sum is stored in the
journal log, so it survives restarts, and neither an outage nor the run's age adds to it.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Any

from .._core import cron, logs, status
from .._core.cron import Cron
from .._core.errors import Code, Error, Refused
from .._core.identity import KnownLogs, pin_of_uid
from .._core.job import Dead, Job, Snooze
from .._core.producer import ProducerPool
from .._core.records import Record, encode, encode_json
from .._core.request import Operation
from .._work.dispatcher import Warn
from .crons import ACTIVE_MARK, mark_of, retire_cron, retired_from
from .format import CRON_MARK_HEADER, TASK_GROUP, header_text, journal_log_of
from .reading import KeyReader

_SNOOZED_MS_MAX = 3_600_000
_SNOOZE_MS = 10_000
_NEW_RUN_SNOOZE_MS = 1_000  # so that a new run soon reaches a worker that declares its cron
_NEW_RUN_AGE_MS = 30_000
_NO_JOURNAL = (Code.FORBIDDEN, Code.LOG_NOT_FOUND, Code.NO_KEY_INDEX)


def marked_cron_of(record: Record) -> str | None:
    """Returns the cron's name if the record is a run of a marked cron."""
    return None if header_text(record, CRON_MARK_HEADER) is None else header_text(record, "sidelog-cron")


class RetiredRuns:
    """A `state` is the progress of one cron's retirement, with the fields of docs/reference/tasks.md."""

    def __init__(self, log: str, log_uid: bytes, warn: Warn):
        self._log, self._log_uid, self._warn = log, log_uid, warn
        self._known = KnownLogs.only(log, pin_of_uid(log_uid))
        self._journal: tuple[bytes, ProducerPool] | None = None  # its pin, and the producers for it
        self._unstored: dict[str, dict[str, Any]] = {}  # replaces the journal if the worker cannot use it

    def admit(self, name: str, job: Job, has_task: bool) -> Operation[None]:
        """Returns if the worker should run the job. Otherwise it raises the exception that settles it."""
        if has_task and job.attempt > 1:  # a run that has begun may have done half of its work
            return
        is_new = time.time() * 1000 - job.record.append_time < _NEW_RUN_AGE_MS
        delay_ms = _NEW_RUN_SNOOZE_MS if is_new else _SNOOZE_MS
        try:
            if (yield from self._advance(name, job.record, has_task, delay_ms)):
                return
        except Error:
            pass  # a failed request must not use an attempt, and the next claim repeats it
        raise Snooze(delay_ms / 1000, f"this worker does not declare the cron {name}")

    def delete_expired(self, crons: Iterable[Cron]) -> Operation[None]:
        """Deletes those of the retired crons that a worker was not permitted to delete."""
        for each in crons:
            state = dict((yield from self._read(each.name)))
            if state.pop("expired", None) == mark_of(each) and (yield from self._delete(each.name)):
                yield from self._write(each.name, state)

    def _advance(self, name: str, run: Record, has_task: bool, delay_ms: int) -> Operation[bool]:
        """Returns True if the run was enqueued before its cron was retired, and so is an ordinary job."""
        offset, state = run.offset, (yield from self._read(name))
        cancel_from, cancel_end = cancel = state.get("cancel", (0, 0))
        may_run = has_task and header_text(run, CRON_MARK_HEADER) == ACTIVE_MARK
        if offset < cancel_end:
            if may_run and offset < cancel_from:
                return True
            yield from self._cancel(name, offset)
            return False
        if not may_run and (yield from self._counts_another_run(state, offset)):
            return False

        stored = yield from cron.get_cron(self._log, name)
        mark = mark_of(stored)
        from_offset = retired_from(mark)
        if stored is not None and mark == ACTIVE_MARK:
            # Another process has declared the cron since this worker started, so the hour starts again.
            if (yield from retire_cron(self._log, stored, offset, self._warn)):
                state = {"cancel": cancel}
        elif may_run and (from_offset is None or offset < from_offset):
            return True
        if may_run and (yield from self._counts_another_run(state, offset)):
            return False

        if state.get("offset", offset) != offset:  # another worker has finished the counted run
            state = {"cancel": cancel}
        snoozed_ms = state.get("snoozedMs", 0)
        if snoozed_ms >= _SNOOZED_MS_MAX:
            yield from self._expire(name, mark)
        else:
            yield from self._write(name, {**state, "offset": offset, "snoozedMs": snoozed_ms + delay_ms})
        return False

    def _counts_another_run(self, state: dict[str, Any], offset: int) -> Operation[bool]:
        counted = state.get("offset", offset)
        return counted != offset and (yield from status.describe_job(self._target(counted))).outcome is None

    def _expire(self, name: str, mark: str | None) -> Operation[None]:
        """Deletes the cron. Each of its runs is canceled at its next claim."""
        from_offset, state = retired_from(mark), {}
        if from_offset is not None and not (yield from self._delete(name)):
            state = {"expired": mark}
        end = (yield from logs.describe_log(KnownLogs(), self._log)).committed_end
        yield from self._write(name, {**state, "cancel": [from_offset or 0, end]})

    def _delete(self, name: str) -> Operation[bool]:
        """Returns False without the permission."""
        try:
            if (yield from cron.delete_cron(self._log, name)):
                self._warn(f'deleted the cron "{name}", which no worker has run for an hour')
        except Refused as error:
            if error.code != Code.FORBIDDEN:
                raise
            return False
        return True

    def _cancel(self, name: str, offset: int) -> Operation[None]:
        try:
            yield from status.change_job(self._target(offset), status.JobAction.CANCEL)
        except Refused as error:
            if error.code != Code.FORBIDDEN:
                raise
            raise Dead(
                f"no worker has declared the cron {name} for an hour, and this one may not cancel its runs; "
                "call queue.setup() with the permission admin"
            ) from None

    def _read(self, name: str) -> Operation[dict[str, Any]]:
        if name in self._unstored:
            return self._unstored[name]
        reader = KeyReader(journal_log_of(self._log), self._key_of(name))
        try:
            records = yield from reader.read_page(only_last=True)
        except Refused as error:
            if error.code not in _NO_JOURNAL:
                raise
            return self._unstored.setdefault(name, {})
        if self._journal is None or self._journal[0] != reader.pin:
            self._journal = reader.pin, ProducerPool(journal_log_of(self._log), reader.pin)
        return dict(records[0].json()) if records else {}

    def _write(self, name: str, state: dict[str, Any]) -> Operation[None]:
        if name not in self._unstored and self._journal is not None:
            try:
                yield from self._journal[1].append(encode(Record(encode_json(state), self._key_of(name))))
                return
            except Refused as error:
                if error.code not in _NO_JOURNAL:
                    raise
        self._unstored[name] = state

    def _key_of(self, name: str) -> bytes:
        return f"cron/{self._log_uid.hex()}/{name}".encode()

    def _target(self, offset: int) -> status.JobTarget:
        return status.job_target(self._known, self._log, TASK_GROUP, offset)
