"""Remembers which log a name meant, because a recreated or restored log reuses offsets and scheduled ids.

A pin is an ext block with a log's uid. A request that carries it fails if the name now means another log.
"""

from __future__ import annotations

import os
import threading
from bisect import bisect_right

from . import wire
from .errors import Code, Error, Refused
from .request import Operation, Request, send
from .rollback import TermRange
from .wire import NO_EXT, Fields, text

# The errors after which a log or its group must be looked up again, for example after a restore.
REPLACEMENT_CODES = (Code.WRONG_CLUSTER, Code.LOG_CHANGED, Code.LOG_NOT_FOUND, Code.GROUP_NOT_FOUND)


_RANGES_MAX = 1_000
# All clients share this lock, because a client can be pickled. A forked child must not inherit it locked.
_REPLACEMENTS_LOCK = threading.RLock()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_REPLACEMENTS_LOCK.acquire,
        after_in_parent=_REPLACEMENTS_LOCK.release,
        after_in_child=_REPLACEMENTS_LOCK.release,
    )


class _PinnedNumber(int):
    """An offset or scheduled id from a log other than the one that the client remembers."""

    pin = NO_EXT


class _NumberSet:
    """Numbers as sorted ranges. At the limit, the two lowest ranges are joined, so no number is ever lost."""

    def __init__(self) -> None:
        self._bounds: list[int] = []  # the first number of each range, and the one after its last
        self._pending: list[int] = []  # has several numbers if a signal handler has interrupted `add`
        self._is_adding = False

    def __contains__(self, number: int) -> bool:
        return number in self._pending or bisect_right(self._bounds, number) % 2 == 1

    def add(self, number: int) -> None:
        self._pending.append(number)
        if self._is_adding:
            return
        try:
            self._is_adding = True
            while self._pending:
                self._insert(self._pending[0])
                del self._pending[0]
        finally:
            self._is_adding = False

    def _insert(self, number: int) -> None:
        bounds = self._bounds
        at = bisect_right(bounds, number)
        if at % 2 == 1:
            return
        bounds[at:at] = number, number + 1
        for gap in (at + 1, at - 1):  # an empty gap after or before the new range
            if 0 < gap < len(bounds) - 1 and bounds[gap] == bounds[gap + 1]:
                del bounds[gap : gap + 2]
        if len(bounds) > 2 * _RANGES_MAX:
            del bounds[1:3]


class _Replacement:
    """A log that has replaced the remembered one, with the numbers that it has returned to this client."""

    def __init__(self, pin: bytes, previous_pin: bytes) -> None:
        self.pin, self.previous_pin = pin, previous_pin
        self.offsets, self.ids = _NumberSet(), _NumberSet()


class KnownLogs:
    """The first log that a client saw under each name, and the latest log that has replaced it."""

    def __init__(self) -> None:
        self._pins: dict[str, bytes] = {}
        self._replacements: dict[str, _Replacement] = {}
        # Reads by key take no offset from other calls, so they start with the log of their first response.
        self.key_pins: dict[str, bytes] = {}
        # The pin and the latest batch of each log, for a call that continues where an earlier one stopped.
        self.last_batches: dict[str, tuple[bytes, TermRange]] = {}

    @classmethod
    def only(cls, log: str, pin: bytes) -> KnownLogs:
        known = cls()
        known.note(log, pin)
        return known

    def note(self, log: str, pin: bytes) -> None:
        if len(pin) > len(NO_EXT):
            self._pins.setdefault(log, pin)

    def forget(self, log: str) -> None:
        self._pins.pop(log, None)
        self._replacements.pop(log, None)
        self.key_pins.pop(log, None)
        self.last_batches.pop(log, None)

    def issue(self, log: str, number: int, pin: bytes, *, is_id: bool = False) -> int:
        """Prepares a number for the caller. It is normally a plain int, which every serializer accepts."""
        if pin == NO_EXT or self._pins.setdefault(log, pin) == pin:
            return number
        with _REPLACEMENTS_LOCK:
            latest = self._replacements.get(log)
            # A late response from the previous replacement must not displace the latest one.
            if latest is None or pin not in (latest.pin, latest.previous_pin):
                latest = self._replacements[log] = _Replacement(pin, latest.pin if latest else NO_EXT)
            if pin == latest.pin:
                (latest.ids if is_id else latest.offsets).add(int(number))
        pinned = _PinnedNumber(number)
        pinned.pin = pin
        return pinned

    def pin_for(self, log: str, number: int = 0) -> bytes:
        return number.pin if isinstance(number, _PinnedNumber) else self._pins.get(log, NO_EXT)

    def pin_for_job(self, log: str, number: int, *, is_id: bool = False) -> bytes:
        """Like `pin_for`, but also recognizes a number of the new log that was serialized and read back."""
        latest = self._replacements.get(log)
        if latest is not None and isinstance(number, int) and not isinstance(number, _PinnedNumber):
            with _REPLACEMENTS_LOCK:
                if number in (latest.ids if is_id else latest.offsets):
                    return latest.pin
        return self.pin_for(log, number)


def advise_forget(error: Error) -> None:
    if error.code in (Code.LOG_CHANGED, Code.WRONG_CLUSTER):
        error.args = (f"{error}; call client.forget(log) to use the offsets and ids of the new log",)


def send_pinned[T](request: Request[T]) -> Operation[T]:
    try:
        return (yield from send(request))
    except Refused as error:
        advise_forget(error)
        raise


def pin_of_uid(log_uid: bytes) -> bytes:
    return wire.critical(wire.TLV_LOG_UID, log_uid)


def uid_of_pin(pin: bytes) -> bytes:
    return pin[-16:]


def pin_request(log: str) -> Request[bytes]:
    """Asks for the pin of the log that has this name now."""

    def parse(fields: Fields) -> bytes:
        _name = fields.text()
        return pin_of_uid(fields.take(16))

    return Request(wire.DESCRIBE_LOG, text(log) + NO_EXT, parse)


def current_pin(log: str) -> Operation[bytes]:
    """Returns NO_EXT if the server does not describe the log. The write that follows then reports why."""
    try:
        return (yield from send(pin_request(log)))
    except Error as error:
        if error.code in (Code.LOG_NOT_FOUND, Code.FORBIDDEN):
            return NO_EXT
        error.outcome_unknown = False  # callers ask about their records, and none was sent
        raise
