"""Reads the records of one key, and appends records only if certain keys are unchanged."""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from struct import pack
from typing import Literal, NamedTuple

from . import wire
from .errors import Code, KeyChanged, Refused
from .identity import KnownLogs, send_pinned
from .read import identify_log
from .records import Record, decode_record, encode_batch
from .request import Operation, Request, numbers
from .wire import (
    LINEARIZABLE,
    NO_EXT,
    NONE,
    U64_MAX,
    Feature,
    Fields,
    Text,
    long_bytes,
    ranged,
    text,
    to_bytes,
)

Conditions = Mapping[str, int] | Mapping[bytes, int] | Mapping[Text, int]
KeyStart = int | Literal["earliest"] | None
_CONDITIONS_MAX = 100
LAST_OF_KEY = 2
_DUPLICATE = 1
_TLV_FIRST_IS_COPY = 3


@dataclass(frozen=True)
class KeyHistory:
    """The records of one key, oldest first."""

    records: list[Record]
    next_offset: int  # how far the read looked; pass it as `unchanged_since`, or as `start` to continue
    is_complete: bool  # False if `limit` ended the read before the end of the log


@dataclass(frozen=True)
class BatchReceipt:
    """The result of `append_if`."""

    offset: int  # of the first record
    next_offset: int  # can be the condition of the next append
    duplicate: bool = False  # an earlier call with this `append_id` stored the records


class KeyPage(NamedTuple):
    records: list[Record]
    next_offset: int
    committed_end: int
    pin: bytes
    log_start: int


class KeyedLogs:
    """Ties each name to the first log that it meant, because offsets are valid in one log only."""

    def __init__(self, known: KnownLogs):
        self._known, self._pins = known, known.key_pins

    def fetch_key(
        self, log: str, key: Text, start: KeyStart, last: bool, limit: int | None
    ) -> Operation[KeyHistory]:
        head = (
            text(log) + long_bytes(encode_key(key)) + pack(">B", LINEARIZABLE | (LAST_OF_KEY if last else 0))
        )
        # In a compacted log, only a read from 0 returns the copy that replaces a key's trimmed records.
        # In any other log, it is a read of the whole history.
        first = 0 if start == "earliest" or (start is None and not last) else start
        offset = NONE if first is None else ranged('a start other than "earliest"', first, 0, U64_MAX)
        count_max = wire.count_limit(limit)
        records: list[Record] = []
        while True:
            pin = self._pins.get(log, NO_EXT)
            payload = head + pack(">QHI", offset, min(count_max - len(records), 65535), 0) + pin
            try:
                page = yield from send_pinned(Request(wire.FETCH_KEY, payload, parse_key_page, Feature.KEYS))
            except Refused as error:
                kept = error.range if error.code == Code.OFFSET_OUT_OF_RANGE else None
                if start != "earliest" or records or kept is None or kept.start <= offset:
                    raise
                offset = kept.start
                continue
            self._known.note(log, page.pin)
            if pin == NO_EXT and self._pins.setdefault(log, page.pin) != page.pin:
                continue  # a concurrent call saw another log, so the next request raises LOG_CHANGED
            records += page.records
            offset, is_complete = page.next_offset, page.next_offset >= page.committed_end
            if is_complete or len(records) >= count_max:
                return KeyHistory(records, offset, is_complete)

    def append_if(
        self, log: str, records: Iterable[bytes], unchanged_since: Conditions, append_id: int | None
    ) -> Operation[BatchReceipt]:
        keys, conditions = _encode_conditions(unchanged_since)
        encoded = list(records)
        ranged("the number of records", len(encoded), 1, 65535)
        # The id lets the server recognize a resent request.
        request_id = secrets.randbelow(U64_MAX) + 1 if append_id is None else append_id
        head = text(log) + pack(">QQ", ranged("append_id", request_id, 1, U64_MAX), 0) + conditions
        pin = self._pins.get(log) or self._known.pin_for(log)
        pin = self._pins.setdefault(log, (yield from identify_log(log)) if pin == NO_EXT else pin)
        request = Request(
            wire.APPEND_IF, head + pin + encode_batch(encoded, 0, 0, 0), numbers("4Q4B"), Feature.KEYS
        )
        request.is_call_repeatable = append_id is not None
        try:
            offset, next_offset, _, _, _, _, flags, _, _ = yield from send_pinned(request)
        except Refused as error:
            if error.code != Code.KEY_CHANGED or error.conflict is None or error.conflict[0] >= len(keys):
                raise
            raise KeyChanged(keys[error.conflict[0]], error.conflict[1]) from None
        offset = self._known.issue(log, offset, pin)
        return BatchReceipt(offset, next_offset, append_id is not None and bool(flags & _DUPLICATE))


def encode_key(key: Text) -> bytes:
    data = to_bytes("key", key)
    ranged("the length of a key", len(data), 0, 65535)
    return data


def _encode_conditions(unchanged_since: Conditions) -> tuple[list[bytes], bytes]:
    if not isinstance(unchanged_since, Mapping):
        raise TypeError("unchanged_since must map each key to an offset, such as {'order-7': next_offset}")
    count = ranged("the number of keys in unchanged_since", len(unchanged_since), 1, _CONDITIONS_MAX)
    keys, conditions = [], pack(">H", count)
    for key, since in unchanged_since.items():
        keys.append(encode_key(key))
        conditions += long_bytes(keys[-1]) + pack(
            ">Q", ranged(f"unchanged_since[{key!r}]", since, 0, U64_MAX)
        )
    return keys, conditions


def parse_key_page(fields: Fields) -> KeyPage:
    next_offset, log_start, committed_end, count = fields.numbers("3QH")
    records = []
    for _ in range(count):
        offset, append_time, _term = fields.numbers("3Q")
        records.append(decode_record(Fields(fields.sized("I")).sized("I"), offset, append_time))
    ext = fields.end()
    if records and _TLV_FIRST_IS_COPY in ext:
        records[0].copy = True
    return KeyPage(records, next_offset, committed_end, wire.log_pin(ext), log_start)
