"""The job that a task's function receives, with its steps and its output."""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, NamedTuple, cast, overload

from .._core.job import Dead, Job
from .._core.records import encode_json
from .._io.handoff import run_on_loop
from .cancellation import CancellationWatch
from .format import LOST_HEADER, NONCE_HEADER, decode_json, header_text, own_headers
from .guards import describe_losses, guard_losses
from .ids import JobRef
from .journal import Journal
from .recorder import NOT_STORED, EmittedValue, StepFailure, StepValue
from .steps import RunningStep, StepScope, StepTracker, leave_scope, names_of

_VALUE_SIZE_MAX = 256 << 10
_STEPS_WAIT_MAX = 60.0  # seconds for which a failed attempt waits for its running steps
_STEPS_POLL_INTERVAL = 0.02
_JournalCall = Callable[[Journal], Awaitable[Any]]


class JobOrigin(NamedTuple):
    """Where a job comes from. The test mode has no loop, because its journal never waits."""

    log_uid: bytes
    loop: asyncio.AbstractEventLoop | None
    open_journal: Callable[[], Journal]
    is_overdue: Callable[[], bool]  # the attempt's timeout or the shutdown's deadline has passed


def lost_use(user: str, what: str, owner: str) -> Dead:
    return Dead(f"{user} used {what} of {owner}, which JSON does not keep; use plain data with string keys")


def run_inline[T](coroutine: Awaitable[T]) -> T:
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
        self.fence = job.fence
        self._lost = job.lost  # for the library, whose reads do not count as the application's
        self._origin = origin
        self._journal: Journal | None = None
        self._steps = StepTracker(job.lost)

    @property
    def lost(self) -> threading.Event:
        """Is set after a cancel, a timeout, a lost lease or the shutdown's deadline.

        From then on, a step stores no value if the task has used this event in that step or outside all
        steps, because the value may be incomplete. A task that has used it fails even if it returns.
        """
        self._steps.note_lost_read()
        return self._lost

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
        return own_headers(self.record)

    def step_key(self, name: str) -> str:
        """Returns an idempotency key for a step's side effect. It is the same in every attempt of the job."""
        # The content separates the jobs of different servers that have the same offset and time.
        content = "/".join((each or b"").hex() for each in (self.record.key, self.record.value))
        nonce = next((value for header, value in self.record.headers if header == NONCE_HEADER), b"")
        origin = nonce.decode(errors="replace") or f"{self.record.offset}/{self.record.append_time}"
        source = f"{self.queue}/{origin}/{content}/{name}"
        return hashlib.sha256(source.encode()).hexdigest()

    async def _run(self, function: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
        steps, token = self._steps, self._steps.enter(())
        try:
            result = await self._resolve(function(*arguments))
        except GeneratorExit, KeyboardInterrupt:
            steps.has_function_ended = steps.is_closed = True
            raise
        except BaseException as error:
            self._note_raised(error)
            await self._wait_for_steps()
            await self._finish_journal()
            steps.failure = steps.failure or steps.failures.dead_if_replayed(error)
            if steps.failure is None or not isinstance(error, Exception):
                raise
        else:
            with steps.lock:  # there is no wait, since the function may have raced a step against a timer
                steps.has_function_ended = steps.has_returned = steps.is_closed = True
                steps.judge_return()
            if self._journal is not None or self.attempt > 1:
                await self._finish_journal()
        finally:
            leave_scope(token)
        if steps.failure is not None:
            raise steps.failure
        return result

    def _note_raised(self, error: BaseException) -> None:
        """Voids the stored failures that the function has raised, so that the retry runs their steps."""
        with self._steps.lock:
            self._steps.has_function_ended = True
            for change in self._steps.failures.take_raised(error):
                journal = self._open_journal()
                journal.add(change)
                journal.write_soon()

    def _guard_input(self, value: Any) -> Any:
        description = header_text(self.record, LOST_HEADER)
        if description is None:
            return value
        try:
            return self._guard(value, decode_json(description.encode()), "its input")
        except ValueError, TypeError, LookupError, AttributeError, RecursionError:
            problem = f"its header {LOST_HEADER} is malformed"
            raise Dead(f"the input of the task {self.task!r} is invalid: {problem}") from None

    def _guard(self, value: Any, losses: Any, owner: str) -> Any:
        """After the use of something lost, the job is dead even if the function catches the error."""

        def on_use(what: str) -> BaseException:
            return self._steps.fail(
                self._steps.scope() or (), lost_use(f"the task {self.task!r}", what, owner)
            )

        return guard_losses(value, losses, on_use) if losses else value

    async def _wait_for_steps(self) -> None:
        """Refuses new top-level steps, and waits for the running ones. A second call returns at once."""
        steps, give_up_at = self._steps, time.monotonic() + _STEPS_WAIT_MAX
        with steps.lock:
            steps.has_function_ended = True
        try:
            while steps.running and not (steps.is_closed or self._origin.is_overdue()):
                await self._despite_loss(self._sleep(_STEPS_POLL_INTERVAL))
                steps.is_closed |= time.monotonic() >= give_up_at
        finally:
            steps.is_closed = True

    async def _finish_journal(self) -> None:
        has_succeeded = self._steps.has_returned and self._steps.failure is None
        if self._journal is None:
            if self.attempt > 1 and not self._lost.is_set():
                await self._despite_loss(self._use_journal(lambda journal: journal.remove_partial_output()))
        elif has_succeeded:
            await self._use_journal(lambda journal: journal.finish(True))
        elif not self._origin.is_overdue():
            await self._despite_loss(self._use_journal(lambda journal: journal.finish(False)))

    async def _despite_loss(self, work: Awaitable[object]) -> None:
        """The worker cancels the task of a lost job, which must not replace the outcome of its function."""
        try:
            await work
        except asyncio.CancelledError:
            if not self._lost.is_set():
                raise

    async def _step(self, name: str, function: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        if not isinstance(name, str) or not 0 < len(name.encode()) <= 200:
            raise ValueError(f"a step's name must be a str of 1 to 200 bytes, not {name!r:.200}")
        if not callable(function):
            raise TypeError(f"the step {name!r} must be given a function, not the result of calling it")
        step = RunningStep(name, self._steps.scope() or ())
        while not self._steps.take_name(step):
            await self._sleep(_STEPS_POLL_INTERVAL)
        try:
            value = await self._replay_or_run(step, lambda: function(*args, **kwargs))
        except BaseException:
            self._steps.end(step, has_failed=True)
            raise
        self._steps.end(step, has_failed=False)
        return value

    async def _replay_or_run(self, step: RunningStep, function: Callable[[], Any]) -> Any:
        owner, value = f"the value of the step {step.name!r}", step.data
        if value is not None:  # a failure has kept the stored value from an earlier caller
            await self._use_journal(lambda journal: journal.flush())
        else:
            await self._store_failures_before(step)
            found = await self._use_journal(
                lambda journal: journal.replay(step.name, names_of(step.enclosing))
            )
            if isinstance(found, StepFailure):
                raise self._steps.failures.replay(found)
            if found is not NOT_STORED:
                return self._guard(found.get("value"), found.get("lost"), owner)
            with self._steps.running_step(step):
                value = await self._store(step, await self._call(step, function))
        return self._guard(decode_json(value.data), decode_json(value.lost), owner)

    async def _store_failures_before(self, step: RunningStep) -> None:
        if step.failures_at_start == 0:
            return
        with self._steps.lock:
            for failure in self._steps.failures_before(step):
                self._open_journal().add(failure)
        if (
            self._steps.failures.stored
        ):  # a concurrent call may have queued the failure that this step follows
            await self._use_journal(lambda journal: journal.flush())

    async def _call(self, step: RunningStep, function: Callable[[], Any]) -> Any:
        token = self._steps.enter((*step.enclosing, step))
        try:
            return await self._resolve(function(), step)
        except BaseException as error:
            self._steps.note_failure(step, error)
            raise
        finally:
            leave_scope(token)

    async def _store(self, step: RunningStep, value: object) -> StepValue:
        self._steps.check_complete(step)
        data = self._encode(f"the value of the step {step.name!r}", value, step.enclosing)
        stored = StepValue(step.name, data, names_of(step.enclosing), describe_losses(value, data))
        with self._steps.lock:
            step.is_deferred = self._steps.deferral is not None and self._steps.deferral.defer(stored)
            if not step.is_deferred:
                self._open_journal().add(stored)
            self._steps.note_stored(step, stored)
        await self._use_journal(lambda journal: journal.flush())
        return stored

    def _queue_value(self, value: object) -> Journal:
        with self._steps.lock:
            scope = self._steps.scope()
            if scope is None:  # a thread that a step has started does not inherit the step's context
                scope = tuple(self._steps.running)
            self._steps.admit(scope)
            change = EmittedValue(self._encode("an emitted value", value, scope), names_of(scope))
            journal = self._open_journal()
            journal.add(change)
            return journal

    def _encode(self, what: str, value: object, scope: StepScope) -> bytes:
        """An invalid value makes the job dead, because every retry would repeat the step's side effect."""
        try:
            data = encode_json(value)
            if len(data) > _VALUE_SIZE_MAX:
                raise ValueError(f"it has {len(data):,} bytes")
        except (TypeError, ValueError, RecursionError) as error:
            raise self._steps.fail(scope, Dead(f"{what} must be JSON of at most 256 KiB: {error}")) from None
        return data

    def _open_journal(self) -> Journal:
        with self._steps.lock:
            self._journal = self._journal or self._origin.open_journal()
            return self._journal

    async def _use_journal(self, call: _JournalCall) -> Any:
        async def on_worker_loop() -> tuple[Any, Exception | None]:
            try:
                return await call(journal), None
            except Exception as error:
                return None, error

        journal, loop = self._open_journal(), self._origin.loop
        value, failure = await (on_worker_loop() if loop is None else self._run_on(loop, on_worker_loop()))
        if failure is not None:
            raise self._steps.fail((), failure)
        return value

    async def _run_on[T](self, loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
        raise NotImplementedError

    async def _resolve(self, value: Any, step: RunningStep | None = None) -> Any:
        raise NotImplementedError

    async def _sleep(self, seconds: float) -> None:
        raise NotImplementedError


class TaskJob(BaseTaskJob):
    """The second argument of a task that is declared with `def`."""

    def step[**P, T](self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls the function and stores its value, or returns the value that an earlier attempt stored.

        The value is always decoded from JSON. A step that was interrupted runs again; see `step_key`. If an
        earlier attempt has caught the step's exception and has gone on, the step raises `StepFailed`.
        """
        return cast(T, run_inline(self._step(name, function, args, kwargs)))

    def emit(self, value: object) -> None:
        """Appends a JSON value to the job's output, and returns when it is stored."""
        self._queue_value(value)
        run_inline(self._use_journal(lambda journal: journal.flush()))

    async def _run_on[T](self, loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
        return run_on_loop(loop, coroutine)

    async def _sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # unlike a lock, this lets the greenlets of this thread run under gevent

    async def _resolve(self, value: Any, step: RunningStep | None = None) -> Any:
        if inspect.isawaitable(value):
            raise TypeError(
                f"the task {self.task!r} must be declared with `async def` to use async functions"
            )
        return value


class AsyncTaskJob(BaseTaskJob):
    """The second argument of a task that is declared with `async def`."""

    @overload
    async def step[**P, T](
        self, name: str, function: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs
    ) -> T: ...
    @overload
    async def step[**P, T](
        self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T: ...
    async def step(self, name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """See `TaskJob.step`. The function runs on the event loop, and may return an awaitable."""
        return await self._step(name, function, args, kwargs)

    @inspect.markcoroutinefunction  # mocks and frameworks await only a function that is marked as async
    def emit(self, value: object) -> Coroutine[Any, Any, None]:
        """Appends a JSON value to the job's output, even if nobody awaits the call until it is stored."""
        try:
            self._queue_value(value).write_soon()
        except Exception as error:
            return self._wait_for_emit(error)
        return self._wait_for_emit(None)

    async def _wait_for_emit(self, refusal: Exception | None) -> None:
        if refusal is not None:
            raise refusal
        await self._use_journal(lambda journal: journal.flush())

    async def _run_on[T](self, loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
        if loop is asyncio.get_running_loop():
            return await coroutine
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(coroutine, loop))

    async def _sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def _resolve(self, value: Any, step: RunningStep | None = None) -> Any:
        if not inspect.isawaitable(value):
            return value
        cancellations = CancellationWatch()
        result = await cancellations.run(value)
        if step is None:
            self._steps.may_heed_abort |= cancellations.was_raised or cancellations.is_pending()
            return result
        # A function that swallows its cancellation may return an incomplete value. Under wait_for(), the
        # caller has asked for that value. Nobody has if the worker or a TaskGroup canceled the function.
        is_pending = cancellations.is_pending()
        if is_pending and self._steps.has_sibling_failed(step):
            raise asyncio.CancelledError
        step.is_exposed |= (is_pending or cancellations.was_raised) and self._lost.is_set()
        return result
