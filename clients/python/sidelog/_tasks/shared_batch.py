"""Combines the jobs that concurrent callers enqueue in one iteration of the event loop into one append."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from .._core.errors import Error, clone
from .._core.records import BATCH_HEADER_SIZE
from .values import Enqueued

_SHARED_BATCH_SIZE_MAX = 65536


class SharedBatch:
    """The append is atomic, so an error applies to every caller. It stops when all callers are canceled."""

    def __init__(self, store: Callable[[list[bytes]], Awaitable[list[Enqueued]]], max_batch: int):
        self._room = min(max_batch, _SHARED_BATCH_SIZE_MAX) - BATCH_HEADER_SIZE
        self._callers: dict[asyncio.Future[Enqueued], bytes] = {}
        self._sending = asyncio.ensure_future(self._send(store))
        self._sending.add_done_callback(self._end)

    def accepts(self, record: bytes) -> bool:
        return len(record) <= self._room

    async def add(self, record: bytes) -> Enqueued:
        caller: asyncio.Future[Enqueued] = self._sending.get_loop().create_future()
        self._callers[caller] = record
        self._room -= len(record)
        try:
            return await caller
        finally:
            del self._callers[caller]
            if not self._callers:
                self._sending.cancel()

    async def _send(self, store: Callable[[list[bytes]], Awaitable[list[Enqueued]]]) -> None:
        if not self._callers:
            await asyncio.sleep(0)  # an eager task factory starts this task before the first `add`
        self._room = 0
        callers = list(self._callers)
        for caller, job in zip(callers, await store(list(self._callers.values())), strict=True):
            if not caller.done():
                caller.set_result(job)

    def _end(self, sending: asyncio.Future[None]) -> None:
        self._room = 0
        error = None if sending.cancelled() else sending.exception()
        for caller in self._callers:
            if error is None:
                caller.cancel()  # has no effect on a caller that has its result
            elif not caller.done():
                caller.set_exception(clone(error) if isinstance(error, Error) else error)
