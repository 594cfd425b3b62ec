"""Reads records, and stores named positions (consumer offsets)."""

from __future__ import annotations

import math
from struct import pack, unpack_from
from typing import Callable, Iterator, NamedTuple, Optional

from .errors import Code, DamagedBatch, Error, Refused
from .identity import KnownLogs
from .records import BATCH_HEADER_SIZE, Record, decode_batch, has_valid_header
from .request import LONG_POLL, Operation, Request, numbers, send
from .rollback import TermRange, reported_term, term_of_batch, with_prev_term
from .routing import Router
from .wire import FETCH, GET_POSITION, LINEARIZABLE, NO_EXT, NONE, PUT_POSITION, Fields, log_pin, ranged, text

OnDamage = Optional[Callable[[DamagedBatch], object]]
_FROM_OFFSET, _FROM_EARLIEST, _FROM_END = range(3)


class FetchResponse(NamedTuple):
    start: int
    pin: bytes  # for the next request
    batches: bytes
    log_start: int
    committed_end: int
    prev_term: Optional[int]  # noqa: UP045 (None if the log cannot roll back)


class ReadHistory:
    """Remembers the logs that a client has read, so that old offsets are not applied to a new cluster."""

    def __init__(self, router: Router, known: KnownLogs):
        self._router, self._known = router, known
        self._pins: dict[str, tuple[bytes, bytes]] = {}
        self.last_batches = known.last_batches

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
        self,
        history: ReadHistory,
        log: str,
        start: int | None,
        pin: bytes,
        follow: bool,
        on_damage: OnDamage,
        position: PositionState | None = None,
    ):
        self._history, self._log, self._offset = history, log, start
        self._follow, self._on_damage, self._position = follow, on_damage, position
        self._has_response = False
        last_pin, last = history.last_batches.get(log, (NO_EXT, TermRange()))
        if position is not None:
            last_pin, last = pin, position._terms
        self._term = last.term_before(start) if pin in (NO_EXT, last_pin) else 0
        if start and pin == NO_EXT:
            pin = last_pin if self._term else history.pin_for(log)
        self._pin = pin

    def next_page(self) -> Operation[Iterator[Record] | None]:
        """Returns the next records, or None at the end. The caller must exhaust them before the next call."""
        origin = _FROM_EARLIEST if self._offset is None else _FROM_OFFSET
        # A long wait needs the log's identity and term, or a retry could miss a replacement or a rollback.
        wait = LONG_POLL if self._follow and self._has_response else 0
        request = _fetch(self._log, origin, self._offset or 0, self._pin, wait, self._term)
        request.patience = math.inf if self._follow else None
        try:
            page = yield from send(request)
        except Refused as error:
            if error.code == Code.LOG_CHANGED:  # the app knows now, and may read at any offset
                self._history.last_batches.pop(self._log, None)
            raise
        self._offset, self._pin, self._has_response = page.start, page.pin, True
        self._history.note(self._log, self._pin)
        if self._position is not None and page.prev_term is not None:
            self._position._can_roll_back = True
        if page.prev_term and not self._term:
            self._note(TermRange(page.start - 1, page.start, page.prev_term))
        return self._decode(page.batches, page.start) if page.batches or self._follow else None

    def _note(self, records: TermRange) -> None:
        self._term = records.term
        if self._position is None:
            self._history.last_batches[self._log] = self._pin, records
        else:
            self._position._terms = self._position._terms.followed_by(records)

    def _decode(self, batches: bytes, start: int) -> Iterator[Record]:
        at = 0
        while at < len(batches):
            header = batches[at : at + BATCH_HEADER_SIZE]
            first, _, _, size, count = unpack_from(">QQIII", header.ljust(BATCH_HEADER_SIZE), 24)
            end = at + BATCH_HEADER_SIZE + size
            if has_valid_header(header):
                self._note(TermRange(first, first + count, term_of_batch(header)))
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
        self._terms = TermRange()  # of the records that `consume` has read
        self._can_roll_back = False  # a server that reports this also accepts a term with a position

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
        ext = with_prev_term(self.same_log, self._terms.term_before(offset) if self._can_roll_back else 0)
        try:
            yield Request(PUT_POSITION, text(self.log) + text(self.name) + change + ext, numbers("Q"))
        except Refused as error:
            # After a lost response, the resent request conflicts with its own change.
            if error.code != Code.POSITION_MISMATCH or (yield from self._load()) != offset:
                raise
        self.offset = offset


def identify_log(log: str) -> Operation[bytes]:
    """Returns the pin of the log that has this name now. It comes from an empty read at the log's end."""
    try:
        return (yield from send(end_request(log, NO_EXT))).pin
    except Error as error:
        error.outcome_unknown = False  # callers ask about their writes, and none was sent
        raise


def end_request(log: str, pin: bytes) -> Request[FetchResponse]:
    """An empty read at the log's end."""
    return _fetch(log, _FROM_END, 0, pin, 0)


def range_request(log: str, pin: bytes) -> Request[FetchResponse]:
    """Like `end_request`, but waits for an unavailable log."""
    request = end_request(log, pin)
    request.patience = math.inf
    return request


def follow_request(log: str, offset: int, pin: bytes, prev_term: int) -> Request[FetchResponse]:
    """A read that waits at the log's end."""
    return _fetch(log, _FROM_OFFSET, offset, pin, LONG_POLL, prev_term)


def _fetch(
    log: str, origin: int, offset: int, pin: bytes, wait: float, prev_term: int = 0
) -> Request[FetchResponse]:
    def parse(fields: Fields) -> FetchResponse:
        (start, log_start, end), ext = fields.numbers("3Q"), fields.ext()
        batches = fields.take(fields.left)
        return FetchResponse(start, log_pin(ext) or pin, batches, log_start, end, reported_term(ext))

    where = pack(">BBQ", origin, LINEARIZABLE, ranged("start", offset, 0, 2**53 - 1)) + text("")
    limits = pack(">III", 1, 1 << 20, int(wait * 1000))
    payload = text(log) + where + limits + with_prev_term(pin, prev_term)
    return Request(FETCH, payload, parse, wait=wait, patience=math.inf if wait else None)
