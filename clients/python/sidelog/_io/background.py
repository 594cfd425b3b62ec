"""Runs the calls of a blocking client in its I/O thread, or in the caller's thread if that one cannot run.

Every method may be entered again by a signal handler or a finalizer, at any line. See `handoff`.
"""

from __future__ import annotations

import asyncio
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from .._core.errors import queue_timeout
from .dialer import Dialer
from .green import hidden_event_loop
from .handoff import LoopCall
from .session import Session
from .threads import IO_THREAD, LoopThread, call_on, can_wait_for_threads

_CLOSE_WAIT = 5.0  # seconds; the I/O thread also closes its connection if nobody waits for that


class _SessionThread:
    def __init__(self, dialer: Dialer, owner: object):
        self.is_stopped = False
        self._pid, self._accepts_calls = os.getpid(), True
        self._thread = LoopThread(IO_THREAD, asyncio.SelectorEventLoop)
        self._session = Session(dialer)
        self.stop = weakref.finalize(owner, self._stop)
        self.stop.atexit = False

    def send(self, call: LoopCall[Any]) -> None:
        """The call is certain to begin only if `is_stopped` is still false afterwards."""
        call_on(self._thread.loop, self._begin, call)

    def _begin(self, call: LoopCall[Any]) -> None:
        if self._accepts_calls:
            call.begin(self._session)

    def _stop(self) -> None:
        self.is_stopped = True
        if self._pid == os.getpid():
            call_on(self._thread.loop, setattr, self, "_accepts_calls", False)
            self._thread.stop(self._session.close)


class Background:
    """The I/O thread of a client in one process. The first call after `close` starts a new thread."""

    def __init__(self, dialer: Dialer):
        self._dialer = dialer
        self._slot: dict[None, _SessionThread] = {}  # `setdefault` and `pop` are atomic
        self._starting = threading.RLock()

    def submit(self, call: LoopCall[Any]) -> None:
        """Makes the I/O thread begin the call with its session. It is safe to submit a call again."""
        while not call.has_begun:
            thread = self._slot.get(None) or self._start()
            thread.send(call)
            if not thread.is_stopped:
                return

    def complete(self, call: LoopCall[Any], deadline: float = float("inf")) -> bool:
        """Returns False if the call has not ended by the deadline, or cannot end while this thread waits."""
        if can_wait_for_threads():
            self.submit(call)
            return call.wait(deadline)
        if not call.has_begun:
            self._run_here(call)
        return call.is_done

    def run[T](self, call: LoopCall[T]) -> T:
        try:
            self.complete(call)
        finally:
            call.cancel()  # stops the retries after a KeyboardInterrupt
        return call.result()

    def close(self) -> None:
        thread = self._slot.pop(None, None)
        if thread is None:
            return
        closed: LoopCall[None] = LoopCall(_close_session)
        thread.send(closed)
        thread.stop()
        if can_wait_for_threads():
            closed.wait(time.monotonic() + _CLOSE_WAIT)

    def _start(self) -> _SessionThread:
        # The lock only prevents redundant threads. Its holder may be waiting for this thread to start.
        is_locked = self._starting.acquire(timeout=1)
        try:
            thread = self._slot.get(None)
            if thread is None:
                created = _SessionThread(self._dialer, self)
                thread = self._slot.setdefault(None, created)
                if thread is not created:
                    created.stop()
            return thread
        finally:
            if is_locked:
                self._starting.release()

    def _run_here(self, call: LoopCall[Any]) -> None:
        """Uses an event loop and a connection that exist only for this call."""

        async def run_and_close() -> None:
            session = Session(self._dialer)
            call.begin(session)
            try:
                await call.ended()
            finally:
                await _close_session(session)

        with hidden_event_loop():
            loop = asyncio.SelectorEventLoop()
            try:
                loop.run_until_complete(run_and_close())
            finally:
                loop.close()


async def _close_session(session: Session) -> None:
    session.close()
    await asyncio.sleep(0)  # the transport closes its socket in the next iteration of the loop


class CallSequence:
    """Runs calls one at a time, in order.

    A nested call cannot wait for the caller that it has interrupted, so it completes that caller's call.
    """

    def __init__(self) -> None:
        self._calls: dict[LoopCall[Any], None] = {}  # an ordered set
        self._lock = threading.RLock()

    def __reduce__(self) -> tuple[Any, ...]:
        return CallSequence, ()

    def exclusively[T](self, action: Callable[[], T]) -> T:
        """Keeps other threads out while `action` calls `run`."""
        if can_wait_for_threads():
            with self._lock:
                return action()
        if not self._lock.acquire(blocking=False):
            raise queue_timeout()
        try:
            return action()
        finally:
            self._lock.release()

    def run[T](self, background: Background, call: LoopCall[T], deadline: float) -> T:
        self._calls[call] = None
        try:
            for earlier in self._calls.copy():
                if earlier is call:
                    break
                if not background.complete(earlier, deadline):
                    raise queue_timeout()
                self._calls.pop(earlier, None)
            return background.run(call)
        finally:
            call.cancel()
            if call.is_done:  # otherwise the next call waits until the cancellation has taken effect
                self._calls.pop(call, None)
