#!/usr/bin/env python3
"""The sidelog client for Python: append records, read them, and work through them as jobs.

    client = sidelog.connect()
    client.append("jobs", {"to": "ada"})
    client.work("jobs", "mail", lambda job: print(job.json()))

It is one file that needs only the standard library, so it can be installed or copied. docs/guides/python.md is its
guide, and docs/guides/writing-a-client.md tells what the bytes mean. It is a program, too:

    printf 'hello\\nworld\\n' | python3 sidelog.py produce default
    python3 sidelog.py consume default [FROM | --position NAME]
"""
from __future__ import annotations

import contextlib
import enum
import inspect
import ipaddress
import json
import logging
import math
import os
import queue
import random
import selectors
import signal
import socket
import ssl
import struct
import sys
import threading
import time
import traceback
import uuid
import zlib
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from struct import pack, unpack_from
from typing import (
    Any, Callable, Dict, Generic, Iterable, Iterator, List, Mapping, NamedTuple, Optional, Sequence, Set, Tuple,
    Type, TypeVar, Union,
)

HELLO, AUTH, PING, GOAWAY, CANCEL, CREATE_LOG = 0x01, 0x02, 0x03, 0x04, 0x05, 0x11
PRODUCE, INIT_PRODUCER, SCHEDULE, CANCEL_SCHEDULED, APPEND_ONCE = 0x20, 0x21, 0x24, 0x25, 0x28
FETCH, PUT_POSITION, GET_POSITION = 0x30, 0x35, 0x36
CREATE_GROUP, CLAIM, SETTLE, EXTEND = 0x40, 0x43, 0x44, 0x45
RETRIABLE, OUTCOME_UNKNOWN, FATAL, REDIRECT = 1, 2, 4, 8  # bits of an error's class
RESPONSE = 1
POSITION_NOT_FOUND, SEQ_GAP, POSITION_MISMATCH = 209, 303, 307
KEY, HEADERS, NO_VALUE = 1, 2, 4  # the flags of a record
LINEARIZABLE = 1  # answer with all that was acknowledged before, whichever node it is
NONE, NO_EXT = 2**64 - 1, b"\0\0"
TIMEOUT_MS = 5000

_MAX_FRAME = 64 << 20
_CRITICAL = 0x8000  # of a TLV's type
_NEVER_IDLE = 0xFFFFFFFF
_ANSWER_TIMEOUT = TIMEOUT_MS / 1000 + 10
_WAIT = 20.0  # of a read at the end, and of a claim
_SILENCE = 5.0  # a server that is silent for so long gets a PING, and after as long again counts as dead
_PRODUCERS_MAX = 32  # appends of one client to one log at a time

_T = TypeVar("_T")
Duration = Union[float, timedelta]  # a number means seconds
Text = Union[str, bytes]
Headers = Union[Mapping[str, Text], Iterable[Tuple[str, Text]]]

logger = logging.getLogger("sidelog")


# Errors


class Code(enum.IntEnum):
    """What `Error.code` can be. A newer server may send other numbers; the negative ones are the client's own."""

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
    """Every failure of a request. Decide by its fields: messages may change."""

    code: int = 0
    retriable = False  # the same request may succeed later
    outcome_unknown = False  # the request may have had its effect all the same
    retry_after = 0.0  # seconds; 0 = no advice
    stored = 0  # of `Producer.append`: so many of its first records are on disk

    def __init__(self, code: int, message: str, retriable: bool = False):
        super().__init__(message)
        self.code, self.retriable = code, retriable

    @property
    def name(self) -> str:
        """The code's name, such as LOG_NOT_FOUND."""
        return next((known.name for known in Code if known == self.code), f"ERROR_{self.code}")

    def __reduce__(self) -> Any:
        return type(self).__new__, (type(self),), {**vars(self), "args": self.args}


class Refused(Error):
    """The server's answer is an error."""

    def __init__(self, code: int, body: bytes):
        fields = _Fields(body)
        self.kind, _, retry_after_ms = fields.numbers("BBI")
        # A gap before the only batch under way says that acknowledged records are gone: that does not pass.
        self.passes = bool(self.kind & RETRIABLE) and code != SEQ_GAP
        super().__init__(code, f"error {code}: {fields.text()}", self.passes)
        self.outcome_unknown = bool(self.kind & OUTCOME_UNKNOWN)
        self.retry_after = retry_after_ms / 1000
        details = fields.ext()
        self.leader: Optional[str] = None  # the address of a node that can do it
        if 1 in details:
            leader = _Fields(details[1])
            _node, _term, self.leader = leader.text(), leader.numbers("Q"), leader.text() or None
        # With OFFSET_OUT_OF_RANGE the offsets that there are, with DATA_LOSS those that are damaged.
        self.range = range(*_Fields(details[4]).numbers("QQ")) if 4 in details else None


class Unavailable(Error, ConnectionError):
    """No connection could be made, it ended, or no answer came in time."""

    __str__ = Exception.__str__


class _NobodyListens(Unavailable, ConnectionRefusedError):
    """Every address refuses connections."""


class _TimedOut(Unavailable, socket.timeout):
    """For programs that catch what the socket raises."""


class _TlsFailed(Unavailable, ssl.SSLError):
    """For programs that catch what the socket raises."""


class _Untrusted(_TlsFailed, ssl.SSLCertVerificationError):
    """The server's certificate is not accepted."""


def _kind_of(failure: Exception) -> Type[Unavailable]:
    if isinstance(failure, ssl.SSLError):
        return _Untrusted if isinstance(failure, ssl.SSLCertVerificationError) else _TlsFailed
    return _TimedOut if isinstance(failure, socket.timeout) else Unavailable


class DamagedBatch(Error, ValueError):
    """A batch cannot be read. `next_offset` is where the log goes on, if that is known."""

    next_offset: Optional[int] = None


def _refusal(code: int, message: str, kind: int = 0) -> Refused:
    """What the server would answer."""
    return Refused(code, pack(">BBI", kind, 0, 0) + text(message) + NO_EXT)


def _copy(error: Error) -> Error:
    """Each of the requests that fail together needs an error of its own."""
    make, arguments, state = error.__reduce__()
    twin: Error = make(*arguments)
    twin.__setstate__(state)
    return twin


# Records and their bytes


class _RecordFields(NamedTuple):
    value: Optional[bytes]
    key: Optional[bytes] = None
    time: int = 0  # milliseconds since 1970, 0 = unknown
    offset: int = -1  # its number in the log, which gives it


class Record(_RecordFields):
    """A tuple of value, key, time and offset. Its headers are an attribute only."""

    headers: Tuple[Tuple[str, bytes], ...] = ()

    def __new__(cls, value: Optional[bytes], key: Optional[bytes] = None, time: int = 0, offset: int = -1,
                headers: Headers = ()) -> Record:
        record = super().__new__(cls, value, key, time, offset)
        if headers:
            pairs = headers.items() if isinstance(headers, Mapping) else headers
            record.headers = tuple((name, _to_bytes("a header's value", data)) for name, data in pairs)
        return record

    def _replace(self, **changes: Any) -> Record:
        return Record(**{**self._asdict(), "headers": self.headers, **changes})

    def json(self) -> Any:
        """The value, parsed. None if there is no value."""
        return None if self.value is None else json.loads(self.value)


class _Fields:
    """Takes a message apart. Raises struct.error where it is too short."""

    def __init__(self, data: bytes):
        self.data, self.at = data, 0

    def numbers(self, layout: str) -> Tuple[Any, ...]:
        return struct.unpack(f">{layout}", self.take(struct.calcsize(f">{layout}")))

    def number(self, layout: str) -> int:
        return int(self.numbers(layout)[0])

    def take(self, size: int) -> bytes:
        if size > self.left:
            raise struct.error("it is too short")
        self.at += size
        return self.data[self.at - size:self.at]

    @property
    def left(self) -> int:
        return len(self.data) - self.at

    def sized(self, layout: str = "H") -> bytes:
        return self.take(self.number(layout))

    def text(self) -> str:
        return self.sized().decode(errors="replace")

    def ext(self) -> Dict[int, bytes]:
        block, found = _Fields(self.sized()), {}
        while block.left:
            kind = block.number("H") & ~_CRITICAL
            found[kind] = block.sized()
        return found

    def end(self) -> Dict[int, bytes]:
        """The ext with which an answer ends."""
        found = self.ext()
        if self.left:
            raise struct.error("it is too long")
        return found


def _to_bytes(what: str, value: Any) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"{what} must be str or bytes, not {type(value).__name__}")


def _sized(what: str, data: bytes) -> bytes:
    if len(data) > 65535:
        raise ValueError(f"{what} has at most 65,535 bytes")
    return pack(">H", len(data)) + data


def _long(data: bytes) -> bytes:
    return pack(">I", len(data)) + data


def _ranged(what: str, number: int, lowest: int, highest: int) -> int:
    if not isinstance(number, int) or not lowest <= number <= highest:
        raise ValueError(f"{what} must be a whole number from {lowest:,} to {highest:,}, not {number!r}")
    return number


def _milliseconds(what: str, duration: Duration, days_max: float) -> int:
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(seconds, (int, float)) or not 0 <= seconds <= days_max * 86400:
        raise ValueError(f"{what} must be seconds or a timedelta, from 0 to {days_max:g} days, not {duration!r}")
    return math.ceil(seconds * 1000)


def _critical(kind: int, value: bytes) -> bytes:
    """An ext with one field, which a server must not ignore."""
    return _sized("ext", pack(">H", _CRITICAL | kind) + _sized("an optional field", value))


def text(value: str) -> bytes:
    return _sized("a name", value.encode())


def same_log(answer: bytes, at: int) -> bytes:
    """Out of the ext of a log's first answer that of later requests, which are refused if it is another log by then."""
    return _same_log(_Fields(answer[at:]).ext())


def _same_log(ext: Dict[int, bytes]) -> bytes:
    return _critical(2, ext[2]) if 2 in ext else b""


def encode(record: Record) -> bytes:
    rest = b"" if record.key is None else _sized("a key", _to_bytes("a key", record.key))
    if record.headers:
        rest += pack(">H", _ranged("the number of headers", len(record.headers), 1, 65535))
        rest += b"".join(text(name) + _sized("a header's value", value) for name, value in record.headers)
    rest += b"" if record.value is None else _to_bytes("a record's value", record.value)
    flags = (record.key is not None) * KEY | bool(record.headers) * HEADERS | (record.value is None) * NO_VALUE
    return pack(">IBQ", 9 + len(rest), flags, _ranged("a record's time", record.time, 0, 2**53 - 1)) + rest


def encode_batch(records: List[bytes], producer: int, epoch: int, seq: int) -> bytes:
    body = b"".join(records)
    covered = pack(">IIHHQQ", len(body), len(records), 0, epoch, producer, seq) + body
    head = bytes(32) + pack(">I", zlib.crc32(covered)) + covered[:28]
    return b"SLB1" + pack(">I", zlib.crc32(head)) + head + body


def _corrupt(why: str) -> DamagedBatch:
    return DamagedBatch(Code.CORRUPT_BATCH, why)


def _decode_record(data: bytes, offset: int) -> Record:
    fields = _Fields(data)
    flags, stamp = fields.numbers("BQ")
    key = fields.sized() if flags & KEY else None
    headers = [(fields.text(), fields.sized()) for _ in range(fields.number("H") if flags & HEADERS else 0)]
    if flags > 7 or stamp >= 2**53 or flags & NO_VALUE and fields.left:
        raise struct.error("a record of it is wrong")
    return Record(None if flags & NO_VALUE else fields.take(fields.left), key, stamp, offset, headers)


def _has_sound_head(batch: bytes) -> bool:
    return len(batch) >= 72 and batch[:8] == b"SLB1" + pack(">I", zlib.crc32(batch[8:72]))


def decode_batch(batch: bytes) -> List[Record]:
    """The records of a batch. Raises DamagedBatch where a bit of it is wrong."""
    if not _has_sound_head(batch):
        raise _corrupt("its checksum is wrong")
    first, _, body_crc, size, count, packing = unpack_from(">QQIIIH", batch, 24)
    if (body_crc, size) != (zlib.crc32(batch[44:]), len(batch) - 72):
        raise _corrupt("its checksum is wrong")
    records: List[Record] = []
    try:
        body = _Fields(unpack_body(batch[72:], packing))
        while body.left:
            records.append(_decode_record(body.sized("I"), first + len(records)))
    except (struct.error, zlib.error) as error:
        raise _corrupt("it is not whole") from error
    if not records or len(records) != count:
        raise _corrupt("it has another number of records than it says")
    return records


def unpack_body(body: bytes, packing: int) -> bytes:
    if packing == 0:
        return body
    if packing != 1:
        raise DamagedBatch(Code.UNSUPPORTED_COMPRESSION, "its compression is not known here")
    size, gzip = unpack_from(">I", body)[0], zlib.decompressobj(31)
    data = gzip.decompress(body[4:], min(size, _MAX_FRAME) + 1)
    if len(data) != size or not gzip.eof:
        raise _corrupt("it has another size than it says")
    return data


# One connection


class _Feature(enum.IntFlag):
    NONE = 0
    GROUPS = 2
    JOBS = 4
    SCHEDULES = 8
    IDEMPOTENCY_KEYS = 16


class _Slot:
    """Where the answer to one request arrives."""

    def __init__(self, op: int, id: int):
        self.op, self.id, self.filled = op, id, threading.Event()
        self.outcome: Union[bytes, Error] = b""

    def fill(self, outcome: Union[bytes, Error]) -> None:
        self.outcome = outcome
        self.filled.set()


def _frame(op: int, id: int, payload: bytes, flags: int = 0) -> bytes:
    return pack(">IBBHI", 8 + len(payload), op, flags, 0, id) + payload


def _violation(what: object) -> Unavailable:
    return Unavailable(Code.PROTOCOL_VIOLATION, f"the server broke the protocol: {what}")


class _Terms(NamedTuple):
    """What a server has granted in its answer to HELLO."""

    features: int = 0
    max_frame: int = 72 << 10
    max_batch: int = 64 << 10
    idle: float = 30.0


def _read_exactly(sock: socket.socket, size: int) -> bytes:
    data = bytearray()
    while len(data) < size:
        piece = sock.recv(min(size - len(data), 1 << 16))
        if not piece:
            raise ConnectionError("the server has closed the connection")
        data += piece
    return bytes(data)


class _Connection:
    """Carries the requests of any number of threads.

    Only its own thread touches the socket. So it reads while it writes and answers PINGs whatever the callers do,
    and TLS, which is not safe for two threads, sees one.
    """

    def __init__(self, sock: socket.socket):
        self.terms = _Terms()
        self.is_draining = False  # it takes no new requests, and ends with its last answer
        self.ended_at: Optional[float] = None
        self._sock, self._lock = sock, threading.Lock()
        self._slots: Dict[int, _Slot] = {}
        self._last_id, self._output, self._input = 0, bytearray(), bytearray()
        self._heard_at, self._pinged_at = time.monotonic(), math.inf
        self._alarm, self._bell = socket.socketpair()
        for each in sock, self._alarm, self._bell:
            each.setblocking(False)
        threading.Thread(target=self._run, name="sidelog-connection", daemon=True).start()

    def send(self, op: int, payload: bytes) -> _Slot:
        with self._lock:
            if self.ended_at is not None:
                raise Unavailable(Code.CONNECTION_LOST, "the connection has ended", True)
            self._last_id = self._last_id % 0xFFFFFFFF + 1
            slot = self._slots[self._last_id] = _Slot(op, self._last_id)
            self._write(_frame(op, slot.id, payload))
        return slot

    def cancel(self, slot: _Slot) -> None:
        with self._lock:
            if slot.id in self._slots:
                self._write(_frame(CANCEL, slot.id, NO_EXT))

    def drain(self) -> None:
        """Takes no lock, since the garbage collector may call it in any thread."""
        self.is_draining = True
        self.wake()

    def wake(self) -> None:
        with contextlib.suppress(OSError):
            self._bell.send(b"!")

    def end(self, why: Error) -> None:
        """What is unanswered has an unknown outcome."""
        why.outcome_unknown = True
        with self._lock:
            self.is_draining, self.ended_at = True, self.ended_at or time.monotonic()
            slots, self._slots = self._slots, {}
        self.wake()
        for slot in slots.values():
            slot.fill(_copy(why))

    def _write(self, data: bytes) -> None:
        """Wakes the thread. The caller holds the lock."""
        if self.ended_at is None:
            self._output += data
            self.wake()

    def _run(self) -> None:
        why: Error = Unavailable(Code.CONNECTION_LOST, "the connection has ended", True)
        try:
            with selectors.DefaultSelector() as selector:
                selector.register(self._alarm, selectors.EVENT_READ)
                selector.register(self._sock, selectors.EVENT_READ)
                while self.ended_at is None and (self._slots or not self.is_draining):
                    self._turn(selector)
        except Error as error:
            why = error
        except struct.error as error:
            why = _violation(error)
        except OSError as error:
            why = _kind_of(error)(Code.CONNECTION_LOST, f"no answer from the server: {error}", True)
        finally:
            self.end(why)
            with contextlib.suppress(OSError):
                self._sock.shutdown(socket.SHUT_RDWR)  # also for children that have inherited it
            for each in self._sock, self._alarm, self._bell:
                each.close()

    def _turn(self, selector: selectors.BaseSelector) -> None:
        timeout = self._watch_silence()
        with self._lock, contextlib.suppress(BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            while self._output:
                del self._output[:self._sock.send(self._output[:1 << 16])]
        selector.modify(self._sock, selectors.EVENT_READ | (selectors.EVENT_WRITE if self._output else 0))
        selector.select(timeout)
        with contextlib.suppress(BlockingIOError):
            self._alarm.recv(4096)
        with contextlib.suppress(BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            while True:
                piece = self._sock.recv(1 << 16)
                if not piece:
                    raise ConnectionError("it has closed the connection")
                self._heard_at, self._pinged_at = time.monotonic(), math.inf
                self._input += piece
                self._take_frames()

    def _watch_silence(self) -> float:
        """Returns for how long there is nothing to do about it."""
        now = time.monotonic()
        if now >= self._pinged_at + _SILENCE:
            raise TimeoutError("it does not answer a PING")
        ping_at = self._heard_at + min(_SILENCE if self._slots else math.inf, self.terms.idle / 2)
        if now >= ping_at and self._pinged_at == math.inf:
            self._pinged_at = now
            self.send(PING, bytes(4) + NO_EXT)
        return (ping_at if self._pinged_at == math.inf else self._pinged_at + _SILENCE) - now

    def _take_frames(self) -> None:
        while len(self._input) >= 12:
            length, op, flags, status, id = unpack_from(">IBBHI", self._input)
            if not 8 <= length <= _MAX_FRAME:
                raise _violation(f"a frame of {length} bytes")
            if len(self._input) < 4 + length:
                return
            payload = bytes(self._input[12:4 + length])
            del self._input[:4 + length]
            if flags & RESPONSE:
                self._take_answer(op, id, Refused(status, payload) if status else payload)
            elif op == PING:
                with self._lock:
                    self._write(_frame(PING, id, payload[:4 + _Fields(payload).number("I")] + NO_EXT, RESPONSE))
            elif op == GOAWAY:
                why = Refused(_Fields(payload).number("H"), payload[2:])
                if why.kind & FATAL:
                    raise why
                self.is_draining = True

    def _take_answer(self, op: int, id: int, outcome: Union[bytes, Error]) -> None:
        with self._lock:
            slot = self._slots.get(id)
            if slot is None or slot.op != op:
                raise _violation(f"an answer to request {id}, which is not open")
            del self._slots[id]
        if isinstance(outcome, Refused) and outcome.kind & FATAL:
            self.is_draining = True
        slot.fill(outcome)


def _host_and_port(address: str) -> Tuple[str, int]:
    host, colon, port = address.strip().rpartition(":")
    if not colon or port.endswith("]"):
        host, port = address.strip(), "8400"
    if not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise ValueError(f"{address!r} is no address; expected HOST:PORT, such as 127.0.0.1:8400")
    return host.strip("[]"), int(port)


def _is_loopback(sock: socket.socket) -> bool:
    peer = ipaddress.ip_address(sock.getpeername()[0].partition("%")[0])
    return (getattr(peer, "ipv4_mapped", None) or peer).is_loopback


def _exchange_prefaces(sock: socket.socket) -> None:
    sock.sendall(b"\xfaSLGC\x01\x01\x00")
    answer = _read_exactly(sock, 8)
    status = int.from_bytes(answer[6:], "big")
    if answer[:5] != b"\xfaSLGC" or (status == 0 and answer[5] != 1):
        raise _violation(f"it is no sidelog: {answer.hex()}")
    if status != 0:
        advice = ": it wants TLS" if status == Code.TLS_REQUIRED else ""
        raise _refusal(status, f"the server refuses the connection{advice}", FATAL | (status == Code.SHUTTING_DOWN))


# Requests


@dataclass
class _Request(Generic[_T]):
    """One that is safe to repeat."""

    op: int
    payload: bytes
    parse: Callable[[_Fields], _T]
    needs: _Feature = _Feature.NONE
    wait: float = 0  # for how long it asks the server to wait
    patience: Optional[float] = None  # for how long it is repeated, in place of the client's
    timeout: float = _ANSWER_TIMEOUT  # for each answer, beyond `wait`
    canceled: Optional[threading.Event] = None
    jobs_payload: Optional[bytes] = None  # in place of `payload`, for a server with the feature JOBS
    connection: Optional[_Connection] = None  # the one that it was sent on last
    was_in_doubt: bool = False  # an earlier sending may have had its effect


def _await_answer(connection: _Connection, request: _Request[_T], limit: float) -> _T:
    """Sends a request once. A connection that takes longer than `limit` is given up."""
    terms = connection.terms
    payload = (request.jobs_payload if terms.features & _Feature.JOBS else None) or request.payload
    if request.needs & ~terms.features:
        raise _refusal(Code.UNSUPPORTED_FEATURE, "the server is too old for this request: upgrade it")
    if len(payload) + 8 > terms.max_frame:
        raise _refusal(Code.BATCH_TOO_LARGE, f"the server takes at most {terms.max_batch} bytes at once")
    slot, deadline = connection.send(request.op, payload), time.monotonic() + limit
    while request.canceled is not None and not slot.filled.wait(0.1) and time.monotonic() < deadline:
        if request.canceled.is_set():
            connection.cancel(slot)  # its answer may be on the way, so it is still awaited
            deadline = min(deadline, time.monotonic() + _SILENCE)
            break
    if not slot.filled.wait(max(0, deadline - time.monotonic())):
        connection.end(_TimedOut(Code.TIMED_OUT, "no answer from the server in time", True))
        slot.filled.wait()
    if isinstance(slot.outcome, Error):
        raise slot.outcome
    try:
        return request.parse(_Fields(slot.outcome))
    except struct.error as error:
        why = _violation(f"in its answer to op {request.op:02x}, {error}")
        connection.end(why)
        raise why from error


def _whole(fields: _Fields) -> bytes:
    return fields.data


def _numbers(layout: str) -> Callable[[_Fields], Tuple[Any, ...]]:
    """Parses an answer that has only numbers. The last item is its ext."""
    return lambda fields: (*fields.numbers(layout), fields.end())


def _outcomes(count: int) -> Callable[[_Fields], bytes]:
    def parse(fields: _Fields) -> bytes:
        outcomes, _ = fields.sized(), fields.end()
        if len(outcomes) != count:
            raise struct.error("it has another number of outcomes than was asked for")
        return outcomes

    return parse


@dataclass(frozen=True)
class Receipt:
    """What became of an append: a record has an offset, a scheduled one an id and a time."""

    offset: Optional[int] = None
    scheduled_id: Optional[int] = None
    due: Optional[datetime] = None
    duplicate: bool = False  # its idempotency key was known, and this is the first answer


class _Session:
    """What a client has in one process. A child of fork() needs its own."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.dialing = threading.Lock()
        self.connection: Optional[_Connection] = None
        self.dial_failure: Optional[Error] = None  # the latest
        self.closings = 0
        self.pools: Dict[str, _ProducerPool] = {}

    def __del__(self) -> None:
        if self.connection is not None:
            self.connection.drain()


class Client:
    """A connection to the first server that answers, and to the next one when it does not any more.

    It is safe for many threads, and across fork(). A request is repeated for `patience` seconds, but one to a
    server that was never there fails at once.
    """

    def __init__(self, addresses: Union[str, Sequence[str]], tls: Optional[ssl.SSLContext] = None,
                 patience: float = 60, *, token: Optional[str] = None):
        self.addresses = addresses.split(",") if isinstance(addresses, str) else list(addresses)
        for address in self.addresses or [""]:
            _host_and_port(address)
        self.tls, self.patience, self._token = tls, patience, token
        self.turn, self.max_batch = 0, 64 << 10
        self.cluster = bytes(16)  # any, until a server has said which
        self._leader: Optional[str] = None  # tried first, once
        self._refused_at = -math.inf  # when all addresses last refused connections
        self._own_session = _Session()
        self._raw: Optional[socket.socket] = None
        self.last_id = 0  # of the frames of `exchange`

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def create_log(self, log: str) -> bool:
        """Makes a log with the server's default settings. False if there is one already."""
        settings = pack(">BBIQQQB", 1, 0, 0, 0, 0, 0, 0)
        try:
            self._call(_Request(CREATE_LOG, text(log) + settings + NO_EXT, _numbers("16s")))
        except Refused as error:
            if error.code != Code.LOG_EXISTS:
                raise
            return False
        return True

    def create_group(self, log: str, group: str, *, by_key: bool = False, lease: Duration = 0, max_attempts: int = 0,
                     delay: Duration = 0, max_delay: Duration = 0, dead_log: str = "") -> bool:
        """Makes a group that begins with the log's first record. 0 means the server's default.

        False if there is one with these settings already; with others it raises Refused (GROUP_EXISTS).
        """
        settings = pack(
            ">BBQIHII", bool(by_key), 1, 0, _milliseconds("lease", lease, 0.5),
            _ranged("max_attempts", max_attempts, 0, 10_000), _milliseconds("delay", delay, 7),
            _milliseconds("max_delay", max_delay, 7),
        )
        payload = text(log) + text(group) + settings + text(dead_log) + NO_EXT
        return bool(self._call(_Request(CREATE_GROUP, payload, _numbers("B"), _Feature.GROUPS))[0])

    def append(self, log: str, value: Union[Text, Dict[str, Any], List[Any], None], *, key: Optional[Text] = None,
               headers: Headers = (), at: Optional[datetime] = None, after: Optional[Duration] = None,
               idempotency_key: Optional[Text] = None) -> Receipt:
        """Stores one record, once, whatever breaks meanwhile. A dict or list is stored as JSON.

        With `at` or `after` the record enters the log when it is due. With an `idempotency_key` the call itself may be
        repeated, also by another process, and stores nothing more.
        """
        if isinstance(value, (dict, list)):
            value = json.dumps(value, separators=(",", ":"), allow_nan=False)
        data = None if value is None else _to_bytes("a value that is no dict or list", value)
        record = encode(Record(data, None if key is None else _to_bytes("key", key), headers=headers))
        once = None if idempotency_key is None else _to_bytes("idempotency_key", idempotency_key)
        if once is not None:
            _ranged("the length of idempotency_key", len(once), 1, 256)
        if at is not None or after is not None:
            return self._schedule(log, record, _due(at, after), once)
        if once is not None:
            return self._append_once(log, record, once)
        return Receipt(self._session.pools.setdefault(log, _ProducerPool()).send(self, log, record))

    def cancel_scheduled(self, log: str, scheduled_id: int) -> bool:
        """True if the record will never enter its log. False if it is not pending, as when it has entered."""
        def parse(fields: _Fields) -> int:
            fields.number("Q")
            return _outcomes(1)(fields)[0]

        ids = pack(">BHQ", 0, 1, _ranged("scheduled_id", scheduled_id, 0, 2**53 - 1))
        request = _Request(CANCEL_SCHEDULED, text(log) + ids + NO_EXT, parse, _Feature.SCHEDULES)
        outcome = self._call(request)
        if outcome == 2:
            raise _refusal(Code.FORBIDDEN, "another identity has scheduled this record")
        if outcome != 0 and request.was_in_doubt:
            lost = Unavailable(Code.CONNECTION_LOST, "it is not pending, and may have been canceled by this call")
            lost.outcome_unknown = True
            raise lost
        return outcome == 0

    def consume(self, log: str, start: Optional[int] = None, *, follow: bool = False,
                on_damage: Optional[Callable[[DamagedBatch], object]] = None) -> Iterator[Record]:
        """The records from an offset on, or from the first that is left, up to the end; with `follow` for ever.

        A batch that cannot be read raises DamagedBatch, or goes to `on_damage` and is passed over.
        """
        return consume(self, log, start, follow=follow, on_damage=on_damage)

    def position(self, log: str, name: str) -> Position:
        """A reader's place in a log, which the server keeps under this name."""
        return Position(self, log, name)

    def work(self, log: str, group: str, handler: Callable[[Job], object], *, parallel: int = 1, lease: Duration = 0,
             name: str = "", until_empty: bool = False) -> None:
        """Runs a Worker here, until SIGTERM or Ctrl-C."""
        Worker(self, log, group, handler, parallel=parallel, lease=lease, name=name, until_empty=until_empty).run()

    def connect(self) -> None:
        """Connects now, not at the first request."""
        self._connection()

    def close(self) -> None:
        """Ends the connection and the requests that are under way. The next request makes a new one."""
        session = self._session
        session.closings += 1
        if session.connection is not None:
            session.connection.end(Unavailable(Code.CLIENT_CLOSED, "the client was closed"))
        raw, self._raw = self._raw, None
        if raw is not None:
            raw.close()

    def ask(self, op: int, payload: bytes) -> bytes:
        """Any request of the protocol. Asks until there is an answer, so it must be safe to repeat."""
        return self._call(_Request(op, payload, _whole))

    @property
    def sock(self) -> socket.socket:
        """A second connection, for one thread that speaks the protocol by hand. It is made at its first use."""
        if self._raw is None:
            self.connect()
            self._raw, is_private = self._open(self.addresses[self.turn])
            try:
                self._greet(self.exchange, is_private, _NEVER_IDLE)
            except BaseException:
                self._raw.close()
                self._raw = None
                raise
        return self._raw

    def exchange(self, op: int, payload: bytes) -> bytes:
        """Sends any request on `sock`, once, and returns its answer."""
        sock = self.sock
        self.last_id += 1
        sock.sendall(_frame(op, self.last_id, payload))
        while True:
            length, op, flags, status, id = struct.unpack(">IBBHI", self.read(12))
            answer = self.read(length - 8)
            if op == GOAWAY and answer[2] & FATAL:
                raise Refused(_Fields(answer).number("H"), answer[2:])
            if id == self.last_id and flags & RESPONSE:
                if status != 0:
                    raise Refused(status, answer)
                return answer

    def read(self, size: int) -> bytes:
        """So many bytes from `sock`. Records are read by `consume`."""
        return _read_exactly(self.sock, size)

    def _schedule(self, log: str, record: bytes, due: bytes, key: Optional[bytes]) -> Receipt:
        # A key of our own makes it safe to send again.
        ext = _critical(6, _long(key or uuid.uuid4().bytes))
        payload = text(log) + due + ext + encode_batch([record], 0, 0, 0)
        request = _Request(SCHEDULE, payload, _numbers("BQIQ16s"), _Feature.SCHEDULES)
        flags, first_id, _, due_ms, _, _ = self._call(request)
        return Receipt(None, first_id, datetime.fromtimestamp(due_ms / 1000, timezone.utc), bool(key and flags & 1))

    def _append_once(self, log: str, record: bytes, key: bytes) -> Receipt:
        head = text(log) + _long(key) + pack(">QQ", NONE, 0) + NO_EXT
        payload = head + encode_batch([record], 0, 0, 0)
        request = _Request(APPEND_ONCE, payload, _numbers("4Q4B"), _Feature.IDEMPOTENCY_KEYS)
        offset, _, _, _, _, _, flags, _, _ = self._call(request)
        return Receipt(offset, duplicate=bool(flags & 1))

    @property
    def _session(self) -> _Session:
        if self._own_session.pid != os.getpid():
            self._own_session = _Session()
        return self._own_session

    def _call(self, request: _Request[_T]) -> _T:
        session, began, pause = self._session, time.monotonic(), 0.025
        closings, failing_since = session.closings, math.inf
        patience = self.patience if request.patience is None else request.patience
        canceled = request.canceled or threading.Event()
        while True:
            request.connection = None
            try:
                if session.closings != closings:
                    raise Unavailable(Code.CLIENT_CLOSED, "the client was closed")
                request.connection = self._connection()
                timeout = request.timeout
                if request.patience is None:
                    timeout = min(timeout, max(1, began + patience - time.monotonic()))
                return _await_answer(request.connection, request, request.wait + timeout)
            except Error as error:
                now = time.monotonic()
                failing_since = min(failing_since, now)
                error.outcome_unknown |= request.was_in_doubt
                self._move_on_after(error, request.connection, now - failing_since)
                wait = error.retry_after or random.uniform(0, pause)
                deadline = min(failing_since, began + request.wait) + patience
                is_known = self.cluster != bytes(16)
                if not (error.retriable and is_known) or now + wait > deadline or canceled.wait(wait):
                    raise
                request.was_in_doubt = error.outcome_unknown
            pause = min(2 * pause, 2)

    def _move_on_after(self, error: Error, connection: Optional[_Connection], failing_for: float) -> None:
        """Leaves a node that stops, names a better one, or cannot reach a leader."""
        if connection is None or connection.is_draining or not isinstance(error, Refused):
            return
        if error.kind & REDIRECT and error.leader is not None:
            self._leader = error.leader
            connection.drain()
        is_cut_off = Code.NOT_LEADER <= error.code <= Code.LEADERSHIP_LOST and len(self.addresses) > 1
        if error.code == Code.SHUTTING_DOWN or (is_cut_off and failing_for >= 1):
            connection.drain()

    def _connection(self) -> _Connection:
        session = self._session
        earlier_failure = session.dial_failure
        with session.dialing:
            if session.connection is None or session.connection.is_draining:
                # Threads that have waited for one attempt share its failure, or the last would wait for them all.
                if session.dial_failure is not None and session.dial_failure is not earlier_failure:
                    raise _copy(session.dial_failure)
                try:
                    session.connection = self._dial_any(self.turn + (session.connection is not None))
                except Error as error:
                    session.dial_failure = _copy(error)
                    raise
            return session.connection

    def _dial_any(self, first: int) -> _Connection:
        leader, self._leader = self._leader, None
        if leader is not None:
            with contextlib.suppress(Error, OSError, ValueError):
                return self._dial(leader)
        failures: List[Exception] = []
        for turn in range(first, first + len(self.addresses)):
            address = self.addresses[turn % len(self.addresses)]
            try:
                connection = self._dial(address)
            except (Error, OSError) as error:
                failures.append(error)
            else:
                self.turn = turn % len(self.addresses)
                return connection
        failure = _connect_error(self.addresses, failures)
        if isinstance(failure, _NobodyListens):
            self._refused_at = time.monotonic()
        raise failure

    def _open(self, address: str) -> Tuple[socket.socket, bool]:
        """A socket that is ready for HELLO, and whether a token may be sent on it."""
        host, port = _host_and_port(address)
        # A host that is off refuses nothing.
        sock = socket.create_connection((host, port), timeout=1 if len(self.addresses) > 1 else 10)
        try:
            sock.settimeout(_SILENCE)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.tls is not None:
                sock = self.tls.wrap_socket(sock, server_hostname=host)
            _exchange_prefaces(sock)
            sock.settimeout(_ANSWER_TIMEOUT)
            return sock, self.tls is not None or _is_loopback(sock)
        except BaseException:
            sock.close()
            raise

    def _dial(self, address: str) -> _Connection:
        def exchange(op: int, payload: bytes) -> bytes:
            return _await_answer(connection, _Request(op, payload, _whole), _SILENCE)

        sock, is_private = self._open(address)
        connection = _Connection(sock)
        try:
            connection.terms = self._greet(exchange, is_private, 0)
        except BaseException:
            connection.end(Unavailable(Code.CONNECT_FAILED, "the handshake has failed"))
            raise
        connection.wake()  # to go by the idle time that was granted
        return connection

    def _greet(self, exchange: Callable[[int, bytes], bytes], is_private: bool, idle_ms: int) -> _Terms:
        grease = _sized("ext", pack(">HHB", 0x0A0A, 1, random.getrandbits(8)))
        hello = pack(">HIIQ16s", 1, _MAX_FRAME, idle_ms, sum(_Feature), self.cluster) + text("python/2") + grease
        fields = _Fields(exchange(HELLO, hello))
        try:
            _, max_frame, idle_ms, features, cluster = fields.numbers("HIIQ16s")
            _node, (max_batch, _, wants_token), _server = fields.text(), fields.numbers("IHB"), fields.text()
            _mechanisms, _ = [fields.text() for _ in range(fields.number("H"))], fields.end()
        except struct.error as error:
            raise _violation(f"in its answer to HELLO, {error}") from error
        if wants_token:
            if self._token is None:
                raise _refusal(Code.AUTH_REQUIRED, "the server wants a token: give one, as by SIDELOG_TOKEN")
            if not is_private:
                raise _refusal(Code.TLS_REQUIRED, "the token would leave this machine unencrypted: use TLS")
            exchange(AUTH, text("token") + _long(self._token.encode()) + NO_EXT)
        self.cluster, self.max_batch = cluster, max_batch
        return _Terms(features, max_frame, max_batch, idle_ms / 1000)


def _connect_error(addresses: List[str], failures: List[Exception]) -> Error:
    """It may pass unless every server has refused for good."""
    def passes(failure: Exception) -> bool:
        if isinstance(failure, Error):
            return failure.retriable
        return not isinstance(failure, ssl.SSLCertVerificationError)

    may_pass = any(map(passes, failures))
    telling = next((failure for failure in failures if isinstance(failure, Error)), failures[0])
    if isinstance(telling, Error) and not may_pass:
        telling.outcome_unknown = False
        return telling
    all_refuse = all(isinstance(each, ConnectionRefusedError) for each in failures)
    kind = _NobodyListens if all_refuse else _kind_of(telling)
    error = kind(Code.CONNECT_FAILED, f"no connection to {','.join(addresses)}: {telling}", may_pass)
    error.__cause__ = telling
    return error


def _due(at: Optional[datetime], after: Optional[Duration]) -> bytes:
    if after is not None:
        if at is not None:
            raise ValueError("give at or after, not both")
        return pack(">BQ", 1, _milliseconds("after", after, 3653))
    if not isinstance(at, datetime) or at.utcoffset() is None:
        raise ValueError("at must be a datetime with a time zone, such as datetime.now(timezone.utc)")
    return pack(">BQ", 0, max(0, math.ceil(at.timestamp() * 1000)))


def load_tls(folder: Optional[str] = None, ca: Optional[str] = None) -> ssl.SSLContext:
    """TLS with a folder as `sidelog certs` makes it, a file of authorities, or else those of the system."""
    tls = ssl.create_default_context(cafile=ca or (folder and os.path.join(folder, "ca.pem")))
    if folder and os.path.exists(os.path.join(folder, "client.pem")):
        tls.load_cert_chain(os.path.join(folder, "client.pem"), os.path.join(folder, "client-key.pem"))
    tls.set_alpn_protocols(["sidelog/1"])
    return tls


def connect(addresses: Union[str, Sequence[str], None] = None, *, tls: Optional[ssl.SSLContext] = None,
            token: Optional[str] = None, patience: float = 60, wait: float = 10) -> Client:
    """A connected client. It waits `wait` seconds for a server that is still starting; with 0 it connects later.

    What is not given comes from SIDELOG_TO (default 127.0.0.1:8400), SIDELOG_TOKEN, SIDELOG_TLS_DIR, SIDELOG_TLS_CA
    and SIDELOG_TLS, as for the `sidelog` command.
    """
    folder, ca, switch = (os.environ.get(f"SIDELOG_TLS{name}") or None for name in ("_DIR", "_CA", ""))
    if switch not in (None, "true", "false", "1", "0"):
        raise ValueError(f"SIDELOG_TLS must be true or false, not {switch!r}")
    if tls is None and (folder or ca or switch in ("true", "1")):
        tls = load_tls(folder, ca)
    addresses = addresses or os.environ.get("SIDELOG_TO") or "127.0.0.1:8400"
    client = Client(addresses, tls, patience, token=token or os.environ.get("SIDELOG_TOKEN") or None)
    deadline = time.monotonic() + wait
    while wait > 0:
        try:
            client.connect()
            break
        except Error as error:
            if not error.retriable or time.monotonic() > deadline:
                raise
            time.sleep(0.1)
    return client


# Appending


class Producer:
    """Appends to a log in order. Its batches have numbers, so that one which is sent again is stored once.

    It shuts out whoever has used its name for this log before. After an error with `outcome_unknown` it takes
    only that batch, until it is stored.
    """

    def __init__(self, client: Client, log: str, name: str = ""):
        self.client, self.log, self.name = client, log, name or f"python-{uuid.uuid4()}"
        self.id, self.epoch, self.seq, self.same_log = 0, 0, 0, NO_EXT
        self._lock, self._pid = threading.RLock(), os.getpid()
        self._in_doubt: Optional[List[bytes]] = None
        self._begin()

    def append(self, records: Iterable[Record]) -> None:
        """Stores them in order, in as few batches as the server takes. When it returns, all are on disk.

        After an Error the first `stored` are. If there are any, it is not `retriable`: a repeat would double them.
        """
        stored = 0
        with self._lock:
            for batch in self._batches(records):
                try:
                    self.send(batch)
                except Error as error:
                    if stored:
                        error.stored, error.retriable = stored, False
                        error.args = (f"{error}; the first {stored} of the records are stored",)
                    raise
                stored += len(batch)

    def _batches(self, records: Iterable[Record]) -> Iterator[List[bytes]]:
        batch: List[bytes] = []
        size = 72
        for record in map(encode, records):
            if batch and (size + len(record) > self.client.max_batch or len(batch) == 65535):
                yield batch
                batch, size = [], 72
            batch.append(record)
            size += len(record)
        if batch:
            yield batch

    def send(self, records: List[bytes]) -> int:
        """Stores encoded records as one batch, and returns the offset of the first."""
        if self._pid != os.getpid():
            raise Error(Code.PRODUCER_FAILED, "the producer belongs to the process before fork(): make a new one")
        with self._lock:
            is_first_try = self._in_doubt is None
            if not is_first_try and self._in_doubt != list(records):
                raise Error(Code.PRODUCER_FAILED, "an earlier batch of this producer has an unknown outcome")
            self._in_doubt = list(records)  # also if a KeyboardInterrupt comes between
            try:
                offset = self._produce(records, may_begin_anew=is_first_try)
            except Error as error:
                error.outcome_unknown |= not is_first_try
                if not error.outcome_unknown:
                    self._in_doubt = None
                raise
            self.seq, self._in_doubt = self.seq + 1, None
            return offset

    def _begin(self) -> None:
        request = _Request(INIT_PRODUCER, text(self.log) + text(self.name) + self.same_log, _numbers("QHQH"))
        try:
            self.id, self.epoch, self.seq, _window, ext = self.client._call(request)
        except Error as error:
            error.outcome_unknown = False  # of the records, which is what callers ask about
            raise
        self.same_log = _same_log(ext) or self.same_log

    def _produce(self, records: List[bytes], may_begin_anew: bool) -> int:
        head = text(self.log) + pack(">BBIQQ", 0, 0, TIMEOUT_MS, NONE, 0) + self.same_log
        request = _Request(PRODUCE, head + encode_batch(records, self.id, self.epoch, self.seq), _numbers("4Q4B"))
        try:
            return int(self.client._call(request)[0])
        except Refused as error:
            # A log remembers only its latest producers. If this was the first sending, it has stored nothing.
            if error.code != Code.UNKNOWN_PRODUCER or request.was_in_doubt or not may_begin_anew:
                raise
        self._begin()
        return self._produce(records, False)


class _ProducerPool:
    """The producers of `Client.append`: one for each thread that appends at the moment."""

    def __init__(self) -> None:
        self._permits = threading.Semaphore(_PRODUCERS_MAX)
        self._idle: queue.LifoQueue[Producer] = queue.LifoQueue()

    def send(self, client: Client, log: str, record: bytes) -> int:
        if not self._permits.acquire(timeout=client.patience):
            raise _TimedOut(Code.TIMED_OUT, "earlier appends to this log are still waiting for the server", True)
        try:
            with contextlib.suppress(queue.Empty):
                idle = self._idle.get_nowait()
                try:
                    return self._send_by(idle, record)
                except Refused as error:
                    # The caller names a log, and means the one that has this name now.
                    if error.code != Code.LOG_CHANGED or error.outcome_unknown:
                        raise
            return self._send_by(Producer(client, log), record)
        finally:
            self._permits.release()

    def _send_by(self, producer: Producer, record: bytes) -> int:
        offset = producer.send([record])
        self._idle.put(producer)
        return offset


# Reading


class Position:
    """A reader's next offset, stored in the log under a name. `offset` is None until one is stored."""

    def __init__(self, client: Client, log: str, name: str):
        self.client, self.log, self.name = client, log, name
        # An empty read at the end tells which log this is. An offset means nothing in another one.
        self.same_log = _fetch(client, log, 2, 0, NO_EXT, 0)[1]
        self.offset = self.stored()
        self._lock = threading.Lock()

    def consume(self, *, follow: bool = False,
                on_damage: Optional[Callable[[DamagedBatch], object]] = None) -> Iterator[Record]:
        """The records from here on, as by `Client.consume`. It stores nothing."""
        return consume(self.client, self.log, self.offset, self.same_log, follow=follow, on_damage=on_damage)

    def store(self, offset: int) -> None:
        """Call it after the work is done, with the last record's offset + 1.

        Raises Refused (POSITION_MISMATCH) if another reader has moved the position.
        """
        with self._lock:
            change = pack(">QQ", _ranged("offset", offset, 0, NONE), self.offset or 0)
            payload = text(self.log) + text(self.name) + change + self.same_log
            try:
                self.client._call(_Request(PUT_POSITION, payload, _numbers("Q")))
            except Refused as error:
                # After a lost answer, the repeated request finds its own change.
                if error.code != POSITION_MISMATCH or self.stored() != offset:
                    raise
            self.offset = offset

    def stored(self) -> Optional[int]:
        request = _Request(GET_POSITION, text(self.log) + text(self.name) + self.same_log, _numbers("Q"))
        try:
            return int(self.client._call(request)[0])
        except Refused as error:
            if error.code == POSITION_NOT_FOUND:
                return None
            raise


def _fetch(client: Client, log: str, origin: int, offset: int, same: bytes, wait: float) -> Tuple[int, bytes, bytes]:
    """The offset to begin with, the ext for the next request, and batches. `origin`: 0 offset, 1 first, 2 end."""
    def parse(fields: _Fields) -> Tuple[int, bytes, bytes]:
        return fields.numbers("3Q")[0], _same_log(fields.ext()) or same, fields.take(fields.left)

    where = pack(">BBQ", origin, LINEARIZABLE, _ranged("start", offset, 0, 2**53 - 1)) + text("")
    payload = text(log) + where + pack(">III", 1, 1 << 20, int(wait * 1000)) + same
    return client._call(_Request(FETCH, payload, parse, wait=wait, patience=math.inf if wait else None))


def consume(client: Client, log: str, start: Optional[int] = None, same: bytes = NO_EXT, *, follow: bool = False,
            on_damage: Optional[Callable[[DamagedBatch], object]] = None) -> Iterator[Record]:
    """See `Client.consume`."""
    while True:
        start, same, batches = _fetch(client, log, start is None, start or 0, same, _WAIT if follow else 0)
        if not batches and not follow:
            return
        at = 0
        while at < len(batches):
            head = batches[at:at + 72]
            first, _, _, size, count = unpack_from(">QQIII", head.ljust(72), 24)
            try:
                records = decode_batch(batches[at:at + 72 + size])
            except DamagedBatch as cause:
                error = DamagedBatch(cause.code, f"the batch of offset {start}: {cause}")
                error.next_offset = first + count if _has_sound_head(head) and first + count > start else None
                if on_damage is None or error.next_offset is None:
                    raise error from cause
                on_damage(error)
            else:
                yield from records[max(0, start - first):]
            start, at = max(start, first + count), at + 72 + size


# Working

_DONE, _AGAIN, _RELEASE, _DEAD, _SNOOZE = range(1, 6)
_OK, _ALREADY_SETTLED = 0, 1
_LOSSES = {1: "the job was canceled, or is finished", 2: "another worker has the job", 3: "the lease has expired"}
_TLV_WORKER_NAME = _TLV_TIMEOUT = 0x10  # in a request, and in the answer to CLAIM
_TIMEOUT_GRACE = 10.0  # from the group's timeout until the worker goes on without the handler
_LEASE_AFTER_DISCONNECT = 5.0  # what the server leaves of a lease whose connection has ended
_ERROR_BYTES_MAX = 1024
_WARNING_PAUSE = 30.0  # between two warnings of a server that is away
_STOP_PATIENCE = 10.0  # how long a worker that stops tries to settle
# From this attempt on, a job whose lease has run out runs with nothing beside it, so that one which kills the process
# uses up no attempts but its own.
_ISOLATED_FROM_ATTEMPT = 3


class Retry(Exception):
    """Raise it in a handler: the attempt has failed, and the next one is due after `delay`."""

    def __init__(self, reason: str, delay: Duration):
        super().__init__(reason)
        self.delay_ms = _milliseconds("delay", delay, 7)


class Snooze(Exception):
    """Raise it in a handler: the job comes again after `delay`, and uses up no attempt."""

    def __init__(self, delay: Duration):
        super().__init__("snoozed")
        self.delay_ms = _milliseconds("delay", delay, 7)


class Dead(Exception):
    """Raise it in a handler: no further attempt can help, so the job becomes a dead letter now."""


@dataclass(frozen=True, eq=False)
class Job:
    """A record that this worker holds. It may have been handed out before."""

    record: Record
    attempt: int  # from 1
    max_attempts: int
    fence: int  # rises with every claim, so another system can refuse a worker that was replaced
    lost: threading.Event = field(default_factory=threading.Event)  # it is no longer ours: give up by raising

    @property
    def value(self) -> Optional[bytes]:
        return self.record.value

    def json(self) -> Any:
        return self.record.json()


@dataclass(eq=False)
class _Lease:
    job: Job
    token: bytes
    seconds: float
    is_suspect: bool
    timeout: float = math.inf  # the group's, for one attempt
    claimed_at: float = field(default_factory=time.monotonic)
    renewed_at: float = 0
    connection: Optional[_Connection] = None  # the server ties a lease to the one that renewed it last
    is_refused: bool = False  # the server will not extend it

    @property
    def interval(self) -> float:
        """Two extensions in a row may be late, also after an end of the connection that the worker has not seen."""
        return min(self.seconds, _LEASE_AFTER_DISCONNECT) / 3

    def ends_at(self, refused_at: float) -> float:
        """While all addresses refuse connections, no server runs that could cut the lease short."""
        cut_at = None if self.connection is None else self.connection.ended_at
        cut_end = math.inf if cut_at is None else max(cut_at, refused_at) + _LEASE_AFTER_DISCONNECT
        return min(self.renewed_at + self.seconds, cut_end, self.claimed_at + self.timeout)

    @property
    def timeout_error(self) -> Optional[str]:
        """Once it is that late. The server's timeout has begun a little before the worker's."""
        is_late = time.monotonic() + 0.1 >= self.claimed_at + self.timeout
        return f"the attempt did not finish in the group's timeout of {self.timeout:g} s" if is_late else None


@dataclass(eq=False)
class _Settlement:
    lease: _Lease
    action: int
    delay_ms: int = NONE
    error: str = ""

    def encode(self) -> bytes:
        return self.lease.token + pack(">BQ", self.action, self.delay_ms) + text(self.error)


def _parse_claim(fields: _Fields) -> Tuple[List[_Lease], int]:
    lease_ms, max_attempts, backlog, count = fields.numbers("IHQH")
    leases = []
    for _ in range(count):
        token, offset, _, _, attempt, flags = fields.numbers("40sQQQHB")
        record = _decode_record(_Fields(fields.sized("I")).sized("I"), offset)
        job = Job(record, attempt, max_attempts, unpack_from(">Q", token, 20)[0])
        is_suspect = bool(flags & 1) and attempt >= min(_ISOLATED_FROM_ATTEMPT, max_attempts)
        leases.append(_Lease(job, token, lease_ms / 1000, is_suspect))
    timeout_ms = _Fields(fields.end().get(_TLV_TIMEOUT, bytes(4))).number("I")
    for lease in leases:
        lease.timeout = timeout_ms / 1000 or math.inf
    return leases, backlog


def _error_text(error: BaseException) -> str:
    """The error and its causes. Of a long text the beginning and the end, where the first cause is."""
    chain: List[BaseException] = []
    cause: Optional[BaseException] = error
    while cause is not None and len(chain) < 10:
        chain.append(cause)
        cause = cause.__cause__ or (None if cause.__suppress_context__ else cause.__context__)
    lines = ("".join(traceback.format_exception_only(type(each), each)).strip() for each in chain)
    data = "; caused by ".join(lines).encode(errors="replace")
    if len(data) > _ERROR_BYTES_MAX:
        half = _ERROR_BYTES_MAX // 2 - 2
        data = data[:half] + "…".encode() + data[-half:]
    return data.decode(errors="ignore")


def _call_handler(handler: Callable[[Job], object], job: Job) -> None:
    result = handler(job)
    if inspect.iscoroutine(result):
        import asyncio  # slow to import, and seldom needed

        asyncio.run(result)
    elif inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError("the handler is a generator, so calling it does no work")


class Worker:
    """Calls `handler` for the jobs of a group, in up to `parallel` threads, and extends their leases meanwhile.

    A job is done when its handler returns. After an exception it comes again; see also Retry, Snooze and Dead.
    The worker waits for a server that is away. `lease` 0 means the group's. `name` is what the group's list of
    workers shows, by default HOST:PID.
    """

    def __init__(self, client: Client, log: str, group: str, handler: Callable[[Job], object], *, parallel: int = 1,
                 lease: Duration = 0, name: str = "", until_empty: bool = False):
        if not callable(handler):
            raise TypeError("handler must be a function that takes a job")
        self._client, self._handler, self._until_empty = client, handler, until_empty
        self._parallel, self._lease_ms = _ranged("parallel", parallel, 1, 1000), _milliseconds("lease", lease, 0.5)
        self._names, self._label = text(log) + text(group), f"log {log}, group {group}"
        name = name or f"{socket.gethostname()[:64]}:{os.getpid()}"
        _ranged("the length of name", len(name.encode()), 1, 200)
        self._own_name = _sized("ext", pack(">H", _TLV_WORKER_NAME) + _sized("name", text(name)))
        self._changed = threading.Condition()  # guards the next three
        self._held: Set[_Lease] = set()  # until their handlers have ended
        self._settlements: List[_Settlement] = []  # until they are answered
        self._has_ended = False
        self._starts: queue.SimpleQueue[Optional[_Lease]] = queue.SimpleQueue()
        self._stopping, self._ended = threading.Event(), threading.Event()
        self._failure: Optional[BaseException] = None
        self._warned_at = -math.inf
        self._thread = threading.Thread(target=self._work, name="sidelog-worker", daemon=True)

    def start(self) -> Worker:
        """Works in the background. Call `stop` and `join` before the program ends."""
        self._thread.start()
        return self

    def stop(self) -> None:
        """Claims no more, finishes the jobs that it has begun, and gives back the rest. It does not wait."""
        self._stopping.set()

    def join(self) -> None:
        """Waits for the end. Raises the error that has ended the worker, if one has."""
        while not self._ended.wait(1):  # on Windows only a wait with a limit can be interrupted
            pass
        if self._failure is not None:
            raise self._failure

    def run(self) -> None:
        """Works until it is stopped: in the main thread also by SIGTERM or Ctrl-C. A second signal does not wait."""
        is_main = threading.current_thread() is threading.main_thread()
        before = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM) if is_main}

        def restore() -> None:
            for number, handler in before.items():
                signal.signal(number, signal.SIG_DFL if handler is None else handler)

        def on_signal(*_: object) -> None:
            restore()
            self.stop()

        for number in before:
            signal.signal(number, on_signal)
        try:
            self.start().join()
        finally:
            restore()

    def _work(self) -> None:
        chores = [self._send_settlements, self._keep_leases, self._watch_leases, self._abandon_hung_handlers]
        for job in [self._run_handlers] * self._parallel + chores:
            self._spawn(job)
        self._guarded(self._claim_until_stopped)
        with self._changed:
            self._changed.wait_for(self._is_idle)
            self._has_ended = True
            self._changed.notify_all()
        for _ in range(self._parallel):
            self._starts.put(None)
        self._ended.set()

    def _spawn(self, job: Callable[[], None]) -> None:
        threading.Thread(target=self._guarded, args=(job,), name="sidelog-worker", daemon=True).start()

    def _guarded(self, job: Callable[[], None]) -> None:
        try:
            job()
        except BaseException as error:
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        self._failure = self._failure or error
        self.stop()

    def _pause_after(self, error: Error) -> None:
        if not self._stopping.is_set() and time.monotonic() >= self._warned_at + _WARNING_PAUSE:
            self._warned_at = time.monotonic()
            logger.warning("%s: %s; trying again", self._label, error)
        self._stopping.wait(error.retry_after or 0.5)

    def _is_idle(self) -> bool:
        return not self._held and not self._settlements

    def _claim_until_stopped(self) -> None:
        isolates = False
        while True:
            with self._changed:
                self._changed.wait_for(self._is_idle if isolates else lambda: len(self._held) < self._parallel)
                limit, was_idle = self._parallel - len(self._held), self._is_idle()
            if self._stopping.is_set():
                return
            leases = self._claim(limit)
            isolates = any(lease.is_suspect for lease in leases)
            with self._changed:
                for lease in leases:
                    must_wait = lease.is_suspect and not (was_idle or self._is_idle())
                    if self._stopping.is_set() or lease.is_refused or must_wait:
                        self._settlements.append(_Settlement(lease, _RELEASE))
                    else:
                        self._held.add(lease)
                        self._starts.put(lease)
                self._changed.notify_all()

    def _claim(self, limit: int) -> List[_Lease]:
        wait = 0.1 if self._until_empty else _WAIT  # only an answer tells that the others have finished
        head = self._names + pack(">HIII", limit, 0, int(wait * 1000), self._lease_ms)
        request = _Request(CLAIM, head + NO_EXT, _parse_claim, _Feature.GROUPS, wait, patience=2,
                           canceled=self._stopping, jobs_payload=head + self._own_name)
        sent_at = time.monotonic()
        try:
            leases, backlog = self._client._call(request)
        except Error as error:
            if not error.retriable and error.code != Code.CANCELED:
                raise
            self._pause_after(error)
            return []
        for lease in leases:
            lease.renewed_at, lease.connection = sent_at, request.connection
        # A lease begins at some time after its claim has left. If that is long ago, the answer may have lain in the
        # socket while this process was frozen, and only the server knows. Unconfirmed, the job is not begun.
        if leases and time.monotonic() - sent_at > leases[0].seconds / 3 and not self._extend(leases):
            for lease in leases:
                lease.is_refused = True
        if self._until_empty and backlog == 0:
            self.stop()
        return leases

    def _run_handlers(self) -> None:
        for lease in iter(self._starts.get, None):
            is_gone = lease.is_refused or time.monotonic() >= lease.ends_at(self._client._refused_at)
            if not self._finish(_Settlement(lease, _RELEASE) if is_gone else self._attempt(lease)):
                return  # it was abandoned, and another thread has its place

    def _finish(self, settlement: _Settlement) -> bool:
        """False if the job has a settlement already."""
        with self._changed:
            if settlement.lease not in self._held:
                return False
            self._held.remove(settlement.lease)
            self._settlements.append(settlement)
            self._changed.notify_all()
            return True

    def _attempt(self, lease: _Lease) -> _Settlement:
        try:
            _call_handler(self._handler, lease.job)
        except BaseException as error:
            # What a handler raises after its timeout only says that it has given up.
            if lease.job.lost.is_set() and lease.timeout_error and not isinstance(error, Dead):
                return _Settlement(lease, _AGAIN, NONE, lease.timeout_error)
            if isinstance(error, Snooze):
                return _Settlement(lease, _SNOOZE, error.delay_ms)
            logger.warning("%s: the job has failed", self._label_of(lease), exc_info=True)
            delay_ms = error.delay_ms if isinstance(error, Retry) else NONE
            return _Settlement(lease, _DEAD if isinstance(error, Dead) else _AGAIN, delay_ms, _error_text(error))
        return _Settlement(lease, _DONE)

    def _send_settlements(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._settlements or self._has_ended)
                # A server that cannot snooze would refuse the others with the snoozes.
                oldest = self._settlements[:50]
                batch = [each for each in oldest if (each.action == _SNOOZE) == (oldest[0].action == _SNOOZE)]
            if not batch:
                return
            try:
                self._settle(batch)
            except Error as error:
                if error.code == Code.UNSUPPORTED_FEATURE and batch[0].action == _SNOOZE:
                    logger.warning("%s: a snooze counts as a failed attempt: %s", self._label, error)
                    for each in batch:
                        each.action, each.error = _AGAIN, "snoozed"
                    continue
                if error.retriable and not self._stopping.is_set():
                    self._pause_after(error)
                    continue
                self._fail(error)
            with self._changed:
                self._settlements = [each for each in self._settlements if each not in batch]
                self._changed.notify_all()

    def _settle(self, batch: List[_Settlement]) -> None:
        payload = self._names + pack(">H", len(batch)) + b"".join(each.encode() for each in batch) + NO_EXT
        needs = _Feature.JOBS if batch[0].action == _SNOOZE else _Feature.GROUPS
        request = _Request(SETTLE, payload, _outcomes(len(batch)), needs, patience=_STOP_PATIENCE)
        outcomes = self._client._call(request)
        for settlement, outcome in zip(batch, outcomes):
            is_own_change = outcome == _ALREADY_SETTLED and request.was_in_doubt
            if outcome != _OK and not is_own_change and settlement.action != _RELEASE:
                self._lose(settlement.lease, _LOSSES.get(outcome, "the group does not know the job"))

    def _await_leases(self, due_at: Callable[[_Lease], float]) -> List[_Lease]:
        """The held leases whose time has come, once there are some. Empty when the worker has ended."""
        with self._changed:
            while not self._has_ended:
                now, times = time.monotonic(), {lease: due_at(lease) for lease in self._held}
                due = [lease for lease, at in times.items() if at <= now]
                if due:
                    return due
                # The end of a connection moves these times, and wakes nobody.
                self._changed.wait(min(min(times.values()) - now, 0.5) if times else None)
        return []

    def _keep_leases(self) -> None:
        while due := self._await_leases(lambda each: math.inf if each.is_refused else each.renewed_at + each.interval):
            if not self._extend(due):
                self._ended.wait(0.1 if self._failure is None else 1)

    def _extend(self, leases: List[_Lease]) -> bool:
        """False if there was no answer."""
        head = self._names + pack(">H", len(leases)) + b"".join(lease.token for lease in leases)
        request = _Request(EXTEND, head + NO_EXT, _outcomes(len(leases)), _Feature.GROUPS, patience=2,
                           timeout=_SILENCE, jobs_payload=head + self._own_name)
        sent_at = time.monotonic()
        try:
            outcomes = self._client._call(request)
        except Error as error:
            if not error.retriable:
                self._fail(error)
            return False
        for lease, outcome in zip(leases, outcomes):
            if outcome == _OK:
                lease.renewed_at, lease.connection = sent_at, request.connection
                continue
            lease.is_refused = True
            if lease in self._held:
                self._lose(lease, _LOSSES.get(outcome, "the group does not know the job"))
        return True

    def _watch_leases(self) -> None:
        """A server that the worker cannot reach may give a job to another, and cannot say so."""
        def ends_at(lease: _Lease) -> float:
            return math.inf if lease.job.lost.is_set() else lease.ends_at(self._client._refused_at)

        while over := self._await_leases(ends_at):
            for lease in over:
                self._lose(lease, "the lease could not be extended in time")

    def _abandon_hung_handlers(self) -> None:
        """A thread cannot be ended from outside. Else a handler that never returns would keep its place for ever."""
        while hung := self._await_leases(lambda lease: lease.claimed_at + lease.timeout + _TIMEOUT_GRACE):
            for lease in hung:
                if self._finish(_Settlement(lease, _AGAIN, NONE, lease.timeout_error or "")):
                    self._spawn(self._run_handlers)

    def _lose(self, lease: _Lease, why: str) -> None:
        if not lease.job.lost.is_set():
            lease.job.lost.set()
            logger.warning("%s: %s", self._label_of(lease), lease.timeout_error or why)

    def _label_of(self, lease: _Lease) -> str:
        return f"{self._label}, offset {lease.job.record.offset}, attempt {lease.job.attempt}"


# The program


def print_lines(records: Iterable[Record]) -> Optional[int]:
    """Returns the offset after the last one, once stdout has taken them all."""
    end = None
    for record in records:
        sys.stdout.buffer.write((record.value or b"") + b"\n")
        end = record.offset + 1
    sys.stdout.buffer.flush()
    return end


def main() -> None:
    command, log, start, name = [*sys.argv[1:], None, None, None, None][:4]
    if log is None or command not in ("produce", "consume") or (start == "--position") != (name is not None):
        sys.exit("usage: sidelog.py produce LOG | consume LOG [FROM | --position NAME]")
    client = connect(wait=0)
    if command == "produce":
        producer, rest = Producer(client, log), b""
        while chunk := os.read(sys.stdin.fileno(), 1 << 16):  # the lines that have come by now
            *lines, rest = (rest + chunk).split(b"\n")
            producer.append(map(Record, lines))
        if rest:
            producer.append([Record(rest)])
    elif name is not None:
        position = Position(client, log, name)
        end = print_lines(position.consume())
        if end is not None:
            position.store(end)
    else:
        print_lines(consume(client, log, int(start) if start else None))


if __name__ == "__main__":
    try:
        main()
    except (Error, OSError, ValueError) as error:
        sys.exit(f"sidelog: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
