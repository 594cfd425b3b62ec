"""Stores the checkpoints and the output of one attempt.

The attempt first marks the job's checkpoint key with its fence. All later writes are conditional, so they
fail once a newer attempt has written its mark. After any failure, the attempt writes nothing more.
"""

from __future__ import annotations

import asyncio
import time
import typing
from typing import Any, Tuple

from .._core.errors import Code, Error, KeyChanged
from .._core.identity import KnownLogs
from .._core.job import Dead, Job
from .._core.keys import KeyedLogs
from .._core.producer import encoded_batches
from .._core.records import Record, encode, encode_json
from .._core.request import Operation
from .._core.wire import NO_EXT
from .._io.session import Session
from .format import checkpoint_key_of, decode_json, journal_log_of, output_key_of
from .reading import KeyReader
from .setup import QueueSetup, unless_refused

StepNames = Tuple[str, ...]
NOT_STORED: Any = object()
_CONFIRMED_FOR = 0.1  # the shortest lease; an attempt assumes for this long that it has no successor


class Journal(typing.Protocol):
    """`enclosing` names the steps inside which the call is made."""

    async def replay(self, name: str, enclosing: StepNames) -> Any:
        """Returns a stored step's value, and emits its output again. Returns NOT_STORED for a new step."""

    async def store(self, name: str, value: bytes) -> None: ...

    async def emit(self, value: bytes, enclosing: StepNames) -> None: ...

    async def flush(self) -> None: ...


def superseded() -> Error:
    return Error(Code.FENCED, "this attempt no longer holds the job, so it cannot run steps or emit output")


class LogJournal:
    """Must be created and used on the session's loop."""

    def __init__(self, session: Session, setup: QueueSetup, log_uid: bytes, job: Job):
        self._session, self._setup, self._log_uid, self._job = session, setup, log_uid.hex(), job
        self._log, self._pin = journal_log_of(setup.name), NO_EXT
        self._checkpoint_key = checkpoint_key_of(job.record)
        self._output_key = output_key_of(self._log_uid, job.record.offset)
        self._steps: dict[str, tuple[Any, list[bytes | None]]] = {}  # each value with its output
        self._seq = self._since = 0
        self._confirmed_at = 0.0
        self._is_marked = self._is_complete = self._has_reset = False
        self._pending: list[Record] = []
        self._failure: Exception | None = None
        self._lock = asyncio.Lock()

    async def replay(self, name: str, enclosing: StepNames) -> Any:
        await self._perform(self._confirm())
        if not self._is_complete:
            raise Dead("the job's checkpoints may have been deleted, so a finished step could run again")
        value, output = self._steps.pop(name, (NOT_STORED, []))
        for each in output:
            self._add_value(each, enclosing)
        if output:
            await self.flush()
        return value

    async def store(self, name: str, value: bytes) -> None:
        entry = b'{"seq":%d,"step":%b,"value":%b}' % (self._seq, encode_json(name), value)
        self._seq += 1
        self._pending.append(Record(entry, self._checkpoint_key))
        await self.flush()

    async def emit(self, value: bytes, enclosing: StepNames) -> None:
        self._add_value(value, enclosing)
        await self.flush()

    async def flush(self) -> None:
        await self._perform(self._write_pending())

    async def _perform(self, operation: Operation[None]) -> None:
        """Runs one operation at a time. A canceled caller does not interrupt it, so its outcome is known."""

        async def in_turn() -> None:
            async with self._lock:
                try:
                    while self._failure is None and not self._is_marked:
                        await self._session.run(self._mark())
                    if self._failure is None:
                        await self._session.run(operation)
                except KeyChanged:
                    self._failure = superseded()
                except Exception as error:
                    is_too_large = isinstance(error, Error) and error.code == Code.BATCH_TOO_LARGE
                    self._failure = Dead(str(error)) if is_too_large else error

        await asyncio.shield(in_turn())
        if self._failure is not None:
            raise self._failure

    def _mark(self) -> Operation[None]:
        reader = KeyReader(self._log, self._checkpoint_key)
        records = yield from unless_refused(reader.read_all(), Code.LOG_NOT_FOUND, Code.NO_KEY_INDEX)
        if records is None:
            yield from self._setup.create_journal()
            records = yield from reader.read_all()
        yield from self._setup.check_current(bytes.fromhex(self._log_uid), reader.pin)
        entries = {record.offset: decode_json(record.value) for record in records}
        if any(
            each.get("logUid") == self._log_uid and each["fence"] > self._job.fence
            for each in entries.values()
        ):
            raise superseded()
        self._pin, self._since = reader.pin, reader.offset or 0
        if records:
            seq = entries[records[-1].offset]["seq"] + 1
        else:  # starting at 1 records the gap for all later attempts
            seq = 1 if reader.log_start > 0 and (yield from self._setup.has_expired(self._job.record)) else 0
        self._is_complete = seq == len(records) and (yield from self._load_steps(entries))
        mark = encode_json({"seq": seq, "fence": self._job.fence, "logUid": self._log_uid})
        try:
            # The output key is no condition, or the output of an older attempt could starve this one.
            yield from self._append([encode(Record(mark, self._checkpoint_key))], self._checkpoint_key)
        except KeyChanged:
            return
        self._seq, self._is_marked = seq + 1, True
        if seq > 0:
            self._add_reset()
            yield from self._write_pending()

    def _load_steps(self, entries: dict[int, Any]) -> Operation[bool]:
        """Returns False if retention has deleted records since the checkpoints were read."""
        outputs: dict[str, list[tuple[Record, list[str]]]] = {}
        marked_at, log_uid = 0, ""
        for offset, entry in entries.items():
            if "fence" in entry:
                marked_at, log_uid = offset, entry["logUid"]
            if "step" not in entry:
                continue
            if log_uid not in outputs:
                reader = KeyReader(self._log, output_key_of(log_uid, self._job.record.offset), self._pin)
                records = yield from reader.read_all()
                if reader.log_start > min(entries):
                    return False
                outputs[log_uid] = [
                    (each, decode_json(dict(each.headers).get("steps")) or []) for each in records
                ]
            name = entry["step"]
            output = [
                each.value
                for each, names in outputs[log_uid]
                if marked_at < each.offset < offset and name in names
            ]
            self._steps[name] = entry.get("value"), output
        return True

    def _confirm(self) -> Operation[None]:
        """Keeps a worker that was frozen from starting a step that a newer attempt has already stored."""
        # This uses the wall clock, because the monotonic clock stops while the machine is suspended.
        for _ in range(2):  # the second read covers a process that was frozen during the first
            sent_at = time.time()
            if abs(sent_at - self._confirmed_at) <= _CONFIRMED_FOR:
                return
            if (yield from KeyReader(self._log, self._checkpoint_key, self._pin, self._since).read_page()):
                raise superseded()
            self._confirmed_at = sent_at

    def _add_reset(self) -> None:
        if not self._has_reset:
            self._has_reset = True
            self._pending.append(Record(b"null", self._output_key, headers={"type": "reset"}))

    def _add_value(self, value: bytes | None, enclosing: StepNames) -> None:
        self._add_reset()
        steps = {"steps": encode_json(enclosing)} if enclosing else {}
        self._pending.append(Record(value, self._output_key, headers={"type": b"value", **steps}))

    def _write_pending(self) -> Operation[None]:
        records, self._pending = self._pending, []
        for batch in encoded_batches(records, self._session.router.max_batch):
            yield from self._append(batch, self._checkpoint_key, self._output_key)

    def _append(self, batch: list[bytes], *keys: bytes) -> Operation[None]:
        sent_at, log = time.time(), KeyedLogs(KnownLogs.only(self._log, self._pin))
        receipt = yield from log.append_if(self._log, batch, dict.fromkeys(keys, self._since), None)
        self._since, self._confirmed_at = receipt.next_offset, sent_at
