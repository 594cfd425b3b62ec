"""Limits the bytes of appends in flight, because a lease extension or a PING waits behind them."""

from __future__ import annotations

import time

from .._core.wire import APPEND_IF, APPEND_ONCE, PRODUCE, SCHEDULE
from .permits import Permits

APPEND_OPS = frozenset((PRODUCE, APPEND_ONCE, APPEND_IF, SCHEDULE))
_WINDOW_MIN, _WINDOW_MAX = 2 << 20, 64 << 20
_FAST_RESPONSE = 0.5  # seconds


class AppendWindow:
    """It grows while appends are waiting and responses are fast, and shrinks when responses are slow."""

    def __init__(self) -> None:
        self._size = _WINDOW_MIN
        self._permits = Permits(_WINDOW_MIN)
        self._sent: dict[int, tuple[int, float]] = {}  # the share and the time of each request

    @property
    def has_waiters(self) -> bool:
        return self._permits.has_waiters

    def try_acquire(self, size: int) -> int | None:
        """Like `acquire`, but returns None instead of waiting."""
        share = min(size, _WINDOW_MIN)
        return share if self._permits.try_acquire(share) else None

    async def acquire(self, size: int, deadline: float) -> int:
        """Returns the append's share, which the caller must pass to `hold` or `release`."""
        share = min(size, _WINDOW_MIN)
        await self._permits.acquire(deadline, share)
        return share

    def hold(self, request_id: int, share: int) -> None:
        self._sent[request_id] = share, time.monotonic()

    def release(self, share: int) -> None:
        self._permits.release(share)

    def note_response(self, request_id: int, now: float) -> None:
        if request_id not in self._sent:
            return
        share, sent_at = self._sent.pop(request_id)
        previous = self._size
        if now - sent_at > _FAST_RESPONSE:
            self._size = max(previous - share, _WINDOW_MIN)
        elif self._permits.has_waiters:
            self._size = min(previous + share, _WINDOW_MAX)
        if not self._sent and not self._permits.has_waiters:
            self._size = _WINDOW_MIN  # the link may be slower by the next burst
        self.release(share + self._size - previous)

    def release_all(self) -> None:
        self.release(sum(share for share, _ in self._sent.values()))
        self._sent.clear()
