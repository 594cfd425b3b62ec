"""Runs the calls of a blocking client in its I/O thread, or in the caller's thread if that one cannot run.

Every method may be entered again by a signal handler or a finalizer, at any line. See `handoff`.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import struct
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable
from typing import Any

from .._core.errors import client_closed, queue_timeout
from .._core.request import Request
from .._core.wire import Fields
from .attempt import FirstAttempt
from .dialer import Dialer
from .green import hidden_event_loop
from .handoff import LoopCall
from .session import Session
from .threads import IO_THREAD, LoopThread, call_on, can_wait_for_threads

_CLOSE_WAIT = 5.0  # seconds; the I/O thread also closes its connection if nobody waits for that
_PROMPT = 0.1  # seconds that a caller waits before it stops relying on a shortcut


class _SessionThread:
    def __init__(self, dialer: Dialer, owner: object):
        self.is_stopped = False
        self._pid, self._accepts_calls = os.getpid(), True
        self._thread = LoopThread(IO_THREAD, asyncio.SelectorEventLoop)
        self.session = Session(dialer)
        self._inbox: deque[LoopCall[Any] | FirstAttempt] = deque()
        self._is_waking = False  # a caller is waking the loop, which will then empty the inbox
        self.stop = weakref.finalize(owner, self._stop)
        self.stop.atexit = False

    def send(self, call: LoopCall[Any] | FirstAttempt, *, shares_wakeup: bool = False) -> None:
        """The call is certain to begin only if `is_stopped` is still false afterwards.

        With `shares_wakeup`, a burst of callers makes one system call. The caller that should make it can be
        interrupted, so each of them must send again, without sharing, if it is still waiting after `_PROMPT`.
        """
        self._inbox.append(call)
        if not (shares_wakeup and self._is_waking):
            self._is_waking = True
            call_on(self._thread.loop, self._empty_inbox)

    def call[T](self, request: Request[T]) -> T:
        """Makes the first attempt without a coroutine. The session handles every error and every delay."""
        attempt, deadline = FirstAttempt(request), min(request.deadline, time.monotonic() + _PROMPT)
        try:
            if (loan := self.session.loan) is not None:
                loan.exchange(attempt, deadline)
            if attempt.connection is None:
                self.send(attempt, shares_wakeup=True)
            if attempt.wait(deadline) and isinstance(attempt.outcome, bytes):
                with contextlib.suppress(struct.error):  # the session reports a malformed response
                    return request.parse(Fields(attempt.outcome))
            return self._continue(request, attempt)
        finally:
            attempt.is_abandoned = True

    def _continue[T](self, request: Request[T], attempt: FirstAttempt) -> T:
        """Only this thread's session can continue the attempt."""
        call: LoopCall[T] = LoopCall(lambda session: session.call(request, attempt))
        try:
            self.send(call)
            if self.is_stopped and call.withdraw():
                error = client_closed()
                error.outcome_unknown = attempt.connection is not None or not attempt.is_done
                raise error
            return call.result()
        finally:
            call.cancel()  # stops the retries after a KeyboardInterrupt

    def _empty_inbox(self) -> None:
        self._is_waking = False
        while self._inbox:
            call = self._inbox.popleft()
            if isinstance(call, LoopCall):
                if self._accepts_calls:
                    call.begin(self.session)
            elif self._accepts_calls:
                self.session.start(call)
            else:
                call.set_result(None)
        self.session.flush()

    def _refuse_calls(self) -> None:
        self._empty_inbox()
        self._accepts_calls = False

    def _stop(self) -> None:
        self.is_stopped = True
        if self._pid == os.getpid():
            call_on(self._thread.loop, self._refuse_calls)
            self._thread.stop(self.session.close)


class Background:
    """The I/O thread of a client in one process. The first call after `close` starts a new thread."""

    def __init__(self, dialer: Dialer):
        self._dialer = dialer
        self._slot: dict[None, _SessionThread] = {}  # `setdefault` and `pop` are atomic
        self._starting = threading.RLock()

    @property
    def session(self) -> Session | None:
        """The session of the running I/O thread. Only that thread may call its methods."""
        thread = self._slot.get(None)
        return None if thread is None else thread.session

    def submit(self, call: LoopCall[Any], *, shares_wakeup: bool = False) -> None:
        """Makes the I/O thread begin the call with its session. It is safe to submit a call again."""
        while not call.has_begun:
            thread = self._slot.get(None) or self._start()
            thread.send(call, shares_wakeup=shares_wakeup)
            if not thread.is_stopped:
                return

    def complete(self, call: LoopCall[Any], deadline: float = float("inf")) -> bool:
        """Returns False if the call has not ended by the deadline, or cannot end while this thread waits."""
        if can_wait_for_threads():
            self.submit(call, shares_wakeup=True)
            if not call.wait(min(deadline, time.monotonic() + _PROMPT)):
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

    def call[T](self, request: Request[T]) -> T:
        thread = self._slot.get(None)
        is_plain = not (request.wait or request.delay)
        if thread is not None and is_plain and can_wait_for_threads():
            return thread.call(request)
        call: LoopCall[T] = LoopCall(lambda session: session.call(request))
        return self.run(call)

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
