"""Leases and settlements, and the requests with which a worker claims, extends and settles jobs."""

from __future__ import annotations

import enum
import math
import random
import typing
from dataclasses import dataclass, replace
from struct import pack, unpack_from
from typing import NamedTuple

from .job import ERROR_SIZE_MAX, Dead, Job, Retry, Snooze, error_text
from .protocol import SILENCE
from .records import decode_record
from .request import Request, outcomes
from .results import Result
from .wire import (
    CLAIM,
    COMPLETE,
    EXTEND,
    NO_EXT,
    NONE,
    SETTLE,
    Feature,
    Fields,
    long_bytes,
    merge_ext,
    ranged,
    sized,
    text,
)

OK, ALREADY_SETTLED = 0, 1
_LOSSES = {
    1: "the job was canceled or is finished",
    2: "another worker has the job",
    3: "the lease has expired",
}
_TLV_WORKER_NAME = _TLV_TIMEOUT = 0x10  # in a request, and in the response to CLAIM
_TLV_RESULT_SIZE_MAX = 0x11
_LEASE_AFTER_DISCONNECT = 5.0  # the server shortens a lease to this when its connection ends
_SETTLE_PATIENCE = 10.0
_WATCHED_INTERVAL = 0.5
TIMEOUT_GRACE = 10.0  # seconds from the timeout until the worker abandons the handler
_JITTER_SHARE = 0.2  # as in the server's backoff
_DELAY_MS_MAX = 7 * 86_400_000
# From this attempt on, a job whose lease has expired runs alone, so that a job that crashes the process
# uses only its own attempts. As on the server, only the group's max_attempts lowers this number.
_ISOLATED_FROM_ATTEMPT = 3


Ending = Result | BaseException | None  # what a handler has returned or raised


class Action(enum.IntEnum):
    DONE = 1
    AGAIN = 2
    RELEASE = 3
    DEAD = 4
    SNOOZE = 5


class Link(typing.Protocol):
    """The connection that renewed a lease."""

    ended_at: float | None


class AttemptLimits(NamedTuple):
    """Limits for one job that are stricter than its group's. The worker enforces them when it settles."""

    max_attempts: float  # infinity leaves the group's limit, here and in `timeout`
    timeout: float
    backoff_ms: tuple[int, int] | None  # the first and the longest delay; None leaves them to the server

    def delay_ms_after(self, attempt: int) -> int:
        if self.backoff_ms is None:
            return NONE
        delay_ms = min(self.backoff_ms[0] << min(attempt - 1, 32), self.backoff_ms[1])
        return min(int(delay_ms * (1 + _JITTER_SHARE * random.random())), _DELAY_MS_MAX)


def timeout_text(owner: str, timeout: float) -> str:
    return f"the attempt did not finish in the {owner}'s timeout of {timeout:g} s"


@dataclass(eq=False)
class Lease:
    job: Job
    token: bytes
    seconds: float
    is_suspect: bool
    timeout: float = math.inf  # the limit for one attempt
    result_size_max: int | None = None  # None if the group keeps no results
    pin: bytes = NO_EXT  # of the log, if the claim named one
    claimed_at: float = 0
    renewed_at: float = 0
    link: Link | None = None
    is_refused: bool = False  # the server will not extend the lease
    is_lost: bool = False
    is_interrupted: bool = False  # the worker's shutdown deadline has passed
    is_canceled: bool = False  # a task's job was canceled, which causes no warning
    judges_own_abort: bool = False  # a task decides itself whether an abort has cut its work short
    is_watched: bool = False  # the job emits output, so somebody may be waiting for a cancel to take effect
    limits: AttemptLimits | None = None
    has_own_timeout: bool = False  # `timeout` is shorter than the group's, so the server does not know it
    is_settled: bool = False  # the attempt has timed out, and its handler only keeps its slot

    def restrict(self, limits: AttemptLimits) -> None:
        """Applies the job's own limits. A job that has used up its attempts does not run, even alone."""
        job, self.limits = self.job, limits
        self.job = replace(job, max_attempts=int(min(job.max_attempts, limits.max_attempts)))
        self.is_suspect &= job.attempt <= limits.max_attempts
        self.has_own_timeout, self.timeout = limits.timeout < self.timeout, min(limits.timeout, self.timeout)

    @property
    def extend_at(self) -> float:
        """Leaves time for two late extensions, even if the connection has ended unnoticed."""
        interval = min(self.seconds, _LEASE_AFTER_DISCONNECT) / 3
        if self.is_refused:
            return math.inf
        if not self.is_watched:
            return self.renewed_at + interval
        # All watched leases are due at the same times, so that they share a request.
        return min(self.renewed_at + interval, (self.renewed_at // _WATCHED_INTERVAL + 1) * _WATCHED_INTERVAL)

    def is_overdue(self, now: float) -> bool:
        return self.is_interrupted or now >= self.claimed_at + self.timeout

    def ends_at(self, refused_at: float) -> float:
        """While all addresses refuse connections, no server is running that could shorten the lease."""
        cut_at = None if self.link is None else self.link.ended_at
        cut_end = math.inf if cut_at is None else max(cut_at, refused_at) + _LEASE_AFTER_DISCONNECT
        return min(self.renewed_at + self.seconds, cut_end, self.claimed_at + self.timeout)

    def timeout_error(self, now: float) -> str | None:
        """The margin allows for the server's timer, which started slightly before the worker's."""
        is_late = now + 0.1 >= self.claimed_at + self.timeout
        return timeout_text("task" if self.has_own_timeout else "group", self.timeout) if is_late else None


@dataclass(eq=False)
class Settlement:
    lease: Lease
    action: Action
    delay_ms: int = NONE
    error: str = ""
    result: Result | None = None  # only with DONE

    @property
    def needs(self) -> Feature:
        """Settlements can share a request only if they need the same feature."""
        if self.result is not None:
            return Feature.OUTCOMES
        return Feature.JOBS if self.action == Action.SNOOZE else Feature.GROUPS

    def encode(self) -> bytes:
        if self.result is not None:
            return self.lease.token + pack(">B", self.result.kind) + long_bytes(self.result.data)
        return self.lease.token + pack(">BQ", self.action, self.delay_ms) + text(self.error)

    def apply_limits(self, limits: AttemptLimits) -> None:
        """Makes a failed last attempt final, and gives any other failure the job's own backoff."""
        if self.action != Action.AGAIN:
            return
        if self.lease.job.attempt >= limits.max_attempts:
            self.action, self.delay_ms = Action.DEAD, NONE
        elif self.delay_ms == NONE:
            self.delay_ms = limits.delay_ms_after(self.lease.job.attempt)

    def replace_snooze(self) -> None:
        """Counts the attempt, for a server that cannot snooze. RELEASE is only for jobs that never ran."""
        self.action = Action.AGAIN
        self.error = "the worker shut down" if self.lease.is_interrupted else "snoozed"


def settlement_for(lease: Lease, ending: Ending, now: float) -> Settlement:
    """Decides what happens to a job after its handler has returned or raised an exception."""
    if not isinstance(ending, BaseException):
        return Settlement(lease, Action.DONE, result=ending)
    error = ending
    if isinstance(error, Dead):
        return Settlement(lease, Action.DEAD, NONE, error_text(error))
    timeout_error = lease.timeout_error(now)
    if lease.is_lost and timeout_error:
        return Settlement(lease, Action.AGAIN, NONE, timeout_error)
    if isinstance(error, Snooze):
        reason = str(error.reason).encode(errors="replace")[:ERROR_SIZE_MAX].decode(errors="ignore")
        return Settlement(lease, Action.SNOOZE, error.delay_ms, reason)
    if lease.is_interrupted:
        return Settlement(lease, Action.SNOOZE, 0)
    return Settlement(
        lease, Action.AGAIN, error.delay_ms if isinstance(error, Retry) else NONE, error_text(error)
    )


def loss_reason(outcome: int) -> str:
    return _LOSSES.get(outcome, "the group does not know the job")


class Claimed(NamedTuple):
    leases: list[Lease]
    backlog: int


class GroupRequests:
    """Builds one worker's requests for one log and group."""

    def __init__(self, log: str, group: str, worker_name: str, lease_ms: int):
        ranged("the length of name", len(worker_name.encode()), 1, 200)
        self.label = f"log {log}, group {group}"
        self.log, self._names, self._lease_ms = log, text(log) + text(group), lease_ms
        self._name_ext = sized("ext", pack(">H", _TLV_WORKER_NAME) + sized("name", text(worker_name)))

    def claim(self, limit: int, wait: float, pin: bytes) -> Request[Claimed]:
        head = self._names + pack(">HIII", limit, 0, int(wait * 1000), self._lease_ms)
        named = head + merge_ext(pin, self._name_ext)
        return Request(CLAIM, head + pin, self._parse_claim, Feature.GROUPS, wait, 2, jobs_payload=named)

    def extend(self, leases: list[Lease]) -> Request[bytes]:
        head = self._names + pack(">H", len(leases)) + b"".join(lease.token for lease in leases)
        parse, named = outcomes(len(leases)), head + self._name_ext
        return Request(EXTEND, head + NO_EXT, parse, Feature.GROUPS, 0, 2, SILENCE, jobs_payload=named)

    def settle(self, batch: list[Settlement]) -> Request[bytes]:
        payload = self._names + pack(">H", len(batch)) + b"".join(each.encode() for each in batch) + NO_EXT
        op = SETTLE if batch[0].result is None else COMPLETE
        return Request(op, payload, outcomes(len(batch)), batch[0].needs, patience=_SETTLE_PATIENCE)

    def _parse_claim(self, fields: Fields) -> Claimed:
        lease_ms, max_attempts, backlog, count = fields.numbers("IHQH")
        leases = []
        for _ in range(count):
            token, offset, append_time, _, attempt, flags = fields.numbers("40sQQQHB")
            record = decode_record(Fields(fields.sized("I")).sized("I"), offset, append_time)
            job = Job(record, attempt, max_attempts, unpack_from(">Q", token, 20)[0], log=self.log)
            is_suspect = bool(flags & 1) and attempt >= min(_ISOLATED_FROM_ATTEMPT, max_attempts)
            leases.append(Lease(job, token, lease_ms / 1000, is_suspect))
        ext = fields.end()
        timeout_ms = Fields(ext.get(_TLV_TIMEOUT, bytes(4))).number("I")
        size_max = Fields(ext[_TLV_RESULT_SIZE_MAX]).number("I") if _TLV_RESULT_SIZE_MAX in ext else None
        for lease in leases:
            lease.timeout, lease.result_size_max = timeout_ms / 1000 or math.inf, size_max
        return Claimed(leases, backlog)
