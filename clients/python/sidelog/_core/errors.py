"""The exceptions that requests raise."""

from __future__ import annotations

import copy
import enum
import socket
import ssl
from struct import pack
from typing import Any

from .wire import NO_EXT, OUTCOME_UNKNOWN, RETRIABLE, Fields, text

_OS_ERROR_ATTRIBUTES = ("errno", "strerror", "reason", "library", "verify_code", "verify_message")


class Code(enum.IntEnum):
    """The values of `Error.code`. Negative codes come from the client. A newer server may send others."""

    MALFORMED = 1
    UNSUPPORTED_VERSION = 2
    UNKNOWN_OP = 3
    OP_NOT_ALLOWED = 4
    FRAME_TOO_LARGE = 5
    DUPLICATE_ID = 6
    UNSUPPORTED_FEATURE = 7
    TLS_REQUIRED = 8
    TOO_MANY_INFLIGHT = 9
    FLOW_CONTROL = 10
    SHUTTING_DOWN = 11
    IDLE_TIMEOUT = 12
    CONTROL_FLOOD = 13
    WRONG_CLUSTER = 14
    AUTH_REQUIRED = 100
    AUTH_FAILED = 101
    FORBIDDEN = 102
    LOG_NOT_FOUND = 200
    LOG_EXISTS = 201
    INVALID_ARGUMENT = 202
    OFFSET_OUT_OF_RANGE = 203
    CORRUPT_BATCH = 204
    BATCH_TOO_LARGE = 205
    UNSUPPORTED_COMPRESSION = 206
    DATA_LOSS = 207
    CANCELED = 208
    POSITION_NOT_FOUND = 209
    LOG_CHANGED = 210
    GROUP_NOT_FOUND = 211
    GROUP_EXISTS = 212
    WRONG_STATE = 213
    CRON_NOT_FOUND = 214
    OFFSET_MISMATCH = 300
    FENCED = 301
    PRODUCER_FENCED = 302
    SEQ_GAP = 303
    UNKNOWN_PRODUCER = 304
    STORAGE_FULL = 305
    SEQ_REUSED = 306
    POSITION_MISMATCH = 307
    LOG_STOPPED = 308
    CURSOR_MISMATCH = 309
    IDEMPOTENCY_KEY_REUSED = 310
    KEY_CHANGED = 311
    NO_KEY_INDEX = 312
    NOT_LEADER = 400
    NO_LEADER = 401
    TIMEOUT = 402
    LEADERSHIP_LOST = 403
    OVERLOADED = 404
    BEHIND = 405
    INTERNAL = 500
    CONNECT_FAILED = -1
    CONNECTION_LOST = -2
    CLIENT_CLOSED = -3
    TIMED_OUT = -4
    PROTOCOL_VIOLATION = -5
    PRODUCER_FAILED = -6


class Error(Exception):
    """The base class of all request failures. Test its attributes, because messages may change."""

    code: int = 0
    retriable = False  # the same call may succeed later, and repeating it cannot store a record twice
    outcome_unknown = False  # the request may have taken effect
    retry_after = 0.0  # seconds that the server asks the client to wait
    stored = 0  # the number of records that `Producer.append` stored before it failed

    def __init__(self, code: int, message: str, retriable: bool = False):
        self.code, self.retriable = code, retriable
        super().__init__(f"{self.name}: {message}")

    @property
    def name(self) -> str:
        """The name of the code, such as LOG_NOT_FOUND."""
        return next((known.name for known in Code if known == self.code), f"ERROR_{self.code}")

    def __reduce__(self) -> Any:
        state = {**vars(self), **_os_attributes(self), "args": self.args}
        return allocate, (type(self),), state


class Refused(Error):
    """The server responded with an error."""

    def __init__(self, code: int, body: bytes):
        fields = Fields(body)
        self.kind, _, retry_after_ms = fields.numbers("BBI")
        # A producer has one batch in flight, so a gap means that acknowledged records were lost.
        retriable = bool(self.kind & RETRIABLE) and code != Code.SEQ_GAP
        super().__init__(code, fields.text(), retriable)
        self.args = (f"error {code:d}: {self}",)
        self.outcome_unknown = bool(self.kind & OUTCOME_UNKNOWN)
        self.retry_after = retry_after_ms / 1000
        details = fields.ext()
        limit = Fields(details[6]).number("Q") if 6 in details else None
        if limit is not None and str(limit) not in str(self):
            self.args = (f"{self} (limit {limit})",)
        self.leader: str | None = None  # the address of a node that can serve the request
        if 1 in details:
            leader = Fields(details[1])
            _node, _term, self.leader = leader.text(), leader.numbers("Q"), leader.text() or None
        # The existing offsets for OFFSET_OUT_OF_RANGE, and the damaged offsets for DATA_LOSS.
        self.range = range(*Fields(details[4]).numbers("QQ")) if 4 in details else None
        self._next_offset: int | None = Fields(details[9]).number("Q") if 9 in details else None
        # For KEY_CHANGED, the index of the violated condition and the offset of the record that violates it.
        self.conflict = Fields(details[12]).numbers("HQ") if 12 in details else None


class KeyChanged(Refused):
    """A conditional append stored nothing, because `key` has a newer record at `offset`. Read it again."""

    def __init__(self, key: bytes, offset: int):
        message = f"the key {key[:100]!r} has a newer record at offset {offset}, so nothing was appended"
        super().__init__(Code.KEY_CHANGED, _error_body(message, 0))
        self.key, self.offset = key, offset


class DamagedBatch(Error, ValueError):
    """A batch cannot be decoded. `next_offset` is the offset after it, if that is known."""

    next_offset: int | None = None


class Unavailable(Error, ConnectionError):
    """The client could not connect, the connection ended, or the server did not respond in time."""

    __str__ = Exception.__str__


# These subclasses let a program catch the exception that the socket itself would have raised.


class ConnectionRefused(Unavailable, ConnectionRefusedError):
    """Every address refused the connection."""


class UnknownHost(Unavailable, socket.gaierror):
    """The host name could not be resolved."""


class TimedOut(Unavailable, TimeoutError):
    """The server did not respond in time."""


class TlsFailed(Unavailable, ssl.SSLError):
    """The TLS handshake or the TLS connection failed."""


class Untrusted(TlsFailed, ssl.SSLCertVerificationError):
    """The client does not trust the server's certificate."""


_WRAPPERS: list[tuple[type[OSError], type[Unavailable]]] = [
    (ssl.SSLCertVerificationError, Untrusted),
    (ssl.SSLError, TlsFailed),
    (TimeoutError, TimedOut),
    (socket.gaierror, UnknownHost),
]


def allocate(kind: type[Exception]) -> Exception:
    return kind.__new__(kind)


def _os_attributes(error: BaseException) -> dict[str, Any]:
    return {name: getattr(error, name) for name in _OS_ERROR_ATTRIBUTES if hasattr(error, name)}


def wrap(
    cause: BaseException, code: int, context: str, retriable: bool, default: type[Unavailable] = Unavailable
) -> Unavailable:
    """Converts a socket error. The result keeps the error's base class and its attributes, such as errno."""
    kind = next((wrapper for base, wrapper in _WRAPPERS if isinstance(cause, base)), default)
    error = kind(code, f"{context}: {str(cause) or type(cause).__name__}", retriable)
    error.__setstate__(_os_attributes(cause))
    error.__cause__ = cause
    return error


def clone(error: Error) -> Error:
    """Requests that fail together each need their own exception, because callers modify it."""
    duplicate = copy.copy(error)
    duplicate.__cause__ = error.__cause__
    return duplicate


def forbid_repeat(error: Error) -> None:
    """For a call whose effect a second call would have again. It is retriable only if it had no effect."""
    if error.outcome_unknown:
        error.retriable = False


def refusal(code: int, message: str, kind: int = 0) -> Refused:
    """Builds the error that the server would have sent."""
    return Refused(code, _error_body(message, kind))


def _error_body(message: str, kind: int) -> bytes:
    return pack(">BBI", kind, 0, 0) + text(message) + NO_EXT


def violation(what: object) -> Unavailable:
    return Unavailable(Code.PROTOCOL_VIOLATION, f"the server broke the protocol: {what}")


def queue_timeout() -> TimedOut:
    return TimedOut(Code.TIMED_OUT, "earlier calls are still waiting for the server", True)


def client_closed() -> Unavailable:
    return Unavailable(Code.CLIENT_CLOSED, "the client was closed")
