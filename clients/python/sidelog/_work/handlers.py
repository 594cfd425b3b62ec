"""Runs handlers: plain functions in threads, and everything awaitable on one event loop."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from concurrent.futures import Future

from .._core.job import Handler, aborted
from .._core.leases import Ending, Lease
from .._core.results import Result, encode_result
from .._io.threads import ThreadPool, call_from_loop, call_on
from .blocking import BlockingDetector


class Attempt:
    """One call of a handler. `on_end` runs on the worker's loop after the handler has really stopped."""

    def __init__(
        self,
        handler: Handler,
        lease: Lease,
        threads: ThreadPool,
        handler_loop: Callable[[], asyncio.AbstractEventLoop],
        on_end: Callable[[Ending], None],
        detector: BlockingDetector,
    ):
        self._worker_loop = asyncio.get_running_loop()
        self._handler_loop, self._on_end, self._detector = handler_loop, on_end, detector
        self._lease = lease
        self._task: asyncio.Task[Ending] | None = None
        self._is_awaiting = self._is_canceled = self._has_got_cancel = False
        if inspect.iscoroutinefunction(handler):
            self._await(lambda: handler(lease.job))
        else:
            threads.submit(
                lambda: self._call(handler, lease),
                lambda called: call_on(self._worker_loop, self._after_call, called),
            )

    def cancel(self) -> None:
        """Cancels the handler's task, once. A thread cannot be canceled."""
        if not self._is_canceled and self._is_awaiting:
            call_on(self._handler_loop(), self._cancel_task)
        self._is_canceled = True

    def _cancel_task(self) -> None:
        if self._task is not None:
            self._has_got_cancel = self._task.cancel()

    def _call(self, handler: Handler, lease: Lease) -> Awaitable[object] | Result | None:
        """Runs in the handler's thread, so that encoding a large result does not delay lease extensions."""
        value = handler(lease.job)
        if inspect.isawaitable(value):
            return value
        if inspect.isgenerator(value) or inspect.isasyncgen(value):
            raise TypeError("the handler is a generator, so calling it does no work")
        return self._result_of(value)

    def _result_of(self, value: object) -> Result | None:
        """A handler that has checked `job.lost`, or has caught its cancellation, may have stopped early."""
        lost = self._lease.job.lost
        if not self._lease.judges_own_abort and (
            self._has_got_cancel or (getattr(lost, "was_checked", False) and lost.is_set())
        ):
            raise aborted()
        return encode_result(value, self._lease.result_size_max)

    def _after_call(self, called: Future[Awaitable[object] | Result | None]) -> None:
        if called.exception() is not None:
            return self._on_end(called.exception())
        result = called.result()
        if result is None or isinstance(result, Result):
            self._on_end(result)
        else:
            self._await(lambda: result)

    def _await(self, start: Callable[[], Awaitable[object]]) -> None:
        self._is_awaiting = True
        call_from_loop(self._handler_loop(), self._start_task, start)
        if self._is_canceled:
            call_on(self._handler_loop(), self._cancel_task)

    def _start_task(self, start: Callable[[], Awaitable[object]]) -> None:
        def report(task: asyncio.Task[Ending]) -> None:
            call_from_loop(
                self._worker_loop,
                self._on_end,
                asyncio.CancelledError() if task.cancelled() else task.result(),
            )

        self._task = asyncio.ensure_future(self._ending_of(start))
        self._task.add_done_callback(report)

    async def _ending_of(self, start: Callable[[], Awaitable[object]]) -> Ending:
        try:
            work = start()
            value = await (self._detector.timed(work) if inspect.iscoroutine(work) else work)
            return self._result_of(value)
        except GeneratorExit, KeyboardInterrupt:
            raise  # these are meant for the program, and do not come from the job
        except BaseException as error:  # a SystemExit that left the task would stop the loop
            return error
