"""Keeps the stored crons of a queue equal to those in the code. docs/reference/tasks.md describes the marks.

A cron without a mark is changed only if the code declares its name.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import timedelta
from typing import NamedTuple

from .._core import cron
from .._core.cron import Cron
from .._core.errors import Refused
from .._core.records import Record, encode
from .._core.request import Operation
from .._core.wire import Duration, milliseconds
from .._work.dispatcher import Warn
from .format import CRON_MARK_HEADER, header_text

ACTIVE_MARK = "active"


class DeclaredCron(NamedTuple):
    schedule: str | Duration
    record: Record
    zone: str
    skip_while: str

    def matches(self, stored: Cron) -> bool:
        schedule, zone = self.schedule, self.zone
        if isinstance(schedule, str):  # the server stores an expression in a normal form
            words = schedule.split()
            if words and not zone and "TZ=" in words[0]:
                zone = words.pop(0).partition("=")[2]
            schedule = " ".join(words)
        else:
            schedule = timedelta(milliseconds=milliseconds("a schedule", schedule, 366))
        return (
            schedule == stored.schedule
            and (zone or "UTC") == (stored.zone or "UTC")
            and self.skip_while == (stored.skip_while or "")
            and stored.record is not None
            and _with_mark(self.record, ACTIVE_MARK) == encode(stored.record)
        )

    def store(self, log: str, name: str, mark: str) -> Operation[None]:
        try:
            record = _with_mark(self.record, mark)
            yield from cron.set_cron(log, name, self.schedule, record, self.zone, self.skip_while)
        except Refused as error:
            error.args = (f'the cron "{name}": {error}',)
            raise


def mark_of(stored: Cron | None) -> str | None:
    return None if stored is None or stored.record is None else header_text(stored.record, CRON_MARK_HEADER)


def retired_from(mark: str | None) -> int | None:
    """Returns the offset from which a retired cron's runs are snoozed, or None for any other mark."""
    match = re.fullmatch(r"retired/([0-9]+)", mark or "")
    return int(match[1]) if match else None


def apply_crons(log: str, declared: Mapping[str, DeclaredCron], warn: Warn) -> Operation[list[Cron]]:
    """Stores the declared crons, and retires the other marked ones. Returns those retired earlier."""
    stored = {each.name: each for each in (yield from cron.list_crons(log, True))}
    for name, each in list(declared.items()):
        if name not in stored or not each.matches(stored[name]):
            yield from each.store(log, name, ACTIVE_MARK)
    undeclared = [each for each in stored.values() if each.name not in declared]
    for other in undeclared:
        if mark_of(other) == ACTIVE_MARK:
            yield from retire_cron(
                log, other, 0 if other.last_offset is None else other.last_offset + 1, warn
            )
    return [each for each in undeclared if retired_from(mark_of(each)) is not None]


def retire_cron(log: str, stored: Cron, from_offset: int, warn: Warn) -> Operation[bool]:
    """Changes only the mark. Returns False if that is refused, which must not stop a worker."""
    assert stored.record is not None, "a marked cron has a record"
    definition = DeclaredCron(stored.schedule, stored.record, stored.zone, stored.skip_while or "")
    try:
        yield from definition.store(log, stored.name, f"retired/{from_offset}")
    except Refused as error:
        if error.retriable:
            raise
        warn(f"could not retire {error}")
        return False
    return True


def recreate_crons(log: str, declared: Mapping[str, DeclaredCron]) -> Operation[None]:
    """Recreates each vanished cron as retired, because a newer release may have removed it."""
    stored = {each.name for each in (yield from cron.list_crons(log, False))}
    for name, each in list(declared.items()):
        if name not in stored:
            yield from each.store(log, name, "retired/0")


def _with_mark(record: Record, mark: str) -> bytes:
    headers = [header for header in record.headers if header[0] != CRON_MARK_HEADER]
    return encode(record._replace(headers=[*headers, (CRON_MARK_HEADER, mark)]))
