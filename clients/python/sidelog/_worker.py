"""The worker of the blocking client."""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ._core.job import Handler
from ._core.wire import Duration
from ._io.handoff import Handoff, LoopCall
from ._io.process import stop_on_signal
from ._io.session import Session
from ._io.threads import LoopThread, ThreadPool, call_on, can_wait_for_threads
from ._replacement import logger
from ._work.dispatcher import Dispatcher
from ._work.engine import Engine
from ._work.state import WorkerOptions, seconds_or_none, skips_run

if TYPE_CHECKING:
    from ._client import Client


class Worker:
    """Calls `handler` for up to `parallel` jobs at a time, and extends their leases meanwhile.

    Plain handlers run in threads, and all async handlers share one event loop. `log` may be a list of logs,
    most urgent first. A `lease` of 0 means the group's. `name` defaults to HOST:PID.
    """

    def __init__(
        self,
        client: Client,
        log: str | Sequence[str],
        group: str,
        handler: Handler | Dispatcher,
        *,
        parallel: int = 1,
        lease: Duration = 0,
        name: str = "",
        until_empty: bool = False,
        shutdown_timeout: Duration | None = None,
    ):
        self._client = client
        self._options = WorkerOptions(
            log, group, handler, parallel, lease, name, until_empty, shutdown_timeout
        )
        self._running: tuple[asyncio.AbstractEventLoop, Engine] | None = None
        self._stops: list[float | None] = []
        self._is_started = self._is_joined = False
        self._ended: Handoff[None] = Handoff()
        # A logging handler may block or use the client, so it must not run on the client's I/O thread.
        self._reporter = ThreadPool("sidelog-logging", size=1)
        self._handlers: LoopThread | None = None

    def start(self) -> Worker:
        """Starts the worker in the background. Call `stop` and `join` before the program exits."""
        if self._is_started:
            raise RuntimeError("a worker can be started only once")
        if sys.is_finalizing():
            raise RuntimeError("a worker cannot start while the interpreter is shutting down")
        self._is_started = True
        self._client._state.background.submit(LoopCall(self._work))
        return self

    def stop(self, timeout: Duration | None = None) -> None:
        """Stops claiming jobs, and returns at once. `timeout` overrides `shutdown_timeout`."""
        self._stops.append(seconds_or_none("timeout", timeout))
        if self._running is not None:
            loop, engine = self._running
            call_on(loop, engine.stop, self._stops[-1])

    def join(self) -> None:
        """Waits until the worker has stopped. Raises the error that stopped it, if any.

        It returns at once where the worker cannot stop meanwhile: in one of the worker's own threads, and
        while the interpreter shuts down.
        """
        if self._ended.is_done or (can_wait_for_threads() and not self._owns_current_thread()):
            self._is_joined = True
            self._ended.result()

    def run(self) -> None:
        """Works until `stop`, SIGTERM or Ctrl-C. Signals apply only in the main thread."""
        if skips_run():
            return
        self._is_joined = True
        with stop_on_signal(self.stop):
            self.start().join()

    def _owns_current_thread(self) -> bool:
        threads = self._reporter.threads + (self._running[1].pool.threads if self._running else [])
        return threading.current_thread() in threads + ([self._handlers.thread] if self._handlers else [])

    async def _work(self, session: Session) -> None:
        reporter = self._reporter
        engine = Engine(
            session,
            self._options,
            handler_loop=self._handler_loop,
            run_logging=reporter.submit,
            cancels_lost_jobs=False,
        )
        self._running = asyncio.get_running_loop(), engine
        for timeout in self._stops:
            engine.stop(timeout)
        try:
            await engine.run()
        except BaseException as error:
            failure = error
            if not self._is_joined:  # otherwise a background worker would fail silently
                reporter.submit(lambda: logger.error("the worker has stopped: %s", failure))
            reporter.submit(lambda: self._ended.finish(error=failure))
        else:
            reporter.submit(self._ended.finish)
        reporter.close()
        if self._handlers is not None:
            call_on(self._handlers.loop, _cancel_all_tasks)
            self._handlers.stop()

    def _handler_loop(self) -> asyncio.AbstractEventLoop:
        """Handlers get their own loop, so that one which blocks cannot delay lease extensions."""
        if self._handlers is None:
            self._handlers = LoopThread("sidelog-handlers", asyncio.new_event_loop)
        return self._handlers.loop


def _cancel_all_tasks() -> None:
    for task in asyncio.all_tasks():
        task.cancel()
