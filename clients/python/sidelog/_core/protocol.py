"""The state of one connection: the handshake, framing, open requests and keepalive."""

from __future__ import annotations

import math
import random
import struct
from collections.abc import Callable, Iterator
from struct import pack, unpack_from
from typing import NamedTuple

from . import wire
from .errors import Code, Refused, refusal, violation
from .request import Operation, Request, raw, send
from .wire import FATAL, MAX_FRAME, NO_EXT, RESPONSE, Feature, Fields, frame, long_bytes, sized, text

PREFACE = b"\xfaSLGC\x01\x01\x00"
ANY_CLUSTER = bytes(16)
SILENCE = 5.0  # seconds until a silent server gets a PING, and again until it counts as dead
SLOW_FRAME = 0.25  # seconds; faster frames indicate a busy connection, which does not extend timeouts


class Terms(NamedTuple):
    """What the server granted in its response to HELLO."""

    features: int = 0
    max_frame: int = 72 << 10
    max_batch: int = 64 << 10
    idle: float = 30.0
    cluster: bytes = ANY_CLUSTER

    def payload_of[T](self, request: Request[T]) -> bytes:
        """Returns the bytes to send. Raises Refused if this server cannot take the request."""
        payload = (request.jobs_payload if self.features & int(Feature.JOBS) else None) or request.payload
        if int(request.needs) & ~self.features:  # operators on an IntFlag are slow
            missing = int(request.needs) & ~self.features
            names = ", ".join(name.lower() for name, bit in Feature.__members__.items() if bit & missing)
            message = f"the server is too old for this request: upgrade it (missing features: {names})"
            raise refusal(Code.UNSUPPORTED_FEATURE, message)
        if len(payload) + 8 > self.max_frame:
            raise refusal(Code.BATCH_TOO_LARGE, f"the server takes at most {self.max_batch} bytes at once")
        return payload


def check_preface(preface: bytes) -> None:
    status = int.from_bytes(preface[6:], "big")
    if preface[:5] != PREFACE[:5] or (status == 0 and preface[5] != 1):
        raise violation(f"it is not a sidelog server: {preface.hex()}")
    if status != 0:
        advice = ": it requires TLS" if status == Code.TLS_REQUIRED else ""
        kind = FATAL | (status in (Code.SHUTTING_DOWN, Code.OVERLOADED))
        raise refusal(status, f"the server refuses the connection{advice}", kind)


def handshake(cluster: bytes, token: str | None, is_private: bool) -> Operation[Terms]:
    """Sends HELLO, and AUTH if the server asks for it. `is_private` allows the token on this connection."""
    grease = sized("ext", pack(">HHB", 0x0A0A, 1, random.getrandbits(8)))
    hello = pack(">HIIQ16s", 1, MAX_FRAME, 0, sum(Feature), cluster) + text("python/3") + grease
    fields = Fields((yield from send(Request(wire.HELLO, hello, raw))))
    try:
        _, max_frame, idle_ms, features, cluster = fields.numbers("HIIQ16s")
        _node, (max_batch, _, wants_token), _server = fields.text(), fields.numbers("IHB"), fields.text()
        _mechanisms, _ = [fields.text() for _ in range(fields.number("H"))], fields.end()
    except struct.error as error:
        raise violation(f"in its response to HELLO, {error}") from error
    if wants_token:
        if token is None:
            raise refusal(Code.AUTH_REQUIRED, "the server requires a token: pass one, or set SIDELOG_TOKEN")
        if not is_private:
            raise refusal(Code.TLS_REQUIRED, "the token would leave this machine unencrypted: use TLS")
        yield Request(wire.AUTH, text("token") + long_bytes(token.encode()) + NO_EXT, raw)
    return Terms(features, max_frame, max_batch, idle_ms / 1000, cluster)


class Protocol:
    """Turns requests into bytes for `write`, and received bytes into responses.

    The server's preface is reported as the response to request 0.
    """

    def __init__(self, write: Callable[[bytes], None], now: float):
        self.terms = Terms()
        self.is_draining = False  # the connection takes no new requests, and ends after its last response
        self._write = write
        self._open: dict[int, int] = {}  # the op of each request that has no response yet
        self._partial: dict[int, bytearray] = {}  # the frames so far of a response that has several
        self._last_id = 0
        self._input = bytearray()
        self._has_preface = False
        self._heard_at, self._pinged_at = now, math.inf
        self._frame_began_at = now
        self._sent_at: float | None = None  # None until `keep_alive` has noticed the last frame

    @property
    def is_finished(self) -> bool:
        return self.is_draining and not self._open

    @property
    def is_idle(self) -> bool:
        """True if the connection accepts requests, and has no open request and no incomplete frame."""
        return not (self._open or self._input or self.is_draining)

    def is_receiving_slowly(self, now: float) -> bool:
        """True while a slow frame is arriving, unless the server has fallen silent."""
        return self._heard_at - self._frame_began_at >= SLOW_FRAME and now < self._heard_at + 2 * SILENCE

    def send(self, op: int, payload: bytes) -> int:
        """Returns the id of the request."""
        request_id = self.new_id()
        self.expect(op, request_id)
        self._write(frame(op, request_id, payload))
        return request_id

    def new_id(self) -> int:
        self._last_id = self._last_id % 0xFFFFFFFF + 1
        return self._last_id

    def expect(self, op: int, request_id: int) -> None:
        """Notes that a request has been sent."""
        self._open[request_id] = op
        self._sent_at = None

    def cancel(self, request_id: int) -> None:
        if request_id in self._open:
            self._write(frame(wire.CANCEL, request_id, NO_EXT))

    def keep_alive(self, now: float) -> float:
        """Sends a PING if one is due, and returns when to call again. Raises if a PING got no response."""
        if now >= self._pinged_at + SILENCE:
            raise TimeoutError("it does not respond to a PING")
        ping_at = self._heard_at + min(SILENCE if self._open else math.inf, self.terms.idle / 2)
        if self._sent_at is None:
            self._sent_at = now
        # On a slow link, the server's PING waits behind its other output, so a reader sends its own.
        ping_at = min(ping_at, self._sent_at + self.terms.idle / 2)
        if now >= ping_at and self._pinged_at == math.inf:
            self._pinged_at = now
            self.send(wire.PING, bytes(4) + NO_EXT)
        return ping_at if self._pinged_at == math.inf else self._pinged_at + SILENCE

    def receive(self, data: bytes | memoryview, now: float) -> Iterator[tuple[int, bytes | Refused]]:
        """Yields each complete response with its id. Raises Error or struct.error to end the connection."""
        self._heard_at, self._pinged_at = now, math.inf
        if not self._input:
            self._frame_began_at = now
        self._input += data
        if not self._has_preface and len(self._input) >= len(PREFACE):
            check_preface(self._take(len(PREFACE)))
            self._has_preface = True
            yield 0, b""
        while len(self._input) >= 12:
            length, op, flags, status, request_id = unpack_from(">IBBHI", self._input)
            if not 8 <= length <= MAX_FRAME:
                raise violation(f"a frame of {length} bytes")
            if len(self._input) < 4 + length:
                return
            payload = self._take(4 + length, skip=12)
            if op == wire.LIST_LOGS == self._open.get(request_id):
                if flags & wire.MORE:
                    self._partial.setdefault(request_id, bytearray()).extend(payload)
                    continue
                earlier = self._partial.pop(request_id, b"")
                payload = payload if status else bytes(earlier) + payload
            if flags & RESPONSE:
                yield self._match(op, request_id, Refused(status, payload) if status else payload)
            elif op == wire.PING:
                echo = payload[: 4 + Fields(payload).number("I")]
                self._write(frame(wire.PING, request_id, echo + NO_EXT, RESPONSE))
                self._sent_at = None
            elif op == wire.GOAWAY:
                reason = Refused(Fields(payload).number("H"), payload[2:])
                if reason.kind & FATAL:
                    raise reason
                self.is_draining = True

    def _take(self, size: int, skip: int = 0) -> bytes:
        with memoryview(self._input) as view:
            data = view[skip:size].tobytes()
        del self._input[:size]
        self._frame_began_at = self._heard_at
        return data

    def _match(self, op: int, request_id: int, outcome: bytes | Refused) -> tuple[int, bytes | Refused]:
        if self._open.pop(request_id, None) != op:
            raise violation(f"a response to request {request_id}, which is not open")
        if isinstance(outcome, Refused) and outcome.kind & FATAL:
            self.is_draining = True
        return request_id, outcome
