"""Reads the settings and statistics of groups."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from . import wire
from .request import Operation, Request, send
from .wire import NO_EXT, Feature, Fields, ranged, text

_TLV_RESULT_RETENTIONS, _TLV_FAIRNESS, _TLV_LANES = 0x10, 0x11, 0x12
_LANE_HAS_KEY, _LANE_KEY_TRUNCATED = 1, 2
_READ_AHEAD_PAUSES = {0: None, 1: "lanes", 2: "jobs", 3: "memory"}
_DURATIONS = ("lease", "delay", "max_delay", "rate_per", "job_timeout", "results", "oldest_age")


@dataclass(frozen=True)
class Lane:
    """The unfinished jobs of one key."""

    key: bytes | None  # None for the jobs without a key
    waiting: int  # jobs that wait for a worker, among those that the leader has read
    running: int
    key_truncated: bool = False  # the key is longer than 256 bytes, and `key` is only its beginning


@dataclass(frozen=True)
class GroupInfo:
    """The settings and statistics of a group. `GroupSettings` explains the settings."""

    name: str
    by_key: bool
    lease: timedelta
    max_attempts: int
    delay: timedelta
    max_delay: timedelta
    dead_log: str
    paused: bool
    max_held: int
    max_held_per_key: int
    fair: bool
    rate_limit: int
    rate_per: timedelta
    job_timeout: timedelta
    isolation: bool
    shares_dead_log: bool
    results: timedelta
    labels: dict[str, str]  # empty in the result of `list_groups`

    lowest_offset: int  # all jobs below this offset have ended
    backlog: int  # jobs that have not ended
    held: int  # jobs that are running
    delayed: int  # jobs that wait for a retry, or are snoozed
    dead_waiting: int  # dead jobs that were neither retried nor discarded
    oldest_age: timedelta  # of the oldest job in the backlog
    worker_count: int  # workers that run a job, wait for one, or have recently asked for one
    blocked: str | None  # why the group cannot deliver more jobs
    lane_count: int  # keys with unfinished jobs, if the group is fair, ordered by key or limited per key
    lanes: list[Lane]  # the ten largest; empty in `list_groups`, and without the permission `consume`
    read_ahead_paused: str | None  # "lanes", "jobs" or "memory" while that limit keeps jobs in log order

    # These are totals since the group was created.
    attempts: int
    redeliveries: int  # attempts after a job's first
    expired_leases: int  # leases that ended before their worker settled the job
    done: int  # jobs that succeeded
    dead: int  # jobs that were written to the dead-letter log
    lost: int  # jobs whose record was deleted or unreadable before they were done
    retried: int  # dead jobs that were retried
    snoozed: int  # times that a handler snoozed a job
    canceled: int  # jobs that were canceled or purged
    discarded: int  # dead jobs that were discarded


def describe_group(log: str, group: str) -> Operation[GroupInfo]:
    ranged("the length of group", len(group), 1, 65535)  # an empty name would mean all groups
    return (yield from list_groups(log, group))[0]


def list_groups(log: str, only: str = "") -> Operation[list[GroupInfo]]:
    return send(Request(wire.INSPECT_GROUPS, text(log) + text(only) + NO_EXT, _parse_groups, Feature.JOBS))


def _parse_groups(fields: Fields) -> list[GroupInfo]:
    _log_uid, count = fields.numbers("16sH")
    groups = [_parse_group(fields) for _ in range(count)]
    ext = fields.end()
    retentions = Fields(ext.get(_TLV_RESULT_RETENTIONS, b"")[2:])
    fairness = Fields(ext.get(_TLV_FAIRNESS, b"")[2:])
    for group in groups:
        group["results"] = retentions.number("I") if retentions.left else 0
        fair, limit, lane_count, pause = fairness.numbers("?IIB") if fairness.left else (False, 0, 0, 0)
        group.update(fair=fair, max_held_per_key=limit, lane_count=lane_count)
        group["read_ahead_paused"] = _READ_AHEAD_PAUSES.get(pause, "other")
        group["lanes"] = _parse_lanes(Fields(ext[_TLV_LANES])) if _TLV_LANES in ext else []
        group.update({name: timedelta(milliseconds=group[name]) for name in _DURATIONS})
    return [GroupInfo(**group) for group in groups]


def _parse_lanes(fields: Fields) -> list[Lane]:
    lanes = []
    for _ in range(fields.number("H")):
        flags, key, (waiting, running) = fields.number("B"), fields.sized("I"), fields.numbers("QI")
        is_truncated = bool(flags & _LANE_KEY_TRUNCATED)
        lanes.append(Lane(key if flags & _LANE_HAS_KEY else None, waiting, running, is_truncated))
    return lanes


def _parse_group(fields: Fields) -> dict[str, Any]:
    group: dict[str, Any] = {"name": fields.text(), "by_key": bool(fields.number("B") & 1)}

    def read(**layouts: str) -> None:
        """A name with a leading underscore skips its field."""
        values = zip(layouts, fields.numbers("".join(layouts.values())), strict=True)
        group.update({name: value for name, value in values if not name.startswith("_")})

    read(lease="I", max_attempts="H", delay="I", max_delay="I")
    group["dead_log"] = fields.text()
    read(lowest_offset="Q", _next_offset="Q", backlog="Q", _waiting="I", held="I", delayed="I", _dying="I")
    read(_waiting_claims="I", oldest_age="Q", attempts="Q", redeliveries="Q", expired_leases="Q")
    read(done="Q", dead="Q", lost="Q", retried="Q", _blocked="B")
    group["blocked"] = fields.text() or None
    _open_jobs = [(fields.numbers("QBHII"), fields.text()) for _ in range(fields.number("H"))]
    read(paused="?", max_held="I", rate_limit="I", rate_per="I", job_timeout="I")
    read(isolation="?", shares_dead_log="?", snoozed="Q", canceled="Q", discarded="Q", dead_waiting="Q")
    read(_wait_ms="Q", _unattended_ms="Q", worker_count="I")
    _workers = [(fields.text(), fields.text(), fields.numbers("3I")) for _ in range(fields.number("H"))]
    group["labels"] = {fields.text(): fields.text() for _ in range(fields.number("H"))}
    return group
