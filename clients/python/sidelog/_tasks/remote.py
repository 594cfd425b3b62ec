"""Enqueues, inspects and cancels a queue's jobs on the server. Every request names the log's uid."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import math
import os
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from dataclasses import replace
from typing import Any, cast

from .._core import scheduled, status
from .._core.append import CONCURRENT_APPENDS_MAX, KeyedAppend
from .._core.errors import Code, Error, Refused, TimedOut, client_closed
from .._core.fingerprint import untraced_fingerprint
from .._core.identity import REPLACEMENT_CODES, KnownLogs, pin_of_uid
from .._core.producer import ProducerPool, encoded_batches
from .._core.protocol import ANY_CLUSTER
from .._core.records import Record, encode
from .._core.request import Operation
from .._core.status import JobStatus
from .._core.wire import NO_EXT
from .._io.permits import Permits
from .._io.session import Session, holding, sleep_unless
from .._work.dispatcher import Warn
from .dead_hooks import DeadHooks
from .format import NONCE_HEADER, TASK_GROUP, journal_log_of, output_key_of
from .ids import JobRef, UnknownJob, foreign_job
from .reading import KeyReader, OutputDecoder
from .setup import QueueSetup, unless_refused
from .shared_batch import SharedBatch
from .values import Enqueued, OutputEvent, Submission, bare_status

_STARTUP_WAIT = 10.0  # seconds that a call waits for a server that the client has never reached
_OUTPUT_WAIT = 10
_OUTPUT_POLL_INTERVAL = 0.25


class QueueWriter:
    """The state of enqueueing, which is valid on one event loop of one process."""

    def __init__(self) -> None:
        self.setup_lock = asyncio.Lock()
        self.permits = Permits(CONCURRENT_APPENDS_MAX)
        self.target: tuple[bytes, ProducerPool] | None = None  # the log's uid, and producers for that log
        self.batch: SharedBatch | None = None


class RemoteQueue:
    """The server's side of a queue, for one call. `MemoryQueue` replaces it in the test mode."""

    def __init__(self, setup: QueueSetup, writer: QueueWriter, session: Session, deadline: float):
        self._setup, self._writer, self._session, self._deadline = setup, writer, session, deadline
        self._log = setup.name

    async def setup(self, warn: Warn, hooks_for: Callable[[bytes], DeadHooks]) -> None:
        await self._connect()
        info = await self._run(self._session.router.on_any_cluster(lambda: self._setup.apply(warn)))
        hooks = hooks_for(bytes.fromhex(info.uid))
        await self._run(hooks.open(warn))
        await self._run(hooks.register_all())

    async def enqueue(self, submission: Submission) -> list[Enqueued]:
        await self._connect()
        records, once, due, _, _ = submission
        if len(records) != 1 or once is not None or due is not None or self._deadline != math.inf:
            return await self._store(self._append, submission)
        record, writer = encode(records[0]), self._writer
        if writer.batch is None or not writer.batch.accepts(record):
            store = functools.partial(self._store_shared, self._session._closings)
            writer.batch = SharedBatch(store, self._session.router.max_batch)
        return [await writer.batch.add(record)]

    async def _store_shared(self, closings: int, batch: list[bytes]) -> list[Enqueued]:
        if self._session._closings != closings:
            raise client_closed()
        return await self._store(self._append_batch, batch)

    async def _store[T](
        self, append: Callable[[bytes, ProducerPool, T, list[Enqueued]], Operation[None]], content: T
    ) -> list[Enqueued]:
        jobs: list[Enqueued] = []
        may_retry, writer = True, self._writer
        await writer.permits.acquire(self._queueing_deadline())
        try:
            while True:
                target = writer.target or await self._open()
                try:
                    await self._run(append(*target, content, jobs))
                    return jobs
                except Error as error:
                    is_replaced = error.code in REPLACEMENT_CODES
                    if is_replaced and writer.target is target:
                        writer.target = None
                    if jobs:
                        error.stored, error.retriable = len(jobs), False
                    if jobs or error.outcome_unknown or not (is_replaced and may_retry):
                        raise
                    may_retry = False
        finally:
            writer.permits.release()

    async def wait(self, ref: JobRef, time_left: Callable[[], float]) -> tuple[JobRef, JobStatus]:
        """Returns when the job has ended or no time is left."""
        await self._connect()
        router = self._session.router
        cluster = router.cluster
        with self._resolving(ref):
            try:
                return await self._wait(ref, time_left)
            except Refused as error:
                if error.code != Code.WRONG_CLUSTER:
                    raise
            if router.cluster == cluster:  # the id may come from a process that uses the restored server
                router.accept_new_cluster()
            return await self._wait(ref, time_left)

    async def cancel(self, ref: JobRef) -> bool:
        known, give_up_at = self._known_by(ref), self._queueing_deadline()
        while True:
            ref, job = await self.wait(ref, lambda: 0)
            if job.outcome is not None:
                return job.outcome == "canceled"
            with self._resolving(ref):
                if not ref.is_delayed:
                    return bool(await self._run(unless_refused(self._cancel_job(ref), Code.WRONG_STATE)))
                if await self._run(scheduled.cancel_scheduled(known, self._log, ref.number)):
                    return True
            if time.monotonic() >= give_up_at:
                raise TimedOut(Code.TIMED_OUT, "the job is being appended to its queue; try again", True)
            await asyncio.sleep(0.05)

    async def output(self, ref: JobRef) -> AsyncGenerator[list[OutputEvent]]:
        ref, _ = await self.wait(ref, lambda: 0)  # refuses a foreign id before any output is read
        with self._resolving(ref):
            ref, state = await self._locate(ref, lambda: math.inf)
        if ref.is_delayed:
            yield [OutputEvent("end", state=state)]
            return
        reader = KeyReader(journal_log_of(self._log), output_key_of(ref.log_uid.hex(), ref.number))
        decoder = OutputDecoder()
        ending = asyncio.ensure_future(self.wait(ref, lambda: math.inf))
        try:
            while True:
                outcome = ending.result()[1].outcome if ending.done() else None
                records = await self._read_output(reader, ending)
                yield decoder.decode(records or [])
                if reader.is_at_end:
                    decoder.check_complete()
                if outcome is not None and (records is None or reader.is_at_end):
                    break
        finally:
            if not ending.cancel() and not ending.cancelled():
                ending.exception()  # otherwise asyncio logs an error that the reader has already raised
        yield [OutputEvent("end", state=outcome)]

    async def _read_output(self, reader: KeyReader, ending: asyncio.Future[Any]) -> list[Record] | None:
        """Waits for records until the job ends. Returns None if the journal log does not exist yet."""
        if reader.offset is None:
            records = await self._run(
                unless_refused(reader.read_page(), Code.LOG_NOT_FOUND, Code.NO_KEY_INDEX)
            )
            if records is None:
                await sleep_unless(ending, _OUTPUT_POLL_INTERVAL)
            return records
        if ending.done():
            return await self._run(reader.read_page())
        reading = asyncio.ensure_future(self._run(reader.read_page(_OUTPUT_WAIT)))
        try:
            await asyncio.wait([reading, ending], return_when=asyncio.FIRST_COMPLETED)
            return reading.result() if reading.done() else []
        finally:
            reading.cancel()

    async def _open(self) -> tuple[bytes, ProducerPool]:
        async with holding(self._writer.setup_lock, self._queueing_deadline()):
            if self._writer.target is None:
                try:
                    info = await self._run(self._session.router.on_any_cluster(self._setup.create))
                except Error as error:
                    error.outcome_unknown = False  # callers ask about their jobs, and none was sent
                    raise
                log_uid = bytes.fromhex(info.uid)
                self._writer.target = log_uid, ProducerPool(self._log, pin_of_uid(log_uid))
            return self._writer.target

    def _append(
        self, log_uid: bytes, producers: ProducerPool, submission: Submission, jobs: list[Enqueued]
    ) -> Operation[None]:
        records, once, due, _, debounce = submission
        if once is None and due is None:
            for batch in encoded_batches(records, self._session.router.max_batch):
                yield from self._append_batch(log_uid, producers, batch, jobs)
            return
        record = records[0]
        if due is not None:
            record = record._replace(headers=[*record.headers, (NONCE_HEADER, os.urandom(16).hex())])
        fingerprint = NO_EXT if once is None else untraced_fingerprint(record, due)
        if debounce is not None:
            number, duplicate = yield from debounce.store(
                self._log, log_uid, once, encode(record), fingerprint
            )
            jobs.append(Enqueued(JobRef(log_uid, number, is_delayed=True).id, duplicate))
            return
        target = KeyedAppend(KnownLogs(), self._log, pin_of_uid(log_uid), once, due)
        receipt, _pin = yield from target.store(encode(record), fingerprint)
        number = cast(int, receipt.offset if due is None else receipt.scheduled_id)
        jobs.append(Enqueued(JobRef(log_uid, number, due is not None).id, receipt.duplicate))

    def _append_batch(
        self, log_uid: bytes, producers: ProducerPool, batch: list[bytes], jobs: list[Enqueued]
    ) -> Operation[None]:
        first, _pin = yield from producers.append(*batch)
        jobs += [Enqueued(JobRef(log_uid, first + index).id) for index in range(len(batch))]

    async def _wait(self, ref: JobRef, time_left: Callable[[], float]) -> tuple[JobRef, JobStatus]:
        ref, state = await self._locate(ref, time_left)
        if ref.is_delayed:
            due = scheduled.due_time_of(self._log, pin_of_uid(ref.log_uid), ref.number)
            return ref, replace(
                bare_status(state), due_at=await self._run(unless_refused(due, Code.FORBIDDEN))
            )
        return ref, await self._session.waits.wait(self._target_of(ref), time_left, self._deadline)

    async def _locate(self, ref: JobRef, time_left: Callable[[], float]) -> tuple[JobRef, str]:
        """Polls until a delayed job is appended or canceled, because the server cannot wait for that."""
        pause = 0.05
        while ref.is_delayed:
            found = await self._run(scheduled.describe_scheduled(self._known_by(ref), self._log, ref.number))
            if found.offset is not None:
                return JobRef(ref.log_uid, found.offset), "appended"
            if found.state == "unknown":
                raise UnknownJob("forgotten", f"the server no longer remembers the delayed job {ref.id}")
            if found.state == "canceled" or time_left() <= 0:
                return ref, "scheduled" if found.state == "pending" else found.state
            await asyncio.sleep(min(pause, time_left(), self._deadline - time.monotonic()))
            pause = min(1.5 * pause, 1)
        return ref, "appended"

    def _cancel_job(self, ref: JobRef) -> Operation[bool]:
        yield from status.change_job(self._target_of(ref), status.JobAction.CANCEL)
        return True

    @contextlib.contextmanager
    def _resolving(self, ref: JobRef) -> Iterator[None]:
        try:
            yield
        except Refused as error:
            if error.code in (*REPLACEMENT_CODES, Code.OFFSET_OUT_OF_RANGE):
                raise foreign_job(ref.id, self._log) from None
            raise

    def _known_by(self, ref: JobRef) -> KnownLogs:
        return KnownLogs.only(self._log, pin_of_uid(ref.log_uid))

    def _target_of(self, ref: JobRef) -> status.JobTarget:
        return status.job_target(self._known_by(ref), self._log, TASK_GROUP, ref.number)

    def _queueing_deadline(self) -> float:
        return min(self._deadline, time.monotonic() + self._session.router.patience)

    async def _connect(self) -> None:
        if self._session.router.cluster == ANY_CLUSTER:
            await self._session.connect(min(_STARTUP_WAIT, self._session.router.patience), self._deadline)

    def _run[T](self, operation: Operation[T]) -> Awaitable[T]:
        return self._session.run(operation, self._deadline)
