# mypy: ignore-errors
"""Reports how the transactions of a database connection end.

`on_commit` is not enough: Django has no hook for a rollback, and skips a callback if an earlier one raises.
An observer therefore wraps the transaction methods of one connection object.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from functools import partial
from typing import Any, NamedTuple

from django.db import connections

_WRAPPED_METHODS = (
    "commit",
    "rollback",
    "close",
    "set_autocommit",
    "savepoint",
    "savepoint_commit",
    "savepoint_rollback",
)
_POSTGRESQL_IDLE, _POSTGRESQL_ABORTED = 0, 3  # libpq's transaction status


class Outcome(Enum):
    COMMITTED = auto()
    ROLLED_BACK = auto()
    UNKNOWN = auto()  # the connection was lost during the commit


Handler = Callable[[Outcome, list[Any]], None]


class _Waiter(NamedTuple):
    handler: Handler
    item: object


def open_transactions() -> list[TransactionObserver]:
    """Returns an observer for each database on which this thread has a transaction."""
    return [observer_of(each) for each in connections.all(initialized_only=True) if is_in_transaction(each)]


def observer_of(connection: Any) -> TransactionObserver:
    if "sidelog_observer" not in vars(connection):
        connection.sidelog_observer = TransactionObserver(connection)
    observer: TransactionObserver = connection.sidelog_observer
    return observer


def is_in_transaction(connection: Any) -> bool:
    if _is_in_test_case(connection):
        return _outermost_savepoint(connection) is not None
    if connection.in_atomic_block:
        return True
    if connection.connection is None or connection.autocommit:
        return False
    # Without autocommit, a transaction starts with a statement. No commit may follow if there was none.
    if connection.vendor == "sqlite":
        return bool(connection.connection.in_transaction)
    return _postgresql_status(connection) != _POSTGRESQL_IDLE


def _is_in_test_case(connection: Any) -> bool:
    return any(block._from_testcase for block in connection.atomic_blocks)


def _outermost_savepoint(connection: Any) -> str | None:
    """A TestCase never commits, so the release of this savepoint stands for the application's commit."""
    outermost = None
    for block, savepoint in zip(
        reversed(connection.atomic_blocks), reversed(connection.savepoint_ids), strict=False
    ):
        if block._from_testcase:
            break
        outermost = savepoint or outermost
    return outermost


def _postgresql_status(connection: Any) -> int | None:
    if connection.vendor != "postgresql" or connection.connection is None:
        return None
    return int(connection.connection.info.transaction_status)


class TransactionObserver:
    def __init__(self, connection: Any):
        self._connection = connection
        self._waiters: list[_Waiter] = []
        self._waiters_before: dict[str, int] = {}  # by savepoint; one that is missing precedes all waiters
        self._final_savepoint: str | None = None
        self._is_commit_in_doubt = False
        for name in _WRAPPED_METHODS:
            setattr(connection, name, partial(getattr(self, f"_{name}"), getattr(connection, name)))

    def on_end(self, handler: Handler, item: object) -> None:
        """Calls the handler with all its items that end together. The handler must not raise an exception."""
        if not self._waiters:
            self._is_commit_in_doubt = False
            is_in_test_case = _is_in_test_case(self._connection)
            self._final_savepoint = _outermost_savepoint(self._connection) if is_in_test_case else None
        self._waiters.append(_Waiter(handler, item))
        if self._connection.closed_in_transaction:
            self._end(Outcome.ROLLED_BACK)

    def _commit(self, commit: Callable[[], None]) -> None:
        if self._connection.in_atomic_block:  # Django refuses the call
            return commit()
        # PostgreSQL answers the COMMIT of an aborted transaction with a rollback, and reports no error.
        is_aborted = _postgresql_status(self._connection) == _POSTGRESQL_ABORTED
        self._is_commit_in_doubt = not is_aborted
        commit()
        self._end(Outcome.ROLLED_BACK if is_aborted else Outcome.COMMITTED)

    def _rollback(self, rollback: Callable[[], None]) -> None:
        """Success after a failed commit shows that the connection works, so the commit was refused."""
        rollback()
        self._end(Outcome.ROLLED_BACK)

    def _close(self, close: Callable[[], None]) -> None:
        try:
            close()
        finally:
            # Django does not close an SQLite database that is in memory.
            if self._connection.connection is None or self._connection.closed_in_transaction:
                self._end(Outcome.UNKNOWN if self._is_commit_in_doubt else Outcome.ROLLED_BACK)

    def _set_autocommit(self, set_autocommit: Callable[..., None], *args: Any, **kwargs: Any) -> None:
        """SQLite and MySQL commit when autocommit is turned on."""
        set_autocommit(*args, **kwargs)
        if self._connection.autocommit:
            self._end(Outcome.UNKNOWN if self._is_commit_in_doubt else Outcome.COMMITTED)

    def _savepoint(self, create: Callable[[], str | None]) -> str | None:
        savepoint = create()
        if savepoint is not None and self._waiters:
            self._waiters_before[savepoint] = len(self._waiters)
        return savepoint

    def _savepoint_commit(self, release: Callable[[str | None], None], sid: str | None) -> None:
        release(sid)
        if sid is not None and sid == self._final_savepoint:
            self._end(Outcome.COMMITTED)

    def _savepoint_rollback(self, rollback: Callable[[str | None], None], sid: str | None) -> None:
        rollback(sid)
        if sid is not None:
            self._end(Outcome.ROLLED_BACK, self._waiters_before.get(sid, 0))

    def _end(self, outcome: Outcome, start: int = 0) -> None:
        ended, self._waiters = self._waiters[start:], self._waiters[:start]
        if not self._waiters:
            self._waiters_before.clear()
        items: dict[Handler, list[object]] = {}
        for waiter in ended:
            items.setdefault(waiter.handler, []).append(waiter.item)
        for handler, each in items.items():
            handler(outcome, each)
