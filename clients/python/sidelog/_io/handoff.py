"""Passes calls to an event loop in another thread, and their outcomes back.

Python runs a signal handler or a finalizer in the middle of other code, which may be an unfinished call of
the same client. A caller therefore holds no lock that the loop or a nested call needs. The futures of
`concurrent.futures` do not fit, because both sides take their lock.
"""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, cast

from .threads import call_on, can_wait_for_threads


class Handoff[T]:
    """A value or an exception that one thread sets once, and for which any number of threads can wait."""

    def __init__(self) -> None:
        self.is_done = False
        self._value: T | None = None
        self._error: BaseException | None = None
        self._gate = threading.Lock()
        self._gate.acquire()

    def finish(self, value: T | None = None, error: BaseException | None = None) -> None:
        self._value, self._error, self.is_done = value, error, True
        self._gate.release()

    def wait(self, deadline: float = math.inf) -> bool:
        """Returns False at the deadline. It waits in steps, because Ctrl-C cannot interrupt it on Windows."""
        while not self.is_done and (left := deadline - time.monotonic()) > 0:
            if self._gate.acquire(True, min(left, 1)):
                self._gate.release()
        return self.is_done

    def result(self) -> T:
        self.wait()
        if self._error is not None:
            raise self._error
        return cast(T, self._value)


class LoopCall[T](Handoff[T]):
    """A coroutine that runs at most once, even if it is sent to several loops."""

    def __init__(self, start: Callable[..., Coroutine[Any, Any, T]]):
        super().__init__()
        self._unclaimed = [start]  # `pop` is atomic
        self._task: asyncio.Task[T] | None = None
        self._is_canceled = False

    @property
    def has_begun(self) -> bool:
        return not self._unclaimed

    def begin(self, *arguments: object) -> None:
        """Must be called on an event loop. It passes the arguments to `start`."""
        try:
            start = self._unclaimed.pop()
        except IndexError:
            return
        self._task = asyncio.get_running_loop().create_task(start(*arguments))
        self._task.add_done_callback(self._end)
        if self._is_canceled:
            self._task.cancel()

    def withdraw(self) -> bool:
        """Returns True if the call has not begun. It will then never begin."""
        try:
            self._unclaimed.pop()
        except IndexError:
            return False
        return True

    async def ended(self) -> None:
        """Must be called on the loop that has begun the call."""
        if self._task is not None:
            await asyncio.wait([self._task])

    def cancel(self) -> None:
        self._is_canceled = True
        if (task := self._task) is not None and not self.is_done:
            call_on(task.get_loop(), task.cancel)

    def _end(self, task: asyncio.Task[T]) -> None:
        self._task = None
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        self.finish(task.result() if error is None else None, error)


def run_on_loop[T](loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
    """Blocks until the loop of another thread has run the coroutine."""
    if not can_wait_for_threads():
        coroutine.close()
        raise RuntimeError("this call needs the worker's thread, which cannot run during this finalizer")
    call: LoopCall[T] = LoopCall(lambda: coroutine)
    loop.call_soon_threadsafe(call.begin)
    return call.result()
