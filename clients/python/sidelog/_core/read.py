"""Reads records, and stores named positions (consumer offsets)."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator
from struct import pack
from typing import NamedTuple

from .errors import Code, DamagedBatch, Error, Refused
from .identity import KnownLogs, pin_of_uid
from .records import BatchHeader, Record, decode_run
from .request import LONG_POLL, Operation, Request, numbers, send
from .rollback import TermRange, reported_term, with_prev_term
from .routing import Router
from .wire import (
    FETCH,
    GET_POSITION,
    LINEARIZABLE,
    NO_EXT,
    NONE,
    PUT_POSITION,
    U64_MAX,
    Fields,
    log_pin,
    ranged,
    text,
)

OnDamage = Callable[[DamagedBatch], object] | None
_FROM_OFFSET, _FROM_EARLIEST, _FROM_END = range(3)
_READ_AHEAD_PAGE_MIN = 64 << 10


class FetchResponse(NamedTuple):
    start: int
    pin: bytes  # for the next request
    batches: bytes
    log_start: int
    committed_end: int
    prev_term: int | None  # None if the log cannot roll back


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


class ReadAhead:
    """Requests a reader's next page early, so that the server reads it while the app processes this one."""

    def __init__(self) -> None:
        self._early: Request[FetchResponse] | None = None
        self._has_page = False  # many readers stop within their first page

    def fetch(self, log: str, request: Request[FetchResponse], wait: float) -> Operation[FetchResponse]:
        """`wait` is that of the reader's next request. The operation must run in a session."""
        early, self._early = self._early, None
        if early is not None and early.payload == request.payload:
            request.attempt = early.attempt
        page = yield from send(request)
        if self._has_page and len(page.batches) >= _READ_AHEAD_PAGE_MIN:
            last = BatchHeader.last_in(page.batches)
            # At the log's end, an early response would miss the records that are appended meanwhile.
            if last.is_valid and last.next_offset < min(page.committed_end, U64_MAX):
                self._early = _fetch(log, _FROM_OFFSET, last.next_offset, page.pin, wait, last.term)
                self._early.is_read_ahead = True
                yield self._early
        self._has_page = True
        return page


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
        prev_term: int = 0,
    ):
        self._history, self._log, self._offset = history, log, start
        self._follow, self._on_damage, self._position = follow, on_damage, position
        self._has_response, self._read_ahead = False, ReadAhead()
        last_pin, last = history.last_batches.get(log, (NO_EXT, TermRange()))
        if position is not None:
            last_pin, last = pin, position._terms
        self._term = last.term_before(start) if pin in (NO_EXT, last_pin) else 0
        if start and pin == NO_EXT:
            pin = last_pin if self._term else history.pin_for(log)
        self._pin = pin
        if ranged("prev_term", prev_term, 0, 2**53 - 1) and start:
            self._term = prev_term

    def next_page(self) -> Operation[Iterator[list[Record]] | None]:
        """Returns runs of records, or None at the end. The caller must exhaust them before the next call."""
        origin = _FROM_EARLIEST if self._offset is None else _FROM_OFFSET
        # A long wait needs the log's identity and term, or a retry could miss a replacement or a rollback.
        wait = LONG_POLL if self._follow and self._has_response else 0
        request = _fetch(self._log, origin, self._offset or 0, self._pin, wait, self._term)
        request.patience = math.inf if self._follow else None
        try:
            page = yield from self._read_ahead.fetch(self._log, request, LONG_POLL if self._follow else 0)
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

    def _decode(self, batches: bytes, start: int) -> Iterator[list[Record]]:
        at = 0
        while at < len(batches):
            try:
                records, at = decode_run(batches, at)
            except DamagedBatch as cause:
                header = BatchHeader.at(batches, at)
                self._report_damage(header, start, cause)
                start, at = header.next_offset, at + header.size
            else:
                first = records[0].offset
                self._note(TermRange(first, first + len(records), records[0].term))
                yield records[start - first :] if start > first else records
                start = max(start, first + len(records))
        self._offset = start

    def _report_damage(self, header: BatchHeader, start: int, cause: DamagedBatch) -> None:
        """Returns only if the reader may skip the batch."""
        error = DamagedBatch(cause.code, f"the batch of offset {start}: {cause}")
        if header.is_valid:
            self._note(TermRange(header.first, header.next_offset, header.term))
            error.next_offset = header.next_offset if header.next_offset > start else None
        if self._on_damage is None or error.next_offset is None:
            raise error from cause
        self._on_damage(error)


class PositionState:
    """A named position. `offset` is None until one is stored."""

    def __init__(self, log: str, name: str):
        self.log, self.name, self.same_log = log, name, NO_EXT
        self.offset: int | None = None
        self._in_doubt: set[int] = set()  # stores with an unknown outcome that may still replace `offset`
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

    def _store_start(self, follow: bool) -> Operation[None]:
        """Stores a new position at the log's start, so that a drop-read log keeps records for its reader."""
        if self.offset is not None:
            return
        patience = math.inf if follow else None
        while True:  # the log can be trimmed before the position arrives, so its start is read again
            request = end_request(self.log, self.same_log)
            request.patience = patience
            log_start = (yield from send(request)).log_start
            if self.offset is not None and log_start <= self.offset:
                return
            yield from self._store(log_start, patience)

    def _store(self, offset: int, patience: float | None = None) -> Operation[None]:
        ranged("offset", offset, 0, NONE)
        while True:
            try:
                yield from self._compare_and_set(offset, patience)
            except Refused as error:
                if error.code != Code.POSITION_MISMATCH:
                    raise
                own, self._in_doubt = self._in_doubt, set()
                if error._next_offset not in own:
                    raise
                self.offset = error._next_offset
            else:
                return

    def _compare_and_set(self, offset: int, patience: float | None) -> Operation[None]:
        expected = self.offset or 0  # the server compares a missing position as 0
        ext = with_prev_term(self.same_log, self._terms.term_before(offset) if self._can_roll_back else 0)
        payload = text(self.log) + text(self.name) + pack(">QQ", offset, expected) + ext
        earlier = self._in_doubt
        self._in_doubt = earlier | {offset}  # stays set if the caller is canceled
        try:
            yield Request(PUT_POSITION, payload, numbers("Q"), patience=patience)
        except Error as error:
            if not error.outcome_unknown:
                self._in_doubt = earlier
            raise
        # Once the position has changed, the server refuses the stores that are in doubt.
        self.offset, self._in_doubt = offset, earlier if offset == expected else set()


def pin_of_log_uid(log_uid: str | None) -> bytes:
    """Converts the argument `log_uid` of `consume`."""
    if log_uid is None:
        return NO_EXT
    if not isinstance(log_uid, str) or not re.fullmatch("[0-9a-fA-F]{32}", log_uid):
        raise ValueError(f"log_uid must have 32 hexadecimal digits, not {log_uid!r}")
    return pin_of_uid(bytes.fromhex(log_uid))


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


def term_check_request(log: str, offset: int, pin: bytes, prev_term: int) -> Request[FetchResponse]:
    """A read that does not wait for records. It gets LOG_CHANGED if the previous record has another term."""
    request = _fetch(log, _FROM_OFFSET, offset, pin, 0, prev_term)
    request.patience = math.inf
    return request


def follow_page(
    read_ahead: ReadAhead, log: str, offset: int, pin: bytes, prev_term: int
) -> Operation[FetchResponse]:
    """A read that waits at the log's end."""
    return read_ahead.fetch(log, _fetch(log, _FROM_OFFSET, offset, pin, LONG_POLL, prev_term), LONG_POLL)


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
