"""One connection on an event loop. It moves bytes between a socket and the protocol state."""

from __future__ import annotations

import asyncio
import contextlib
import select
import socket
import struct
import time
from typing import Any, cast

from .._core.errors import Code, Error, Refused, TimedOut, Unavailable, clone, violation, wrap
from .._core.failover import Failover
from .._core.protocol import PREFACE, SILENCE, Protocol
from .._core.request import Request
from .._core.wire import CLAIM, Fields
from .attempt import FirstAttempt
from .green import has_plain_threads
from .loan import LOAN_READ_SIZE, Loan
from .threads import call_on
from .window import APPEND_OPS, AppendWindow

_READ_SIZE = 256 << 10
_LONE_CALLS_BEFORE_LOAN = 8  # concurrent callers stay on the event loop, where they share system calls
_RECALL_WAIT = 0.1  # seconds; a borrower that takes longer is probably running a signal handler


def _connection_ended() -> Unavailable:
    return Unavailable(Code.CONNECTION_LOST, "the connection has ended", True)


class Connection(asyncio.BufferedProtocol):
    def __init__(self) -> None:
        self.ended_at: float | None = None
        self.failover: Failover | None = None  # set after the handshake
        self.protocol = Protocol(self._write, time.monotonic())
        self._loop = asyncio.get_running_loop()
        self.preface: asyncio.Future[bytes | Error] = self._loop.create_future()
        self._responses: dict[int, asyncio.Future[Any] | FirstAttempt] = {0: self.preface}
        self._transport: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._output: list[bytes] = []
        self._window = AppendWindow()
        # A plain `asyncio.Protocol` would allocate a buffer of this size for every read.
        self._buffer = memoryview(bytearray(_READ_SIZE))
        self._end_reason: Error | None = None
        self.loan: Loan | None = None  # nothing may be sent until `reclaim` has ended it
        self._loan_ended: asyncio.Future[None] | None = None
        self._lone_calls = 0  # consecutive blocking calls that found the connection idle
        self._may_lend = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        is_plaintext = transport.get_extra_info("sslcontext") is None
        self._may_lend = is_plaintext and hasattr(select, "poll") and has_plain_threads()
        self._write(PREFACE)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._receive(self._buffer[:nbytes], may_lend=self._may_lend and nbytes < LOAN_READ_SIZE)

    def _receive(self, data: bytes | memoryview, may_lend: bool = False) -> None:
        now = time.monotonic()
        attempts: list[tuple[FirstAttempt, bytes | Refused]] = []
        try:
            for request_id, outcome in self.protocol.receive(data, now):
                response = self._responses.pop(request_id, None)
                self._window.note_response(request_id, now)
                if isinstance(response, FirstAttempt):
                    attempts.append((response, outcome))
                elif response is not None and not response.done():
                    response.set_result(outcome)
                if isinstance(outcome, Refused):
                    self._leave_if_broken(outcome)
            if may_lend and self._lone_calls >= _LONE_CALLS_BEFORE_LOAN:
                self._lend()  # before the caller resumes, so that its next call finds the loan
        except Error as error:
            self.end(error)
        except struct.error as error:
            self.end(violation(error))
        finally:
            for attempt, outcome in attempts:
                attempt.set_result(outcome)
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
        now = time.monotonic()
        if not self._try_reclaim() and self.loan is not None:
            self._timer = self._loop.call_later(1, self.keep_alive)
            if now > (self.loan.recalled_at or now) + SILENCE:
                self.end()
            return
        if self.ended_at is not None:
            return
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
        self._end_reason = reason = reason or _connection_ended()
        reason.outcome_unknown = True
        if (loan := self._take_loan()) is not None:
            loan.close()
        elif self.loan is not None:  # its descriptor stays open until the holder has dropped the loan
            with contextlib.suppress(OSError):
                self.loan.sock.shutdown(socket.SHUT_RDWR)
            self.loan = None
        for response in self._responses.values():
            if not response.done():
                response.set_result(clone(reason))
        self._responses.clear()
        self._window.release_all()
        if self._timer is not None:
            self._timer.cancel()
        if self._transport is not None:
            self.flush()
            self._transport.abort()

    def start(self, attempt: FirstAttempt) -> bool:
        """Queues the request, unless that would need a wait or raise an error. Call `flush` afterwards."""
        request = attempt.request
        if not self._try_reclaim() or self.protocol.is_draining:
            return False
        is_lone = self.protocol.is_idle and not request.is_read_ahead
        self._lone_calls = self._lone_calls + 1 if is_lone else 0
        try:
            payload = self.protocol.terms.payload_of(request)
        except Refused:
            return False
        share = self._window.try_acquire(len(payload)) if request.op in APPEND_OPS else 0
        if share is None:
            return False
        request.server_features = self.protocol.terms.features
        attempt.connection, attempt.request_id = self, self.protocol.send(request.op, payload)
        self._responses[attempt.request_id] = attempt
        if share:
            self._window.hold(attempt.request_id, share)
        return True

    async def resume[T](self, request: Request[T], attempt: FirstAttempt, limit: float) -> T:
        """Like `exchange`, for a request that `start` or a borrower has sent."""
        # Once the attempt has its outcome, the loan may carry the request of another thread.
        if attempt.outcome is None and not await self.reclaim() and attempt.outcome is None:
            self.end()
        if attempt.outcome is not None:
            return self._parse(request, attempt.outcome)
        if self._end_reason is not None:
            raise clone(self._end_reason)
        return await self._response_to(request, attempt.request_id, limit, None)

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
        self._lone_calls = 0
        self._may_lend &= request.op != CLAIM  # an interrupted borrower would end the connection's leases
        payload = self.protocol.terms.payload_of(request)
        if request.op in APPEND_OPS:
            deadline = min(request.deadline, time.monotonic() + max(patience, request.timeout))
            request_id = await self._send_append(request.op, payload, deadline)
        else:
            request_id = self.protocol.send(request.op, payload)
        return await self._response_to(request, request_id, limit, cancel)

    async def _response_to[T](
        self, request: Request[T], request_id: int, limit: float, cancel: asyncio.Future[None] | None
    ) -> T:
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
            self._loop.call_soon(self.flush)

    def flush(self) -> None:
        data = b"".join(self._output)
        self._output.clear()
        if data and self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)

    def _lend(self) -> None:
        transport = cast(asyncio.Transport, self._transport)
        has_output = self._output or transport.get_write_buffer_size() or self._window.has_waiters
        if self.protocol.is_idle and not has_output:
            with contextlib.suppress(OSError):  # the process may be out of descriptors
                loan = Loan(self, transport.get_extra_info("socket").dup)
                transport.pause_reading()
                self.loan = loan

    def request_reclaim(self) -> None:
        """Any thread may call this method."""
        call_on(self._loop, self._try_reclaim)

    async def reclaim(self) -> bool:
        """Ends the loan. If its holder does not return the socket in time, the connection starts to drain."""
        self._lone_calls = 0
        if not self._try_reclaim():
            self._loan_ended = self._loan_ended or self._loop.create_future()
            await asyncio.wait([self._loan_ended], timeout=_RECALL_WAIT)
        self.protocol.is_draining |= self.loan is not None
        return self.loan is None

    def _try_reclaim(self) -> bool:
        if (loan := self._take_loan()) is None:
            return self.loan is None
        try:
            if not loan.is_intact:
                raise ConnectionError("a call has failed while it was using the connection")
            cast(asyncio.Transport, self._transport).resume_reading()
            if loan.unsent:
                self._write(loan.unsent)
            if loan.received:
                self._receive(loan.received)
            # Nobody has watched the socket. A request must not be sent if the server has closed it meanwhile.
            while self.ended_at is None and (data := loan.sock.recv(LOAN_READ_SIZE)):
                self._receive(data)
            self.connection_lost(None)
        except BlockingIOError:
            if self.protocol.is_finished:
                self.end()
        except OSError as error:
            self.connection_lost(error)
        finally:
            loan.close()
        return True

    def _take_loan(self) -> Loan | None:
        """Ends the loan unless a borrower holds it, and adopts the request that it has in flight."""
        loan = self.loan
        if loan is None or not loan.recall():
            return None
        self.loan = None
        if self._loan_ended is not None:
            self._loan_ended.set_result(None)
            self._loan_ended = None
        if (attempt := loan.attempt) is not None:
            request = attempt.request
            self.protocol.expect(request.op, attempt.request_id)
            self._responses[attempt.request_id] = attempt
            if request.op in APPEND_OPS and (share := self._window.try_acquire(len(request.payload))):
                self._window.hold(attempt.request_id, share)
        return loan
