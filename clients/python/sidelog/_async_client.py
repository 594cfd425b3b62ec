"""The asyncio client. It does all its I/O on the caller's event loop."""

from __future__ import annotations

import asyncio
import os
import ssl
import time
from collections.abc import AsyncIterator, Iterable, Sequence
from datetime import datetime
from typing import Any, Unpack

from ._async_worker import AsyncWorker
from ._core import admin, compaction, cron, group_info, logs, scheduled, status
from ._core.admin import GroupChanges, GroupSettings
from ._core.append import CONCURRENT_APPENDS_MAX, Appender, Receipt, Value, encode_value
from ._core.compaction import CompactionStatus
from ._core.cron import Cron
from ._core.follow import FollowStart, KeyFollowerState
from ._core.group_info import GroupInfo
from ._core.identity import KnownLogs
from ._core.job import Handler
from ._core.keys import BatchReceipt, Conditions, KeyedLogs, KeyHistory, KeyStart
from ._core.logs import LogInfo, LogSettings
from ._core.producer import ProducerState
from ._core.read import Cursor, OnDamage, PositionState, ReadHistory, pin_of_log_uid
from ._core.records import Headers, Record, encode
from ._core.request import Operation
from ._core.scheduled import ScheduledRecord, ScheduledStatus
from ._core.status import JobStatus
from ._core.wire import Duration, Text
from ._ignored import IgnoredArguments
from ._io.dialer import Dialer
from ._io.permits import Permits
from ._io.session import Session, countdown, deadline_after, holding
from ._replacement import OnLogReplaced, notifier
from ._tables import AsyncTableReader
from ._work.state import WorkerOptions

_SHUTDOWN_TIMEOUT = 20.0  # shorter than the 30 seconds after which gunicorn and Kubernetes kill a process


class _LoopState:
    """The part of a client that is valid on one event loop of one process."""

    def __init__(self, dialer: Dialer, known: KnownLogs, on_log_replaced: OnLogReplaced):
        self.session = Session(dialer)
        self.appender = Appender(dialer.router, known, notifier(on_log_replaced))
        self.permits: dict[str, Permits] = {}


class AsyncClient:
    """The asyncio counterpart of `Client`, with the arguments of `sidelog.connect`.

    It can be created at import time. `async with` connects and closes it. Otherwise the first call connects.
    A write that is canceled may still take effect.
    """

    def __init__(
        self,
        addresses: str | Sequence[str] | None = None,
        *,
        tls: ssl.SSLContext | None = None,
        token: str | None = None,
        patience: float = 60,
        wait: float = 10,
        on_log_replaced: OnLogReplaced = None,
    ):
        self._dialer = Dialer.from_environment(addresses, tls, token, patience)
        self._router, self._wait, self._on_log_replaced = self._dialer.router, wait, on_log_replaced
        self._known, self._ignored = KnownLogs(), IgnoredArguments()
        self._keyed_logs = KeyedLogs(self._known)
        self._history = ReadHistory(self._router, self._known)
        self._states: dict[tuple[int, asyncio.AbstractEventLoop], _LoopState] = {}

    async def __aenter__(self) -> AsyncClient:
        if self._wait > 0:
            await self.connect()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def connect(self) -> None:
        """Connects now, and waits up to `wait` seconds for a server that is starting."""
        await self._state.session.connect(self._wait)

    async def close(self) -> None:
        """Closes this loop's connection and fails its requests in flight. A later request reconnects."""
        self._state.session.close()
        await asyncio.sleep(0)  # the transport closes its socket in the next iteration of the loop

    async def create_log(self, log: str, *, key_index: bool = False, timeout: Duration | None = None) -> bool:
        """Creates a log with the server's default settings. Returns False if it exists.

        `key_index` enables `fetch_key` and `append_if`, also for a log that exists.
        """
        return await self._run(
            self._router.on_any_cluster(lambda: logs.create_log(self._known, log, key_index)), timeout
        )

    async def ensure_log(
        self, log: str, *, timeout: Duration | None = None, **settings: Unpack[LogSettings]
    ) -> bool:
        """Creates a log, or changes the given settings of an existing one. Returns True if it is new."""
        operation = self._router.on_any_cluster(lambda: logs.ensure_log(self._known, log, settings))
        return await self._run(operation, timeout)

    async def alter_log(
        self, log: str, *, timeout: Duration | None = None, **settings: Unpack[LogSettings]
    ) -> None:
        """Changes the given settings of a log. After an error, some of them may have changed."""
        await self._run(logs.alter_log(log, settings), timeout)

    async def describe_log(self, log: str, *, timeout: Duration | None = None) -> LogInfo:
        """Returns the offsets, size and settings of a log."""
        return await self._run(logs.describe_log(self._known, log), timeout)

    async def describe_compaction(self, log: str, *, timeout: Duration | None = None) -> CompactionStatus:
        """Returns whether a log is compacted, its live keys and garbage, and any overdue erasure."""
        return await self._run(compaction.describe_compaction(log), timeout)

    async def list_logs(self, prefix: str = "", *, timeout: Duration | None = None) -> list[LogInfo]:
        """Returns the logs whose names start with `prefix`, sorted by name."""
        return await self._run(logs.list_logs(prefix), timeout)

    async def trim_log(self, log: str, offset: int, *, timeout: Duration | None = None) -> int:
        """Deletes the batches that are entirely below `offset`, and returns the log's new start."""
        return await self._run(logs.trim_log(self._known, log, offset), timeout)

    async def delete_log(self, log: str, *, timeout: Duration | None = None) -> None:
        """Deletes a log with its groups and positions. Raises LOG_NOT_FOUND."""
        await self._run(logs.delete_log(self._known, log), timeout)

    def forget(self, log: str) -> None:
        """Makes offsets and ids refer to the log that has this name now. Call it after LOG_CHANGED."""
        self._history.forget(log)

    async def create_group(
        self,
        log: str,
        group: str,
        *,
        by_key: bool = False,
        lease: Duration = 0,
        max_attempts: int = 0,
        delay: Duration = 0,
        max_delay: Duration = 0,
        dead_log: str = "",
        timeout: Duration | None = None,
    ) -> bool:
        """See `Client.create_group`."""
        operation = admin.create_group(log, group, by_key, lease, max_attempts, delay, max_delay, dead_log)
        return await self._run(operation, timeout)

    async def ensure_group(
        self, log: str, group: str, *, timeout: Duration | None = None, **settings: Unpack[GroupSettings]
    ) -> bool:
        """Creates a group, or changes the given settings of an existing one. Returns True if it is new."""
        return await self._run(admin.ensure_group(log, group, settings), timeout)

    async def alter_group(
        self, log: str, group: str, *, timeout: Duration | None = None, **changes: Unpack[GroupChanges]
    ) -> None:
        """Changes the given settings of a group. For example, `paused=True` stops deliveries."""
        await self._run(admin.alter_group(log, group, changes), timeout)

    async def describe_group(self, log: str, group: str, *, timeout: Duration | None = None) -> GroupInfo:
        """Returns the settings and statistics of a group."""
        return await self._run(group_info.describe_group(log, group), timeout)

    async def list_groups(self, log: str, *, timeout: Duration | None = None) -> list[GroupInfo]:
        """Returns the groups of a log."""
        return await self._run(group_info.list_groups(log), timeout)

    async def purge_group(self, log: str, group: str, *, timeout: Duration | None = None) -> int:
        """Cancels all jobs of a group that have not ended, and returns their number."""
        return await self._run(admin.purge_group(log, group), timeout)

    async def delete_group(self, log: str, group: str, *, timeout: Duration | None = None) -> None:
        """Deletes a group, but not its dead-letter log. Raises GROUP_NOT_FOUND."""
        await self._run(admin.delete_group(log, group), timeout)

    async def append(
        self,
        log: str,
        value: Value,
        *,
        key: Text | None = None,
        headers: Headers = (),
        at: datetime | None = None,
        after: Duration | None = None,
        idempotency_key: Text | None = None,
        replace: bool = False,
        timeout: Duration | None = None,
    ) -> Receipt:
        """Stores one record exactly once. See `Client.append`."""
        state, deadline = self._state, deadline_after(timeout)
        if log not in state.permits:
            state.permits[log] = Permits(CONCURRENT_APPENDS_MAX)
        permits = state.permits[log]
        await permits.acquire(min(deadline, time.monotonic() + self._router.patience))
        try:
            operation = state.appender.append(log, value, key, headers, at, after, idempotency_key, replace)
            return await state.session.run(operation, deadline)
        finally:
            permits.release()

    async def cancel_scheduled(self, log: str, scheduled_id: int, *, timeout: Duration | None = None) -> bool:
        """Returns True if the record will never be appended, and False if it is no longer pending."""
        return await self._run(scheduled.cancel_scheduled(self._known, log, scheduled_id), timeout)

    async def cancel_scheduled_by_key(
        self, log: str, idempotency_key: Text, *, timeout: Duration | None = None
    ) -> bool:
        """Like `cancel_scheduled`, for the record that was scheduled with this idempotency key."""
        return await self._run(scheduled.cancel_scheduled_by_key(log, idempotency_key), timeout)

    async def describe_scheduled(
        self, log: str, scheduled_id: int, *, timeout: Duration | None = None
    ) -> ScheduledStatus:
        """Returns the state of a scheduled record. Once it is appended, its offset identifies its job."""
        return await self._run(scheduled.describe_scheduled(self._known, log, scheduled_id), timeout)

    async def list_scheduled(
        self, log: str, *, limit: int | None = None, timeout: Duration | None = None
    ) -> list[ScheduledRecord]:
        """Returns the pending records, or the first `limit`, in the order in which they are due."""
        return await self._run(scheduled.list_scheduled(self._known, log, limit), timeout)

    async def run_scheduled(self, log: str, scheduled_id: int, *, timeout: Duration | None = None) -> bool:
        """Makes a scheduled record due now. Returns False if it is no longer pending."""
        return await self._run(scheduled.run_scheduled(self._known, log, scheduled_id), timeout)

    async def describe_job(
        self, log: str, group: str, offset: int, *, timeout: Duration | None = None
    ) -> JobStatus:
        """Returns the state, outcome and result of the record at `offset` in this group."""
        job = status.job_target(self._known, log, group, offset)
        return await self._run(status.describe_job(job), timeout)

    async def cancel_job(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> None:
        """Cancels a job and signals its handler. Raises WRONG_STATE if the job is finished or dead."""
        job = status.job_target(self._known, log, group, offset)
        await self._run(status.change_job(job, status.JobAction.CANCEL), timeout)

    async def run_job(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> None:
        """Ends the delay of a job that is retrying or snoozed. Raises WRONG_STATE if it runs or has ended."""
        job = status.job_target(self._known, log, group, offset)
        await self._run(status.change_job(job, status.JobAction.RUN), timeout)

    async def retry_job(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> None:
        """Gives a dead job a new set of attempts. Raises WRONG_STATE if the job is not dead."""
        job = status.job_target(self._known, log, group, offset)
        await self._run(status.change_job(job, status.JobAction.RETRY), timeout)

    async def discard_job(
        self, log: str, group: str, offset: int, *, timeout: Duration | None = None
    ) -> None:
        """Gives up a dead job permanently. Raises WRONG_STATE if the job is not dead."""
        job = status.job_target(self._known, log, group, offset)
        await self._run(status.change_job(job, status.JobAction.DISCARD), timeout)

    async def list_jobs(
        self,
        log: str,
        group: str,
        state: status.ListedState,
        *,
        key: Text | None = None,
        task: str | None = None,
        error: str | None = None,
        limit: int | None = None,
        timeout: Duration | None = None,
    ) -> list[JobStatus]:
        """Returns the jobs in one state, or the first `limit`. See `Client.list_jobs`."""
        return await self._run(
            status.list_jobs(log, group, state, status.JobFilter(key, task, error), limit), timeout
        )

    async def retry_dead(
        self, log: str, group: str, *, limit: int | None = None, timeout: Duration | None = None
    ) -> int:
        """Retries dead jobs, oldest first, while the group has room for them. Returns their number."""
        return await self._run(admin.retry_dead(log, group, limit), timeout)

    async def discard_dead(
        self, log: str, group: str, *, limit: int | None = None, timeout: Duration | None = None
    ) -> int:
        """Discards dead jobs, oldest first, and returns their number."""
        return await self._run(admin.discard_dead(log, group, limit), timeout)

    async def wait_for_job(
        self,
        log: str,
        group: str,
        offset: int,
        *,
        max_wait: Duration | None = None,
        timeout: Duration | None = None,
    ) -> JobStatus:
        """Returns the job's status once it has an outcome, or after `max_wait`, when `outcome` is None."""
        job = status.job_target(self._known, log, group, offset)
        time_left, deadline = countdown("max_wait", max_wait), deadline_after(timeout)
        return await self._state.session.waits.wait(job, time_left, deadline)

    async def job_result(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> Any:
        """Waits for a job, and returns what its handler returned. See `Client.job_result`."""
        job = status.job_target(self._known, log, group, offset)
        time_left, deadline = countdown("timeout", timeout), deadline_after(timeout) + status.RESPONSE_GRACE
        return status.result_in(await self._state.session.waits.wait(job, time_left, deadline))

    async def set_cron(
        self,
        log: str,
        name: str,
        schedule: str | Duration,
        value: Value = None,
        *,
        zone: str = "",  # the expression's CRON_TZ, or UTC
        skip_while: str = "",
        key: Text | None = None,
        headers: Headers = (),
        timeout: Duration | None = None,
    ) -> Cron:
        """Makes the server append a record on a schedule. See `Client.set_cron`."""
        record = encode_value(value, key, headers)
        return await self._run(cron.set_cron(log, name, schedule, record, zone, skip_while), timeout)

    async def list_crons(
        self, log: str, *, records: bool = False, timeout: Duration | None = None
    ) -> list[Cron]:
        """Returns the crons of a log, sorted by name. With `records`, each includes its record."""
        return await self._run(cron.list_crons(log, records), timeout)

    async def run_cron(self, log: str, name: str, *, timeout: Duration | None = None) -> int:
        """Appends the cron's record now, and returns its offset. Raises CRON_NOT_FOUND."""
        return await self._run(cron.run_cron(self._known, log, name), timeout)

    async def delete_cron(self, log: str, name: str, *, timeout: Duration | None = None) -> bool:
        """Returns False if the log has no cron of this name."""
        return await self._run(cron.delete_cron(log, name), timeout)

    async def fetch_key(
        self,
        log: str,
        key: Text,
        *,
        start: KeyStart = None,
        last: bool = False,
        limit: int | None = None,
        timeout: Duration | None = None,
    ) -> KeyHistory:
        """Returns the records of one key, or with `last` only the newest. See `Client.fetch_key`."""
        self._ignored.check_key_read(last, limit)
        return await self._run(self._keyed_logs.fetch_key(log, key, start, last, limit), timeout)

    def follow_key(
        self, log: str, key: Text, *, start: FollowStart = None, timeout: Duration | None = None
    ) -> AsyncKeyFollower:
        """Yields the records of one key to `async for`, and waits for new ones. See `Client.follow_key`."""
        return AsyncKeyFollower(self, log, key, start, timeout)

    async def append_if(
        self,
        log: str,
        records: Iterable[Record],
        unchanged_since: Conditions,
        *,
        append_id: int | None = None,
        timeout: Duration | None = None,
    ) -> BatchReceipt:
        """Stores all records, or raises KeyChanged and stores none. See `Client.append_if`."""
        operation = self._keyed_logs.append_if(log, map(encode, records), unchanged_since, append_id)
        return await self._run(operation, timeout)

    def consume(
        self,
        log: str,
        start: int | None = None,
        *,
        follow: bool = False,
        on_damage: OnDamage = None,
        timeout: Duration | None = None,
        log_uid: str | None = None,
        prev_term: int = 0,
    ) -> AsyncIterator[Record]:
        """Yields records to `async for`. See `Client.consume`."""
        pin = pin_of_log_uid(log_uid)
        cursor = Cursor(self._history, log, start, pin, follow, on_damage, prev_term=prev_term)
        return self._read(cursor, timeout)

    def read_table(
        self,
        log: str,
        checkpoint: str | None = None,
        *,
        wait_for_load: bool = False,
        timeout: Duration | None = None,
    ) -> AsyncTableReader:
        """Yields the events of a compacted log to `async for`. See `Client.read_table`."""
        return AsyncTableReader(self, log, checkpoint, timeout, wait_for_load)

    async def position(self, log: str, name: str, *, timeout: Duration | None = None) -> AsyncPosition:
        """Opens a reader's position, which the server stores under this name."""
        position = AsyncPosition(self, log, name)
        await self._run(position._open(self._known), timeout)
        return position

    async def producer(self, log: str, name: str = "", *, timeout: Duration | None = None) -> AsyncProducer:
        """Registers a producer, which stores many records in order."""
        producer = AsyncProducer(self, log, name)
        await self._run(producer._register(), timeout)
        return producer

    def worker(
        self,
        log: str | Sequence[str],
        group: str,
        handler: Handler,
        *,
        parallel: int = 1,
        lease: Duration = 0,
        name: str = "",
        until_empty: bool = False,
        shutdown_timeout: Duration | None = _SHUTDOWN_TIMEOUT,
    ) -> AsyncWorker:
        """Returns a worker that has not started yet. `log` may be a list of logs, most urgent first."""
        options = WorkerOptions(log, group, handler, parallel, lease, name, until_empty, shutdown_timeout)
        return AsyncWorker(lambda: self._state.session, options)

    @property
    def _state(self) -> _LoopState:
        key = os.getpid(), asyncio.get_running_loop()
        if key not in self._states:
            for stale in [each for each in list(self._states) if each[1].is_closed()]:
                self._states.pop(stale, None)
            self._states[key] = _LoopState(self._dialer, self._known, self._on_log_replaced)
        return self._states[key]

    async def _read(self, cursor: Cursor, timeout: Duration | None) -> AsyncIterator[Record]:
        while (runs := await self._run(cursor.next_page(), timeout)) is not None:
            for records in runs:
                for record in records:
                    yield record

    async def _run[T](self, operation: Operation[T], timeout: Duration | None) -> T:
        return await self._run_until(operation, deadline_after(timeout))

    async def _run_until[T](self, operation: Operation[T], deadline: float) -> T:
        return await self._state.session.run(operation, deadline)


class AsyncKeyFollower(KeyFollowerState):
    """The asyncio counterpart of `KeyFollower`, for one task. A canceled wait loses no record."""

    def __init__(
        self, client: AsyncClient, log: str, key: Text, start: FollowStart, timeout: Duration | None
    ):
        super().__init__(client._known, log, key, start)
        self._client, self._timeout = client, timeout

    def __aiter__(self) -> AsyncKeyFollower:
        return self

    async def __anext__(self) -> Record:
        if not self._buffer:
            await self._client._run(self._fill(), self._timeout)
        return self._buffer.popleft()


class AsyncProducer(ProducerState):
    """The asyncio counterpart of `Producer`. `AsyncClient.producer` creates it."""

    def __init__(self, client: AsyncClient, log: str, name: str):
        super().__init__(log, name)
        self.client, self._lock = client, asyncio.Lock()

    async def append(self, records: Iterable[Record], *, timeout: Duration | None = None) -> None:
        """Stores the records in order. See `Producer.append`."""
        self._check_process()
        deadline = deadline_after(timeout)
        async with holding(self._lock, deadline):
            await self.client._run_until(self._append_all(records, self.client._router.max_batch), deadline)


class AsyncPosition(PositionState):
    """The asyncio counterpart of `Position`. `AsyncClient.position` creates it."""

    def __init__(self, client: AsyncClient, log: str, name: str):
        super().__init__(log, name)
        self.client, self._lock = client, asyncio.Lock()

    def consume(
        self, *, follow: bool = False, on_damage: OnDamage = None, timeout: Duration | None = None
    ) -> AsyncIterator[Record]:
        """Yields the records from this position. See `Position.consume`."""
        if self.offset is None:
            return self._consume_new(follow, on_damage, timeout)
        cursor = Cursor(self.client._history, self.log, self.offset, self.same_log, follow, on_damage, self)
        return self.client._read(cursor, timeout)

    async def _consume_new(
        self, follow: bool, on_damage: OnDamage, timeout: Duration | None
    ) -> AsyncIterator[Record]:
        deadline = deadline_after(timeout)
        async with holding(self._lock, deadline):
            await self.client._run_until(self._store_start(follow), deadline)
        async for record in self.consume(follow=follow, on_damage=on_damage, timeout=timeout):
            yield record

    async def store(self, offset: int, *, timeout: Duration | None = None) -> None:
        """Stores the next offset to read. Raises POSITION_MISMATCH if another reader has moved it."""
        deadline = deadline_after(timeout)
        async with holding(self._lock, deadline):
            await self.client._run_until(self._store(offset), deadline)
