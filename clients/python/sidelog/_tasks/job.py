"""The job that a task's function receives, with its steps and its output."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import inspect
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Awaitable, Callable, Coroutine, NamedTuple, cast, overload

from .._core.job import Dead, Job
from .._core.records import encode_json
from .._core.request import T
from .._io.threads import result_of
from .format import NONCE_HEADER, decode_json
from .ids import JobRef
from .journal import NOT_STORED, Journal, StepNames, superseded

if TYPE_CHECKING:
    from typing_extensions import ParamSpec

    P = ParamSpec("P")

_VALUE_SIZE_MAX = 256 << 10
_enclosing_steps: ContextVar[StepNames] = ContextVar("sidelog_steps")
_JournalCall = Callable[[Journal], Awaitable[Any]]


class JobOrigin(NamedTuple):
    """Where a job comes from. The test mode has no loop, because its journal never waits."""

    log_uid: bytes
    loop: asyncio.AbstractEventLoop | None
    open_journal: Callable[[], Journal]


def run_inline(coroutine: Awaitable[T]) -> T:
    """Runs a coroutine that never suspends, without an event loop."""
    try:
        next(coroutine.__await__())
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("the coroutine needs an event loop")


class BaseTaskJob:
    """The logic of both kinds of job. In a `TaskJob`, the coroutines block instead of suspending."""

    def __init__(self, task: str, job: Job, origin: JobOrigin):
        self.queue, self.task, self.record = job.log, task, job.record
        self.attempt, self.max_attempts = job.attempt, job.max_attempts
        self.fence, self.lost = job.fence, job.lost
        self._lost = job.lost  # for the library, whose reads do not count as the application's
        self._origin = origin
        self._journal: Journal | None = None
        self._step_names: set[str] = set()
        self._running_steps: list[str] = []
        self._failure: Exception | None = None  # fails the attempt even if the function catches it

    @property
    def id(self) -> str:
        """The job's permanent id."""
        return JobRef(self._origin.log_uid, self.record.offset).id

    @property
    def key(self) -> str | None:
        """The job's key, or None if it has none."""
        return None if self.record.key is None else self.record.key.decode(errors="replace")

    @property
    def headers(self) -> dict[str, str]:
        """The headers from `enqueue` and its hook."""
        return {
            name: value.decode(errors="replace")
            for name, value in self.record.headers
            if name not in ("task", NONCE_HEADER)
        }

    def step_key(self, name: str) -> str:
        """Returns an idempotency key for a step's side effect. It is the same in every attempt of the job."""
        # The content separates the jobs of different servers that have the same offset and time.
        content = "/".join((each or b"").hex() for each in (self.record.key, self.record.value))
        nonce = next((value for header, value in self.record.headers if header == NONCE_HEADER), b"")
        origin = nonce.decode(errors="replace") or f"{self.record.offset}/{self.record.append_time}"
        source = f"{self.queue}/{origin}/{content}/{name}"
        return hashlib.sha256(source.encode()).hexdigest()

    async def _run(self, function: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
        token = _enclosing_steps.set(())
        try:
            result = await self._resolve(function(*arguments))
            if self._journal is not None:
                await self._use_journal(lambda journal: journal.flush())
        except Exception:
            if self._failure is None:
                raise
        finally:
            failure, self._failure = self._failure, RuntimeError("the job's function has already ended")
            _restore_steps(token)
        if failure is not None:
            raise failure
        return result

    async def _step(self, name: str, function: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        if not isinstance(name, str) or not 0 < len(name.encode()) <= 200:
            raise ValueError(f"a step's name must be a str of 1 to 200 bytes, not {name!r:.200}")
        if not callable(function):
            raise TypeError(f"the step {name!r} must be given a function, not the result of calling it")
        if name in self._step_names:
            raise ValueError(f"the step name {name!r} is used twice; in a loop, add the index to the name")
        self._step_names.add(name)
        self._check_lease()
        enclosing = _enclosing_steps.get(())
        stored = await self._use_journal(lambda journal: journal.replay(name, enclosing))
        if stored is not NOT_STORED:
            return stored
        self._check_lease()
        token = _enclosing_steps.set((*enclosing, name))
        self._running_steps.append(name)
        try:
            value = await self._resolve(function(*args, **kwargs))
        finally:
            self._running_steps.remove(name)
            _restore_steps(token)
        data = self._encode(f"the value of the step {name!r}", value)
        await self._use_journal(lambda journal: journal.store(name, data))
        return decode_json(data)

    async def _emit(self, value: object) -> None:
        self._check_lease()
        data = self._encode("an emitted value", value)
        # A thread that a step has started does not inherit the step's context.
        enclosing = _enclosing_steps.get(tuple(self._running_steps))
        await self._use_journal(lambda journal: journal.emit(data, enclosing))

    def _check_lease(self) -> None:
        if self.lost.is_set():
            self._failure = self._failure or superseded()
            raise self._failure

    def _encode(self, what: str, value: object) -> bytes:
        """An invalid value makes the job dead, because every retry would repeat the step's side effect."""
        try:
            data = encode_json(value)
            if len(data) > _VALUE_SIZE_MAX:
                raise ValueError(f"it has {len(data):,} bytes")
        except (TypeError, ValueError, RecursionError) as error:
            self._failure = self._failure or Dead(f"{what} must be JSON of at most 256 KiB: {error}")
            raise self._failure from None
        return data

    async def _use_journal(self, call: _JournalCall) -> Any:
        async def on_worker_loop() -> Any:
            try:
                self._journal = self._journal or self._origin.open_journal()
                return await call(self._journal)
            except Exception as error:
                self._failure = self._failure or error

        if self._failure is not None:
            raise self._failure
        loop = self._origin.loop
        value = await (on_worker_loop() if loop is None else self._run_on(loop, on_worker_loop()))
        if self._failure is not None:
            raise self._failure
        return value

    async def _run_on(self, loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
        raise NotImplementedError

    async def _resolve(self, value: Any) -> Any:
        raise NotImplementedError


def _restore_steps(token: Any) -> None:
    with contextlib.suppress(ValueError):  # the garbage collector closes a coroutine in another context
        _enclosing_steps.reset(token)


class TaskJob(BaseTaskJob):
    """The second argument of a task that is declared with `def`."""

    def step(self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls the function and stores its value, or returns the value that an earlier attempt stored.

        The value is always decoded from JSON. A step that was interrupted runs again; see `step_key`.
        """
        return cast(T, run_inline(self._step(name, function, args, kwargs)))

    def emit(self, value: object) -> None:
        """Appends a JSON value to the job's output, and returns when it is stored."""
        run_inline(self._emit(value))

    async def _run_on(self, loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
        return result_of(asyncio.run_coroutine_threadsafe(coroutine, loop))

    async def _resolve(self, value: Any) -> Any:
        if inspect.isawaitable(value):
            raise TypeError(
                f"the task {self.task!r} must be declared with `async def` to use async functions"
            )
        return value


class AsyncTaskJob(BaseTaskJob):
    """The second argument of a task that is declared with `async def`."""

    @overload
    async def step(
        self, name: str, function: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs
    ) -> T: ...
    @overload
    async def step(self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T: ...
    async def step(self, name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """See `TaskJob.step`. The function runs on the event loop, and may return an awaitable."""
        return await self._step(name, function, args, kwargs)

    async def emit(self, value: object) -> None:
        """Appends a JSON value to the job's output, and returns when it is stored."""
        await self._emit(value)

    async def _run_on(self, loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
        if loop is asyncio.get_running_loop():
            return await coroutine
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(coroutine, loop))

    async def _resolve(self, value: Any) -> Any:
        return await value if inspect.isawaitable(value) else value
