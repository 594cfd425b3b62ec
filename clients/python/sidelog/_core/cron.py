"""Crons: records that the server appends to a log on a recurring schedule."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from struct import pack

from . import wire
from .errors import Code, Refused
from .identity import KnownLogs, current_pin
from .records import Record, decode_record
from .request import Operation, Request, numbers, send
from .wire import NO_EXT, NONE, Duration, Feature, Fields, datetime_of, long_bytes, milliseconds, text

_HAS_MORE = 1


@dataclass(frozen=True)
class Cron:
    """The definition and the counters of a cron."""

    name: str
    schedule: str | timedelta  # an expression or an interval
    zone: str  # the time zone in which the expression is evaluated
    skip_while: str | None  # a run is skipped while this group has not finished the previous one
    next_due: datetime  # when the next run is due
    last_due: datetime | None  # the due time of the last record that the cron appended
    last_offset: int | None  # of the last record that the cron appended
    runs: int  # scheduled runs that were appended; manual runs are not counted
    missed: int  # due times that a later run stood in for, for example after downtime
    skipped: int  # due times at which the group `skip_while` had not finished the last run
    late: timedelta  # how long the next run is overdue
    blocked: str | None  # why the due run cannot be appended
    record: Record | None  # only from `list_crons` with `records`


def set_cron(
    log: str, name: str, schedule: str | Duration, record: bytes, zone: str, skip_while: str
) -> Operation[Cron]:
    def parse(fields: Fields) -> Cron:
        _flags, cron, _log_uid, _ = fields.number("B"), _parse_cron(fields), fields.take(16), fields.end()
        return cron

    if isinstance(schedule, str):
        timing = text(schedule) + pack(">Q", 0)
    else:
        timing = text("") + pack(">Q", milliseconds("a schedule that is not an expression", schedule, 366))
    payload = text(log) + text(name) + timing + text(zone) + text(skip_while) + long_bytes(record) + NO_EXT
    return send(Request(wire.SET_CRON, payload, parse, Feature.CRON))


def list_crons(log: str, records: bool) -> Operation[list[Cron]]:
    crons: list[Cron] = []
    while True:
        after = crons[-1].name if crons else ""
        payload = text(log) + pack(">B", bool(records)) + text("") + text(after) + NO_EXT
        page, has_more = yield from send(Request(wire.LIST_CRONS, payload, _parse_page, Feature.CRON))
        crons += page
        if not (page and has_more):
            return crons


def get_cron(log: str, name: str) -> Operation[Cron | None]:
    """Returns the cron with its record, or None."""
    payload = text(log) + pack(">B", True) + text(name) + text("") + NO_EXT
    try:
        page, _ = yield from send(Request(wire.LIST_CRONS, payload, _parse_page, Feature.CRON))
    except Refused as error:
        if error.code != Code.CRON_NOT_FOUND:
            raise
        return None
    return page[0]


def run_cron(known: KnownLogs, log: str, name: str) -> Operation[int]:
    pin = yield from current_pin(log)  # the response does not say which log the offset belongs to
    payload = text(log) + text(name) + pin
    request = Request(wire.RUN_CRON, payload, numbers("Q"), Feature.CRON, is_repeatable=False)
    return known.issue(log, (yield from send(request))[0], pin)


def delete_cron(log: str, name: str) -> Operation[bool]:
    payload = text(log) + text(name) + NO_EXT
    try:
        # A resent request would report that the cron did not exist.
        yield Request(wire.DELETE_CRON, payload, Fields.end, Feature.CRON, is_repeatable=False)
    except Refused as error:
        if error.code != Code.CRON_NOT_FOUND:
            raise
        return False
    return True


def _parse_page(fields: Fields) -> tuple[list[Cron], bool]:
    flags, count = fields.numbers("BH")
    crons, _log_uid, _ = [_parse_cron(fields) for _ in range(count)], fields.take(16), fields.end()
    return crons, bool(flags & _HAS_MORE)


def _parse_cron(fields: Fields) -> Cron:
    name, expression, every_ms = fields.text(), fields.text(), fields.number("Q")
    zone, skip_while = fields.text(), fields.text()
    next_due, last_due, last_offset, runs, missed, skipped, late_ms = fields.numbers("7Q")
    blocked, record = fields.text(), fields.sized("I")
    return Cron(
        name=name,
        schedule=expression or timedelta(milliseconds=every_ms),
        zone=zone,
        skip_while=skip_while or None,
        next_due=datetime_of(next_due),
        last_due=None if last_due == NONE else datetime_of(last_due),
        last_offset=None if last_offset == NONE else last_offset,
        runs=runs,
        missed=missed,
        skipped=skipped,
        late=timedelta(milliseconds=late_ms),
        blocked=blocked or None,
        record=decode_record(Fields(record).sized("I"), -1) if record else None,
    )
