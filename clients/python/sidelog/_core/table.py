"""Reads a compacted log as a table: as events that an app applies to its own state.

Invariant: the records after a reset begin at the table start or the log's start, and have no gap. Compaction
commits its copies before it moves either offset, so the records up to any later end contain every key.
"""

from __future__ import annotations

import re
from collections import deque
from dataclasses import dataclass
from typing import Literal, NamedTuple

from .compaction import compaction_request, table_kind_request
from .errors import Code, DamagedBatch, Refused, refusal, violation
from .identity import pin_of_uid, uid_of_pin
from .read import ReadAhead, follow_page, range_request, term_check_request
from .records import BatchHeader, Record, decode_readable_records
from .request import Operation, send
from .routing import Router
from .wire import NO_EXT, U64_MAX

_CHECKPOINT = re.compile("([0-9a-f]{32}):([0-9]{1,16})(?::([0-9]{1,15}))?")
_PAUSE_MIN, _PAUSE_MAX = 0.025, 1.0  # seconds before the reader starts again
# After these errors, the app's state may not match the log that has the name now.
_RESET_CODES = (Code.OFFSET_OUT_OF_RANGE, Code.LOG_CHANGED, Code.LOG_NOT_FOUND, Code.WRONG_CLUSTER)


@dataclass(frozen=True)
class TableReset:
    """The app must clear its state, because the reader loads the whole table."""

    checkpoint: str  # valid for the cleared state
    type: Literal["reset"] = "reset"


@dataclass(frozen=True, init=False)
class TableRecord:
    """The app must set a key to a value, or delete the key if the value is None."""

    key: bytes
    value: bytes | None
    record: Record  # it may be a copy, which repeats the key's current value
    checkpoint: str  # valid once the record is applied
    type: Literal["record"] = "record"

    def __init__(
        self,
        key: bytes,
        value: bytes | None,
        record: Record,
        checkpoint: str,
        type: Literal["record"] = "record",
    ):
        fields = self.__dict__  # the generated constructor of a frozen class is three times slower
        fields["key"], fields["value"], fields["record"] = key, value, record
        fields["checkpoint"], fields["type"] = checkpoint, type


@dataclass(frozen=True)
class TableCaughtUp:
    """The app has every record that was committed when the reader started, or when it was last reset."""

    checkpoint: str
    type: Literal["caught_up"] = "caught_up"
    loading: bool = False  # the log is a mirror that was loading, so keys may be missing or outdated


TableEvent = TableReset | TableRecord | TableCaughtUp


class _LogRange(NamedTuple):
    start: int
    end: int
    pin: bytes
    last_term: int = 0  # of the record before `end`, or 0 if it is unknown
    is_loading: bool = False
    is_replaced: bool = False  # the record before the reader's offset has another term


# The log's range at a start, the next batches, or None if the reader must start again.
TableResponse = _LogRange | bytes | None


class TableState:
    """The progress of one `read_table` call. Only `accept` and `take` move it, so a wait can be canceled."""

    def __init__(self, router: Router, log: str, checkpoint: str | None, wait_for_load: bool = False):
        self._router, self._log, self._wait_for_load = router, log, wait_for_load
        # The term is that of the record before the offset, or 0 if it is unknown.
        self._pin, self._offset, self._term = _parse_checkpoint(checkpoint)
        self._read_ahead = ReadAhead()
        self._run_term, self._run_prefix, self._run_suffix = (
            0,
            "",
            "",
        )  # the term and checkpoint of `_records`
        self._is_started = self._must_reset = self._is_loading = False
        self._caught_up_at: int | None = None  # None after the event
        self._batches, self._at = b"", 0
        self._records: deque[Record] = deque()
        self._delay, self._backoff = 0.0, _PAUSE_MIN

    def take(self) -> TableEvent | None:
        """Returns the next event, or None if the reader needs another response."""
        if self._must_reset:
            self._must_reset = False
            return TableReset(self._checkpoint())
        while self._caught_up_at is None or self._offset < self._caught_up_at:
            if self._records:
                record = self._records.popleft()
                value, key, _, offset = record
                self._offset, self._term = offset + 1, self._run_term
                if key is not None:
                    return TableRecord(
                        key, value, record, f"{self._run_prefix}{offset + 1}{self._run_suffix}"
                    )
            elif self._at < len(self._batches):
                self._decode_run()
            else:
                return None
        self._caught_up_at = None
        return TableCaughtUp(self._checkpoint(), loading=self._is_loading)

    def fetch(self) -> Operation[TableResponse]:
        cluster, is_started = self._router.cluster, self._is_started
        try:
            if is_started:
                page = yield from follow_page(
                    self._read_ahead, self._log, self._offset, self._pin, self._term
                )
                return page.batches
            return (yield from self._find_range())
        except Refused as error:
            if error.code not in _RESET_CODES or (error.code == Code.LOG_NOT_FOUND and not is_started):
                raise
            if error.code == Code.WRONG_CLUSTER and self._router.cluster == cluster:
                self._router.accept_new_cluster()  # a restore also changes the cluster's id
            return None

    def accept(self, response: TableResponse) -> None:
        if isinstance(response, bytes):
            self._batches, self._at, self._backoff = response, 0, _PAUSE_MIN
        elif response is None:
            if self._is_started:
                self._pin, self._is_started, self._caught_up_at = NO_EXT, False, None
            self._delay, self._backoff = self._backoff, min(2 * self._backoff, _PAUSE_MAX)
        else:
            if not self._can_resume(response):
                self._pin, self._offset, self._must_reset = response.pin, response.start, True
                self._term = 0
            if self._offset == response.end:
                self._term = self._term or response.last_term
            self._is_loading = response.is_loading
            self._is_started, self._caught_up_at = True, response.end

    def _find_range(self) -> Operation[_LogRange | None]:
        request = range_request(self._log, NO_EXT)
        request.delay, self._delay = self._delay, 0
        at_end = yield from send(request)
        is_compacted, is_loading = yield from self._table_kind(at_end.pin)
        if is_loading and self._wait_for_load:
            return None
        if is_loading is False:  # the mirror may have finished its load after the first read
            at_end = yield from send(range_request(self._log, at_end.pin))
        start, end, term = at_end.log_start, at_end.committed_end, at_end.prev_term
        found = _LogRange(start, end, at_end.pin, term or 0, bool(is_loading))
        if found.start > 0 and not is_compacted:
            message = (
                f"the log {self._log} is not compacted, and its records before offset {found.start} were "
                "deleted, so a table could lack keys: read a compacted log, or use consume"
            )
            raise refusal(Code.INVALID_ARGUMENT, message)
        # At the log's end, the reader would report that it has caught up before a read checks the term.
        if self._term and self._offset == found.end and self._can_resume(found):
            found = found._replace(is_replaced=(yield from self._is_replaced()))
        # A reader that has state needs the tombstones below the table start.
        if not is_compacted or self._can_resume(found):
            return found
        return (yield from self._from_table_start(found))

    def _from_table_start(self, retained: _LogRange) -> Operation[_LogRange]:
        request = compaction_request(self._log, retained.pin)
        request.patience = float("inf")
        table_start = (yield from send(request)).table_start
        if table_start is None or table_start <= retained.start:
            return retained
        # Only an end that is read after the table start includes the copies that it relies on.
        later = yield from send(range_request(self._log, retained.pin))
        return retained._replace(start=max(table_start, later.log_start), end=later.committed_end)

    def _is_replaced(self) -> Operation[bool]:
        try:
            yield from send(term_check_request(self._log, self._offset, self._pin, self._term))
        except Refused as error:
            if error.code != Code.LOG_CHANGED:
                raise
            return True
        return False

    def _can_resume(self, found: _LogRange) -> bool:
        return not found.is_replaced and found.pin == self._pin and found.start <= self._offset <= found.end

    def _table_kind(self, pin: bytes) -> Operation[tuple[bool, bool | None]]:
        request = table_kind_request(self._log, pin)
        request.patience = float("inf")
        try:
            return (yield from send(request))
        except Refused as error:
            if error.code != Code.UNSUPPORTED_FEATURE:
                raise
            return False, None

    def _decode_run(self) -> None:
        """Decodes one run at a time, because a page of compressed batches can be far larger unpacked."""
        try:
            records, end = decode_readable_records(self._batches, self._at)
        except DamagedBatch as cause:
            self._batches = b""  # the next call fetches the batch again
            raise DamagedBatch(cause.code, f"the batch of offset {self._offset}: {cause}") from cause
        if not records or not records[0].offset <= self._offset <= records[-1].offset:
            self._batches = b""
            raise violation(f"a batch does not contain the offset {self._offset}")
        self._run_term = BatchHeader.at(self._batches, self._at).term
        self._run_prefix, self._run_suffix = self._checkpoint_parts(self._run_term)
        self._records, self._at = deque(records[self._offset - records[0].offset :]), end

    def _checkpoint(self) -> str:
        prefix, suffix = self._checkpoint_parts(self._term)
        return f"{prefix}{self._offset}{suffix}"

    def _checkpoint_parts(self, term: int) -> tuple[str, str]:
        """Returns the text before and after a checkpoint's offset."""
        return f"{uid_of_pin(self._pin).hex()}:", f":{term}" if term else ""


def _parse_checkpoint(checkpoint: object) -> tuple[bytes, int, int]:
    if checkpoint is None:
        return NO_EXT, 0, 0
    match = _CHECKPOINT.fullmatch(checkpoint) if isinstance(checkpoint, str) else None
    if match is None or int(match[2]) > U64_MAX:
        raise ValueError(f"checkpoint must come from an event of read_table, not {checkpoint!r:.100}")
    return pin_of_uid(bytes.fromhex(match[1])), int(match[2]), int(match[3] or 0)
