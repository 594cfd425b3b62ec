"""Detects that a task has caught the failure of a step and has then stored another step.

A retry runs the failed step again. If it succeeds then, the job has the effects of both paths.
"""

from __future__ import annotations

from dataclasses import dataclass

from .recorder import StepNames

_FAILURES_MAX = 100


@dataclass
class _StepFailure:
    name: str
    enclosing: StepNames
    error: BaseException
    number: int  # counts the failures of the attempt from 1
    # The first stored step that started after this failure, and the number of failures before it started.
    successor: tuple[int, str] | None = None


class FailureTracker:
    def __init__(self) -> None:
        self.count = 0
        self._failures: list[_StepFailure] = []

    def note_failure(self, name: str, enclosing: StepNames, error: BaseException) -> None:
        self.count += 1
        self._failures = [
            each for each in self._failures if each.error is not error or name not in each.enclosing
        ]
        if len(self._failures) < _FAILURES_MAX:
            self._failures.append(_StepFailure(name, enclosing, error, self.count))

    def note_stored(self, name: str, count_at_start: int) -> None:
        """A retry does not repeat a failed step whose name, or whose enclosing step, is now stored."""
        self._failures = [each for each in self._failures if name not in (*each.enclosing, each.name)]
        for each in self._failures:
            if each.number <= count_at_start and (not each.successor or count_at_start < each.successor[0]):
                each.successor = count_at_start, name

    def has_failed_outside(self, name: str, count_at_start: int) -> bool:
        return any(each.number > count_at_start and name not in each.enclosing for each in self._failures)

    def swallowed(self, thrown: BaseException | None) -> tuple[str, str] | None:
        """Returns the failed step and the later one. Steps that clean up after `thrown` do not count."""
        rethrown = self._number_of(thrown, set())
        for each in self._failures:
            if each.successor is not None and each.successor[0] < rethrown:
                return each.name, each.successor[1]
        return None

    def _number_of(self, error: BaseException | None, seen: set[int]) -> int:
        """Returns the number of the failure that has caused an error, or a number above all of them."""
        if error is None or id(error) in seen or not self._failures:
            return self.count + 1
        seen.add(id(error))
        for each in self._failures:
            if each.error is error:
                return each.number
        is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)
        causes = getattr(error, "exceptions", ()) if is_group else [error.__cause__ or error.__context__]
        return min(self._number_of(cause, seen) for cause in causes)
