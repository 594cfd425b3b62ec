"""The blocking interface of queues and tasks."""

from __future__ import annotations

import functools
import typing
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from typing import (
    Any,
    Unpack,
    cast,
    overload,
)

from .._client import Client, connect
from .._core.wire import Duration
from .._io.session import Session
from .._worker import Worker
from .base_queue import BaseQueue, QueueWorkerOptions
from .direct_enqueue import DirectEnqueues
from .job import run_inline
from .signature import NO_INPUT
from .task import AsyncFunction, BaseTask, PlainFunction, TaskOptions
from .values import BatchOptions, Enqueued, EnqueueOptions, OutputEvent, Submission, TaskStatus


class Task[InputT, ResultT](BaseTask[InputT, ResultT]):
    """A named function whose jobs a worker runs. `Queue.task` creates it."""

    def enqueue(self, input: InputT = NO_INPUT, **options: Unpack[EnqueueOptions]) -> Enqueued:
        """Stores one job exactly once, even if the request has to be resent."""
        return run_inline(self._queue._enqueue(self.name, [input], options))[0]

    def enqueue_many(self, inputs: Iterable[InputT], **options: Unpack[BatchOptions]) -> list[Enqueued]:
        """Stores jobs in order, in batches. After an Error, the first `error.stored` jobs are enqueued."""
        return run_inline(self._queue._enqueue_many(self.name, inputs, options))

    def result(self, job_id: str, *, timeout: Duration | None = None) -> ResultT:
        """Like `Queue.result`, with the function's return type."""
        value = run_inline(self._queue._result(job_id, timeout))
        return cast(ResultT, self._signature.decode_result(value))


class _TaskDecorator(typing.Protocol):
    @overload
    def __call__[InputT, ResultT](
        self, function: AsyncFunction[InputT, ResultT], **options: Unpack[TaskOptions]
    ) -> Task[InputT, ResultT]: ...
    @overload
    def __call__[InputT, ResultT](
        self, function: PlainFunction[InputT, ResultT], **options: Unpack[TaskOptions]
    ) -> Task[InputT, ResultT]: ...
    @overload
    def __call__[T](
        self, function: Callable[[], Awaitable[T]], **options: Unpack[TaskOptions]
    ) -> Task[None, T]: ...
    @overload
    def __call__[T](self, function: Callable[[], T], **options: Unpack[TaskOptions]) -> Task[None, T]: ...
    @overload
    def __call__(self, **options: Unpack[TaskOptions]) -> _TaskDecorator: ...


class Queue(BaseQueue[Client]):
    """A set of tasks and their jobs. It can be created at import time, and shared by threads and forks."""

    _client_type = Client

    @property
    def task(self) -> _TaskDecorator:
        """Decorates a function of (input, job), (input) or (). `TaskOptions` lists its options."""
        return functools.partial(self._define, Task)

    def enqueue(self, task: str, input: object = NO_INPUT, **options: Unpack[EnqueueOptions]) -> Enqueued:
        """Enqueues a job by the name of its task, which another program may define."""
        return run_inline(self._enqueue(task, [input], options))[0]

    def status(self, job_id: str, *, timeout: Duration | None = None) -> TaskStatus:
        """Returns a job's status. Like all calls that accept an id, it may raise UnknownJob."""
        return run_inline(self._wait(job_id, 0, timeout))

    def wait(
        self, job_id: str, max_wait: Duration | None = None, *, timeout: Duration | None = None
    ) -> TaskStatus:
        """Returns a job's status once the job has ended, or after `max_wait`."""
        return run_inline(self._wait(job_id, max_wait, timeout))

    def result(self, job_id: str, *, timeout: Duration | None = None) -> Any:
        """Waits for a job's result, which needs the setting `results`. Raises NoResult or TIMED_OUT."""
        return run_inline(self._result(job_id, timeout))

    def cancel(self, job_id: str, *, timeout: Duration | None = None) -> bool:
        """Cancels a job, and signals its function. Returns False if the job has ended in another way."""
        return run_inline(self._cancel(job_id, timeout))

    def output(self, job_id: str, *, timeout: Duration | None = None) -> Iterator[OutputEvent]:
        """Yields a job's output from its beginning until the job ends. `timeout` limits the whole loop."""
        read = self._output_pages(job_id, timeout)
        while (events := run_inline(read())) is not None:
            yield from events

    def setup(self, *, timeout: Duration | None = None) -> None:
        """Creates the queue and writes its settings, crons and hooks, as a worker does when it starts."""
        run_inline(self._apply_setup(timeout))

    def worker(self, **options: Unpack[QueueWorkerOptions]) -> Worker:
        """Returns a worker that has not started yet. It waits for its server, and survives a restore."""
        return Worker(self.client, **self._worker_arguments(options))

    def work(self, **options: Unpack[QueueWorkerOptions]) -> None:
        """Runs a worker until SIGTERM or Ctrl-C."""
        if self._memory is not None and options.get("until_empty"):
            return self._tester(self._memory).run()
        self.worker(**options).run()

    def close(self) -> None:
        """Closes the queue's default client. Stop its workers first. A later call creates a new client."""
        client, self._own_client = self._own_client, None
        if client is not None:
            client.close()

    def _new_client(self) -> Client:
        return connect(wait=0)

    @functools.cached_property
    def _direct(self) -> DirectEnqueues:
        return DirectEnqueues(self._setup, self._writers)

    async def _submit(self, submission: Submission, deadline: float) -> list[Enqueued]:
        jobs = self._direct.enqueue(self.client, submission, deadline) if self._memory is None else None
        return jobs or await super()._submit(submission, deadline)

    async def _on_session[T](self, call: Callable[[Session], Coroutine[Any, Any, T]]) -> T:
        return self.client._wait(call)
