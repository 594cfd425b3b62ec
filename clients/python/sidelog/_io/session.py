"""Sends requests from one event loop, and reconnects and retries when they fail."""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import AsyncIterator, Callable
from typing import Any, cast

from .._core.errors import Code, Error, TimedOut, client_closed, clone, forbid_repeat, queue_timeout, refusal
from .._core.request import Operation, Request
from .._core.routing import RetryPolicy
from .._core.wire import Duration, milliseconds
from .attempt import FirstAttempt
from .connection import Connection
from .dialer import Dialer
from .loan import Loan
from .waits import JobWaits


def deadline_after(timeout: Duration | None) -> float:
    return math.inf if timeout is None else time.monotonic() + milliseconds("timeout", timeout, 365) / 1000


def countdown(what: str, duration: Duration | None) -> Callable[[], float]:
    """Returns a function that reports how many seconds of `duration` are left. None means no limit."""
    end = math.inf if duration is None else time.monotonic() + milliseconds(what, duration, 365) / 1000
    return lambda: end - time.monotonic()


@contextlib.asynccontextmanager
async def holding(lock: asyncio.Lock, deadline: float) -> AsyncIterator[None]:
    limit = deadline - time.monotonic() if lock.locked() and deadline != math.inf else None
    try:
        await asyncio.wait_for(lock.acquire(), limit)
    except TimeoutError:
        raise queue_timeout() from None
    try:
        yield
    finally:
        lock.release()


class Session:
    """The current connection of a client. All methods must be called on the same event loop."""

    def __init__(self, dialer: Dialer):
        self.router = dialer.router
        self._dialer = dialer
        self._connections: list[Connection] = []  # the last is the current one, and the others are draining
        self._dialing: asyncio.Task[Connection | Error] | None = None
        self._closings = 0
        self._waits: JobWaits | None = None

    @property
    def waits(self) -> JobWaits:
        if self._waits is None:
            self._waits = JobWaits(self.call)
        return self._waits

    @property
    def loan(self) -> Loan | None:
        """The current connection's socket, if a caller may borrow it. Any thread may read this property."""
        connections = self._connections
        return connections[-1].loan if connections else None

    def start(self, attempt: FirstAttempt) -> None:
        """Queues a first attempt if the current connection can accept it at once. Call `flush` afterwards."""
        if attempt.is_abandoned or not (self._connections and self._connections[-1].start(attempt)):
            attempt.set_result(None)

    def flush(self) -> None:
        if self._connections:
            self._connections[-1].flush()

    async def call[T](self, request: Request[T], attempt: FirstAttempt | None = None) -> T:
        """`attempt` is the request's first attempt, if `start` or a borrower has made one in this session."""
        if request.is_read_ahead:
            request.attempt = FirstAttempt(request)
            self.start(request.attempt)
            self.flush()  # the loop may not run again until the app has processed its page
            return cast(T, None)
        early: FirstAttempt | None = request.attempt
        # An early read that has failed is ignored, because its error may be outdated.
        if (
            early is not None
            and early.connection in self._connections
            and not isinstance(early.outcome, Error)
        ):
            attempt = early
        return (await self.call_linked(request, None, attempt))[0]

    async def run[T](self, operation: Operation[T], deadline: float = math.inf) -> T:
        try:
            request = next(operation)
            while True:
                request.deadline = deadline
                try:
                    response = await self.call(request)
                except Error as error:
                    request = operation.throw(error)
                else:
                    request = operation.send(response)
        except StopIteration as finished:
            return cast(T, finished.value)

    async def call_linked[T](
        self,
        request: Request[T],
        cancel: asyncio.Future[None] | None = None,
        attempt: FirstAttempt | None = None,
    ) -> tuple[T, Connection]:
        """Returns the response and the connection that carried it. `cancel` ends a long poll and retries."""
        closings, policy = self._closings, RetryPolicy(self.router, request, time.monotonic())
        cluster: bytes | None = None
        if request.delay:
            await asyncio.sleep(min(request.delay, request.deadline - time.monotonic()))
        while True:
            connection = None
            try:
                if attempt is not None and attempt.connection is not None:
                    first, connection, attempt = attempt, attempt.connection, None
                    cluster, limit = (
                        connection.protocol.terms.cluster,
                        policy.response_timeout(time.monotonic()),
                    )
                    return await connection.resume(request, first, limit), connection
                if self._closings != closings:
                    raise client_closed()
                connection = await self.connection(request.deadline)
                if request.was_in_doubt and cluster != connection.protocol.terms.cluster:
                    raise refusal(
                        Code.WRONG_CLUSTER, "the server was replaced while the request was in flight"
                    )
                cluster = connection.protocol.terms.cluster
                request.server_features = connection.protocol.terms.features
                limit = policy.response_timeout(time.monotonic())
                return await connection.exchange(request, limit, cancel, self.router.patience), connection
            except Error as error:
                now = time.monotonic()
                delay = policy.delay_after(error, now)
                is_current = connection is not None and not connection.protocol.is_draining
                failing_for = now - policy.failing_since
                if connection and is_current and self.router.should_leave(error, failing_for, now):
                    connection.drain()
                if delay is None or await sleep_unless(cancel, delay):
                    if not request.allows_second_call():
                        forbid_repeat(error)
                    raise

    async def connect(self, wait: float, deadline: float = math.inf) -> None:
        """Connects now, and waits up to `wait` seconds for a server that is starting."""
        last_try_at = min(time.monotonic() + wait, deadline - 0.1)
        while True:
            try:
                await self.connection(deadline)
                return
            except Error as error:
                if not error.retriable or time.monotonic() >= last_try_at:
                    raise
            await asyncio.sleep(0.1)

    async def connection(self, deadline: float = math.inf) -> Connection:
        if self.loan is not None and not self._connections[-1].protocol.is_draining:
            closings = self._closings
            await self._connections[-1].reclaim()
            if self._closings != closings:
                raise client_closed()
        if self._connections and not self._connections[-1].protocol.is_draining:
            return self._connections[-1]
        # All callers share one dial, which continues if one of them times out or is canceled.
        if self._dialing is None or self._dialing.done():
            self._dialing = asyncio.ensure_future(self._dial())
        dialing = self._dialing
        await asyncio.wait([dialing], timeout=None if deadline == math.inf else deadline - time.monotonic())
        if not dialing.done():
            raise TimedOut(
                Code.TIMED_OUT, f"no connection to {','.join(self.router.addresses)} in time", True
            )
        outcome = client_closed() if dialing.cancelled() else dialing.result()
        if isinstance(outcome, Error):
            raise clone(outcome)
        return outcome

    def close(self) -> None:
        """Fails the requests in flight. A later request opens a new connection."""
        self._closings += 1
        if self._waits is not None:
            self._waits.close()
            self._waits = None
        if self._dialing is not None:
            self._dialing.cancel()
            self._dialing = None
        for connection in self._connections:
            connection.end(client_closed())

    async def _dial(self) -> Connection | Error:
        try:
            connection = await self._dialer.dial(skip_current=bool(self._connections))
        except Error as error:
            return error
        connection.failover = self.router.failover
        self._connections = [each for each in self._connections if each.ended_at is None] + [connection]
        return connection


async def sleep_unless(event: asyncio.Future[Any] | None, seconds: float) -> bool:
    """Returns True if `event` ended the sleep."""
    if event is None:
        await asyncio.sleep(seconds)
        return False
    await asyncio.wait([event], timeout=seconds)
    return event.done()
