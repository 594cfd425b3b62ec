"""The iterators of `read_table`, for the blocking client and for asyncio."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from ._core.routing import Router
from ._core.table import TableEvent, TableResponse, TableState
from ._core.wire import Duration
from ._io.session import Session, deadline_after
from ._io.threads import call_on

if TYPE_CHECKING:
    from ._async_client import AsyncClient
    from ._client import Client


class _ClosableTable:
    """Runs each request in a task of its own, which `_close` can cancel from any thread."""

    def __init__(
        self, router: Router, log: str, checkpoint: str | None, timeout: Duration | None, wait: bool = False
    ):
        self._table, self._timeout = TableState(router, log, checkpoint, wait), timeout
        self._is_closed = False
        self._fetches: set[asyncio.Task[TableResponse]] = set()
        self._response_count = 0

    def _close(self) -> None:
        self._is_closed = True
        for task in self._fetches.copy():
            call_on(task.get_loop(), task.cancel)

    async def _fetch(self, session: Session, deadline: float) -> TableResponse:
        task = asyncio.ensure_future(session.run(self._table.fetch(), deadline))
        self._fetches.add(task)
        task.add_done_callback(self._forget)
        try:
            if not self._is_closed:
                await asyncio.wait([task])
        finally:
            task.cancel()
        return None if self._is_closed else task.result()

    def _forget(self, task: asyncio.Task[TableResponse]) -> None:
        self._fetches.discard(task)
        if not task.cancelled():
            task.exception()  # otherwise asyncio logs the error of a request whose caller was canceled

    def _accept(self, response: TableResponse, response_count: int) -> None:
        """Ignores the response if a concurrent call has moved the reader since the request was sent."""
        if response_count == self._response_count:
            self._response_count += 1
            self._table.accept(response)


class TableReader(_ClosableTable):
    """An iterator over the events of a table, for one thread. `Client.read_table` creates it."""

    def __init__(
        self, client: Client, log: str, checkpoint: str | None, timeout: Duration | None, wait: bool = False
    ):
        super().__init__(client._dialer.router, log, checkpoint, timeout, wait)
        self._client = client

    def __enter__(self) -> TableReader:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> TableReader:
        return self

    def __next__(self) -> TableEvent:
        deadline = deadline_after(self._timeout)
        while not self._is_closed:
            if (event := self._table.take()) is not None:
                return event
            count = self._response_count
            self._accept(self._client._wait(lambda session: self._fetch(session, deadline)), count)
        raise StopIteration

    def close(self) -> None:
        """Ends the iteration without an error. Any thread may call it."""
        self._close()


class AsyncTableReader(_ClosableTable):
    """The asyncio counterpart of `TableReader`. A canceled wait loses no event."""

    def __init__(
        self,
        client: AsyncClient,
        log: str,
        checkpoint: str | None,
        timeout: Duration | None,
        wait: bool = False,
    ):
        super().__init__(client._router, log, checkpoint, timeout, wait)
        self._client = client

    async def __aenter__(self) -> AsyncTableReader:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> AsyncTableReader:
        return self

    async def __anext__(self) -> TableEvent:
        deadline = deadline_after(self._timeout)
        while not self._is_closed:
            if (event := self._table.take()) is not None:
                return event
            count = self._response_count
            self._accept(await self._fetch(self._client._state.session, deadline), count)
        raise StopAsyncIteration

    async def close(self) -> None:
        """Ends the iteration without an error. Any task may call it."""
        self._close()
