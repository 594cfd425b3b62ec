"""Protocol constants, field encodings and argument checks."""

from __future__ import annotations

import enum
import functools
import math
import struct
from collections.abc import Collection, Iterable
from datetime import UTC, datetime, timedelta
from struct import pack
from typing import Any

HELLO, AUTH, PING, GOAWAY, CANCEL, CREATE_LOG = 0x01, 0x02, 0x03, 0x04, 0x05, 0x11
PRODUCE, INIT_PRODUCER, SCHEDULE, CANCEL_SCHEDULED, APPEND_ONCE = 0x20, 0x21, 0x24, 0x25, 0x28
FETCH, PUT_POSITION, GET_POSITION = 0x30, 0x35, 0x36
CREATE_GROUP, DESCRIBE_GROUPS, CLAIM, SETTLE, EXTEND = 0x40, 0x42, 0x43, 0x44, 0x45
DEFINE_GROUP, ALTER_GROUP, DESCRIBE_JOB, CHANGE_JOB = 0x50, 0x51, 0x55, 0x56
DESCRIBE_LOG, JOB_STATUS, COMPLETE = 0x13, 0x47, 0x48
CANCEL_SCHEDULED_KEY, DESCRIBE_SCHEDULED = 0x27, 0x3A
SET_CRON, DELETE_CRON, RUN_CRON, LIST_CRONS = 0x19, 0x1A, 0x1B, 0x1C
APPEND_IF, SET_KEY_INDEX, DESCRIBE_KEY_INDEX, FETCH_KEY = 0x2A, 0x2B, 0x2C, 0x39
DELETE_LOG, LIST_LOGS, TRIM, ALTER_LOG = 0x12, 0x14, 0x15, 0x16
SET_KEY_WINDOW, SET_BUDGET, DESCRIBE_BUDGET = 0x29, 0x2D, 0x2E
ENABLE_COMPACTION, DESCRIBE_COMPACTION = 0x1D, 0x1E
RUN_SCHEDULED, LIST_SCHEDULED = 0x26, 0x38
DELETE_GROUP, INSPECT_GROUPS, PURGE_GROUP = 0x41, 0x52, 0x53
RETRY_DEAD, LIST_JOBS, DISCARD_DEAD, FIND_JOBS = 0x46, 0x54, 0x57, 0x5B
RETRIABLE, OUTCOME_UNKNOWN, FATAL, REDIRECT = 1, 2, 4, 8  # bits of an error's class
RESPONSE, MORE = 1, 2  # the flags of a frame
LINEARIZABLE = 1  # the response includes everything that was acknowledged before the request
NONE, NO_EXT = 2**64 - 1, b"\0\0"
CURRENT = b"\0\4\0\4\0\0"  # an ext block with the empty TLV 4: the leader must confirm the response
U64_MAX = 2**53 - 1  # the protocol's limit for every u64 except NONE
TIMEOUT_MS = 5000
MAX_FRAME = 64 << 20
CRITICAL = 0x8000  # a bit of a TLV's type
TLV_LOG_UID = 2

Duration = float | timedelta  # a number means seconds
Text = str | bytes


class Feature(enum.IntFlag):
    NONE = 0
    GROUPS = 2
    JOBS = 4
    SCHEDULES = 8
    IDEMPOTENCY_KEYS = 16
    KEYS = 32
    CRON = 64
    OUTCOMES = 128
    SCHEDULE_IDS = 256
    BUDGET = 512
    APPEND_ID_CHECK = 1024
    ATTEMPTS = 2048
    FOLLOW_KEY = 4096
    FAIR = 8192
    JOB_SEARCH = 16384
    COMPACTION = 32768
    TABLE_START = 65536
    PREV_TERM = 131072


@functools.cache
def _codec_of(layout: str) -> struct.Struct:
    return struct.Struct(f">{layout}")


class Fields:
    """Reads the fields of a message in order. Raises struct.error if the message is too short."""

    def __init__(self, data: bytes):
        self.data, self.at = data, 0

    def numbers(self, layout: str) -> tuple[Any, ...]:
        codec = _codec_of(layout)
        return codec.unpack(self.take(codec.size))

    def number(self, layout: str) -> int:
        return int(self.numbers(layout)[0])

    def take(self, size: int) -> bytes:
        start, end = self.at, self.at + size
        if end > len(self.data):
            raise struct.error("it is too short")
        self.at = end
        return self.data[start:end]

    @property
    def left(self) -> int:
        return len(self.data) - self.at

    def sized(self, layout: str = "H") -> bytes:
        return self.take(self.number(layout))

    def text(self) -> str:
        return self.sized().decode(errors="replace")

    def ext(self) -> dict[int, bytes]:
        block, found = Fields(self.sized()), {}
        while block.left:
            kind = block.number("H") & ~CRITICAL
            found[kind] = block.sized()
        return found

    def end(self) -> dict[int, bytes]:
        """Reads the ext block that ends a response."""
        found = self.ext()
        if self.left:
            raise struct.error("it is too long")
        return found


def to_bytes(what: str, value: Any) -> bytes:
    if type(value) is bytes:
        return value
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"{what} must be str or bytes, not {type(value).__name__}")


def sized(what: str, data: bytes) -> bytes:
    if len(data) > 65535:
        raise ValueError(f"{what} has at most 65,535 bytes")
    return len(data).to_bytes(2) + data


def long_bytes(data: bytes) -> bytes:
    return pack(">I", len(data)) + data


def ranged(what: str, number: int, lowest: int, highest: int) -> int:
    is_number = isinstance(number, int) and (highest == 1 or not isinstance(number, bool))  # 0 to 1 is a flag
    if not is_number or not lowest <= number <= highest:
        raise ValueError(f"{what} must be a whole number from {lowest:,} to {highest:,}, not {number!r}")
    return number


def count_limit(limit: int | None) -> int:
    return U64_MAX if limit is None else ranged("limit", limit, 1, U64_MAX)


def check_names(kind: str, given: Iterable[str], expected: Collection[str]) -> None:
    for name in given:
        if name not in expected:
            raise TypeError(f"{name!r} is not a {kind} setting; expected {', '.join(expected)}")


def unix_ms_of(what: str, moment: datetime | None) -> int:
    if not isinstance(moment, datetime) or moment.utcoffset() is None:
        raise ValueError(f"{what} must be a datetime with a time zone, such as datetime.now(timezone.utc)")
    return max(0, math.ceil(moment.timestamp() * 1000))


def milliseconds(what: str, duration: Duration, days_max: float) -> int:
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(seconds, (int, float)) or not 0 <= seconds <= days_max * 86400:
        raise ValueError(
            f"{what} must be seconds or a timedelta, from 0 to {days_max:g} days, not {duration!r}"
        )
    return math.ceil(seconds * 1000)


def datetime_of(unix_ms: int) -> datetime:
    return datetime.fromtimestamp(unix_ms / 1000, UTC)


def critical(kind: int, value: bytes) -> bytes:
    """Returns an ext block with one field that the server must not ignore."""
    return sized("ext", pack(">H", CRITICAL | kind) + sized("an optional field", value))


def merge_ext(*blocks: bytes) -> bytes:
    return sized("ext", b"".join(block[2:] for block in blocks))


def text(value: str) -> bytes:
    return sized("a name", value.encode())


def frame(op: int, request_id: int, payload: bytes, flags: int = 0) -> bytes:
    return pack(">IBBHI", 8 + len(payload), op, flags, 0, request_id) + payload


def log_pin(ext: dict[int, bytes]) -> bytes:
    """Turns a response's ext block into one that makes later requests fail if the log has been replaced."""
    return critical(TLV_LOG_UID, ext[TLV_LOG_UID]) if TLV_LOG_UID in ext else b""
