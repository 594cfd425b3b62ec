"""Debounced calls, and the fields by which the server orders them if they are resent out of order."""

from __future__ import annotations

import itertools
import os
import time
from dataclasses import dataclass
from struct import pack
from typing import Any

from .._core import wire
from .._core.errors import Code, Refused
from .._core.identity import pin_of_uid
from .._core.records import encode_batch
from .._core.request import Operation, Request, numbers, send
from .._core.wire import NONE, Duration, Feature, Text, long_bytes, milliseconds, text, to_bytes

_TLV_IDEMPOTENCY_KEY, _TLV_DEBOUNCE = 6, 10
_AFTER_FLAG = _DUPLICATE_FLAG = 1
_sequence = itertools.count(1)
_callers: dict[int, int] = {}  # by process id, because a fork inherits the sequence


@dataclass(frozen=True)
class Debounce:
    """Merges a burst of calls into one job, which has the last input. The replaced jobs are canceled."""

    key: Text  # identifies the burst within one task and one tenant
    delay: Duration  # the job is due this long after the last call
    max_wait: Duration | None = None  # the job is due at most this long after the first call of its burst


class DebouncedCall:
    """A call that has its place among the debounced calls of this process."""

    def __init__(self, debounce: Debounce):
        if not isinstance(debounce, Debounce):
            raise TypeError(f"debounce must be a sidelog.Debounce, not {type(debounce).__name__}")
        self.key = to_bytes("the debounce key", debounce.key)
        if not 1 <= len(self.key) <= 256:
            raise ValueError(f"the debounce key must have 1 to 256 bytes, not {len(self.key)}")
        delay_ms, max_wait = milliseconds("delay", debounce.delay, 3653), debounce.max_wait
        max_wait_ms = NONE if max_wait is None else milliseconds("max_wait", max_wait, 3653)
        if max_wait_ms < delay_ms:
            raise ValueError(f"max_wait must be at least the delay {debounce.delay}, not {max_wait}")
        self.delay, self.due = debounce.delay, pack(">BQ", _AFTER_FLAG, delay_ms)
        caller = _callers.setdefault(os.getpid(), int.from_bytes(os.urandom(6)) + 1)
        self._fields = long_bytes(self.key) + pack(">QQQ", max_wait_ms, caller, next(_sequence))

    def store(
        self, log: str, log_uid: bytes, once: bytes | None, record: bytes, fingerprint: bytes
    ) -> Operation[tuple[int, bool]]:
        """Returns the id of the scheduled record, and whether the caller's idempotency key was known."""
        key = wire.critical(_TLV_IDEMPOTENCY_KEY, long_bytes(once or os.urandom(16)))
        ext, batch = wire.merge_ext(pin_of_uid(log_uid), key, fingerprint), encode_batch([record], 0, 0, 0)
        request = _AgingRequest(wire.SCHEDULE, b"", numbers("BQIQ16s"), Feature.SCHEDULES)
        request.parts, request.is_call_repeatable = (
            (text(log) + self.due, ext, self._fields, batch),
            bool(once),
        )
        try:
            flags, scheduled_id, *_ = yield from send(request)
        except Refused as error:
            if error.code == Code.UNSUPPORTED_FEATURE:
                error.args = (f"{error} (release 0.11 added debounce)",)
            raise
        return scheduled_id, bool(once and flags & _DUPLICATE_FLAG)


class _AgingRequest(Request[tuple[Any, ...]]):
    """Each attempt tells the server how long ago the first one was sent."""

    parts: tuple[bytes, bytes, bytes, bytes]
    _sent_at: float | None = None

    @property
    def payload(self) -> bytes:
        (head, ext, fields, batch), now = self.parts, time.monotonic()
        self._sent_at = self._sent_at or now
        debounce = wire.critical(_TLV_DEBOUNCE, fields + pack(">Q", int((now - self._sent_at) * 1000)))
        return head + wire.merge_ext(ext, debounce) + batch

    @payload.setter
    def payload(self, _: bytes) -> None:
        """The constructor of `Request` assigns a payload."""
