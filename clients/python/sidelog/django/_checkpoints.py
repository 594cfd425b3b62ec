# mypy: ignore-errors
"""Stores the checkpoint of a step that has written inside an enclosing transaction when that commits.

Any other step is stored at once, because a rollback does not undo its effects.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from .. import TaskJob
from .._tasks.job import run_inline
from .._tasks.recorder import StepValue
from .._tasks.steps import current_scope
from ._transactions import Outcome, TransactionObserver, is_in_transaction, observer_of

# A statement counts as a write unless it is known to be none.
_READ = re.compile(
    r"""(?>\s+|\(|--[^\n]*|/\*.*?\*/)*+
    (?: SELECT | SAVEPOINT | RELEASE | ROLLBACK | BEGIN | SET | SHOW | PRAGMA | LOCK | EXPLAIN
      | WITH (?!.*\b(?:INSERT|UPDATE|DELETE|MERGE)\b) )\b""",
    re.IGNORECASE | re.DOTALL | re.VERBOSE,
)
_UNWRAPPED_WRITES = ("callproc", "copy", "copy_expert", "copy_from")  # they bypass `execute_wrappers`


def watch_writes(connection: Any, **_: Any) -> None:
    """Receives `connection_created` in a worker. A commit callback counts as a write."""
    if _execute not in connection.execute_wrappers:
        connection.execute_wrappers.insert(0, _execute)  # an enclosing `execute_wrapper` removes the last one
        connection.on_commit = partial(_call_as_write, connection, connection.on_commit)
        connection._prepare_cursor = partial(_prepare_cursor, connection, connection._prepare_cursor)


def note_write(transaction: TransactionObserver) -> None:
    """Makes the steps that enclose the caller depend on this transaction."""
    steps, scope = current_scope()
    if steps is not None and isinstance(steps.deferral, DeferredCheckpoints):
        for step in scope:
            steps.deferral.depend(step.name, transaction)


def _execute(execute: Callable[..., Any], sql: Any, params: Any, many: bool, context: dict[str, Any]) -> Any:
    result = execute(sql, params, many, context)
    connection = context["connection"]
    if current_scope()[1] and is_in_transaction(connection) and not _is_read(sql, connection):
        note_write(observer_of(connection))
    return result


def _is_read(sql: Any, connection: Any) -> bool:
    if hasattr(sql, "as_string"):  # a statement that was composed with psycopg
        sql = sql.as_string(connection.connection)
    return _READ.match(sql.decode(errors="replace") if isinstance(sql, bytes) else str(sql)) is not None


def _prepare_cursor(connection: Any, prepare: Callable[[Any], Any], driver_cursor: Any) -> Any:
    cursor = prepare(driver_cursor)
    if current_scope()[1]:
        for name in _UNWRAPPED_WRITES:
            if hasattr(driver_cursor, name):
                setattr(cursor, name, partial(_call_as_write, connection, getattr(cursor, name)))
    return cursor


def _call_as_write(connection: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    result = function(*args, **kwargs)
    if is_in_transaction(connection):
        note_write(observer_of(connection))
    return result


class DeferredCheckpoints:
    """The `StepDeferral` of one attempt."""

    def __init__(self, job: TaskJob):
        self._job, self._steps = job, job._steps
        self._open: dict[str, set[TransactionObserver]] = {}  # by step, the transactions that have its writes
        self._values: dict[str, StepValue] = {}  # in the order in which their steps have returned

    def depend(self, name: str, transaction: TransactionObserver) -> None:
        with self._steps.lock:
            transactions = self._open.setdefault(name, set())
            if transaction not in transactions:
                transactions.add(transaction)
                transaction.on_end(self._settle, (name, transaction))

    def defer(self, value: StepValue) -> bool:
        """A transaction that is still open when the step returns encloses the step."""
        if self._open.get(value.name):
            self._values[value.name] = value
        return value.name in self._values

    def _settle(self, outcome: Outcome, ended: list[tuple[str, TransactionObserver]]) -> None:
        with self._steps.lock:
            for name, transaction in ended:
                self._open[name].discard(transaction)
                if outcome is not Outcome.COMMITTED and name in self._values:
                    del self._values[name]
                    self._steps.undo(name)
            committed = [name for name in self._values if not self._open[name]]
            for name in committed:
                self._job._open_journal().add(self._values.pop(name))
        if committed:
            # The job keeps the error and fails its attempt. The commit's callbacks must still run.
            with suppress(Exception):
                run_inline(self._job._use_journal(lambda journal: journal.flush()))
