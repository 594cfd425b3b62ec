"""Turns the steps and values of one attempt into records. Workers and the test mode share this code.

The attempt first marks the job's checkpoint key with its fence. All later writes are conditional, so they
fail once a newer attempt has written its mark. The caller must make only one call at a time.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from .._core.errors import Code, Error, KeyChanged
from .._core.job import Dead, Job
from .._core.records import Record, encode_json
from .format import checkpoint_key_of, decode_json, output_key_of
from .history import JobHistory, JournalStore, is_output_value

StepNames = tuple[str, ...]  # the steps inside which a call is made, the outermost first
NOT_STORED: Any = object()
_OUTSIDE_STEPS = ""  # no step has this name


class EmittedValue(NamedTuple):
    data: bytes | None
    enclosing: StepNames
    lost: bytes | None = None  # describes what JSON has removed from a value that TypeScript emitted


def _copy_of(record: Record, enclosing: StepNames) -> EmittedValue:
    return EmittedValue(record.value, enclosing, dict(record.headers).get("lost"))


class StepValue(NamedTuple):
    name: str
    data: bytes
    enclosing: StepNames
    lost: bytes | None = None  # describes what JSON has removed from the value


class StepFailure(NamedTuple):
    name: str
    error: dict[str, Any] | None  # None voids the stored failure


class ReplayedStep(NamedTuple):
    name: str
    enclosing: StepNames


JournalChange = EmittedValue | StepValue | StepFailure | ReplayedStep


def superseded() -> Error:
    return Error(Code.FENCED, "this attempt no longer holds the job, so it cannot run steps or emit output")


class Recorder:
    _history: JobHistory  # set by `open`

    def __init__(self, store: JournalStore, log_uid: bytes, job: Job):
        self._store, self._log_uid, self._job = store, log_uid.hex(), job
        self._checkpoint_key = checkpoint_key_of(job.record)
        self._output_key = output_key_of(self._log_uid, job.record.offset)
        self._seq = self._since = 0
        self._records: list[Record] = []  # the next append
        self.is_open = self._has_reset = self._are_steps_counted = False
        self._counts: dict[str, tuple[int, int]] = {}  # the number of a step's values, and their start
        self._unstored: set[str] = set()  # top-level steps whose values no checkpoint covers
        self._awaited: set[str] = set()  # stored top-level steps with values, until they are replayed
        self._replayed: set[str] = set()
        # While the attempt keeps the earlier output, this lists the replayed steps that it has not copied.
        self._uncopied: list[str] | None = None

    async def open(self) -> None:
        """Marks the job, and then keeps or resets the output of earlier attempts."""
        history = self._history = await self._mark()
        steps = history.steps.values()
        self._are_steps_counted = all(step.emitted is not None for step in steps)
        self._awaited = {step.name for step in steps if step.emitted and not step.is_nested}
        if await history.can_keep_output(self._log_uid):
            self._uncopied, self._has_reset = [], bool(self._awaited)
        elif history.next_seq > 0:
            await history.load_output()
            self._add_reset()
            await self._append()
        self.is_open = True

    def find(self, name: str) -> Any:
        """Returns the decoded record of a stored step, a `StepFailure`, or NOT_STORED."""
        self._check_history()
        step, error = self._history.steps.get(name), self._history.failures.get(name)
        if step is not None:
            return decode_json(step.record.value)
        return NOT_STORED if error is None else StepFailure(name, error)

    async def write(self, changes: list[JournalChange]) -> None:
        for change in changes:
            if isinstance(change, EmittedValue):
                await self._emit(change)
            elif isinstance(change, ReplayedStep):
                await self._replay(change)
            elif isinstance(change, StepFailure):
                self._add_failure(change)
            else:
                self._add_step(change)
        await self._append()

    async def confirm(self) -> None:
        """Keeps a worker that was frozen from starting a step that a newer attempt has already stored."""
        if (await self._store.read(self._checkpoint_key, self._since, 1)).records:
            raise superseded()

    @property
    def keeps_skipped_steps(self) -> bool:
        """The output has values of a step that this attempt has not reached."""
        return self._uncopied is not None and bool(self._awaited)

    async def drop_skipped_steps(self) -> None:
        """Removes those values, because the task has returned without reaching their steps."""
        await self._history.load_output()
        if self._history.is_complete:
            await self._rewrite_output()
            await self._append()

    async def remove_partial_output(self) -> None:
        """Replaces `open` in a retry that has used no step and has emitted nothing."""
        if any(map(is_output_value, await self._store.read_last(self._output_key))):
            history = await self._read_history()
            if not await history.can_keep_output(self._log_uid):
                await self._mark()
                self._add_reset()
                await self._append()

    async def _read_history(self) -> JobHistory:
        page = await self._store.read_checkpoints(self._checkpoint_key)
        history, self._since = JobHistory(self._store, self._job.record.offset, page), page.next_offset
        if any(mark.log_uid == self._log_uid and mark.fence > self._job.fence for mark in history.marks):
            raise superseded()
        if not page.records and page.log_start > 0 and await self._store.has_expired():
            history.next_seq, history.is_complete = 1, False  # records the gap for all later attempts
        return history

    async def _mark(self) -> JobHistory:
        """The output key is no condition, or the output of an older attempt could starve this one."""
        key = self._checkpoint_key
        while True:
            history = await self._read_history()
            mark = encode_json({"seq": history.next_seq, "fence": self._job.fence, "logUid": self._log_uid})
            try:
                self._since = await self._store.append([Record(mark, key)], [key], self._since)
            except KeyChanged:
                continue
            self._seq = history.next_seq + 1
            return history

    def _check_history(self) -> None:
        if not self._history.is_complete:
            raise Dead("the job's checkpoints may have been deleted, so a finished step could run again")

    async def _emit(self, value: EmittedValue) -> None:
        if self.keeps_skipped_steps:
            await self._rewrite_output()
        self._add_value(value)
        self._unstored.add(value.enclosing[0] if value.enclosing else _OUTSIDE_STEPS)
        for name in value.enclosing:
            count, start = self._counts.get(name, (0, self._since))
            self._counts[name] = count + 1, start

    async def _replay(self, replayed: ReplayedStep) -> None:
        step = self._history.steps[replayed.name]
        if step.emitted == 0 or step.name in self._replayed:
            return
        self._replayed.add(step.name)
        if replayed.enclosing or step.name not in self._awaited:
            if step.output is None:
                await self._history.load_output()
                self._check_history()
            for record in step.output or []:
                await self._emit(_copy_of(record, replayed.enclosing))
            return
        self._awaited.remove(step.name)
        if self._uncopied is None:
            self._copy_output(step.name)
        else:
            self._uncopied.append(step.name)

    async def _rewrite_output(self) -> None:
        """Stops keeping the earlier output, because this attempt has taken another path."""
        await self._history.load_output()
        self._check_history()
        names, self._uncopied, self._has_reset = self._uncopied or [], None, False
        self._add_reset()
        for name in names:
            self._copy_output(name)

    def _copy_output(self, name: str) -> None:
        for record in self._history.steps[name].output or []:
            self._add_value(_copy_of(record, ()))

    def _add_step(self, step: StepValue) -> None:
        count, start = self._counts.pop(step.name, (0, 0))
        entry = b'{"seq":%d,"step":%b,"value":%b' % (self._seq, encode_json(step.name), step.data)
        if step.lost is not None:
            entry += b',"lost":%b' % step.lost
        entry += b',"emitted":%d,"from":%d' % (count, start) if count else b',"emitted":0'
        if step.enclosing:
            entry += b',"nested":true'
        else:
            self._unstored.discard(step.name)
        lacks_values = self._awaited and self._uncopied is None
        if self._are_steps_counted and self._history.is_complete and not (self._unstored or lacks_values):
            entry += b',"outputComplete":true'
        self._seq += 1
        self._records.append(Record(entry + b"}", self._checkpoint_key))

    def _add_failure(self, failure: StepFailure) -> None:
        """The record repeats the mark, because TypeScript in release 0.10 reads it as one in any case."""
        mark = {"seq": self._seq, "fence": self._job.fence, "logUid": self._log_uid}
        entry = encode_json({**mark, "failed": failure.name, "error": failure.error})
        self._seq += 1
        self._records.append(Record(entry, self._checkpoint_key))

    def _add_reset(self) -> None:
        if not self._has_reset:
            self._has_reset = True
            self._records.append(Record(b"null", self._output_key, headers={"type": "reset"}))

    def _add_value(self, value: EmittedValue) -> None:
        self._add_reset()
        steps = {"steps": encode_json(value.enclosing)} if value.enclosing else {}
        lost = {} if value.lost is None else {"lost": value.lost}
        headers = {"type": b"value", **steps, **lost}
        self._records.append(Record(value.data, self._output_key, headers=headers))

    async def _append(self) -> None:
        records, self._records = self._records, []
        if records:
            keys = [self._checkpoint_key, self._output_key]
            self._since = await self._store.append(records, keys, self._since)
