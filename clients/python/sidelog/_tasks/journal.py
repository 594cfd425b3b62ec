"""Stores the checkpoints and the output of one attempt on the server.

One operation runs at a time, and changes are written in order. After any failure, nothing more is written.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import time
import typing
from collections.abc import Awaitable, Callable
from typing import Any

from .._core.errors import Code, Error, KeyChanged
from .._core.identity import KnownLogs, uid_of_pin
from .._core.job import Dead
from .._core.keys import KeyedLogs
from .._core.leases import Lease
from .._core.producer import encoded_batches
from .._core.records import Record
from .._core.wire import NO_EXT
from .._io.session import Session, deadline_after
from .._io.threads import call_on
from .._work.dispatcher import LeaseKeeper
from .format import journal_log_of
from .history import JournalPage
from .reading import KeyReader
from .recorder import (
    NOT_STORED,
    EmittedValue,
    JournalChange,
    Recorder,
    ReplayedStep,
    StepFailure,
    StepNames,
    StepValue,
    superseded,
)
from .setup import QueueSetup, unless_refused

_CONFIRMED_FOR = 0.1  # the shortest lease; an attempt assumes for this long that it may start a step
_CLEANUP_TIMEOUT = 5.0


class Journal(typing.Protocol):
    """Any thread may call the plain methods. The coroutines must run on the worker's loop."""

    def add(self, change: JournalChange) -> None:
        """Queues a change for the next write."""

    def write_soon(self) -> None:
        """Starts a write without waiting for it."""

    async def flush(self) -> None:
        """Returns when the queued changes are stored."""

    async def replay(self, name: str, enclosing: StepNames) -> Any:
        """Returns what `Recorder.find` does, and restores the output of a stored step."""

    async def finish(self, has_returned: bool) -> None:
        """Like `flush`, after the task's function has returned or raised an exception."""

    async def remove_partial_output(self) -> None:
        """Is the only call of a retry that has used no step and has emitted nothing. It never fails."""


class LogStore:
    """The `JournalStore` on a server. Its first read fixes the uid of the journal log."""

    def __init__(self, session: Session, setup: QueueSetup, lease: Lease):
        self._session, self._setup, self._lease = session, setup, lease
        self._log, self._pin = journal_log_of(setup.name), NO_EXT
        self.confirmed_at = 0.0  # when the last request was sent that found no newer attempt

    async def read_checkpoints(self, key: bytes) -> JournalPage:
        reader, run = KeyReader(self._log, key), self._session.run
        records = await run(unless_refused(reader.read_all(), Code.LOG_NOT_FOUND, Code.NO_KEY_INDEX))
        if records is None:
            await run(self._setup.create_journal())
            records = await run(reader.read_all())
        await run(self._setup.check_current(uid_of_pin(self._lease.pin), reader.pin))
        self._pin = reader.pin
        return JournalPage(records, reader.offset or 0, reader.log_start)

    async def read(self, key: bytes, start: int, limit: int) -> JournalPage:
        reader = KeyReader(self._log, key, self._pin, start)
        records = await self._session.run(reader.read_page(limit=limit))
        while not records and not reader.is_at_end:
            records = await self._session.run(reader.read_page(limit=limit))
        return JournalPage(records, reader.offset or 0, reader.log_start)

    async def read_last(self, key: bytes) -> list[Record]:
        reading = KeyReader(self._log, key).read_page(only_last=True)
        return await self._session.run(reading, deadline_after(_CLEANUP_TIMEOUT))

    async def append(self, records: list[Record], keys: list[bytes], since: int) -> int:
        for batch in encoded_batches(records, self._session.router.max_batch):
            sent_at, log = time.time(), KeyedLogs(KnownLogs.only(self._log, self._pin))
            appending = log.append_if(self._log, batch, dict.fromkeys(keys, since), None)
            since, self.confirmed_at = (await self._session.run(appending)).next_offset, sent_at
        return since

    async def has_expired(self) -> bool:
        return await self._session.run(self._setup.has_expired(self._lease.job.record))


class LogJournal:
    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        session: Session,
        setup: QueueSetup,
        keeper: LeaseKeeper,
        lease: Lease,
    ):
        self._loop, self._keeper, self._lease = loop, keeper, lease
        self._store = LogStore(session, setup, lease)
        self._recorder = Recorder(self._store, uid_of_pin(lease.pin), lease.job)
        self._changes: collections.deque[JournalChange] = collections.deque()
        self._last_turn: asyncio.Future[None] | None = None
        self._next_write: asyncio.Future[None] | None = None  # a write that has not taken its changes yet
        self._is_write_requested = False
        self._lease_check: asyncio.Future[None] | None = None
        self._lease_checked_at = 0.0
        self._failure: Exception | None = None

    def add(self, change: JournalChange) -> None:
        self._changes.append(change)

    def write_soon(self) -> None:
        if asyncio._get_running_loop() is self._loop:
            self._start_write()
        elif not self._is_write_requested:
            self._is_write_requested = True
            call_on(self._loop, self._start_write)

    async def flush(self) -> None:
        self._start_write()
        await self._wait_for(self._last_turn)

    async def replay(self, name: str, enclosing: StepNames) -> Any:
        if not self._recorder.is_open:
            await self._perform(self._open)
        value = self._recorder.find(name)
        if value is NOT_STORED:
            await self._confirm()
        elif not isinstance(value, StepFailure):
            self.add(ReplayedStep(name, enclosing))
            await self.flush()
        return value

    async def finish(self, has_returned: bool) -> None:
        await self.flush()
        if has_returned and self._recorder.keeps_skipped_steps:
            await self._perform(self._recorder.drop_skipped_steps)

    async def remove_partial_output(self) -> None:
        with contextlib.suppress(Exception):
            await self._perform(self._recorder.remove_partial_output)

    async def _open(self) -> None:
        if not self._recorder.is_open:
            self._check_lease()
            await self._recorder.open()

    def _start_write(self) -> None:
        self._is_write_requested = False
        if self._changes and self._next_write is None:
            self._next_write = self._take_turn(self._write)

    async def _write(self) -> None:
        await self._open()
        self._next_write = None
        changes = [self._changes.popleft() for _ in range(len(self._changes))]
        kinds = set(map(type, changes))
        if EmittedValue in kinds:
            self._keeper.watch(self._lease)
        if StepValue in kinds:
            self._check_lease()  # for the next step, which then need not wait for a round trip
        await self._recorder.write(changes)

    def _check_lease(self) -> None:
        """Sets `lost` if the job is canceled."""
        self._lease_checked_at, self._lease_check = time.time(), self._keeper.check(self._lease)

    async def _confirm(self) -> None:
        await self._wait_for(self._lease_check)
        for _ in range(2):  # the second round covers a process that was frozen during the first
            if _is_stale(self._lease_checked_at):
                self._check_lease()
            if _is_stale(self._store.confirmed_at):
                await self._perform(self._confirm_mark)
            await self._wait_for(self._lease_check)

    async def _confirm_mark(self) -> None:
        if _is_stale(self._store.confirmed_at):
            sent_at = time.time()
            await self._recorder.confirm()
            self._store.confirmed_at = sent_at

    async def _perform(self, operation: Callable[[], Awaitable[None]]) -> None:
        await self._wait_for(self._take_turn(operation))

    async def _wait_for(self, work: asyncio.Future[None] | None) -> None:
        """A canceled caller does not interrupt the work, so its outcome is known."""
        if work is not None and not work.done():
            await asyncio.shield(work)
        if self._failure is not None:
            raise self._failure

    def _take_turn(self, operation: Callable[[], Awaitable[None]]) -> asyncio.Future[None]:
        # Unlike `create_task`, this ignores an eager task factory, which would start the operation too early.
        self._last_turn = asyncio.Task(self._run_after(self._last_turn, operation), loop=self._loop)
        return self._last_turn

    async def _run_after(
        self, previous: asyncio.Future[None] | None, operation: Callable[[], Awaitable[None]]
    ) -> None:
        try:
            await self._wait_for(previous)
            await operation()
        except KeyChanged:
            self._failure = superseded()
        except Exception as error:
            is_too_large = isinstance(error, Error) and error.code == Code.BATCH_TOO_LARGE
            self._failure = Dead(str(error)) if is_too_large else error
        except asyncio.CancelledError:  # the loop is shutting down, and a write may be incomplete
            self._failure = self._failure or superseded()
            raise


def _is_stale(sent_at: float) -> bool:
    """Uses the wall clock, because the monotonic clock stops while the machine is suspended."""
    return abs(time.time() - sent_at) > _CONFIRMED_FOR
