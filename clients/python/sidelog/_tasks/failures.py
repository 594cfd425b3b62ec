"""Decides which failures of steps an attempt stores, so that a retry takes the same path after a caught one.

A failure is stored before any step of another name that was called after it. It is voided if the attempt that
stored it raises it.
"""

from __future__ import annotations

import math
from collections.abc import Container
from typing import Any, NamedTuple

from .._core.job import Dead
from .recorder import StepFailure, StepNames

_TEXT_LENGTH_MAX = 1000
_FIELDS_MAX = 16


class StepFailed(Exception):
    """A step raises this if an earlier attempt has caught its exception and has then started another step.

    `name` is the class name of that exception, and `fields` has its attributes that are strings, numbers or
    booleans. A task that does not catch `StepFailed` makes its job dead.
    """

    def __init__(self, step: str, name: str, message: str, fields: dict[str, Any]):
        super().__init__(step, name, message, fields)
        self.step, self.name, self.message, self.fields = step, name, message, fields

    def __str__(self) -> str:
        return self.message


class _Failure(NamedTuple):
    name: str
    enclosing: StepNames
    error: BaseException
    count_at_start: int  # the number of failures before the step was called
    number: int  # counts the failures of the attempt from 1


class FailureTracker:
    def __init__(self) -> None:
        self._all: list[_Failure] = []
        self._unstored: dict[str, _Failure] = {}  # no step of another name has followed them
        self.stored: set[str] = set()  # by this attempt, unless a success has replaced the failure
        self._replayed: dict[int, StepFailed] = {}  # by their ids

    @property
    def count(self) -> int:
        return len(self._all)

    def note_failure(
        self, name: str, enclosing: StepNames, error: BaseException, count_at_start: int
    ) -> None:
        self._forget_inside(name)
        self._unstored[name] = _Failure(name, enclosing, error, count_at_start, self.count + 1)
        self._all.append(self._unstored[name])

    def note_success(self, name: str) -> None:
        self._forget_inside(name)
        self.stored.discard(name)

    def has_failed_outside(self, name: str, count_at_start: int) -> bool:
        return any(name not in each.enclosing for each in self._all[count_at_start:])

    def take_before(
        self, name: str, count_at_start: int, catchers: Container[str] | None
    ) -> list[StepFailure]:
        """Returns the failures that must be stored before a step starts.

        After the task's function has ended, only the running steps, the `catchers`, can have caught one.
        """
        self._unstored.pop(name, None)
        due = []
        for each in list(self._unstored.values()):
            may_be_caught = catchers is None or (each.enclosing and each.enclosing[-1] in catchers)
            if each.number <= count_at_start and may_be_caught:
                del self._unstored[each.name]
                self.stored.add(each.name)
                due.append(StepFailure(each.name, _describe(each.error)))
        return due

    def take_raised(self, raised: BaseException) -> list[StepFailure]:
        """Returns the changes that void the stored failures which the task has raised."""
        causes, latest = _causes_of(raised), {id(each.error): each for each in self._all}
        voided = []
        for each in self._all:
            # Steps can raise the same object. A failure before the call of the last of them was caught.
            if id(each.error) in causes and each.number > latest[id(each.error)].count_at_start:
                self._unstored.pop(each.name, None)
                if each.name in self.stored:
                    self.stored.remove(each.name)
                    voided.append(StepFailure(each.name, None))
        return voided

    def replay(self, failure: StepFailure) -> StepFailed:
        stored = failure.error or {}
        error = StepFailed(failure.name, stored["name"], stored["message"], stored.get("fields", {}))
        self._replayed[id(error)] = error
        return error

    def dead_if_replayed(self, raised: BaseException) -> Dead | None:
        """Every retry would get a replayed failure again, so a task that raises one cannot succeed."""
        found = next((self._replayed[each] for each in _causes_of(raised) if each in self._replayed), None)
        if found is None or isinstance(raised, Dead):
            return None
        dead = Dead(
            f"an earlier attempt caught the {found.name} of the step {found.step!r}, but this one raised it; "
            "a replayed failure has lost its class, so also catch sidelog.StepFailed"
        )
        dead.__cause__ = raised
        return dead

    def _forget_inside(self, name: str) -> None:
        """No later step depends on an unstored failure inside a step that has ended."""
        if self._unstored:
            self._unstored = {key: each for key, each in self._unstored.items() if name not in each.enclosing}


def _describe(error: BaseException) -> dict[str, Any]:
    if isinstance(error, StepFailed):
        return {"name": error.name, "message": error.message, "fields": error.fields}
    try:
        message = str(error)
    except Exception:
        message = ""
    fields = [
        (name, value[:_TEXT_LENGTH_MAX] if isinstance(value, str) else value)
        for name, value in vars(error).items()
        if not name.startswith("_")
        and (isinstance(value, (str, int)) or (isinstance(value, float) and math.isfinite(value)))
    ]
    described = {"name": type(error).__name__, "message": message[:_TEXT_LENGTH_MAX]}
    return {**described, "fields": dict(fields[:_FIELDS_MAX])} if fields else described


def _causes_of(error: BaseException) -> dict[int, BaseException]:
    """Returns the error, its causes and the members of its groups, by their ids.

    `__context__` does not count, because every error in an `except` block has it, such as that of a fallback.
    """
    causes: dict[int, BaseException] = {}
    pending: list[BaseException | None] = [error]
    while pending:
        each = pending.pop()
        if each is not None and id(each) not in causes:
            causes[id(each)] = each
            pending += [each.__cause__, *(each.exceptions if isinstance(each, BaseExceptionGroup) else ())]
    return causes
