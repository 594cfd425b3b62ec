"""Creates, changes, describes and deletes logs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from struct import pack
from typing import Any, TypedDict

from . import compaction, wire
from .errors import Code, Refused, refusal
from .identity import KnownLogs, pin_of_uid, send_pinned
from .request import Operation, Request, numbers, send
from .wire import NO_EXT, NONE, U64_MAX, Duration, Feature, Fields, milliseconds, ranged, text

_FSYNC = 1
_DURABILITIES = {1: "fsync", 2: "interval", 3: "memory"}
_COMPRESSIONS = {"none": 1, "gzip": 2, "zstd": 4}
_DROP_READ_UNCHANGED = 2
_BUDGET_MIN = 1 << 20
_RETAIN_DAYS_MAX = 365_000


class LogSettings(TypedDict, total=False):
    """The keyword arguments of `ensure_log` and `alter_log`. A setting that is omitted keeps its value."""

    retain: Duration  # older records are deleted, even if they are unread; 0 means no limit
    retain_bytes: int  # the oldest records beyond this size are deleted; 0 means no limit
    budget_bytes: int  # appends beyond this size are refused; at least 1 MiB, or 0 for no limit
    drop_read: bool  # records are deleted once all groups, positions and forwards have passed them
    key_index: bool  # enables `fetch_key` and `append_if`
    idempotency_window: Duration  # how long idempotency keys are remembered; 1 second to 30 days
    replication: int  # 1, 3 or 5
    compressions: Sequence[str]  # of none, gzip and zstd; a key index needs ["none"], which `ensure_log` sets
    compact: bool  # keeps each key's latest record beyond `retain`; implies `key_index`, and is permanent


@dataclass(frozen=True)
class LogInfo:
    """The state and the settings of a log. `LogSettings` explains the settings."""

    name: str
    uid: str  # changes when the log is recreated or restored
    log_start: int  # the offset of the earliest kept record
    committed_end: int  # the offset of the next record
    size_bytes: int
    created_at: datetime
    leader: str | None
    durability: str  # fsync, interval or memory
    replication: int
    compressions: list[str]
    retain: timedelta
    retain_bytes: int
    # These four are None in the result of `list_logs`, and with a server that lacks their features.
    budget_bytes: int | None = None
    drop_read: bool | None = None
    key_index: bool | None = None
    idempotency_window: timedelta | None = None

    segment_bytes: int = 0  # the size of a segment file
    compact: bool | None = None  # None in the same cases as `key_index`


def create_log(known: KnownLogs, log: str, key_index: bool) -> Operation[bool]:
    # This check comes first, so that a server without key indexes is not left with a new log.
    if key_index and (yield from _has_key_index(log)):
        return False
    return (yield from _create_or_alter(known, log, {"key_index": True} if key_index else {}))


def ensure_log(known: KnownLogs, log: str, settings: LogSettings) -> Operation[bool]:
    if settings.get("key_index") or settings.get("compact"):
        settings = {"compressions": ["none"], **settings}
    if settings.get("compact") and settings.get("retain") is None:
        settings = {**settings, "retain": 0}  # this is refused, because the log may be new
    return _with_compaction(log, settings, lambda others: _create_or_alter(known, log, others))


def create_log_request(log: str, retain_ms: int, segment_bytes: int, for_key_index: bool) -> Request[Any]:
    """Sets the retention and the segment size atomically with the log's creation."""
    compressions = _COMPRESSIONS["none"] if for_key_index else 0
    fields = pack(">BBIQQQB", _FSYNC, 0, 0, 0, retain_ms, segment_bytes, compressions)
    return Request(wire.CREATE_LOG, text(log) + fields + NO_EXT, numbers("16s"))


def _create_or_alter(known: KnownLogs, log: str, settings: LogSettings) -> Operation[bool]:
    changes = _change_requests(log, settings)
    compressions = _COMPRESSIONS["none"] if settings.get("key_index") else 0
    fields = pack(">BBIQQQB", _FSYNC, settings.get("replication") or 0, 0, 0, 0, 0, compressions)
    needs = changes[0].needs if changes else Feature.NONE
    try:
        log_uid, _ = yield Request(wire.CREATE_LOG, text(log) + fields + NO_EXT, numbers("16s"), needs)
    except Refused as error:
        if error.code != Code.LOG_EXISTS:
            raise
        log_uid = None
    else:
        known.forget(log)
        known.note(log, pin_of_uid(log_uid))
    for request in changes:
        yield from send(request)
    return log_uid is not None


def alter_log(log: str, settings: LogSettings) -> Operation[None]:
    return _with_compaction(log, settings, lambda others: _alter(log, others))


def _alter(log: str, settings: LogSettings) -> Operation[None]:
    for request in _change_requests(log, settings):
        yield from send(request)


def _with_compaction[T](
    log: str, settings: LogSettings, apply: Callable[[LogSettings], Operation[T]]
) -> Operation[T]:
    """Applies the setting `compact`, and leaves the others to `apply`."""
    compact = settings.get("compact")
    if compact is None:
        return (yield from apply(settings))
    if not ranged("compact", compact, 0, 1):
        yield from _require_plain_log(log)
        return (yield from apply(settings))
    _check_compacted_settings(settings)
    # The log gets its retention time last, so that a failure leaves no log that deletes current values.
    others = settings.copy()
    retain_ms = milliseconds("retain", others.pop("retain", 0) or 0, _RETAIN_DAYS_MAX)
    others.pop("key_index", None)
    yield from compaction.require_compaction(log)
    result = yield from apply(others)
    yield from compaction.enable_compaction(log, retain_ms)
    return result


def _check_compacted_settings(settings: LogSettings) -> None:
    if settings.get("retain") in (0, timedelta(0)):
        raise ValueError("a compacted log must have a retention time, such as retain=timedelta(days=7)")
    if settings.get("retain_bytes"):
        raise ValueError("a compacted log cannot have retain_bytes, which deletes values: use budget_bytes")
    if settings.get("drop_read"):
        raise ValueError("a compacted log cannot have drop_read, which deletes current values")
    if settings.get("key_index") not in (None, True):
        raise ValueError(f"key_index must be True for a compacted log, not {settings['key_index']!r}")
    if _compression_mask(settings.get("compressions")) > _COMPRESSIONS["none"]:
        raise ValueError(f'compressions must be ["none"] for a compacted log, not {settings["compressions"]}')


def _require_plain_log(log: str) -> Operation[None]:
    try:
        is_compacted, _ = yield compaction.table_kind_request(log, NO_EXT)
    except Refused as error:
        if error.code not in (Code.LOG_NOT_FOUND, Code.UNSUPPORTED_FEATURE):
            raise
        return
    if is_compacted:
        message = f"{log} is compacted, and cannot become a plain log, whose retention would delete values"
        raise refusal(Code.INVALID_ARGUMENT, message)


def describe_log(known: KnownLogs, log: str) -> Operation[LogInfo]:
    info = yield from send(Request(wire.DESCRIBE_LOG, text(log) + wire.CURRENT, _parse_log))
    pin = pin_of_uid(bytes.fromhex(info.uid))
    known.note(log, pin)
    request = Request(wire.DESCRIBE_BUDGET, text(log) + pin, numbers("Q?QQ?16s"), Feature.BUDGET)
    try:
        budget, drop_read, _, window_ms, key_index, _, ext = yield from send(request)
    except Refused as error:
        if error.code != Code.UNSUPPORTED_FEATURE:
            raise
        return info
    return replace(
        info,
        budget_bytes=budget,
        drop_read=drop_read,
        key_index=key_index,
        idempotency_window=timedelta(milliseconds=window_ms),
        compact=compaction.TLV_COMPACTED in ext,
    )


def list_logs(prefix: str) -> Operation[list[LogInfo]]:
    def parse(fields: Fields) -> list[LogInfo]:
        found = []
        while fields.left:  # once for each frame of the response
            found += [_parse_log(fields) for _ in range(fields.number("H"))]
            fields.ext()
        return found

    return send(Request(wire.LIST_LOGS, text(prefix) + NO_EXT, parse))


def trim_log(known: KnownLogs, log: str, offset: int) -> Operation[int]:
    pin = known.pin_for(log, offset)
    payload = text(log) + pack(">Q", ranged("offset", offset, 0, U64_MAX)) + pin
    request = Request(wire.TRIM, payload, numbers("Q"), is_repeatable=pin != NO_EXT)
    return int((yield from send_pinned(request))[0])


def delete_log(known: KnownLogs, log: str) -> Operation[None]:
    # A resent request could delete a log that was created in the meantime.
    yield Request(wire.DELETE_LOG, text(log) + NO_EXT, Fields.end, is_repeatable=False)
    known.forget(log)


def _has_key_index(log: str) -> Operation[bool]:
    request = Request(wire.DESCRIBE_KEY_INDEX, text(log) + NO_EXT, numbers("B4Q"), Feature.KEYS)
    try:
        return bool((yield from send(request))[0])
    except Refused as error:
        if error.code != Code.LOG_NOT_FOUND:
            raise
        return False


def _change_requests(log: str, settings: LogSettings) -> list[Request[Any]]:
    """Each request needs the features of all, so that a server that lacks one applies none of them."""
    wire.check_names("log", settings, LogSettings.__annotations__)
    changes = []
    if (key_index := settings.get("key_index")) is not None:
        changes.append((wire.SET_KEY_INDEX, pack(">B", ranged("key_index", key_index, 0, 1)), Feature.KEYS))
    if (window := settings.get("idempotency_window")) is not None:
        if (window_ms := milliseconds("idempotency_window", window, 30)) < 1000:
            raise ValueError(f"idempotency_window must be at least 1 second, not {window!r}")
        changes.append((wire.SET_KEY_WINDOW, pack(">Q", window_ms), Feature.IDEMPOTENCY_KEYS))
    if (retention := _encode_retention(settings)) != _encode_retention({}):
        # Compression must be off before an index is added, and until it is removed.
        changes.insert(0 if key_index else len(changes), (wire.ALTER_LOG, retention, Feature.NONE))
    if (budget := _encode_budget(settings)) != _encode_budget({}):
        changes.append((wire.SET_BUDGET, budget, Feature.BUDGET))
    needs = Feature(sum(feature for _, _, feature in changes))
    return [Request(op, text(log) + fields + NO_EXT, Fields.end, needs) for op, fields, _ in changes]


def _encode_retention(settings: LogSettings) -> bytes:
    size, age, copies = settings.get("retain_bytes"), settings.get("retain"), settings.get("replication")
    return pack(
        ">QQBB",
        NONE if size is None else ranged("retain_bytes", size, 0, U64_MAX),
        NONE if age is None else milliseconds("retain", age, _RETAIN_DAYS_MAX),
        0 if copies is None else ranged("replication", copies, 1, 5),
        _compression_mask(settings.get("compressions")),
    )


def _compression_mask(names: Sequence[str] | None) -> int:
    if names is not None and (not names or set(names) - _COMPRESSIONS.keys()):
        raise ValueError(f'compressions must be a list of "none", "gzip" or "zstd", not {names!r}')
    return sum(_COMPRESSIONS[name] for name in set(names or ()))


def _encode_budget(settings: LogSettings) -> bytes:
    size, drop_read = settings.get("budget_bytes"), settings.get("drop_read")
    return pack(
        ">QB",
        NONE if size is None else ranged("budget_bytes", size, _BUDGET_MIN if size else 0, U64_MAX),
        _DROP_READ_UNCHANGED if drop_read is None else ranged("drop_read", drop_read, 0, 1),
    )


def _parse_log(fields: Fields) -> LogInfo:
    name = fields.text()
    log_uid, log_start, committed_end, _fence, size, created, _term = fields.numbers("16s6Q")
    leader = fields.text()
    _replicas = [(fields.text(), fields.number("B")) for _ in range(fields.number("H"))]
    durability, replication, _, retain_bytes, retain_ms, segment_bytes, mask = fields.numbers("BBIQQQB")
    return LogInfo(
        name=name,
        uid=log_uid.hex(),
        log_start=log_start,
        committed_end=committed_end,
        size_bytes=size,
        created_at=wire.datetime_of(created),
        leader=leader or None,
        durability=_DURABILITIES.get(durability, "unknown"),
        replication=replication,
        compressions=[name for name, bit in _COMPRESSIONS.items() if mask & bit],
        retain=timedelta(milliseconds=retain_ms),
        retain_bytes=retain_bytes,
        segment_bytes=segment_bytes,
    )
