"""Lends an idle connection's socket to a lone caller, which saves two thread switches per request.

The borrower handles only a successful response that arrives promptly and in one piece. It leaves everything
else to the connection, which can recall the loan and continue at the same byte.

Invariant: only the holder of the loan uses the socket. A borrower is the holder during a non-blocking send or
receive, but not while it waits, so a signal handler or another thread rarely has to wait for it.
"""

from __future__ import annotations

import contextlib
import select
import socket
import time
import weakref
from collections.abc import Callable
from struct import Struct
from typing import TYPE_CHECKING

from .._core.errors import Refused
from .._core.wire import RESPONSE
from .attempt import FirstAttempt
from .process import close_in_children

if TYPE_CHECKING:
    from .connection import Connection

LOAN_READ_SIZE = 16 << 10
_frame_header = Struct(">IBBHI").pack


def _close_sockets(*sockets: socket.socket) -> None:
    for sock in sockets:
        sock.close()


class Loan:
    def __init__(self, connection: Connection, duplicate: Callable[[], socket.socket]):
        """`duplicate` returns another descriptor for the socket, which the transport cannot close."""
        with contextlib.ExitStack() as opened:
            self.sock = opened.enter_context(duplicate())
            alarm, trigger = map(opened.enter_context, socket.socketpair())
            opened.pop_all()
        # Closing the pair wakes a borrower that waits for a response.
        self.close = weakref.finalize(self, _close_sockets, trigger, alarm, self.sock)
        self.close.atexit = False
        self._poll = select.poll()
        for sock in (self.sock, alarm, trigger):
            close_in_children(sock)
        self._poll.register(self.sock, select.POLLIN)
        self._poll.register(alarm, select.POLLIN)
        self._connection, self._request_id = connection, connection.protocol.new_id()
        self._holder: dict[None, object] = {}  # `setdefault` is atomic
        self.recalled_at: float | None = None
        # The connection continues from this state after a recall.
        self.attempt: FirstAttempt | None = None  # the request that has no response yet
        self.unsent = self.received = b""
        self.is_intact = True  # False after an exception, such as KeyboardInterrupt, that may have lost bytes

    def exchange(self, attempt: FirstAttempt, deadline: float) -> None:
        """Runs in the borrower's thread. If nothing was sent, `attempt.connection` stays None."""
        if self.attempt is None:
            self._hold(self._send, attempt)
        if attempt.connection is None:
            return
        if not self.unsent and self._poll.poll(max(0, deadline - time.monotonic()) * 1000):
            self._hold(self._receive, attempt)
        if not attempt.is_done:
            self._connection.request_reclaim()

    def recall(self) -> bool:
        """Returns True if the connection has its socket back. Otherwise the holder will request a reclaim."""
        self.recalled_at = self.recalled_at or time.monotonic()
        return self._holder.setdefault(None, self) is self

    def _hold(self, action: Callable[[FirstAttempt], None], attempt: FirstAttempt) -> None:
        try:
            if self._holder.setdefault(None, attempt) is attempt and self.is_intact and not self.recalled_at:
                self.is_intact = False
                action(attempt)
                self.is_intact = True
        except OSError as error:
            if error.errno is None:  # it comes from a signal handler
                raise
        finally:
            if self._holder.get(None) is attempt:
                del self._holder[None]
                if self.recalled_at or not self.is_intact:
                    self._connection.request_reclaim()

    def _send(self, attempt: FirstAttempt) -> None:
        # If the server has closed the connection or sent GOAWAY, the request needs another connection.
        if self.attempt is not None or self._poll.poll(0):
            return
        request, terms = attempt.request, self._connection.protocol.terms
        try:
            payload = terms.payload_of(request)
        except Refused:
            return
        request.server_features = terms.features
        self.attempt, attempt.connection, attempt.request_id = attempt, self._connection, self._request_id
        header = _frame_header(8 + len(payload), request.op, 0, 0, self._request_id)
        try:
            sent = self.sock.sendmsg((header, payload))
        except BlockingIOError:
            sent = 0
        if sent < len(header) + len(payload):
            self.unsent = (header + payload)[sent:]

    def _receive(self, attempt: FirstAttempt) -> None:
        try:
            data = self.sock.recv(LOAN_READ_SIZE)
        except BlockingIOError:
            return
        if data.startswith(
            _frame_header(max(len(data) - 4, 8), attempt.request.op, RESPONSE, 0, self._request_id)
        ):
            self.attempt = None
            attempt.set_result(data[12:])
        else:
            self.received = data
