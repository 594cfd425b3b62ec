"""The worker of the asyncio client."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from ._core.wire import Duration
from ._io.process import stop_on_signal
from ._io.session import Session
from ._io.threads import call_on
from ._replacement import logger
from ._work.engine import Engine
from ._work.state import WorkerOptions, seconds_or_none, skips_run


class AsyncWorker:
    """Runs async handlers on the application's own event loop. `AsyncClient.worker` creates it.

    Use `async with` to work in the background, or `run` in a process that does nothing else.
    """

    def __init__(self, session: Callable[[], Session], options: WorkerOptions):
        self._session, self._options = session, options
        self._running: tuple[Engine, asyncio.Task[None]] | None = None
        self._is_joined = False

    async def __aenter__(self) -> AsyncWorker:
        return self.start()

    async def __aexit__(self, *_: object) -> None:
        self.stop()
        await self.join()

    def start(self) -> AsyncWorker:
        """Starts the worker as a task of the running loop."""
        if self._running is not None:
            raise RuntimeError("a worker can be started only once")
        engine = Engine(
            self._session(),
            self._options,
            handler_loop=asyncio.get_running_loop,
            run_logging=lambda log: log(),
            cancels_lost_jobs=True,
        )
        task = asyncio.ensure_future(engine.run())
        task.add_done_callback(self._report)
        self._running = engine, task
        return self

    def stop(self, timeout: Duration | None = None) -> None:
        """Stops claiming jobs, and returns at once. `timeout` overrides `shutdown_timeout`."""
        self._started()[0].stop(seconds_or_none("timeout", timeout))

    async def join(self) -> None:
        """Waits until the worker has stopped. Raises the error that stopped it, if any."""
        self._is_joined = True
        try:
            await asyncio.shield(self._started()[1])
        except asyncio.CancelledError:
            self._is_joined = False
            raise

    async def run(self, *, handle_signals: bool = True) -> None:
        """Works until `stop`, SIGTERM or Ctrl-C. Canceling the call also stops the worker gracefully."""
        if skips_run():
            return
        loop = asyncio.get_running_loop()
        self.start()
        with stop_on_signal(lambda: call_on(loop, self.stop)) if handle_signals else contextlib.nullcontext():
            try:
                await self.join()
            except asyncio.CancelledError:
                self.stop()
                await self.join()
                raise

    def _started(self) -> tuple[Engine, asyncio.Task[None]]:
        if self._running is None:
            raise RuntimeError("the worker has not been started")
        return self._running

    def _report(self, task: asyncio.Task[None]) -> None:
        """Without this, a background worker would fail silently until the application shuts down."""
        if not task.cancelled() and task.exception() is not None and not self._is_joined:
            logger.error("the worker has stopped: %s", task.exception())
