"""Reads the keys of a queue's journal log."""

from __future__ import annotations

from struct import pack
from typing import Any

from .._core import wire
from .._core.errors import Code, Refused, refusal
from .._core.follow import key_wait_ext
from .._core.keys import LAST_OF_KEY, KeyPage, parse_key_page
from .._core.records import Record
from .._core.request import Operation, Request, send
from .._core.wire import LINEARIZABLE, NO_EXT, Feature, long_bytes, text
from .format import decode_json, header_text
from .guards import guard_losses
from .values import OutputEvent


class KeyReader:
    """Reads one key from the log's start. Only its first read may skip trimmed records."""

    def __init__(self, log: str, key: bytes, pin: bytes = NO_EXT, offset: int | None = None):
        self.pin, self.offset = pin, offset
        self.log_start = 0
        self.is_at_end = False
        self._head = text(log) + long_bytes(key)

    def read_page(self, wait: int = 0, limit: int = 0, only_last: bool = False) -> Operation[list[Record]]:
        """Waits up to `wait` seconds for a record. A read that does not wait is linearizable."""
        start = self.offset or 0
        while True:
            try:
                page = yield from send(self._request(start, wait, limit, only_last))
                break
            except Refused as error:
                kept = error.range if error.code == Code.OFFSET_OUT_OF_RANGE else None
                if self.offset is not None or kept is None or kept.start <= start:
                    raise
                start = kept.start
        self.pin, self.offset, self.log_start = page.pin or self.pin, page.next_offset, page.log_start
        self.is_at_end = page.next_offset >= page.committed_end
        return page.records

    def read_all(self) -> Operation[list[Record]]:
        records = yield from self.read_page()
        while not self.is_at_end:
            records += yield from self.read_page()
        return records

    def _request(self, start: int, wait: int, limit: int, only_last: bool) -> Request[KeyPage]:
        ext = wire.merge_ext(self.pin, key_wait_ext(wait * 1000)) if wait else self.pin
        flags = (0 if wait else LINEARIZABLE) | (LAST_OF_KEY if only_last else 0)
        payload = self._head + pack(">BQHI", flags, start, limit, 0) + ext
        return Request(wire.FETCH_KEY, payload, parse_key_page, Feature.KEYS, wait)


class OutputDecoder:
    """Turns output records into events. Output begins with a reset, unless its beginning was deleted."""

    def __init__(self) -> None:
        self._has_begun = self._has_values = False

    def decode(self, records: list[Record]) -> list[OutputEvent]:
        events = []
        for record in records:
            kind = header_text(record, "type")
            if kind == "reset":
                if self._has_begun and self._has_values:
                    events.append(OutputEvent("reset"))
                self._has_begun, self._has_values = True, False
            elif kind == "value":
                self._has_values = True
                if self._has_begun:
                    events.append(OutputEvent("value", _emitted_value(record)))
        return events

    def check_complete(self) -> None:
        if self._has_values and not self._has_begun:
            raise refusal(Code.OFFSET_OUT_OF_RANGE, "the beginning of the job's output has been deleted")


def _emitted_value(record: Record) -> Any:
    def on_use(what: str) -> BaseException:
        return TypeError(f"JSON does not keep {what} of an emitted value; emit plain data instead")

    return guard_losses(
        decode_json(record.value), decode_json(dict(record.headers).get("lost")) or [], on_use
    )
