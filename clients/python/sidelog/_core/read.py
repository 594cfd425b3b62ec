"""Reads records, and stores named positions (consumer offsets)."""

from __future__ import annotations

import math
from struct import pack, unpack_from
from typing import Callable, Iterator, Optional

from .errors import Code, DamagedBatch, Error, Refused
from .identity import KnownLogs
from .records import BATCH_HEADER_SIZE, Record, decode_batch, has_valid_header
from .request import LONG_POLL, Operation, Request, numbers, send
from .routing import Router
from .wire import FETCH, GET_POSITION, LINEARIZABLE, NO_EXT, NONE, PUT_POSITION, Fields, log_pin, ranged, text

OnDamage = Optional[Callable[[DamagedBatch], object]]
_FROM_OFFSET, _FROM_EARLIEST, _FROM_END = range(3)


class ReadHistory:
    """Remembers the logs that a client has read, so that old offsets are not applied to a new cluster."""

    def __init__(self, router: Router, known: KnownLogs):
        self._router, self._known = router, known
        self._pins: dict[str, tuple[bytes, bytes]] = {}

    def note(self, log: str, pin: bytes) -> None:
        self._pins[log] = self._router.cluster, pin
        self._known.note(log, pin)

    def forget(self, log: str) -> None:
        self._pins.pop(log, None)
        self._known.forget(log)
        self._router.accept_new_cluster()  # a restore also changes the cluster's id

    def pin_for(self, log: str) -> bytes:
        cluster, pin = self._pins.get(log, (None, NO_EXT))
        return NO_EXT if cluster == self._router.cluster else pin


class Cursor:
    """The progress of one `consume` call."""

    def __init__(
        self, history: ReadHistory, log: str, start: int | None, pin: bytes, follow: bool, on_damage: OnDamage
    ):
        self._history, self._log, self._offset = history, log, start
        self._pin = history.pin_for(log) if start and pin == NO_EXT else pin
        self._follow, self._on_damage = follow, on_damage

    def next_page(self) -> Operation[Iterator[Record] | None]:
        """Returns the next records, or None at the end. The caller must exhaust them before the next call."""
        origin = _FROM_EARLIEST if self._offset is None else _FROM_OFFSET
        request = _fetch(self._log, origin, self._offset or 0, self._pin, LONG_POLL if self._follow else 0)
        start, self._pin, batches = yield from send(request)
        self._offset = start
        self._history.note(self._log, self._pin)
        return self._decode(batches, start) if batches or self._follow else None

    def _decode(self, batches: bytes, start: int) -> Iterator[Record]:
        at = 0
        while at < len(batches):
            header = batches[at : at + BATCH_HEADER_SIZE]
            first, _, _, size, count = unpack_from(">QQIII", header.ljust(BATCH_HEADER_SIZE), 24)
            end = at + BATCH_HEADER_SIZE + size
            try:
                records = decode_batch(batches[at:end])
            except DamagedBatch as cause:
                error = DamagedBatch(cause.code, f"the batch of offset {start}: {cause}")
                if has_valid_header(header) and first + count > start:
                    error.next_offset = first + count
                if self._on_damage is None or error.next_offset is None:
                    raise error from cause
                self._on_damage(error)
            else:
                yield from records[max(0, start - first) :]
            start, at = max(start, first + count), end
        self._offset = start


class PositionState:
    """A named position. `offset` is None until one is stored."""

    def __init__(self, log: str, name: str):
        self.log, self.name, self.same_log = log, name, NO_EXT
        self.offset: int | None = None

    def _open(self, known: KnownLogs) -> Operation[None]:
        self.same_log = yield from identify_log(self.log)  # the offset would be meaningless in another log
        known.note(self.log, self.same_log)
        self.offset = yield from self._load()

    def _load(self) -> Operation[int | None]:
        request = Request(GET_POSITION, text(self.log) + text(self.name) + self.same_log, numbers("Q"))
        try:
            return int((yield from send(request))[0])
        except Refused as error:
            if error.code == Code.POSITION_NOT_FOUND:
                return None
            raise

    def _store(self, offset: int) -> Operation[None]:
        change = pack(">QQ", ranged("offset", offset, 0, NONE), self.offset or 0)
        try:
            yield Request(
                PUT_POSITION, text(self.log) + text(self.name) + change + self.same_log, numbers("Q")
            )
        except Refused as error:
            # After a lost response, the resent request conflicts with its own change.
            if error.code != Code.POSITION_MISMATCH or (yield from self._load()) != offset:
                raise
        self.offset = offset


def identify_log(log: str) -> Operation[bytes]:
    """Returns the pin of the log that has this name now. It comes from an empty read at the log's end."""
    try:
        return (yield from send(end_request(log, NO_EXT)))[1]
    except Error as error:
        error.outcome_unknown = False  # callers ask about their writes, and none was sent
        raise


def end_request(log: str, pin: bytes) -> Request[tuple[int, bytes, bytes]]:
    """An empty read at the log's end. The response begins with that offset and the log's pin."""
    return _fetch(log, _FROM_END, 0, pin, 0)


def range_request(log: str, pin: bytes) -> Request[tuple[int, int, bytes]]:
    """Like `end_request`, but waits for an unavailable log. The response is its start, end and pin."""

    def parse(fields: Fields) -> tuple[int, int, bytes]:
        _offset, log_start, committed_end = fields.numbers("3Q")
        return log_start, committed_end, log_pin(fields.ext()) or pin

    return Request(FETCH, end_request(log, pin).payload, parse, patience=math.inf)


def follow_request(log: str, offset: int, pin: bytes) -> Request[tuple[int, bytes, bytes]]:
    """A read that waits at the log's end. The response ends with the batches."""
    return _fetch(log, _FROM_OFFSET, offset, pin, LONG_POLL)


def _fetch(log: str, origin: int, offset: int, pin: bytes, wait: float) -> Request[tuple[int, bytes, bytes]]:
    """The response is the first offset, the pin for the next request, and the batches."""

    def parse(fields: Fields) -> tuple[int, bytes, bytes]:
        return fields.numbers("3Q")[0], log_pin(fields.ext()) or pin, fields.take(fields.left)

    where = pack(">BBQ", origin, LINEARIZABLE, ranged("start", offset, 0, 2**53 - 1)) + text("")
    payload = text(log) + where + pack(">III", 1, 1 << 20, int(wait * 1000)) + pin
    return Request(FETCH, payload, parse, wait=wait, patience=math.inf if wait else None)
