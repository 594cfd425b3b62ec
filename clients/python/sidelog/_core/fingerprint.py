"""The fingerprint by which the server recognizes a repeated request with an idempotency key."""

from __future__ import annotations

import hashlib
import re
from struct import unpack

from . import wire
from .records import Record, encode

_TLV_OF_APPEND, _TLV_OF_SCHEDULE = 4, 8
_AFTER = 1
_TRACE_HEADER = re.compile(
    "traceparent|tracestate|baggage|b3|x-b3-.*|uber-trace-id|x-amzn-trace-id|x-cloud-trace-context"
    "|sentry-trace|x-datadog-.*|(?-i:sidelog-task-nonce)",
    re.ASCII | re.IGNORECASE | re.DOTALL,
)


def untraced_fingerprint(record: Record, due: bytes | None) -> bytes:
    """Returns an ext block with the fingerprint that the request would have without its trace headers."""
    kept = [header for header in record.headers if not _TRACE_HEADER.fullmatch(header[0])]
    if len(kept) == len(record.headers):
        return wire.NO_EXT
    body = encode(record._replace(headers=kept))
    if due is not None:
        flags, time_ms = unpack(">BQ", due)
        body = b"%d %d " % (flags & _AFTER, time_ms) + body
    return wire.critical(
        _TLV_OF_APPEND if due is None else _TLV_OF_SCHEDULE, hashlib.sha256(body).digest()[:16]
    )
