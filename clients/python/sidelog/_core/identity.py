"""Remembers which log a name meant, because a recreated or restored log reuses offsets and scheduled ids.

A pin is an ext block with a log's uid. A request that carries it fails if the name now means another log.
"""

from __future__ import annotations

from . import wire
from .errors import Code, Error, Refused
from .request import Operation, Request, T, send
from .wire import NO_EXT, Fields, text

# The errors after which a log or its group must be looked up again, for example after a restore.
REPLACEMENT_CODES = (Code.WRONG_CLUSTER, Code.LOG_CHANGED, Code.LOG_NOT_FOUND, Code.GROUP_NOT_FOUND)


class _PinnedNumber(int):
    """An offset or scheduled id from a log other than the one that the client remembers."""

    pin = NO_EXT


class KnownLogs:
    """The first log that a client saw under each name."""

    def __init__(self) -> None:
        self._pins: dict[str, bytes] = {}
        # Reads by key take no offset from other calls, so they start with the log of their first response.
        self.key_pins: dict[str, bytes] = {}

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
        self.key_pins.pop(log, None)

    def issue(self, log: str, number: int, pin: bytes) -> int:
        """Prepares a number for the caller. It is normally a plain int, which every serializer accepts."""
        if pin == NO_EXT or self._pins.setdefault(log, pin) == pin:
            return number
        pinned = _PinnedNumber(number)
        pinned.pin = pin
        return pinned

    def pin_for(self, log: str, number: int = 0) -> bytes:
        return number.pin if isinstance(number, _PinnedNumber) else self._pins.get(log, NO_EXT)


def advise_forget(error: Error) -> None:
    if error.code in (Code.LOG_CHANGED, Code.WRONG_CLUSTER):
        error.args = (f"{error}; call client.forget(log) to use the offsets and ids of the new log",)


def send_pinned(request: Request[T]) -> Operation[T]:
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
