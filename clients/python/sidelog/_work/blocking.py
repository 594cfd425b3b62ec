"""Detects async handlers that block their event loop, by timing their steps between two awaits."""

from __future__ import annotations

import math
import time
import types
from collections.abc import Coroutine, Generator
from typing import Any

BLOCKING_ADVICE = (
    "an async handler blocks the event loop, so other jobs cannot run meanwhile; declare it with `def` "
    "instead of `async def` to run it in a thread, or move its blocking calls into asyncio.to_thread()"
)
# Slow steps must add up to the limit within the window, so that a lazy import or a GC pause is not reported.
_SLOW_STEP = 0.02
_BLOCKED_MAX = 0.5
_WINDOW = 5.0


class BlockingDetector:
    """`timed` runs on the handlers' loop. `has_blocked` may be called from another thread."""

    def __init__(self) -> None:
        self._step_began_at = math.inf
        self._window_ends_at = self._blocked = 0.0

    def has_blocked(self, now: float) -> bool:
        return self._blocked >= _BLOCKED_MAX or now - self._step_began_at >= _BLOCKED_MAX

    @types.coroutine
    def timed[T](self, coroutine: Coroutine[Any, Any, T]) -> Generator[Any, None, T]:
        """Awaits the coroutine."""
        thrown: BaseException | None = None
        while True:
            began_at = self._step_began_at = time.monotonic()
            try:
                awaited = coroutine.send(None) if thrown is None else coroutine.throw(thrown)
            except StopIteration as finished:
                value: T = finished.value
                return value
            finally:
                self._step_began_at, thrown = math.inf, None
                if time.monotonic() - began_at >= _SLOW_STEP:
                    self._count_step(began_at)
            try:
                yield awaited
            except BaseException as error:
                thrown = error

    def _count_step(self, began_at: float) -> None:
        if began_at > self._window_ends_at:
            self._window_ends_at, self._blocked = began_at + _WINDOW, 0.0
        self._blocked += time.monotonic() - began_at
