"""Looks up, lists, runs and cancels scheduled records."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from struct import pack
from typing import Any

from . import wire
from .errors import Code, Unavailable, refusal
from .identity import KnownLogs, pin_of_uid, send_pinned
from .records import Record, decode_record
from .request import Operation, Request, numbers, outcomes, send
from .wire import NO_EXT, U64_MAX, Feature, Fields, Text, long_bytes, ranged, text, to_bytes

_STATES = {1: "pending", 2: "appended", 3: "canceled"}
_APPLIED, _NOT_YOURS = 0, 2
_HAS_MORE = 1
_TLV_SCHEDULED_ID = 8
_PAGE_SIZE = 1000


@dataclass(frozen=True)
class ScheduledStatus:
    """The state of a scheduled record."""

    state: str  # pending, appended, canceled or unknown
    offset: int | None = None  # once it is appended


@dataclass(frozen=True)
class ScheduledRecord:
    """A record that has not been appended yet."""

    scheduled_id: int
    due: datetime
    scheduled_by: str  # the identity of the client that scheduled the record
    record: Record | None  # None if the record is corrupt


def idempotency_key_of(key: Text) -> bytes:
    data = to_bytes("idempotency_key", key)
    ranged("the length of idempotency_key", len(data), 1, 256)
    return data


def describe_scheduled(known: KnownLogs, log: str, scheduled_id: int) -> Operation[ScheduledStatus]:
    pin = known.pin_for_job(log, scheduled_id, is_id=True)
    payload = text(log) + pack(">Q", ranged("scheduled_id", scheduled_id, 0, U64_MAX)) + pin
    request = Request(wire.DESCRIBE_SCHEDULED, payload, numbers("BQ"), Feature.SCHEDULE_IDS)
    code, offset, _ = yield from send_pinned(request)
    state = _STATES.get(code, "unknown")
    return ScheduledStatus(state, known.issue(log, offset, pin) if state == "appended" else None)


def list_scheduled(known: KnownLogs, log: str, limit: int | None) -> Operation[list[ScheduledRecord]]:
    found: list[ScheduledRecord] = []
    count_max, due_ms, last_id, pin, has_more = wire.count_limit(limit), 0, 0, NO_EXT, True
    while has_more and len(found) < count_max:
        payload = text(log) + pack(">QQH", due_ms, last_id, min(count_max - len(found), _PAGE_SIZE)) + pin
        rows, has_more, pin = yield Request(wire.LIST_SCHEDULED, payload, _parse_page, Feature.SCHEDULES)
        for last_id, due_ms, owner, record in rows:
            found.append(
                ScheduledRecord(
                    known.issue(log, last_id, pin, is_id=True), wire.datetime_of(due_ms), owner, record
                )
            )
    return found


def due_time_of(log: str, pin: bytes, scheduled_id: int) -> Operation[datetime | None]:
    """Returns None if the record is no longer pending."""
    rows = yield from _list_one(log, pin, scheduled_id)
    return wire.datetime_of(rows[0][1]) if rows else None


def pending_record_of(log: str, pin: bytes, scheduled_id: int) -> Operation[Record | None]:
    """Returns None if the record is no longer pending, or is corrupt."""
    rows = yield from _list_one(log, pin, scheduled_id)
    return rows[0][3] if rows else None


def _list_one(log: str, pin: bytes, scheduled_id: int) -> Operation[list[tuple[Any, ...]]]:
    only = wire.critical(_TLV_SCHEDULED_ID, pack(">Q", scheduled_id))
    payload = text(log) + pack(">QQH", 0, 0, 1) + wire.merge_ext(pin, only)
    return (yield from send(Request(wire.LIST_SCHEDULED, payload, _parse_page, Feature.SCHEDULES)))[0]


def cancel_scheduled(known: KnownLogs, log: str, scheduled_id: int) -> Operation[bool]:
    payload = text(log) + b"\0" + _encode_id(known, log, scheduled_id)
    return _change_pending(Request(wire.CANCEL_SCHEDULED, payload, _parse_outcome, Feature.SCHEDULES))


def run_scheduled(known: KnownLogs, log: str, scheduled_id: int) -> Operation[bool]:
    payload = text(log) + _encode_id(known, log, scheduled_id)
    return _change_pending(
        Request(wire.RUN_SCHEDULED, payload, _parse_outcome, Feature.SCHEDULES, is_repeatable=False)
    )


def _encode_id(known: KnownLogs, log: str, scheduled_id: int) -> bytes:
    ids = pack(">HQ", 1, ranged("scheduled_id", scheduled_id, 0, U64_MAX))
    return ids + known.pin_for_job(log, scheduled_id, is_id=True)


def cancel_scheduled_by_key(log: str, key: Text) -> Operation[bool]:
    payload = text(log) + long_bytes(idempotency_key_of(key)) + NO_EXT
    # A resent request could cancel a record that was scheduled under this key in the meantime.
    return _change_pending(
        Request(wire.CANCEL_SCHEDULED_KEY, payload, _parse_outcome, Feature.SCHEDULE_IDS, is_repeatable=False)
    )


def _change_pending(request: Request[int]) -> Operation[bool]:
    outcome = yield from send_pinned(request)
    if outcome == _NOT_YOURS:
        raise refusal(Code.FORBIDDEN, "another identity has scheduled this record")
    if outcome != _APPLIED and request.was_in_doubt:
        lost = Unavailable(Code.CONNECTION_LOST, "the record is not pending; this call may have canceled it")
        lost.outcome_unknown = True
        raise lost
    return outcome == _APPLIED


def _parse_page(fields: Fields) -> tuple[list[tuple[Any, ...]], bool, bytes]:
    (flags, _pending, _next_due, _late_ms), _blocked = fields.numbers("B3Q"), fields.text()
    rows = []
    for _ in range(fields.number("H")):
        (scheduled_id, due_ms), owner, data = fields.numbers("QQ"), fields.text(), fields.sized("I")
        rows.append((scheduled_id, due_ms, owner, decode_record(data[4:], -1) if data else None))
    return rows, bool(flags & _HAS_MORE), pin_of_uid(fields.take(16))


def _parse_outcome(fields: Fields) -> int:
    _count = fields.number("Q")
    return outcomes(1)(fields)[0]
