"""Reads the state, outcome and result of jobs, and changes single jobs."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field, replace
from datetime import datetime
from struct import pack
from typing import Any, Literal, NamedTuple

from . import wire
from .errors import Code, Error, Refused, TimedOut
from .identity import KnownLogs, send_pinned
from .request import Operation, Request
from .results import Result, ResultKind, decode_result
from .wire import (
    NO_EXT,
    NONE,
    U64_MAX,
    Feature,
    Fields,
    Text,
    datetime_of,
    long_bytes,
    ranged,
    text,
    to_bytes,
)

RESPONSE_GRACE = 1.0  # seconds for the response that reports the end of a wait
ListedState = Literal["waiting", "held", "running", "delayed", "retrying", "dying", "dead"]
_LISTED_STATES = {"waiting": 1, "held": 2, "running": 2, "delayed": 3, "retrying": 3, "dying": 4, "dead": 5}
_NOT_REACHED_BIT = 1 << 5
_FOUND_HAS_KEY = 1
_PAGE_SIZE = 1000
_TLV_COMPLETION = 0x10
_TLV_SNOOZE_REASON = 0x11
_STATES = {1: "waiting", 2: "held", 3: "delayed", 4: "dying", 5: "dead", 6: "not-reached", 7: "finished"}
_OUTCOMES = {0: None, 1: "done", 2: "dead", 3: "canceled", 4: "discarded", 5: "lost"}
_RESULT_STATES = {0: None, 1: "empty", 2: "present", 3: "present", 5: "forbidden"}
_NO_RESULT_REASONS = {
    None: "its group keeps no results; pass results= to ensure_group or to the queue",
    "forbidden": "reading results needs the permission read or consume",
}


@dataclass(frozen=True)
class JobStatus:
    """The state of one job in one group."""

    offset: int  # the offset of the job's record
    state: str  # not-reached, waiting, held, delayed, dying, dead or finished
    attempts: int  # for a finished job, 0 means unknown
    error: str  # of the last failed attempt
    worker: str | None  # the worker that holds the job
    held_since: datetime | None  # when a running job was claimed
    due_at: datetime | None  # when a retrying job can run again
    died_at: datetime | None  # when a dead job became a dead letter
    reason: str | None  # why the job is dead
    outcome: str | None = None  # done, dead, canceled, discarded, lost or unknown; None until the job ends
    result: Any = None  # what the handler returned
    result_state: str | None = None  # present, empty, missing or forbidden; None if no result is kept
    result_error: str | None = None  # why the result is missing
    # The start and the end of the attempt that succeeded. Only a group that keeps results knows them.
    claimed_at: datetime | None = None
    settled_at: datetime | None = None
    # The first 1,024 bytes of the key and of the header "task". Only `list_jobs` with `consume` sets them.
    key: str | None = field(default=None, compare=False)
    task: str | None = field(default=None, compare=False)
    snooze_reason: str | None = None  # why the worker snoozed the job, until the job runs again


class NoResult(Error):
    """The job has ended without succeeding, or its result is not available. `status` has the details."""

    def __init__(self, status: JobStatus, why: str, job_id: str = ""):
        super().__init__(Code.WRONG_STATE, f"job {job_id or status.offset} has no result: {why}")
        self.status = status


class JobAction(enum.IntEnum):
    RUN = 1
    CANCEL = 2
    RETRY = 3
    DISCARD = 4


class JobTarget(NamedTuple):
    """Identifies a job in requests."""

    log: str
    head: bytes
    pin: bytes


class JobFilter(NamedTuple):
    """The conditions of `list_jobs`. None is no condition, and the server refuses an empty one."""

    key: Text | None = None
    task: str | None = None
    error: str | None = None

    def encode(self) -> bytes:
        encoded = b"\0" if self.key is None else b"\1" + long_bytes(to_bytes("key", self.key))
        for name, value in (("task", self.task), ("error", self.error), ("cause", None)):
            encoded += b"\0" if value is None else b"\1" + wire.sized(name, to_bytes(name, value))
        return encoded


def job_target(known: KnownLogs, log: str, group: str, offset: int) -> JobTarget:
    if offset is None:
        raise ValueError(
            "offset must be a whole number, not None; describe_scheduled has a delayed job's offset"
        )
    head = text(log) + text(group) + pack(">QQ", ranged("offset", offset, 0, U64_MAX), NONE)
    return JobTarget(log, head, known.pin_for_job(log, offset))


def describe_job(job: JobTarget) -> Operation[JobStatus]:
    try:
        return (yield from send_pinned(status_request(job, 0)))
    except Refused as error:
        if error.code != Code.UNSUPPORTED_FEATURE:
            raise
    request = Request(wire.DESCRIBE_JOB, job.head + job.pin, _parse_description, Feature.JOBS)
    return (yield from send_pinned(request))


def list_jobs(
    log: str, group: str, state: ListedState, only: JobFilter, limit: int | None
) -> Operation[list[JobStatus]]:
    def parse(fields: Fields) -> tuple[list[JobStatus], int]:
        return [_with_outcome(_parse_job(fields)) for _ in range(fields.number("H"))], fields.number("Q")

    if state not in _LISTED_STATES:
        raise ValueError(f"state must be one of {', '.join(_LISTED_STATES)}, not {state!r}")
    has_filter = only != JobFilter()
    states = 1 << (_LISTED_STATES[state] - 1) | (_NOT_REACHED_BIT if has_filter and state == "waiting" else 0)
    try:
        return (yield from _find_jobs(text(log) + text(group) + pack(">B", states) + only.encode(), limit))
    except Refused as error:
        # LIST_JOBS lacks keys and tasks, but works without the feature and without the permission read.
        if has_filter or error.retriable:
            raise
    jobs: list[JobStatus] = []
    count_max, cursor = wire.count_limit(limit), 0
    while cursor != NONE and len(jobs) < count_max:
        query = pack(">BQH", _LISTED_STATES[state], cursor, min(count_max - len(jobs), _PAGE_SIZE))
        page, cursor = yield Request(
            wire.LIST_JOBS, text(log) + text(group) + query + NO_EXT, parse, Feature.JOBS
        )
        jobs += page
    return jobs


def _find_jobs(search: bytes, limit: int | None) -> Operation[list[JobStatus]]:
    jobs: list[JobStatus] = []
    count_max, cursor = wire.count_limit(limit), b""
    while True:
        paging = long_bytes(cursor) + pack(">BH", 0, min(count_max - len(jobs), _PAGE_SIZE))
        page, cursor = yield Request(
            wire.FIND_JOBS, search + paging + NO_EXT, _parse_found, Feature.JOB_SEARCH
        )
        jobs += page
        if not cursor or len(jobs) >= count_max:
            return jobs


def _parse_found(fields: Fields) -> tuple[list[JobStatus], bytes]:
    jobs = []
    for _ in range(fields.number("H")):
        job, flags = _with_outcome(_parse_job(fields)), fields.number("B")
        key, task, _append_time = fields.sized("I").decode(errors="replace"), fields.text(), fields.take(8)
        jobs.append(replace(job, key=key if flags & _FOUND_HAS_KEY else None, task=task or None))
    _scanned, _selection = fields.number("I"), fields.sized("I")
    return jobs, fields.sized("I")


def result_in(status: JobStatus, job_id: str = "") -> Any:
    """Returns the result at the end of a wait, or raises the reason why there is none."""
    if status.outcome is None:
        raise TimedOut(
            Code.TIMED_OUT,
            f"job {job_id or status.offset} has not ended in time; its state is {status.state}",
            True,
        )
    if status.outcome != "done":
        cause = f"; its last error was {status.error}" if status.error else ""
        raise NoResult(status, f"its outcome is {status.outcome}{cause}", job_id)
    if status.result_state not in ("present", "empty"):
        raise NoResult(
            status,
            status.result_error or _NO_RESULT_REASONS.get(status.result_state, "it is missing"),
            job_id,
        )
    return status.result


def change_job(job: JobTarget, action: JobAction) -> Operation[None]:
    request = Request(wire.CHANGE_JOB, job.head + pack(">B", action) + job.pin, Fields.end, Feature.JOBS)
    request.is_repeatable = action == JobAction.CANCEL  # the other actions could apply to a later attempt
    yield from send_pinned(request)


def status_request(job: JobTarget, wait: float) -> Request[JobStatus]:
    payload = job.head + pack(">I", wire.milliseconds("wait", wait, 1)) + job.pin
    return Request(wire.JOB_STATUS, payload, _parse_status, Feature.JOBS | Feature.OUTCOMES, wait)


def _parse_job(fields: Fields) -> JobStatus:
    offset, code, attempts, _left_ms, _blocks = fields.numbers("QBHII")
    worker, (time_ms, _letter_offset) = fields.text(), fields.numbers("QQ")
    reason, error = fields.text(), fields.text()
    state = _STATES.get(code, f"state-{code}")
    time = datetime_of(time_ms) if time_ms else None
    held_since, due_at, died_at = (time if state == each else None for each in ("held", "delayed", "dead"))
    return JobStatus(
        offset, state, attempts, error, worker or None, held_since, due_at, died_at, reason or None
    )


def _parse_description(fields: Fields) -> JobStatus:
    job, _ = _parse_job(fields), fields.end()
    return _with_outcome(job)


def _with_outcome(job: JobStatus) -> JobStatus:
    return replace(job, outcome={"dead": "dead", "finished": "unknown"}.get(job.state))


def _parse_status(fields: Fields) -> JobStatus:
    job, outcome = _parse_job(fields), fields.number("B")
    result, ext = Result(fields.number("B"), fields.sized("I")), fields.end()
    _attempts, claimed_ms, settled_ms = Fields(ext.get(_TLV_COMPLETION, bytes(18))).numbers("HQQ")
    return replace(
        job,
        outcome=_OUTCOMES.get(outcome, "unknown"),
        result=decode_result(result),
        result_state=_RESULT_STATES.get(result.kind, "missing"),
        result_error=result.data.decode(errors="replace") if result.kind == ResultKind.MISSING else None,
        claimed_at=datetime_of(claimed_ms) if claimed_ms else None,
        settled_at=datetime_of(settled_ms) if settled_ms else None,
        snooze_reason=Fields(ext[_TLV_SNOOZE_REASON]).text() if _TLV_SNOOZE_REASON in ext else None,
    )
