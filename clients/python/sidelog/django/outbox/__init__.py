# mypy: ignore-errors
"""A transactional outbox for PostgreSQL: a task is enqueued if, and only if, its transaction commits."""

from ._backend import OutboxBackend

__all__ = ["OutboxBackend"]
