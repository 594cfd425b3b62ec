"""One connection on an event loop. It moves bytes between a socket and the protocol state."""

from __future__ import annotations

import asyncio
import struct
import time
from typing import Any, cast

from .._core.errors import Code, Error, Refused, TimedOut, Unavailable, clone, violation, wrap
from .._core.failover import Failover
from .._core.protocol import PREFACE, SILENCE, Protocol
from .._core.request import Request
from .._core.wire import Fields
from .window import APPEND_OPS, AppendWindow


def _connection_ended() -> Unavailable:
    return Unavailable(Code.CONNECTION_LOST, "the connection has ended", True)


class Connection(asyncio.Protocol):
    def __init__(self) -> None:
        self.ended_at: float | None = None
        self.failover: Failover | None = None  # set after the handshake
        self.protocol = Protocol(self._write, time.monotonic())
        self._loop = asyncio.get_running_loop()
        self.preface: asyncio.Future[bytes | Error] = self._loop.create_future()
        self._responses: dict[int, asyncio.Future[Any]] = {0: self.preface}
        self._transport: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._output: list[bytes] = []
        self._window = AppendWindow()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._write(PREFACE)

    def data_received(self, data: bytes) -> None:
        now = time.monotonic()
        try:
            for request_id, outcome in self.protocol.receive(data, now):
                response = self._responses.pop(request_id, None)
                self._window.note_response(request_id, now)
                if response is not None and not response.done():
                    response.set_result(outcome)
                if isinstance(outcome, Refused):
                    self._leave_if_broken(outcome)
        except Error as error:
            self.end(error)
        except struct.error as error:
            self.end(violation(error))
        if self.protocol.is_finished:
            self.end()

    def _leave_if_broken(self, error: Refused) -> None:
        """Sees every error response, also to a request that is not retried or whose caller has given up."""
        failover, now = self.failover, time.monotonic()
        if failover is None or self.protocol.is_draining:
            return
        if failover.suspects_node(error.code, now) and failover.try_move(now):
            self.protocol.is_draining = True

    def connection_lost(self, exc: Exception | None) -> None:
        cause = exc or ConnectionError("it has closed the connection")
        self.end(wrap(cause, Code.CONNECTION_LOST, "no response from the server", True))

    def keep_alive(self) -> None:
        if self.ended_at is not None:
            return
        now = time.monotonic()
        try:
            # A request that is sent meanwhile brings the next PING forward, so check at least every second.
            self._timer = self._loop.call_later(min(self.protocol.keep_alive(now) - now, 1), self.keep_alive)
        except TimeoutError as error:
            self.connection_lost(error)

    def drain(self) -> None:
        """Stops taking requests, and closes the connection after its last response."""
        self.protocol.is_draining = True
        if self.protocol.is_finished:
            self.end()

    def end(self, reason: Error | None = None) -> None:
        """Closes the connection. Requests without a response fail with an unknown outcome."""
        if self.ended_at is not None:
            return
        self.protocol.is_draining, self.ended_at = True, time.monotonic()
        reason = reason or _connection_ended()
        reason.outcome_unknown = True
        for response in self._responses.values():
            if not response.done():
                response.set_result(clone(reason))
        self._responses.clear()
        self._window.release_all()
        if self._timer is not None:
            self._timer.cancel()
        if self._transport is not None:
            self._flush()
            self._transport.abort()

    async def exchange[T](
        self,
        request: Request[T],
        limit: float,
        cancel: asyncio.Future[None] | None = None,
        patience: float = 0,
    ) -> T:
        """Sends a request once. The connection ends if no response is arriving after `limit` seconds.

        An append first waits for its turn, for the longer of `patience` and the request's own timeout.
        """
        if self.ended_at is not None:
            raise _connection_ended()
        payload = self.protocol.terms.payload_of(request)
        if request.op in APPEND_OPS:
            deadline = min(request.deadline, time.monotonic() + max(patience, request.timeout))
            request_id = await self._send_append(request.op, payload, deadline)
        else:
            request_id = self.protocol.send(request.op, payload)
        response = self._responses[request_id] = self._loop.create_future()
        try:
            await self._wait(request_id, response, limit, request.deadline, cancel)
        finally:
            outcome = response.result() if response.done() and not response.cancelled() else None
            if request.wait and outcome is None:
                self.protocol.cancel(request_id)
        if outcome is None:
            error = TimedOut(Code.TIMED_OUT, "no response from the server in time", True)
            error.outcome_unknown = True
            # The caller's own timeout says nothing about the connection, which other calls share.
            if time.monotonic() < request.deadline - 0.01:
                self.end(clone(error))
            raise error
        return self._parse(request, outcome)

    async def _send_append(self, op: int, payload: bytes, deadline: float) -> int:
        share = await self._window.acquire(len(payload), deadline)
        if self.protocol.is_draining:
            self._window.release(share)
            raise _connection_ended()
        request_id = self.protocol.send(op, payload)
        self._window.hold(request_id, share)
        return request_id

    async def _wait(
        self,
        request_id: int,
        response: asyncio.Future[bytes | Error | None],
        limit: float,
        deadline: float,
        cancel: asyncio.Future[None] | None,
    ) -> None:
        limit = min(limit, deadline - time.monotonic())
        if cancel is not None:
            either: list[asyncio.Future[Any]] = [response, cancel]
            await asyncio.wait(either, timeout=limit, return_when=asyncio.FIRST_COMPLETED)
            if response.done():
                return
            limit = 0
            if cancel.done():
                self.protocol.cancel(request_id)  # the response may be on its way, so it is still awaited
                limit = SILENCE
        # `asyncio.wait` would cost a second future and another iteration of the event loop.
        timer = self._loop.call_later(limit, self._expire, response, deadline, cancel)
        try:
            await response
        finally:
            timer.cancel()

    def _expire(
        self, response: asyncio.Future[Any], deadline: float, cancel: asyncio.Future[None] | None
    ) -> None:
        if response.done():
            return
        now, is_canceled = time.monotonic(), cancel is not None and cancel.done()
        # On a slow link, the response is still arriving, or waits behind another one.
        if now < deadline and not is_canceled and self.protocol.is_receiving_slowly(now):
            self._loop.call_later(min(SILENCE, deadline - now), self._expire, response, deadline, cancel)
        else:
            response.set_result(None)

    def _parse[T](self, request: Request[T], outcome: bytes | Error) -> T:
        if isinstance(outcome, Error):
            raise outcome
        try:
            return request.parse(Fields(outcome))
        except struct.error as error:
            reason = violation(f"in its response to op {request.op:02x}, {error}")
            reason.outcome_unknown = True
            self.end(reason)
            raise reason from error

    def _write(self, data: bytes) -> None:
        """Queues a frame. Concurrent requests share one system call, and usually one sync on the server."""
        self._output.append(data)
        if len(self._output) == 1:
            self._loop.call_soon(self._flush)

    def _flush(self) -> None:
        data = b"".join(self._output)
        self._output.clear()
        if data and self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)
