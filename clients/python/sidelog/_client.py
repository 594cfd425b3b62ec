"""The blocking client. It runs operations in the calling thread, and its I/O in one background thread."""

from __future__ import annotations

import os
import queue
import ssl
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from datetime import datetime
from typing import (
    Any,
    Unpack,
    cast,
)

from ._core import admin, compaction, cron, group_info, logs, scheduled, status
from ._core.admin import GroupChanges, GroupSettings
from ._core.append import CONCURRENT_APPENDS_MAX, Appender, Receipt, Value, encode_value
from ._core.compaction import CompactionStatus
from ._core.cron import Cron
from ._core.errors import Error, queue_timeout
from ._core.follow import FollowStart
from ._core.group_info import GroupInfo
from ._core.identity import KnownLogs
from ._core.job import Handler
from ._core.keys import BatchReceipt, Conditions, KeyedLogs, KeyHistory, KeyStart
from ._core.logs import LogInfo, LogSettings
from ._core.read import OnDamage, ReadHistory, pin_of_log_uid
from ._core.records import Headers, Record, encode
from ._core.request import Operation, Request
from ._core.routing import Router
from ._core.scheduled import ScheduledRecord, ScheduledStatus
from ._core.status import JobStatus
from ._core.wire import Duration, Text
from ._ignored import IgnoredArguments
from ._io.background import Background
from ._io.dialer import Dialer
from ._io.green import new_thread_queue
from ._io.handoff import LoopCall
from ._io.session import Session, countdown, deadline_after
from ._io.threads import can_wait_for_threads
from ._io.tls import current_context
from ._replacement import OnLogReplaced, notifier
from ._streams import KeyFollower, Position, consume
from ._tables import TableReader
from ._worker import Worker


class _ProcessState:
    """The part of a client that is valid in one process only."""

    def __init__(self, dialer: Dialer, known: KnownLogs, on_log_replaced: OnLogReplaced):
        self.pid = os.getpid()
        self.appender = Appender(dialer.router, known, notifier(on_log_replaced))
        self.background = Background(dialer)
        self._permits: dict[str, queue.SimpleQueue[None]] = {}

    def permits_for(self, log: str) -> queue.SimpleQueue[None]:
        """A queue of permits replaces a semaphore, which a signal handler could find locked."""
        if log not in self._permits:
            permits = new_thread_queue()
            for _ in range(CONCURRENT_APPENDS_MAX):
                permits.put(None)
            self._permits.setdefault(log, permits)
        return self._permits[log]


def _take_permit(permits: queue.SimpleQueue[None]) -> bool:
    try:
        permits.get_nowait()
    except queue.Empty:
        return False
    return True


class _RouterAttribute[T]:
    """Exposes an attribute of the client's router for reading and writing."""

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, client: Client | None, owner: type) -> T:
        return cast(T, self if client is None else getattr(client._dialer.router, self._name))

    def __set__(self, client: Client, value: T) -> None:
        setattr(client._dialer.router, self._name, value)


class Client:
    """A connection to the first server that responds, with failover to the others.

    A client is thread-safe, works after fork(), and can be pickled. Signal handlers and finalizers may use
    it. It retries a request for `patience` seconds, but fails at once if it has never reached a server.
    `timeout` limits one call with its retries.
    """

    addresses: _RouterAttribute[list[str]] = _RouterAttribute()
    patience: _RouterAttribute[float] = _RouterAttribute()
    turn: _RouterAttribute[int] = _RouterAttribute()
    cluster: _RouterAttribute[bytes] = _RouterAttribute()
    max_batch: _RouterAttribute[int] = _RouterAttribute()

    def __init__(
        self,
        addresses: str | Sequence[str],
        tls: ssl.SSLContext | None = None,
        patience: float = 60,
        *,
        token: str | None = None,
        on_log_replaced: OnLogReplaced = None,
    ):
        self._configure(Dialer(Router(addresses, patience), tls, token), on_log_replaced)

    def _configure(self, dialer: Dialer, on_log_replaced: OnLogReplaced) -> None:
        self._dialer, self._on_log_replaced = dialer, on_log_replaced
        self._known, self._ignored = KnownLogs(), IgnoredArguments()
        self._keyed_logs = KeyedLogs(self._known)
        self._history = ReadHistory(dialer.router, self._known)
        self._own_state: _ProcessState | None = _ProcessState(dialer, self._known, on_log_replaced)

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_own_state": None}

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def tls(self) -> ssl.SSLContext | None:
        """The TLS context for new connections, or None for plaintext."""
        return None if self._dialer.tls is None else current_context(self._dialer.tls)

    @tls.setter
    def tls(self, context: ssl.SSLContext | None) -> None:
        self._dialer.tls = context

    def connect(self) -> None:
        """Connects now, instead of at the first request."""
        self._wait(lambda session: session.connect(0))

    def close(self) -> None:
        """Closes the connection and fails the requests in flight. A later request opens a new connection."""
        self._state.background.close()

    def create_log(self, log: str, *, key_index: bool = False, timeout: Duration | None = None) -> bool:
        """Creates a log with the server's default settings. Returns False if it exists.

        `key_index` enables `fetch_key` and `append_if`, also for a log that exists.
        """
        return self._run(
            self._dialer.router.on_any_cluster(lambda: logs.create_log(self._known, log, key_index)), timeout
        )

    def ensure_log(
        self, log: str, *, timeout: Duration | None = None, **settings: Unpack[LogSettings]
    ) -> bool:
        """Creates a log, or changes the given settings of an existing one. Returns True if it is new."""
        operation = self._dialer.router.on_any_cluster(lambda: logs.ensure_log(self._known, log, settings))
        return self._run(operation, timeout)

    def alter_log(
        self, log: str, *, timeout: Duration | None = None, **settings: Unpack[LogSettings]
    ) -> None:
        """Changes the given settings of a log. After an error, some of them may have changed."""
        self._run(logs.alter_log(log, settings), timeout)

    def describe_log(self, log: str, *, timeout: Duration | None = None) -> LogInfo:
        """Returns the offsets, size and settings of a log."""
        return self._run(logs.describe_log(self._known, log), timeout)

    def describe_compaction(self, log: str, *, timeout: Duration | None = None) -> CompactionStatus:
        """Returns whether a log is compacted, its live keys and garbage, and any overdue erasure."""
        return self._run(compaction.describe_compaction(log), timeout)

    def list_logs(self, prefix: str = "", *, timeout: Duration | None = None) -> list[LogInfo]:
        """Returns the logs whose names start with `prefix`, sorted by name."""
        return self._run(logs.list_logs(prefix), timeout)

    def trim_log(self, log: str, offset: int, *, timeout: Duration | None = None) -> int:
        """Deletes the batches that are entirely below `offset`, and returns the log's new start."""
        return self._run(logs.trim_log(self._known, log, offset), timeout)

    def delete_log(self, log: str, *, timeout: Duration | None = None) -> None:
        """Deletes a log with its groups and positions. Raises LOG_NOT_FOUND."""
        self._run(logs.delete_log(self._known, log), timeout)

    def forget(self, log: str) -> None:
        """Makes offsets and ids refer to the log that has this name now. Call it after LOG_CHANGED."""
        self._history.forget(log)

    def create_group(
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
        """Creates a group that starts at the log's first record. A setting of 0 means the server's default.

        Returns False if the group exists with these settings. Raises GROUP_EXISTS if it has other settings.
        """
        operation = admin.create_group(log, group, by_key, lease, max_attempts, delay, max_delay, dead_log)
        return self._run(operation, timeout)

    def ensure_group(
        self, log: str, group: str, *, timeout: Duration | None = None, **settings: Unpack[GroupSettings]
    ) -> bool:
        """Creates a group, or changes the given settings of an existing one. Returns True if it is new."""
        return self._run(admin.ensure_group(log, group, settings), timeout)

    def alter_group(
        self, log: str, group: str, *, timeout: Duration | None = None, **changes: Unpack[GroupChanges]
    ) -> None:
        """Changes the given settings of a group. For example, `paused=True` stops deliveries."""
        self._run(admin.alter_group(log, group, changes), timeout)

    def describe_group(self, log: str, group: str, *, timeout: Duration | None = None) -> GroupInfo:
        """Returns the settings and statistics of a group."""
        return self._run(group_info.describe_group(log, group), timeout)

    def list_groups(self, log: str, *, timeout: Duration | None = None) -> list[GroupInfo]:
        """Returns the groups of a log."""
        return self._run(group_info.list_groups(log), timeout)

    def purge_group(self, log: str, group: str, *, timeout: Duration | None = None) -> int:
        """Cancels all jobs of a group that have not ended, and returns their number."""
        return self._run(admin.purge_group(log, group), timeout)

    def delete_group(self, log: str, group: str, *, timeout: Duration | None = None) -> None:
        """Deletes a group, but not its dead-letter log. Raises GROUP_NOT_FOUND."""
        self._run(admin.delete_group(log, group), timeout)

    def append(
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
        """Stores one record exactly once, even if it has to be resent. A dict or list is stored as JSON.

        With `at` or `after`, the record is appended when it is due. With an `idempotency_key`, the call
        can be repeated, even by another process. With `replace`, it replaces the pending record that has
        this idempotency key. The value None with a `key` is a tombstone, which deletes that key from a
        compacted log.
        """
        state, deadline = self._state, deadline_after(timeout)
        operation = state.appender.append(log, value, key, headers, at, after, idempotency_key, replace)
        permits = state.permits_for(log)
        if not _take_permit(permits):
            if not can_wait_for_threads():  # the holders of the permits cannot continue either
                return self._run_until(operation, deadline)
            self._wait_for_permit(permits, deadline)
        try:
            return self._run_until(operation, deadline)
        finally:
            permits.put(None)

    def cancel_scheduled(self, log: str, scheduled_id: int, *, timeout: Duration | None = None) -> bool:
        """Returns True if the record will never be appended, and False if it is no longer pending."""
        return self._run(scheduled.cancel_scheduled(self._known, log, scheduled_id), timeout)

    def cancel_scheduled_by_key(
        self, log: str, idempotency_key: Text, *, timeout: Duration | None = None
    ) -> bool:
        """Like `cancel_scheduled`, for the record that was scheduled with this idempotency key."""
        return self._run(scheduled.cancel_scheduled_by_key(log, idempotency_key), timeout)

    def describe_scheduled(
        self, log: str, scheduled_id: int, *, timeout: Duration | None = None
    ) -> ScheduledStatus:
        """Returns the state of a scheduled record. Once it is appended, its offset identifies its job."""
        return self._run(scheduled.describe_scheduled(self._known, log, scheduled_id), timeout)

    def list_scheduled(
        self, log: str, *, limit: int | None = None, timeout: Duration | None = None
    ) -> list[ScheduledRecord]:
        """Returns the pending records, or the first `limit`, in the order in which they are due."""
        return self._run(scheduled.list_scheduled(self._known, log, limit), timeout)

    def run_scheduled(self, log: str, scheduled_id: int, *, timeout: Duration | None = None) -> bool:
        """Makes a scheduled record due now. Returns False if it is no longer pending."""
        return self._run(scheduled.run_scheduled(self._known, log, scheduled_id), timeout)

    def describe_job(
        self, log: str, group: str, offset: int, *, timeout: Duration | None = None
    ) -> JobStatus:
        """Returns the state, outcome and result of the record at `offset` in this group."""
        job = status.job_target(self._known, log, group, offset)
        return self._run(status.describe_job(job), timeout)

    def cancel_job(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> None:
        """Cancels a job and signals its handler. Raises WRONG_STATE if the job is finished or dead."""
        job = status.job_target(self._known, log, group, offset)
        self._run(status.change_job(job, status.JobAction.CANCEL), timeout)

    def run_job(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> None:
        """Ends the delay of a job that is retrying or snoozed. Raises WRONG_STATE if it runs or has ended."""
        job = status.job_target(self._known, log, group, offset)
        self._run(status.change_job(job, status.JobAction.RUN), timeout)

    def retry_job(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> None:
        """Gives a dead job a new set of attempts. Raises WRONG_STATE if the job is not dead."""
        job = status.job_target(self._known, log, group, offset)
        self._run(status.change_job(job, status.JobAction.RETRY), timeout)

    def discard_job(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> None:
        """Gives up a dead job permanently. Raises WRONG_STATE if the job is not dead."""
        job = status.job_target(self._known, log, group, offset)
        self._run(status.change_job(job, status.JobAction.DISCARD), timeout)

    def list_jobs(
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
        """Returns the jobs in one state, or the first `limit`. A running job has the state "held".

        `key` and `task` must equal the record's key and its header "task", and `error` must occur in the
        job's error. These filters need the permission `consume`. With a filter, "waiting" includes the
        jobs that the group has not reached.
        """
        return self._run(
            status.list_jobs(log, group, state, status.JobFilter(key, task, error), limit), timeout
        )

    def retry_dead(
        self, log: str, group: str, *, limit: int | None = None, timeout: Duration | None = None
    ) -> int:
        """Retries dead jobs, oldest first, while the group has room for them. Returns their number."""
        return self._run(admin.retry_dead(log, group, limit), timeout)

    def discard_dead(
        self, log: str, group: str, *, limit: int | None = None, timeout: Duration | None = None
    ) -> int:
        """Discards dead jobs, oldest first, and returns their number."""
        return self._run(admin.discard_dead(log, group, limit), timeout)

    def wait_for_job(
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
        return self._wait(lambda session: session.waits.wait(job, time_left, deadline))

    def job_result(self, log: str, group: str, offset: int, *, timeout: Duration | None = None) -> Any:
        """Waits for a job, and returns what its handler returned.

        The group must keep results. Raises NoResult if the job failed, and TIMED_OUT after `timeout`.
        """
        job = status.job_target(self._known, log, group, offset)
        time_left, deadline = countdown("timeout", timeout), deadline_after(timeout) + status.RESPONSE_GRACE
        return status.result_in(self._wait(lambda session: session.waits.wait(job, time_left, deadline)))

    def set_cron(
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
        """Makes the server append a record on a schedule.

        `schedule` is an expression such as "0 3 * * *", or an interval. If the schedule is unchanged, so is
        the next run, so every process can call this at startup. A run is skipped while the group
        `skip_while` has not finished the previous one.
        """
        record = encode_value(value, key, headers)
        return self._run(cron.set_cron(log, name, schedule, record, zone, skip_while), timeout)

    def list_crons(self, log: str, *, records: bool = False, timeout: Duration | None = None) -> list[Cron]:
        """Returns the crons of a log, sorted by name. With `records`, each includes its record."""
        return self._run(cron.list_crons(log, records), timeout)

    def run_cron(self, log: str, name: str, *, timeout: Duration | None = None) -> int:
        """Appends the cron's record now, and returns its offset. Raises CRON_NOT_FOUND."""
        return self._run(cron.run_cron(self._known, log, name), timeout)

    def delete_cron(self, log: str, name: str, *, timeout: Duration | None = None) -> bool:
        """Returns False if the log has no cron of this name."""
        return self._run(cron.delete_cron(log, name), timeout)

    def fetch_key(
        self,
        log: str,
        key: Text,
        *,
        start: KeyStart = None,
        last: bool = False,
        limit: int | None = None,
        timeout: Duration | None = None,
    ) -> KeyHistory:
        """Returns the records of one key, or with `last` only the newest.

        The log needs a key index. Without `start`, the call raises OFFSET_OUT_OF_RANGE if retention may
        have removed some of these records. `start="earliest"` returns those that remain, and is the default
        on a compacted log.
        """
        self._ignored.check_key_read(last, limit)
        return self._run(self._keyed_logs.fetch_key(log, key, start, last, limit), timeout)

    def follow_key(
        self, log: str, key: Text, *, start: FollowStart = None, timeout: Duration | None = None
    ) -> KeyFollower:
        """Yields the records of one key, and then waits for new ones, across restarts and failovers.

        `start` is as in `fetch_key`, or "latest" for the records that arrive after the iteration has begun.
        If no record arrives for `timeout`, the iterator raises TIMED_OUT, and can then be used again.
        It raises OFFSET_OUT_OF_RANGE if retention may have removed a record before it was read.
        """
        return KeyFollower(self, log, key, start, timeout)

    def append_if(
        self,
        log: str,
        records: Iterable[Record],
        unchanged_since: Conditions,
        *,
        append_id: int | None = None,
        timeout: Duration | None = None,
    ) -> BatchReceipt:
        """Stores all records, or raises KeyChanged and stores none.

        `unchanged_since` maps each key to the `next_offset` of a read or an append, or to 0 if the key must
        be new. It must include the key of every record. A call with a random `append_id`, from 1 to
        2**53 - 1, can be repeated after an unknown outcome.
        """
        operation = self._keyed_logs.append_if(log, map(encode, records), unchanged_since, append_id)
        return self._run(operation, timeout)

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
    ) -> Iterator[Record]:
        """Yields the records from `start`, or from the oldest, to the end. With `follow` it waits for more.

        A corrupt batch raises DamagedBatch, or is passed to `on_damage` and skipped. `timeout` limits each
        request to the server. With `log_uid`, it raises LOG_CHANGED if the log has another uid. With
        `prev_term`, it does so if the record before `start` has another `term`, as after a rollback.
        """
        pin = pin_of_log_uid(log_uid)
        return consume(
            self, log, start, pin, follow=follow, on_damage=on_damage, timeout=timeout, prev_term=prev_term
        )

    def read_table(
        self,
        log: str,
        checkpoint: str | None = None,
        *,
        wait_for_load: bool = False,
        timeout: Duration | None = None,
    ) -> TableReader:
        """Yields the events that keep an app's state equal to the keys of a compacted log, until closed.

        An event's `type` is "reset" (clear the state), "record" (set `key` to `value`, or delete it for None)
        or "caught_up". To resume, store the event's `checkpoint` atomically with the state. The reader
        continues across restarts and failovers. It resets if compaction has overtaken it, or if the log was
        restored or recreated. With `wait_for_load`, it waits while the log is a mirror that is loading.

        The iterator raises LOG_NOT_FOUND, INVALID_ARGUMENT for a trimmed log that is not compacted, and
        TIMED_OUT if no event arrives for `timeout`. After an error, it can be used again.
        """
        return TableReader(self, log, checkpoint, timeout, wait_for_load)

    def position(self, log: str, name: str, *, timeout: Duration | None = None) -> Position:
        """Opens a reader's position, which the server stores under this name."""
        return Position(self, log, name, timeout=timeout)

    def work(
        self,
        log: str | Sequence[str],
        group: str,
        handler: Handler,
        *,
        parallel: int = 1,
        lease: Duration = 0,
        name: str = "",
        until_empty: bool = False,
        shutdown_timeout: Duration | None = None,
    ) -> None:
        """Runs a `Worker` until SIGTERM or Ctrl-C."""
        Worker(
            self,
            log,
            group,
            handler,
            parallel=parallel,
            lease=lease,
            name=name,
            until_empty=until_empty,
            shutdown_timeout=shutdown_timeout,
        ).run()

    @property
    def _state(self) -> _ProcessState:
        if self._own_state is None or self._own_state.pid != os.getpid():
            self._own_state = _ProcessState(self._dialer, self._known, self._on_log_replaced)
        return self._own_state

    def _wait[T](self, start: Callable[[Session], Coroutine[Any, Any, T]]) -> T:
        return self._state.background.run(LoopCall(start))

    def _wait_for_permit(self, permits: queue.SimpleQueue[None], deadline: float) -> None:
        seconds = min(self.patience, deadline - time.monotonic(), threading.TIMEOUT_MAX)
        try:
            permits.get(timeout=max(0, seconds))
        except queue.Empty:
            raise queue_timeout() from None

    def _call[T](self, request: Request[T]) -> T:
        return self._state.background.call(request)

    def _run[T](self, operation: Operation[T], timeout: Duration | None) -> T:
        return self._run_until(operation, deadline_after(timeout))

    def _run_until[T](self, operation: Operation[T], deadline: float) -> T:
        try:
            request = next(operation)
            while True:
                request.deadline = deadline
                try:
                    response = self._call(request)
                except Error as error:
                    request = operation.throw(error)
                else:
                    request = operation.send(response)
        except StopIteration as finished:
            return cast(T, finished.value)


def connect(
    addresses: str | Sequence[str] | None = None,
    *,
    tls: ssl.SSLContext | None = None,
    token: str | None = None,
    patience: float = 60,
    wait: float = 10,
    on_log_replaced: OnLogReplaced = None,
) -> Client:
    """Returns a connected client. Arguments that are omitted come from the SIDELOG_* variables.

    It waits `wait` seconds for a server that is starting. With a `wait` of 0, the first request connects.
    """
    client = Client.__new__(Client)
    client._configure(Dialer.from_environment(addresses, tls, token, patience), on_log_replaced)
    if wait > 0:
        client._wait(lambda session: session.connect(wait))
    return client
