"""The state of one attempt's steps: which are running, and which may still start or store a value."""

from __future__ import annotations

import asyncio
import contextlib
import threading
import typing
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Any

from .._core.job import aborted
from .failures import FailureTracker
from .recorder import StepFailure, StepNames, StepValue, superseded


class RunningStep:
    def __init__(self, name: str, enclosing: StepScope):
        self.name, self.enclosing = name, enclosing
        self.failures_at_start = 0  # when `step` was called
        self.reads_lost = False  # the step's own code has read `job.lost`
        self.is_exposed = False  # this step or a nested one has read it
        self.refusal: BaseException | None = None  # a call inside the step was refused, so it is incomplete
        self.has_ended = self.has_failed = False  # as its caller sees it
        self.is_deferred = False  # a `StepDeferral` stores the value later, or undoes the step
        self.data: StepValue | None = None  # the stored value, as long as a repeated call may need it
        self.nested: list[RunningStep] = []  # only a top-level step lists them

    @property
    def may_repeat(self) -> bool:
        return any(step.has_failed for step in (self, *self.enclosing))


StepScope = tuple[RunningStep, ...]  # the steps that enclose the running code, the outermost first
_current_scope: ContextVar[tuple[StepTracker, StepScope]] = ContextVar("sidelog_steps")


class StepDeferral(typing.Protocol):
    def defer(self, value: StepValue) -> bool:
        """Returns True if it takes over the storing of a step's value. The caller holds `lock`."""


def current_scope() -> tuple[StepTracker | None, StepScope]:
    return _current_scope.get((None, ()))


def names_of(scope: StepScope) -> StepNames:
    return tuple(step.name for step in scope)


def leave_scope(token: Any) -> None:
    with contextlib.suppress(ValueError):  # the garbage collector closes a coroutine in another context
        _current_scope.reset(token)


class StepTracker:
    """Threads and event loops share it. A caller holds `lock` to combine a check with a change."""

    def __init__(self, lost: threading.Event):
        self.lock = threading.RLock()
        self.running: dict[RunningStep, None] = {}  # an ordered set
        self.failure: Exception | None = None  # fails the attempt even if the function catches it
        self.failures = FailureTracker()
        self.deferral: StepDeferral | None = None
        self.has_function_ended = self.has_returned = self.is_closed = False
        self._lost = lost
        self._is_lost_read_outside = self._is_return_judged = False
        self.may_heed_abort = False  # the task has read `job.lost`, or has been canceled
        self._by_name: dict[str, RunningStep] = {}

    def enter(self, scope: StepScope) -> Any:
        """Returns the token for `leave_scope`."""
        return _current_scope.set((self, scope))

    def scope(self) -> StepScope | None:
        """Returns None in a thread or greenlet that has not inherited the task's context."""
        owner, scope = _current_scope.get((None, ()))
        return scope if owner is self else None

    def note_lost_read(self) -> None:
        scope, self.may_heed_abort = self.scope(), True
        if not scope:
            self._is_lost_read_outside = True
            return
        scope[-1].reads_lost = True
        for step in scope:
            step.is_exposed = True

    def judge_return(self) -> None:
        """Fails a task that may have returned because of an abort. Only the first call counts."""
        if not self._is_return_judged and self.may_heed_abort and self._lost.is_set():
            self.failure = self.failure or aborted()
        self._is_return_judged = True

    def admit(self, scope: StepScope) -> None:
        """Raises the reason why no step or emit may start in this scope."""
        if self.has_function_ended and (self.is_closed or not any(step in self.running for step in scope)):
            raise self._refuse(scope, RuntimeError("the job's function has already ended"))
        if self.failure is not None:
            raise self._refuse(scope, self.failure)
        if self._lost.is_set():
            raise self._abort(scope)

    def fail(self, scope: StepScope, error: Exception) -> BaseException:
        self.failure = self.failure or error
        return self._refuse(scope, self.failure)

    def take_name(self, step: RunningStep) -> bool:
        """Returns False while the name belongs to a step that has outlived its failed enclosing step."""
        with self.lock:
            previous = self._by_name.get(step.name)
            if previous is not None and (not previous.may_repeat or previous in step.enclosing):
                raise ValueError(
                    f"the step name {step.name!r} is used twice; in a loop, add the index to the name"
                )
            self.admit(step.enclosing)
            if previous is not None and not previous.has_ended:
                return False
            step.failures_at_start = self.failures.count
            self._by_name[step.name], step.data = step, previous.data if previous else None
            if step.enclosing:
                step.enclosing[0].nested.append(step)
            return True

    def end(self, step: RunningStep, has_failed: bool) -> None:
        with self.lock:
            step.has_ended, step.has_failed = True, has_failed
            if not step.enclosing and not step.is_deferred:
                for each in (step, *step.nested):
                    each.data = each.data if each.may_repeat else None

    @contextlib.contextmanager
    def running_step(self, step: RunningStep) -> Iterator[None]:
        with self.lock:
            self.admit(step.enclosing)
            self.running[step] = None
        try:
            yield
        finally:
            with self.lock:
                del self.running[step]

    def note_failure(self, step: RunningStep, error: BaseException) -> None:
        with self.lock:
            # A TaskGroup cancels the siblings of a failed step, and the task never sees their errors.
            is_collateral = isinstance(error, asyncio.CancelledError) and self.has_sibling_failed(step)
            if not (self._lost.is_set() or is_collateral):
                self.failures.note_failure(step.name, names_of(step.enclosing), error, step.failures_at_start)

    def failures_before(self, step: RunningStep) -> list[StepFailure]:
        """The caller must hold `lock`, and must store the failures before the step starts."""
        catchers = {each.name for each in self.running} if self.has_function_ended else None
        return self.failures.take_before(step.name, step.failures_at_start, catchers)

    def has_sibling_failed(self, step: RunningStep) -> bool:
        """Returns True if a step outside this one has failed while it was running."""
        with self.lock:
            return self.failures.has_failed_outside(step.name, step.failures_at_start)

    def check_complete(self, step: RunningStep) -> None:
        """Raises the reason why the value that a step's function has returned must not be stored."""
        if self.has_returned:
            raise RuntimeError("the job's function has already ended")
        if step.refusal is not None:
            raise step.refusal
        is_exposed = step.is_exposed or any(each.reads_lost for each in step.enclosing)
        if self._lost.is_set() and (is_exposed or self._is_lost_read_outside):
            raise self._abort(step.enclosing)  # streams often end quietly when they are aborted

    def note_stored(self, step: RunningStep, value: StepValue) -> None:
        step.data = value
        self.failures.note_success(step.name)

    def undo(self, name: str) -> None:
        """Lets a deferred step run again. The caller must hold `lock`."""
        step = self._by_name[name]
        step.data, step.has_failed = None, True

    def _abort(self, scope: StepScope) -> BaseException:
        if self.has_function_ended:
            return self._refuse(scope, superseded())
        return self.fail(scope, superseded())

    def _refuse(self, scope: StepScope, error: BaseException) -> BaseException:
        for step in scope:
            step.refusal = step.refusal or error
        return error
