"""Limits the number or the size of concurrent calls on one event loop."""

from __future__ import annotations

import asyncio
import time
from collections import deque

from .._core.errors import queue_timeout


def _refuse(is_granted: asyncio.Future[bool]) -> None:
    if not is_granted.done():
        is_granted.set_result(False)


class Permits:
    """A semaphore that admits callers in order, and whose waits have a deadline.

    An `asyncio.Semaphore` scans its waiters at each release, which is slow when many appends wait.
    """

    def __init__(self, count: int):
        self._free = count
        self._queue: deque[tuple[asyncio.Future[bool], int]] = deque()
        self._waiting = 0  # includes the callers that have been granted a permit, but have not resumed yet

    @property
    def has_waiters(self) -> bool:
        return self._waiting > 0

    def try_acquire(self, count: int = 1) -> bool:
        if self._free < count or self._waiting > 0:
            return False
        self._free -= count
        return True

    async def acquire(self, deadline: float, count: int = 1) -> None:
        """Raises TimedOut if the permits are not free by `deadline`, which is a value of `time.monotonic`."""
        if self.try_acquire(count):
            return
        loop = asyncio.get_running_loop()
        is_granted: asyncio.Future[bool] = loop.create_future()
        timer = loop.call_later(deadline - time.monotonic(), _refuse, is_granted)
        self._queue.append((is_granted, count))
        self._waiting += 1
        try:
            if not await is_granted:
                raise queue_timeout()
        except asyncio.CancelledError:
            if is_granted.done() and not is_granted.cancelled() and is_granted.result():
                self._free += count
            raise
        finally:
            timer.cancel()
            self._waiting -= 1
            self._grant()

    def release(self, count: int = 1) -> None:
        self._free += count
        self._grant()

    def _grant(self) -> None:
        while self._queue:
            is_granted, count = self._queue[0]
            if not is_granted.done():
                if self._free < count:
                    return
                is_granted.set_result(True)
                self._free -= count
            self._queue.popleft()
