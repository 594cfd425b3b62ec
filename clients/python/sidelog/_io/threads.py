"""Daemon threads. The standard executors do not fit: they block the exit while a handler hangs."""

from __future__ import annotations

import asyncio
import contextlib
import queue
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from .green import new_thread_loop, new_thread_queue

IO_THREAD, _DIAL_THREAD = "sidelog-connection", "sidelog-dial"
_threading: Any = threading  # only its private names show which threads are starting


def _can_start_thread() -> bool:
    """A new thread cannot run at shutdown, or while interrupted code holds the lock of `threading`."""
    if sys.is_finalizing():
        return False
    lock: Any = getattr(_threading, "_active_limbo_lock", None)
    return not (hasattr(lock, "_is_owned") and lock._is_owned())


def can_wait_for_threads() -> bool:
    """Returns False if an I/O thread may be unable to run until the calling code has returned.

    Only finalizers and signal handlers run in these places.
    """
    if not _can_start_thread():
        return False
    starting = getattr(_threading, "_limbo", None)  # an I/O thread may be waiting in `Thread.start`
    if starting and any(each.ident == threading.get_ident() for each in starting.copy()):
        return False
    return threading.current_thread().name not in (IO_THREAD, _DIAL_THREAD)


def call_on(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *arguments: object) -> None:
    """Schedules a callback from any thread. It does nothing if the loop is closed."""
    with contextlib.suppress(RuntimeError):
        loop.call_soon_threadsafe(callback, *arguments)


def call_from_loop(
    loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *arguments: object
) -> None:
    """Like `call_on`, for code on an event loop. The running loop needs no system call to wake it."""
    if loop is asyncio.get_running_loop():
        loop.call_soon(callback, *arguments)
    else:
        call_on(loop, callback, *arguments)


class LoopThread:
    """An event loop in its own thread."""

    def __init__(self, name: str, new_loop: Callable[[], asyncio.AbstractEventLoop]):
        # The thread creates the loop, because under gevent a loop belongs to the greenlet that creates it.
        created: Future[asyncio.AbstractEventLoop] = Future()
        self.thread = threading.Thread(target=self._run, args=(new_loop, created), name=name, daemon=True)
        self.thread.start()
        self.loop = created.result()

    def stop(self, cleanup: Callable[[], object] = lambda: None) -> None:
        """Ends the thread after the loop's tasks have finished and `cleanup` has run. It does not wait."""
        self._cleanup = cleanup
        call_on(self.loop, self.loop.stop)

    def _run(
        self, new_loop: Callable[[], asyncio.AbstractEventLoop], created: Future[asyncio.AbstractEventLoop]
    ) -> None:
        try:
            self.loop = new_thread_loop(new_loop)
        except BaseException as error:
            return created.set_exception(error)
        created.set_result(self.loop)
        self.loop.run_forever()
        while tasks := asyncio.all_tasks(self.loop):
            self.loop.run_until_complete(asyncio.wait(tasks))
        self.loop.call_soon(self._cleanup)
        self.loop.run_until_complete(self.loop.shutdown_asyncgens())
        self.loop.close()


class ThreadPool:
    """Starts a thread whenever none is idle, up to `size`."""

    def __init__(self, name: str, size: float = float("inf")):
        self.threads: list[threading.Thread] = []
        self._name, self._size = name, size
        self._idle: list[None] = []  # an item per idle thread; a finalizer could interrupt a lock's holder
        self._calls: queue.SimpleQueue[tuple[Callable[[], Any], Future[Any]] | None] = new_thread_queue()

    def submit[T](
        self, function: Callable[[], T], on_done: Callable[[Future[T]], object] | None = None
    ) -> Future[T]:
        """Only one thread may call this method. `on_done` runs in the function's thread."""
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        if on_done is not None:
            future.add_done_callback(on_done)
        if self._idle:
            self._idle.pop()
        elif len(self.threads) < self._size:
            thread = threading.Thread(target=self._run, name=self._name, daemon=True)
            thread.start()
            self.threads.append(thread)
        self._calls.put((function, future))
        return future

    def close(self) -> None:
        """Each thread ends after the calls that were already submitted."""
        for _ in self.threads:
            self._calls.put(None)

    def _run(self) -> None:
        for function, future in iter(self._calls.get, None):
            try:
                result = function()
            except BaseException as error:
                self._idle.append(None)
                future.set_exception(error)
            else:
                self._idle.append(None)
                future.set_result(result)


async def in_thread[T](function: Callable[[], T]) -> T:
    if not _can_start_thread():
        return function()
    pool = ThreadPool(_DIAL_THREAD)
    future = pool.submit(function)
    pool.close()
    return await asyncio.wrap_future(future)
