"""Appends single records: at once, with an idempotency key, or on a schedule."""

from __future__ import annotations

import uuid
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from struct import pack
from typing import Any

from . import wire
from .errors import Code, Refused
from .fingerprint import untraced_fingerprint
from .identity import KnownLogs, current_pin, pin_of_uid
from .producer import ProducerPool
from .records import Headers, decode_record, encode_batch, encode_fields, encode_json
from .request import Operation, Request, numbers, send
from .routing import Router
from .scheduled import idempotency_key_of
from .wire import NO_EXT, NONE, Duration, Feature, Text, long_bytes, text, to_bytes

Value = Text | dict[str, Any] | list[Any] | None
CONCURRENT_APPENDS_MAX = 64  # per client and log, because a log remembers a limited number of producers
_TLV_KEY = 6
_ACCEPTS_CANCELED = wire.sized("ext", pack(">HHB", 9, 1, 1))  # not critical, so any server accepts it
_REPLACE = 2  # a flag of SCHEDULE
_DUPLICATE, _CANCELED, _REPLACED = 1, 2, 4  # the flags of its response


@dataclass(frozen=True)
class Receipt:
    """The result of an append. A stored record has an offset. A scheduled record has an id and a due time."""

    offset: int | None = None
    scheduled_id: int | None = None
    due: datetime | None = None
    duplicate: bool = False  # the idempotency key was known, and this is the result of its first use
    canceled: bool = False  # a duplicate of a scheduled record that was canceled, so nothing is scheduled
    replaced: bool = False  # `replace` has canceled a pending record


def _receipt_at(offset: int) -> Receipt:
    """Equals `Receipt(offset)`. The constructor of a frozen class would set each default separately."""
    receipt = object.__new__(Receipt)
    receipt.__dict__.update(_EMPTY_RECEIPT, offset=offset)
    return receipt


_EMPTY_RECEIPT = vars(Receipt())


class Appender:
    """Appends to logs by name, and notices when a name has come to mean a different log."""

    def __init__(self, router: Router, known: KnownLogs, on_log_replaced: Callable[[str], object]):
        self._router, self._known, self._on_log_replaced = router, known, on_log_replaced
        self._pools: dict[str, ProducerPool] = {}
        self._identities: dict[str, _LogIdentity] = {}

    def append(
        self,
        log: str,
        value: Value,
        key: Text | None,
        headers: Headers,
        at: datetime | None,
        after: Duration | None,
        idempotency_key: Text | None,
        replace: bool,
    ) -> Operation[Receipt]:
        encoded = encode_value(value, key, headers)
        once, due = encode_append_options(at, after, idempotency_key, replace)
        identity = self._identities.get(log) or self._identities.setdefault(log, _LogIdentity())

        def store(pin: bytes) -> Operation[tuple[Receipt, bytes]]:
            if due is None and once is None:
                pool = self._pools.get(log) or self._pools.setdefault(log, ProducerPool(log))
                offset, pin = yield from pool.append(encoded)
                return _receipt_at(self._known.issue(log, offset, pin)), pin
            pin = (yield from current_pin(log)) if pin == NO_EXT else pin
            target = KeyedAppend(self._known, log, pin, once, due)
            fingerprint = (
                NO_EXT if once is None else untraced_fingerprint(decode_record(encoded[4:], -1), due)
            )
            return (yield from target.store(encoded, fingerprint))

        receipt: Receipt
        receipt, pin = yield from self._router.on_any_cluster(lambda: _on_current_log(store, identity.pin))
        if identity.update(pin):
            self._on_log_replaced(log)
        return receipt


class _LogIdentity:
    """The log that a name meant at the last append. Its pin keeps a resent request out of a newer log."""

    def __init__(self) -> None:
        self.pin = NO_EXT
        # A concurrent append may report an old pin late. `setdefault` is atomic, and needs no lock that a
        # signal handler could find taken.
        self._seen: dict[bytes, object] = {NO_EXT: None}

    def update(self, pin: bytes) -> bool:
        """Returns True for the first append that reaches a replacement."""
        if pin in self._seen or self._seen.setdefault(pin, caller := object()) is not caller:
            return False
        pins = list(self._seen)
        self.pin = pins[-1]
        return pin != pins[1]


def _on_current_log[T](store: Callable[[bytes], Operation[T]], pin: bytes) -> Operation[T]:
    try:
        return (yield from store(pin))
    except Refused as error:
        # If nothing was stored, the caller means the log that has this name now.
        if error.code != Code.LOG_CHANGED or error.outcome_unknown:
            raise
    return (yield from store(NO_EXT))


def encode_value(value: Value, key: Text | None, headers: Headers) -> bytes:
    if isinstance(value, (dict, list)):
        value = encode_json(value)
    data = None if value is None else to_bytes("a value that is not a dict or list", value)
    return encode_fields(data, None if key is None else to_bytes("key", key), headers)


def encode_append_options(
    at: datetime | None, after: Duration | None, idempotency_key: Text | None, replace: bool
) -> tuple[bytes | None, bytes | None]:
    """Returns the encoded idempotency key and due time."""
    once = None if idempotency_key is None else idempotency_key_of(idempotency_key)
    due = None if at is None and after is None else _encode_due(at, after, _REPLACE if replace else 0)
    if replace and (once is None or due is None):
        raise ValueError("replace needs an idempotency_key, and at or after")
    return once, due


def _encode_due(at: datetime | None, after: Duration | None, flags: int) -> bytes:
    if after is not None:
        if at is not None:
            raise ValueError("give at or after, not both")
        return pack(">BQ", flags | 1, wire.milliseconds("after", after, 3653))
    return pack(">BQ", flags, wire.unix_ms_of("at", at))


@dataclass
class KeyedAppend:
    """An append that an idempotency key makes safe to resend. Without the caller's key, it generates one."""

    known: KnownLogs
    log: str
    pin: bytes
    key: bytes | None
    due: bytes | None

    def store(self, record: bytes, fingerprint: bytes) -> Operation[tuple[Receipt, bytes]]:
        key, batch = long_bytes(self.key or uuid.uuid4().bytes), encode_batch([record], 0, 0, 0)
        if self.due is None:
            return self._append_once(key, wire.merge_ext(self.pin, fingerprint), batch)
        canceled = NO_EXT if self.key is None else _ACCEPTS_CANCELED
        ext = wire.merge_ext(self.pin, wire.critical(_TLV_KEY, key), fingerprint, canceled)
        return self._schedule(self.due, ext, batch)

    def _schedule(self, due: bytes, ext: bytes, batch: bytes) -> Operation[tuple[Receipt, bytes]]:
        payload = text(self.log) + due + ext + batch
        request = Request(
            wire.SCHEDULE, payload, numbers("BQIQ16s"), Feature.SCHEDULES, is_repeatable=self.pin != NO_EXT
        )
        request.is_call_repeatable = self.key is not None
        if due[0] & _REPLACE:  # a resent request could undo a later replacement
            request.needs, request.is_repeatable = Feature.SCHEDULES | Feature.SCHEDULE_IDS, False
        flags, first_id, _, due_ms, log_uid, _ = yield from send(request)
        pin = pin_of_uid(log_uid)
        receipt = Receipt(
            scheduled_id=self.known.issue(self.log, first_id, pin, is_id=True),
            due=wire.datetime_of(due_ms),
            duplicate=bool(self.key and flags & _DUPLICATE),
            canceled=bool(flags & _CANCELED),
            replaced=bool(flags & _REPLACED),
        )
        return receipt, pin

    def _append_once(self, key: bytes, ext: bytes, batch: bytes) -> Operation[tuple[Receipt, bytes]]:
        payload = text(self.log) + key + pack(">QQ", NONE, 0) + ext + batch
        request = Request(
            wire.APPEND_ONCE,
            payload,
            numbers("4Q4B"),
            Feature.IDEMPOTENCY_KEYS,
            is_repeatable=self.pin != NO_EXT,
            is_call_repeatable=self.key is not None,
        )
        offset, _, _, _, _, _, flags, _, response_ext = yield from send(request)
        pin = wire.log_pin(response_ext) or self.pin
        return Receipt(self.known.issue(self.log, offset, pin), duplicate=bool(flags & 1)), pin
