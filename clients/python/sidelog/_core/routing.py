"""Decides which server a client connects to, and whether a failed request is retried."""

from __future__ import annotations

import math
import random
import ssl
from collections.abc import Callable, Sequence
from typing import Any

from .address import Address, parse_addresses
from .errors import Code, ConnectionRefused, Error, Refused, Unavailable, wrap
from .failover import LEADERLESS_MAX, Failover
from .protocol import ANY_CLUSTER, Terms
from .request import Operation, Request
from .wire import REDIRECT


class Router:
    """What a client knows about its servers. All connections of the client share it."""

    def __init__(self, addresses: str | Sequence[str], patience: float):
        self.addresses = addresses.split(",") if isinstance(addresses, str) else list(addresses)
        self.wants_tls = any(address.is_tls for address in parse_addresses(self.addresses).values())
        self.patience = patience
        self.turn = 0  # the index of the address that was connected last
        self.cluster = ANY_CLUSTER
        self.max_batch = 64 << 10
        self.leader: str | None = None  # the next dial tries this address first
        self.refused_at = -math.inf  # when all addresses last refused connections
        self.failover = Failover(len(self.addresses))
        self._accepts_new_cluster = False

    @property
    def expected_cluster(self) -> bytes:
        return ANY_CLUSTER if self._accepts_new_cluster else self.cluster

    def accept_new_cluster(self) -> None:
        """Lets the next connection go to any cluster. Requests with a pin still fail there."""
        self._accepts_new_cluster = True

    def candidates(self, skip_current: bool) -> list[tuple[int, Address]]:
        """Returns the addresses with their indexes, in the order in which to try them."""
        first, count = self.turn + skip_current, len(self.addresses)
        return sorted(parse_addresses(self.addresses).items(), key=lambda item: (item[0] - first) % count)

    def connected(self, terms: Terms) -> None:
        self.cluster, self.max_batch, self._accepts_new_cluster = terms.cluster, terms.max_batch, False
        self.failover.connected()

    def connect_error(self, failures: list[Exception], now: float) -> Error:
        """Summarizes a failed dial. The error is retriable unless every server refused permanently."""
        retriable = any(map(_is_transient, failures))
        cause = next((failure for failure in failures if isinstance(failure, Error)), failures[0])
        if isinstance(cause, Error) and not retriable:
            cause.outcome_unknown = False
            return cause
        kind = Unavailable
        if all(isinstance(failure, ConnectionRefusedError) for failure in failures):
            kind, self.refused_at = ConnectionRefused, now
        context = f"no connection to {','.join(self.addresses)}"
        return wrap(cause, Code.CONNECT_FAILED, context, retriable, kind)

    def should_leave(self, error: Error, failing_for: float, now: float) -> bool:
        """True if the node is stopping, has named a better node, or cannot reach a leader."""
        if not isinstance(error, Refused):
            return False
        if error.kind & REDIRECT and error.leader is not None:
            self.leader = error.leader
            return True
        is_cut_off = Code.NOT_LEADER <= error.code <= Code.LEADERSHIP_LOST and failing_for >= LEADERLESS_MAX
        return error.code == Code.SHUTTING_DOWN or (is_cut_off and self.failover.try_move(now))

    def on_any_cluster[T](self, start: Callable[[], Operation[T]]) -> Operation[T]:
        """Runs an operation that depends on no earlier state, even if the server has lost its data."""
        known = self.cluster
        try:
            return (yield from start())
        except Refused as error:
            if error.code != Code.WRONG_CLUSTER or error.outcome_unknown:
                raise
        if self.cluster == known:  # otherwise another call has already connected to the new cluster
            self.accept_new_cluster()
        return (yield from start())


class RetryPolicy:
    """Exponential backoff with jitter for one request."""

    def __init__(self, router: Router, request: Request[Any], now: float):
        self._router, self._request, self._began_at = router, request, now
        self._patience = router.patience if request.patience is None else request.patience
        self._backoff = 0.025
        self.failing_since = math.inf

    def response_timeout(self, now: float) -> float:
        timeout = self._request.timeout
        if self._request.patience is None:
            timeout = min(timeout, max(1, self._began_at + self._patience - now))
        return self._request.wait + timeout

    def delay_after(self, error: Error, now: float) -> float | None:
        """Returns the seconds until the next attempt, or None to give up."""
        request = self._request
        self.failing_since = min(self.failing_since, now)
        error.outcome_unknown |= request.was_in_doubt
        if (error.outcome_unknown and not request.is_repeatable) or error.code == request.handled_code:
            return None
        delay = error.retry_after or random.uniform(0, self._backoff)
        deadline = min(self.failing_since, self._began_at + request.wait) + self._patience
        has_connected = self._router.cluster != ANY_CLUSTER
        if not (error.retriable and has_connected) or now + delay > min(deadline, request.deadline):
            return None
        request.was_in_doubt = error.outcome_unknown
        self._backoff = min(2 * self._backoff, 2)
        return delay


def _is_transient(failure: Exception) -> bool:
    if isinstance(failure, Error):
        return failure.retriable
    return not isinstance(failure, ssl.SSLCertVerificationError)
