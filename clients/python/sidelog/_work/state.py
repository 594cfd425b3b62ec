"""The options of a worker, and the state that its tasks share."""

from __future__ import annotations

import asyncio
import functools
import math
import os
import socket
import time
from collections.abc import Callable, Sequence

from .._core.errors import Error
from .._core.job import Handler
from .._core.leases import GroupRequests
from .._core.wire import Duration, milliseconds, ranged
from .._io.process import is_importing_main_module
from .._io.session import sleep_unless
from .._replacement import logger
from .dispatcher import Companion, Dispatcher

_WARNING_INTERVAL = 30.0  # seconds between warnings about an unreachable server


def seconds_or_none(what: str, duration: Duration | None) -> float | None:
    return None if duration is None else milliseconds(what, duration, 7) / 1000


def skips_run() -> bool:
    """A process of a pool would otherwise become a worker, and the task that uses the pool would hang."""
    if not is_importing_main_module():
        return False
    logger.warning(
        "the worker does not run in this process, which multiprocessing has started; "
        'put the call that runs the worker under `if __name__ == "__main__":`'
    )
    return True


class WorkerOptions:
    """The validated arguments of a worker."""

    def __init__(
        self,
        log: str | Sequence[str],
        group: str,
        handler: Handler | Dispatcher,
        parallel: int,
        lease: Duration,
        name: str,
        until_empty: bool,
        shutdown_timeout: Duration | None,
    ):
        if not callable(handler) and not isinstance(handler, Dispatcher):
            raise TypeError("handler must be a function that takes a job")
        logs = [log] if isinstance(log, str) else list(log)
        if not logs or len(set(logs)) != len(logs):
            raise ValueError(f"log must be a name, or a list of different names, not {log!r}")
        name = name or f"{socket.gethostname()[:64]}:{os.getpid()}"
        self.groups = [GroupRequests(each, group, name, milliseconds("lease", lease, 0.5)) for each in logs]
        self.handler, self.name, self.until_empty = handler, name, until_empty
        self.parallel = ranged("parallel", parallel, 1, 1000)
        self.shutdown_timeout = seconds_or_none("shutdown_timeout", shutdown_timeout)

    def of_companion(self, companion: Companion, until_empty: bool) -> WorkerOptions:
        return WorkerOptions(*companion, self.parallel, 0, self.name, until_empty, self.shutdown_timeout)


class WorkerState:
    """Lets the tasks of a worker wait for each other, stop together, and log."""

    def __init__(self, run_logging: Callable[[Callable[[], None]], object]):
        self._loop = asyncio.get_running_loop()
        self.stopping: asyncio.Future[None] = self._loop.create_future()
        self.failure: BaseException | None = None
        self._changed: asyncio.Future[None] = self._loop.create_future()
        self._run_logging = run_logging
        self._warned_at = -math.inf
        self._warnings: set[tuple[str, str]] = set()

    def notify(self) -> None:
        self._changed.set_result(None)
        self._changed = self._loop.create_future()

    async def changed(self, timeout: float | None = None) -> None:
        await asyncio.wait([self._changed], timeout=timeout)

    async def until(self, condition: Callable[[], object]) -> None:
        while not condition():
            await self.changed()

    def stop(self) -> None:
        if not self.stopping.done():
            self.stopping.set_result(None)
            self.notify()

    def fail(self, error: BaseException) -> None:
        self.failure = self.failure or error
        self.stop()

    def warn(self, label: str, message: object, error: BaseException | None = None) -> None:
        self._run_logging(functools.partial(logger.warning, "%s: %s", label, message, exc_info=error))

    def warn_once(self, label: str, message: str) -> None:
        if (label, message) not in self._warnings:
            self._warnings.add((label, message))
            self.warn(label, message)

    async def back_off(self, label: str, error: Error) -> None:
        if not self.stopping.done() and time.monotonic() >= self._warned_at + _WARNING_INTERVAL:
            self._warned_at = time.monotonic()
            self.warn(label, f"{error}; trying again")
        await sleep_unless(self.stopping, error.retry_after or 0.5)
