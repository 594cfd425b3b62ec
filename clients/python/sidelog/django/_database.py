# mypy: ignore-errors
"""Manages a thread's database connections around a job, as Django does around a request."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from django.db import Error, connections, reset_queries
from django.db.transaction import TransactionManagementError


@contextmanager
def managed_connections() -> Iterator[None]:
    reset_queries()
    _close_old_connections()
    for connection in connections.all(initialized_only=True):
        # Without this check, a database restart would fail one attempt in every thread.
        if connection.connection is not None and not connection.is_usable():
            with suppress(Error):
                connection.close()
    try:
        yield
    finally:
        _close_old_connections()


def refuse_open_transactions() -> None:
    """An open transaction will be rolled back, so its task must not count as successful."""
    for connection in connections.all(initialized_only=True):
        if connection.in_atomic_block:
            raise TransactionManagementError(f"the task left a transaction open on {connection.alias!r}")


def _close_old_connections() -> None:
    for connection in connections.all(initialized_only=True):
        with suppress(Error):  # a job that has succeeded must not fail here
            if connection.in_atomic_block:  # Django cannot reopen a connection that was closed in this state
                del connections[connection.alias]
                connection.close()
            else:
                connection.close_if_unusable_or_obsolete()
