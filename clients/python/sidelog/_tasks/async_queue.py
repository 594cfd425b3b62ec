"""The asyncio interface of queues and tasks."""

from __future__ import annotations

import contextlib
import functools
import typing
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from contextlib import AbstractAsyncContextManager
from typing import (
    Any,
    Unpack,
    cast,
    overload,
)

from .._async_client import AsyncClient
from .._async_worker import AsyncWorker
from .._core.errors import Error
from .._core.wire import Duration
from .._io.session import Session, deadline_after
from .base_queue import BaseQueue, QueueWorkerOptions
from .signature import NO_INPUT
from .task import AsyncFunction, BaseTask, PlainFunction, TaskOptions
from .values import BatchOptions, Enqueued, EnqueueOptions, OutputEvent, TaskStatus

_CHECK_TIMEOUT = 5.0


class AsyncTask[InputT, ResultT](BaseTask[InputT, ResultT]):
    """A named function whose jobs a worker runs. `AsyncQueue.task` creates it."""

    async def enqueue(self, input: InputT = NO_INPUT, **options: Unpack[EnqueueOptions]) -> Enqueued:
        """Stores one job exactly once, even if the request has to be resent."""
        return (await self._queue._enqueue(self.name, [input], options))[0]

    async def enqueue_many(self, inputs: Iterable[InputT], **options: Unpack[BatchOptions]) -> list[Enqueued]:
        """Stores jobs in order, in batches. After an Error, the first `error.stored` jobs are enqueued."""
        return await self._queue._enqueue_many(self.name, inputs, options)

    async def result(self, job_id: str, *, timeout: Duration | None = None) -> ResultT:
        """Like `AsyncQueue.result`, with the function's return type."""
        value = await self._queue._result(job_id, timeout)
        return cast(ResultT, self._signature.decode_result(value))


class _AsyncTaskDecorator(typing.Protocol):
    @overload
    def __call__[InputT, ResultT](
        self, function: AsyncFunction[InputT, ResultT], **options: Unpack[TaskOptions]
    ) -> AsyncTask[InputT, ResultT]: ...
    @overload
    def __call__[InputT, ResultT](
        self, function: PlainFunction[InputT, ResultT], **options: Unpack[TaskOptions]
    ) -> AsyncTask[InputT, ResultT]: ...
    @overload
    def __call__[T](
        self, function: Callable[[], Awaitable[T]], **options: Unpack[TaskOptions]
    ) -> AsyncTask[None, T]: ...
    @overload
    def __call__[T](
        self, function: Callable[[], T], **options: Unpack[TaskOptions]
    ) -> AsyncTask[None, T]: ...
    @overload
    def __call__(self, **options: Unpack[TaskOptions]) -> _AsyncTaskDecorator: ...


class AsyncQueue(BaseQueue[AsyncClient]):
    """A set of tasks and their jobs. It can be created at import time, and used on any event loop."""

    _client_type = AsyncClient

    @property
    def task(self) -> _AsyncTaskDecorator:
        """Decorates a function of (input, job), (input) or (). `TaskOptions` lists its options."""
        return functools.partial(self._define, AsyncTask)

    async def enqueue(
        self, task: str, input: object = NO_INPUT, **options: Unpack[EnqueueOptions]
    ) -> Enqueued:
        """Enqueues a job by the name of its task, which another program may define."""
        return (await self._enqueue(task, [input], options))[0]

    async def status(self, job_id: str, *, timeout: Duration | None = None) -> TaskStatus:
        """Returns a job's status. Like all calls that accept an id, it may raise UnknownJob."""
        return await self._wait(job_id, 0, timeout)

    async def wait(
        self, job_id: str, max_wait: Duration | None = None, *, timeout: Duration | None = None
    ) -> TaskStatus:
        """Returns a job's status once the job has ended, or after `max_wait`."""
        return await self._wait(job_id, max_wait, timeout)

    async def result(self, job_id: str, *, timeout: Duration | None = None) -> Any:
        """Waits for a job's result, which needs the setting `results`. Raises NoResult or TIMED_OUT."""
        return await self._result(job_id, timeout)

    async def cancel(self, job_id: str, *, timeout: Duration | None = None) -> bool:
        """Cancels a job, and signals its function. Returns False if the job has ended in another way."""
        return await self._cancel(job_id, timeout)

    async def output(self, job_id: str, *, timeout: Duration | None = None) -> AsyncIterator[OutputEvent]:
        """Yields a job's output from its beginning until the job ends. `timeout` limits the whole loop."""
        read = self._output_pages(job_id, timeout)
        while (events := await read()) is not None:
            for event in events:
                yield event

    async def setup(self, *, timeout: Duration | None = None) -> None:
        """Creates the queue and writes its settings, crons and hooks, as a worker does when it starts."""
        await self._apply_setup(timeout)

    def worker(self, **options: Unpack[QueueWorkerOptions]) -> AsyncWorker:
        """Returns a worker that has not started yet. It waits for its server, and survives a restore."""
        return self.client.worker(**self._worker_arguments(options))

    async def work(self, **options: Unpack[QueueWorkerOptions]) -> None:
        """Runs a worker until SIGTERM or Ctrl-C."""
        if self._memory is not None and options.get("until_empty"):
            return await self._tester(self._memory).run_async()
        await self.worker(**options).run()

    def lifespan(
        self, **options: Unpack[QueueWorkerOptions]
    ) -> Callable[[object], AbstractAsyncContextManager[None]]:
        """Returns a lifespan for FastAPI or Starlette, which runs a worker while the application runs."""

        @contextlib.asynccontextmanager
        async def working(_app: object) -> AsyncIterator[None]:
            try:
                await self._check_setup()
                async with self.worker(**options):
                    yield
            finally:
                await self.close()

        return working

    async def close(self) -> None:
        """Closes the queue's default client. Stop its workers first. A later call creates a new client."""
        client, self._own_client = self._own_client, None
        if client is not None:
            await client.close()

    async def _check_setup(self) -> None:
        """Fails an application's startup if its worker cannot run. The worker itself waits out an outage."""
        try:
            deadline = deadline_after(_CHECK_TIMEOUT)
            await self._call(lambda backend: backend.setup(lambda _: None, self._hooks_for), deadline)
        except Error as error:
            if not error.retriable:
                raise

    def _new_client(self) -> AsyncClient:
        return AsyncClient()

    async def _on_session[T](self, call: Callable[[Session], Coroutine[Any, Any, T]]) -> T:
        return await call(self.client._state.session)
