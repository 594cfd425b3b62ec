"""Lets any number of callers wait for jobs, although the server holds only 256 long polls per connection.

Callers that get no long poll ask for the status at intervals, so slow jobs cannot hide one that has ended.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from typing import Any

from .._core.errors import Code, Error, Refused, TimedOut, client_closed, clone
from .._core.identity import advise_forget, pin_request
from .._core.request import Request
from .._core.status import JobStatus, JobTarget, status_request
from .._core.wire import NO_EXT

_LONG_POLLS_MAX = 128  # leaves the other half for claims and reads
_LONG_POLL_SECONDS = 5.0
_SHORT_POLLS_MAX = 32
_SHORT_POLLS_PER_SECOND = 2000


class JobWaits:
    """The waits of one session. After `close`, the session creates a new instance."""

    def __init__(self, call: Callable[[Request[Any]], Awaitable[Any]]):
        self._call = call
        self._waiters = self._long_polls = 0
        self._short_polls = asyncio.Semaphore(_SHORT_POLLS_MAX)
        self._sleepers: dict[asyncio.Future[None], None] = {}  # an ordered set
        self._lookups: dict[str, asyncio.Future[bytes | Error]] = {}
        self._is_closed = False

    async def wait(self, job: JobTarget, time_left: Callable[[], float], deadline: float) -> JobStatus:
        """Returns when the job has an outcome or no time is left. Raises TIMED_OUT at `deadline`."""
        began_at = time.monotonic()
        self._waiters += 1
        try:
            if job.pin == NO_EXT:  # the log could be replaced between two polls
                job = job._replace(pin=await self._current_pin(job.log, deadline))
            while True:
                held = await self._long_poll(job, time_left(), deadline)
                found: JobStatus = held or await _before(deadline, self._short_poll(job))
                if found.outcome is not None or time_left() <= 0:
                    return found
                if held is None:
                    now, longest = time.monotonic(), max(1, self._waiters / _SHORT_POLLS_PER_SECOND)
                    pause = min(max((now - began_at) / 2, 0.025), longest)
                    await self._sleep(min(pause, time_left(), deadline - now))
        except Refused as error:
            advise_forget(error)
            raise
        finally:
            self._waiters -= 1
            if self._sleepers and self._long_polls < _LONG_POLLS_MAX:
                self._wake(next(iter(self._sleepers)))

    def close(self) -> None:
        self._is_closed = True
        for sleeper in list(self._sleepers):
            self._wake(sleeper)

    async def _long_poll(self, job: JobTarget, seconds: float, deadline: float) -> JobStatus | None:
        """Returns None if the client or the server has no capacity for another long poll."""
        if self._long_polls >= _LONG_POLLS_MAX:
            return None
        request = status_request(job, max(0, min(seconds, _LONG_POLL_SECONDS)))
        request.deadline, request.handled_code = deadline, Code.TOO_MANY_INFLIGHT
        self._long_polls += 1
        try:
            found: JobStatus = await self._send(request)
            return found
        except Refused as error:
            if error.code != Code.TOO_MANY_INFLIGHT:
                raise
            return None
        finally:
            self._long_polls -= 1

    async def _short_poll(self, job: JobTarget) -> Any:
        async with self._short_polls:
            return await self._send(status_request(job, 0))

    async def _current_pin(self, log: str, deadline: float) -> bytes:
        async def look_up() -> Any:
            try:
                return await self._send(pin_request(log))
            except Error as error:
                return error
            finally:
                del self._lookups[log]

        if log not in self._lookups:
            self._lookups[log] = asyncio.ensure_future(look_up())
        outcome: bytes | Error = await _before(deadline, asyncio.shield(self._lookups[log]))
        if isinstance(outcome, Error):
            raise clone(outcome)
        return outcome

    def _send(self, request: Request[Any]) -> Awaitable[Any]:
        if self._is_closed:
            raise client_closed()
        return self._call(request)

    async def _sleep(self, seconds: float) -> None:
        loop = asyncio.get_running_loop()
        sleeper = loop.create_future()
        self._sleepers[sleeper] = None
        timer = loop.call_later(0 if self._is_closed else seconds, self._wake, sleeper)
        try:
            await sleeper
        finally:
            timer.cancel()
            self._sleepers.pop(sleeper, None)

    def _wake(self, sleeper: asyncio.Future[None]) -> None:
        self._sleepers.pop(sleeper, None)
        if not sleeper.done():
            sleeper.set_result(None)


async def _before(deadline: float, work: Awaitable[Any]) -> Any:
    try:
        async with asyncio.timeout(None if deadline == math.inf else deadline - time.monotonic()) as limit:
            return await work
    except TimeoutError:
        if not limit.expired():  # the request has raised its own TimedOut
            raise
        raise TimedOut(Code.TIMED_OUT, "the job's outcome was not reported in time", True) from None
