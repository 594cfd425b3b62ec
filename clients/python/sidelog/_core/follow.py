"""Follows one key: reads its records, and then waits for new ones."""

from __future__ import annotations

import math
from collections import deque
from struct import pack
from typing import Literal

from . import wire
from .errors import Code, Refused
from .identity import KnownLogs, send_pinned
from .keys import KeyPage, encode_key, parse_key_page
from .read import end_request
from .records import Record
from .request import Operation, Request
from .wire import NO_EXT, U64_MAX, Feature, Text, long_bytes, ranged, text

FollowStart = int | Literal["earliest", "latest"] | None
_TLV_MAX_WAIT = 3
_KEY_WAIT_MS = 10_000
_KEY_POLL_INTERVAL = 0.5  # seconds between reads from a server that cannot wait for a key


def key_wait_ext(wait_ms: int) -> bytes:
    return wire.sized("ext", pack(">HHI", _TLV_MAX_WAIT, 4, wait_ms))


class KeyFollowerState:
    """The progress of one `follow_key` call. It changes only after a response, so a wait can be canceled."""

    def __init__(self, known: KnownLogs, log: str, key: Text, start: FollowStart):
        self._known, self._log, self._start = known, log, start
        self._head = text(log) + long_bytes(encode_key(key)) + b"\0"
        self._pin = known.key_pins.get(log, NO_EXT)
        self._buffer: deque[Record] = deque()
        self._offset: int | None = None
        if isinstance(start, int):
            self._offset = ranged("start", start, 0, U64_MAX)
            if start > 0 and self._pin == NO_EXT:  # the offset comes from an earlier call
                self._pin = known.pin_for(log, start)
        elif start not in (None, "earliest", "latest"):
            raise ValueError(f'start must be an offset, "earliest" or "latest", not {start!r}')

    @property
    def next_offset(self) -> int | None:
        """The `start` that continues after the records yielded so far. None until it is known."""
        return self._buffer[0].offset if self._buffer else self._offset

    def _fill(self) -> Operation[None]:
        """Waits until the buffer has a record."""
        if self._offset is None and self._start == "latest":
            end = yield from send_pinned(end_request(self._log, self._pin))
            self._advance(end.start, end.pin)
        # In a compacted log, the offset 0 is the earliest record. In any other, it is the whole history.
        first, delay = 0, 0.0
        while not self._buffer:
            request = self._request(first if self._offset is None else self._offset, delay)
            try:
                page = yield from send_pinned(request)
            except Refused as error:
                kept = error.range if error.code == Code.OFFSET_OUT_OF_RANGE else None
                # Only the first read of "earliest" may skip trimmed records. A later gap is an error.
                may_skip = self._start == "earliest" and self._offset is None
                if not may_skip or kept is None or kept.start <= first:
                    raise
                first = kept.start
                continue
            self._buffer.extend(page.records)
            self._advance(page.next_offset, page.pin)
            can_wait = request.server_features & int(Feature.FOLLOW_KEY)
            delay = 0 if can_wait or page.next_offset < page.committed_end else _KEY_POLL_INTERVAL

    def _advance(self, offset: int, pin: bytes) -> None:
        self._offset = offset
        if self._pin == NO_EXT:
            self._pin = pin
            self._known.note(self._log, pin)
            self._known.key_pins.setdefault(self._log, pin)

    def _request(self, offset: int, delay: float) -> Request[KeyPage]:
        # A long wait needs the log's identity and an offset, or a retry could miss a replacement or a trim.
        wait_ms = 1 if self._pin == NO_EXT or self._offset is None else _KEY_WAIT_MS
        ext = wire.merge_ext(self._pin, key_wait_ext(wait_ms))
        payload, wait = self._head + pack(">QHI", offset, 0, 0) + ext, wait_ms / 1000
        return Request(wire.FETCH_KEY, payload, parse_key_page, Feature.KEYS, wait, math.inf, delay=delay)
