"""The requests of compacted logs, which keep the latest record of each key."""

from __future__ import annotations

import logging
from dataclasses import dataclass
from datetime import datetime
from struct import pack

from . import wire
from .errors import Code, Refused
from .request import Operation, Request, numbers, send
from .wire import NO_EXT, Feature, Fields, text

TLV_COMPACTED, _TLV_MIRROR_LOADING = 1, 2  # in the response to DESCRIBE_BUDGET
_TLV_TABLE_START, _TLV_KEYLESS_RETAINED = 1, 2  # in the response to DESCRIBE_COMPACTION


@dataclass(frozen=True)
class CompactionStatus:
    """The state of compaction, as the log's leader reports it."""

    enabled: bool  # the log is compacted; otherwise all other fields are 0 or empty
    counted_at: datetime | None  # when the leader counted the next three fields; None before the first count
    live_keys: int  # the number of keys that have a value
    live_bytes: int  # the size of the latest records of those keys
    garbage_bytes: int  # the size of all other retained records
    keyless_expired: int  # the number of records that compaction has deleted because they had no key
    overdue_nodes: list[str]  # the nodes that may still have erased values after the deadline
    failure: str  # why compaction cannot continue; empty if it can
    # The next two fields are None for a plain log.
    table_start: int | None = None  # the offset below which no record is a key's current value
    keyless_retained: int | None = None  # the number of records without a key that the log still has


def describe_compaction(log: str) -> Operation[CompactionStatus]:
    return send(compaction_request(log, NO_EXT))


def compaction_request(log: str, pin: bytes) -> Request[CompactionStatus]:
    return Request(wire.DESCRIBE_COMPACTION, text(log) + pin, _parse_compaction, Feature.COMPACTION)


def require_compaction(log: str) -> Operation[None]:
    """Raises if the server cannot have compacted logs yet. The log need not exist."""
    try:
        yield from describe_compaction(log)
    except Refused as error:
        if error.code != Code.LOG_NOT_FOUND:
            raise


def enable_compaction(log: str, retain_ms: int) -> Operation[None]:
    """The server applies `retain_ms` once the log is compacted. With 0, the log keeps its retention time."""
    payload = text(log) + pack(">Q", retain_ms) + NO_EXT
    positions, _ = yield Request(wire.ENABLE_COMPACTION, payload, numbers("I"), Feature.COMPACTION)
    if positions:
        readers = "its named position" if positions == 1 else f"its {positions} named positions"
        logging.getLogger("sidelog").warning(
            "log %s is now compacted: readers of %s will get unchanged values again, as copies", log, readers
        )


def table_kind_request(log: str, pin: bytes) -> Request[tuple[bool, bool | None]]:
    """Asks whether a log is compacted, and whether it is loading if it is a mirror.

    Unlike DESCRIBE_COMPACTION, this works at every active version.
    """

    def parse(fields: Fields) -> tuple[bool, bool | None]:
        tlvs = numbers("Q?QQ?16s")(fields)[-1]
        loading = tlvs.get(_TLV_MIRROR_LOADING)
        return TLV_COMPACTED in tlvs, None if loading is None else any(loading)

    return Request(wire.DESCRIBE_BUDGET, text(log) + pin, parse, Feature.BUDGET | Feature.COMPACTION)


def _parse_compaction(fields: Fields) -> CompactionStatus:
    enabled, counted_ms, live_keys, live_bytes, garbage_bytes, keyless_expired = fields.numbers("?5Q")
    overdue_nodes = [fields.text() for _ in range(fields.number("H"))]
    failure, ext = fields.text(), fields.end()
    counted_at = wire.datetime_of(counted_ms) if counted_ms else None
    return CompactionStatus(
        enabled,
        counted_at,
        live_keys,
        live_bytes,
        garbage_bytes,
        keyless_expired,
        overdue_nodes,
        failure,
        table_start=_optional_number(ext.get(_TLV_TABLE_START)),
        keyless_retained=_optional_number(ext.get(_TLV_KEYLESS_RETAINED)),
    )


def _optional_number(value: bytes | None) -> int | None:
    return None if value is None else Fields(value).number("Q")
