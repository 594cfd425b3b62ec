"""Daemon threads. The standard executors do not fit: they block the exit while a handler hangs."""

from __future__ import annotations

import asyncio
import contextlib
import queue
import threading
from concurrent.futures import Future, wait
from typing import Any, Callable

from .._core.request import T
from .green import new_thread_loop, new_thread_queue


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


def result_of(future: Future[T]) -> T:
    """Waits in steps, because Ctrl-C cannot interrupt an unlimited wait on Windows."""
    while not wait([future], 1).done:
        pass
    return future.result()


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
        self._name, self._size, self._count = name, size, 0
        self._idle = threading.Semaphore(0)
        self._calls: queue.SimpleQueue[tuple[Callable[[], Any], Future[Any]] | None] = new_thread_queue()

    def submit(self, function: Callable[[], T]) -> Future[T]:
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        if not self._idle.acquire(blocking=False) and self._count < self._size:
            threading.Thread(target=self._run, name=self._name, daemon=True).start()
            self._count += 1
        self._calls.put((function, future))
        return future

    def close(self) -> None:
        """Each thread ends after the calls that were already submitted."""
        for _ in range(self._count):
            self._calls.put(None)

    def _run(self) -> None:
        for function, future in iter(self._calls.get, None):
            try:
                result = function()
            except BaseException as error:
                self._idle.release()
                future.set_exception(error)
            else:
                self._idle.release()
                future.set_result(result)


async def in_thread(function: Callable[[], T]) -> T:
    pool = ThreadPool("sidelog-dial")
    future = pool.submit(function)
    pool.close()
    return await asyncio.wrap_future(future)
