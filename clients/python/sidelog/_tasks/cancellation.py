"""Notices that asyncio has canceled a step's function, even if the function swallows the exception."""

from __future__ import annotations

import asyncio
import types
from collections.abc import Awaitable, Generator
from typing import Any, cast


class CancellationWatch:
    """Must be created and used in one asyncio task."""

    def __init__(self) -> None:
        self.was_raised = False
        self._requests_at_start = _cancel_requests()

    def is_pending(self) -> bool:
        """Includes a cancel that a child task has swallowed, but no inner timeout."""
        return _cancel_requests() > self._requests_at_start

    @types.coroutine
    def run[T](self, work: Awaitable[T]) -> Generator[Any, None, T]:
        """Awaits the work in the caller's task, whose context and cancel scopes it may rely on."""
        coroutine = _awaiting(work)
        thrown: BaseException | None = None
        while True:
            try:
                awaited = coroutine.send(None) if thrown is None else coroutine.throw(thrown)
            except StopIteration as finished:
                return cast(T, finished.value)
            try:
                thrown = None
                yield awaited
            except BaseException as error:
                thrown = error
                self.was_raised |= isinstance(error, asyncio.CancelledError)


async def _awaiting[T](work: Awaitable[T]) -> T:
    return await work


def _cancel_requests() -> int:
    task = asyncio.current_task()
    return 0 if task is None else task.cancelling()
