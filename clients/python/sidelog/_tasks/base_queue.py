"""What `Queue` and `AsyncQueue` share. In a `Queue`, the coroutines block instead of suspending."""

from __future__ import annotations

import abc
import contextlib
import functools
import weakref
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from datetime import datetime
from typing import (
    Any,
    TypedDict,
    Unpack,
    cast,
)

from .._core import admin, logs
from .._core.admin import GroupChanges
from .._core.append import encode_append_options
from .._core.leases import AttemptLimits
from .._core.status import RESPONSE_GRACE, result_in
from .._core.wire import Duration, check_names, milliseconds
from .._io.session import Session, countdown, deadline_after
from .._links import format_link
from .._replacement import logger
from .dead_hooks import DeadHooks
from .debounce import DebouncedCall
from .dispatch import TaskDispatcher
from .format import QUEUE_NAME_LENGTH_MAX, TASK_GROUP, check_name, task_record
from .ids import decode_job_id
from .job import AsyncTaskJob, TaskJob
from .remote import QueueWriter, RemoteQueue
from .setup import QueueSetup
from .signature import encode_task_input
from .task import BaseTask, TaskOptions, hooked
from .testing import MemoryQueue, QueueTester
from .values import (
    BatchOptions,
    EnqueueCall,
    Enqueued,
    EnqueueOptions,
    OutputEvent,
    Submission,
    TaskStatus,
    task_status,
)

_WARNINGS_MAX = 1000
_Backend = RemoteQueue | MemoryQueue


class QueueWorkerOptions(TypedDict, total=False):
    """The keyword arguments of a queue's worker: `then`, and those of `Worker`."""

    then: Sequence[BaseQueue[Any]]  # less urgent queues on the same server, most urgent first
    parallel: int  # the maximum number of concurrent jobs; default 1
    lease: Duration  # overrides the queue's lease
    name: str  # shown in the list of workers; default HOST:PID
    until_empty: bool  # stops the worker when every job is done or dead
    shutdown_timeout: Duration | None  # how long running jobs may continue after a stop


class BaseQueue[ClientT](abc.ABC):
    group = TASK_GROUP
    _client_type: type[ClientT]

    def __init__(
        self,
        name: str,
        *,
        client: ClientT | None = None,
        checkpoints: Duration | None = None,
        budget_bytes: int | None = None,
        idempotency_window: Duration | None = None,
        around_enqueue: Callable[[EnqueueCall], AbstractContextManager[object]] | None = None,
        around_run: Callable[[TaskJob | AsyncTaskJob], AbstractContextManager[object]] | None = None,
        **settings: Unpack[GroupChanges],
    ):
        """Defines a queue without any I/O. Its first use creates its logs and its group.

        `checkpoints` is how long steps and output are kept, by default 30 days. `settings` are those of
        `alter_group`. Each hook returns a context manager that encloses an enqueue call or an attempt.
        """
        self.name = self.log = check_name("a queue's name", name, QUEUE_NAME_LENGTH_MAX)
        self.around_enqueue, self.around_run = around_enqueue, around_run
        log_settings: Any = {"budget_bytes": budget_bytes, "idempotency_window": idempotency_window}
        for operation in (admin.alter_group(name, TASK_GROUP, settings), logs.alter_log(name, log_settings)):
            next(operation, None)  # encoding a request validates its settings
        checkpoints_ms = None if checkpoints is None else milliseconds("checkpoints", checkpoints, 365_000)
        self._setup = QueueSetup(name, settings, log_settings, checkpoints_ms)
        self._tasks: dict[str, BaseTask[Any, Any]] = {}
        self._limits: dict[str, AttemptLimits] = {}  # of the tasks that have their own
        self._writers: weakref.WeakKeyDictionary[Session, QueueWriter] = weakref.WeakKeyDictionary()
        self._memory: MemoryQueue | None = None
        self._warned: set[str] = set()
        self._own_client: ClientT | None = None
        self._given_client = None if client is None else self._check_client(client)

    @property
    def client(self) -> ClientT:
        """The queue's client. The default one reads the SIDELOG_* variables at its first use."""
        if self._given_client is not None:
            return self._given_client
        if self._own_client is None:
            created = self._new_client()
            self._own_client = self._own_client or created  # another thread may have been faster
        return self._own_client

    @client.setter
    def client(self, client: ClientT) -> None:
        self._given_client = self._check_client(client)

    def find_task(self, name: str) -> BaseTask[Any, Any] | None:
        """Returns a task by name. A subclass may define missing tasks here; workers call it in a thread."""
        return self._tasks.get(name)

    def link(
        self,
        job_id: str,
        *,
        secret: str,
        valid_for: Duration | None = None,
        expires_at: datetime | None = None,
    ) -> str:
        """Returns the path of a signed link to a job's output, without any I/O. See `sign_link`."""
        if decode_job_id(job_id).is_delayed:
            raise ValueError(
                "a link needs a permanent id; use the id in the job's status once the job is due"
            )
        return format_link("job", self.name, job_id, secret, valid_for, expires_at)

    @contextlib.contextmanager
    def testing(self) -> Iterator[QueueTester]:
        """Records jobs in memory instead of sending them to a server. Workers created meanwhile stay idle."""
        previous, self._memory = self._memory, MemoryQueue(self._setup)
        try:
            yield self._tester(self._memory)
        finally:
            self._memory = previous

    def _warn_once(self, message: str, key: str = "") -> None:
        """Logs only the first warning with this key, or with this text."""
        if (key or message) not in self._warned and len(self._warned) < _WARNINGS_MAX:
            self._warned.add(key or message)
            logger.warning("queue %s: %s", self.name, message)

    def _tester(self, memory: MemoryQueue) -> QueueTester:
        return QueueTester(memory, TaskDispatcher([self]).handle, self._tasks)

    def _define(
        self, kind: type[BaseTask[Any, Any]], function: Any = None, **options: Unpack[TaskOptions]
    ) -> Any:
        check_names("task", options, TaskOptions.__annotations__)
        if function is None:
            return functools.partial(self._define, kind, **options)
        task = kind(self, function, options)
        if self._tasks.setdefault(task.name, task).function is not function:
            raise ValueError(f"the queue already has a task named {task.name!r}; pass another name=")
        if task._limits is not None:
            self._limits.setdefault(task.name, task._limits)
        return self._tasks[task.name]

    def _worker_arguments(self, options: QueueWorkerOptions) -> dict[str, Any]:
        check_names("worker", options, QueueWorkerOptions.__annotations__)
        arguments: dict[str, Any] = dict(options)
        if self._memory is not None and options.get("until_empty"):
            raise RuntimeError("a worker stays idle in the test mode; call run() to run the recorded jobs")
        dispatcher = TaskDispatcher([self, *arguments.pop("then", ())])
        return {"log": dispatcher.logs, "group": TASK_GROUP, "handler": dispatcher, **arguments}

    async def _apply_setup(self, timeout: Duration | None) -> None:
        found: list[str] = []
        await self._call(
            lambda backend: backend.setup(found.append, self._hooks_for), deadline_after(timeout)
        )
        for warning in found:
            logger.warning("queue %s: %s", self.name, warning)

    def _hooks_for(self, log_uid: bytes) -> DeadHooks:
        return DeadHooks(self, log_uid)

    async def _enqueue_many(
        self, name: str, inputs: Iterable[object], options: BatchOptions
    ) -> list[Enqueued]:
        check_names("batch", options, BatchOptions.__annotations__)
        if isinstance(inputs, (str, bytes, dict)):
            raise TypeError(f"inputs must be a list of inputs, not a {type(inputs).__name__}")
        return await self._enqueue(name, inputs, cast(EnqueueOptions, options))

    async def _enqueue(self, name: str, inputs: Iterable[object], options: EnqueueOptions) -> list[Enqueued]:
        check_names("job", options, EnqueueOptions.__annotations__)
        deadline = deadline_after(options.get("timeout"))
        once, due = encode_append_options(
            options.get("at"),
            options.get("after"),
            options.get("idempotency_key"),
            options.get("replace", False),
        )
        debounce = options.get("debounce")
        debounced = None if debounce is None else DebouncedCall(debounce)
        if debounced is not None:
            if due is not None:
                raise ValueError("debounce cannot be combined with at or after")
            due = debounced.due
        if name in self._tasks:
            values = [self._tasks[name]._signature.encode_input(each) for each in inputs]
        else:
            check_name("a task's name", name)
            values = [encode_task_input(name, each, accepts_models=True) for each in inputs]
        call = EnqueueCall(self.name, name, options.get("key"), dict(options.get("headers") or {}))
        with hooked(self.around_enqueue, call):
            records = [task_record(name, value, call.key, call.headers) for value in values]
            submission = Submission(records, once, due, options, debounced)
            return await self._submit(submission, deadline)

    async def _submit(self, submission: Submission, deadline: float) -> list[Enqueued]:
        return await self._call(lambda backend: backend.enqueue(submission), deadline)

    async def _wait(self, job_id: str, max_wait: Duration | None, timeout: Duration | None) -> TaskStatus:
        ref, time_left = decode_job_id(job_id), countdown("max_wait", max_wait)
        return task_status(
            *await self._call(lambda backend: backend.wait(ref, time_left), deadline_after(timeout))
        )

    async def _result(self, job_id: str, timeout: Duration | None) -> Any:
        ref, time_left = decode_job_id(job_id), countdown("timeout", timeout)
        deadline = deadline_after(timeout) + RESPONSE_GRACE
        _, job = await self._call(lambda backend: backend.wait(ref, time_left), deadline)
        return result_in(replace(job, state=task_status(ref, job).state), job_id)

    async def _cancel(self, job_id: str, timeout: Duration | None) -> bool:
        ref = decode_job_id(job_id)
        return await self._call(lambda backend: backend.cancel(ref), deadline_after(timeout))

    def _output_pages(
        self, job_id: str, timeout: Duration | None
    ) -> Callable[[], Awaitable[list[OutputEvent] | None]]:
        """Returns a function that reads the next events. asyncio closes the generator once it is dropped."""
        ref, deadline = decode_job_id(job_id), deadline_after(timeout)
        pages: AsyncGenerator[list[OutputEvent]] | None = None

        async def read(backend: _Backend) -> list[OutputEvent] | None:
            nonlocal pages
            pages = pages or backend.output(ref)
            async for page in pages:
                return page
            return None

        return lambda: self._call(read, deadline)

    async def _call[T](self, call: Callable[[_Backend], Awaitable[T]], deadline: float) -> T:
        async def on_session(session: Session) -> T:
            writer = self._writers.get(session) or self._writers.setdefault(session, QueueWriter())
            return await call(RemoteQueue(self._setup, writer, session, deadline))

        return await (self._on_session(on_session) if self._memory is None else call(self._memory))

    def _check_client(self, client: ClientT) -> ClientT:
        if not isinstance(client, self._client_type):
            raise TypeError(
                f"client must be a sidelog.{self._client_type.__name__}, not {type(client).__name__}"
            )
        return client

    @abc.abstractmethod
    def _new_client(self) -> ClientT: ...

    @abc.abstractmethod
    async def _on_session[T](self, call: Callable[[Session], Coroutine[Any, Any, T]]) -> T: ...
