"""Creates, changes and deletes groups, and acts on all jobs of a group."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from struct import pack
from typing import Any, Literal, TypedDict

from . import wire
from .errors import Code, Refused
from .request import Operation, Request, numbers, send
from .wire import NO_EXT, U64_MAX, Duration, Feature, Fields, milliseconds, ranged, text

GroupStart = Literal["earliest", "latest"] | int | datetime
Labels = Mapping[str, str | None]
_FROM_OFFSET, _FROM_TIME = 0, 3
_NAMED_STARTS = {"earliest": 1, "latest": 2}
_DEAD_JOBS_PER_REQUEST_MAX = 2**32 - 1
_TLV_RESULTS, _TLV_FAIR, _TLV_MAX_HELD_PER_KEY = 0x10, 0x11, 0x12
# An ext that says that the caller named no start. Release 0.10 ignores it, and uses the earliest record.
_DEFAULT_START = pack(">HHH", 4, 0x13, 0)


class GroupChanges(TypedDict, total=False):
    """The keyword arguments of `alter_group`. A setting that is omitted keeps its value."""

    lease: Duration  # how long a claim lasts unless it is extended; default 30 seconds
    max_attempts: int  # attempts before a job becomes a dead letter; default 10
    delay: Duration  # the backoff after the first failed attempt
    max_delay: Duration  # the longest backoff; default 5 minutes
    dead_log: str  # the log that receives the dead letters; default LOG.GROUP.dead
    max_held: int  # the concurrency limit across all workers; 0 means no limit
    max_held_per_key: int  # the concurrency limit for the jobs of each key; 0 means no limit
    fair: bool  # keys share the workers: the key with the fewest running jobs goes next
    rate_limit: int  # attempts that may start per `rate_per`; 0 means no limit
    rate_per: Duration  # the period to which `rate_limit` applies; default 1 second
    job_timeout: Duration  # the time limit of one attempt; 0 means no limit
    isolation: bool  # a job that may have crashed a worker runs alone; default True
    shares_dead_log: bool  # `dead_log` may also hold the dead letters of other logs
    results: Duration  # how long the return values of handlers are kept; 0 means not at all
    paused: bool  # a paused group delivers no jobs
    labels: Labels  # a value of None removes its label


class GroupSettings(GroupChanges, total=False):
    """The keyword arguments of `ensure_group`: those of `alter_group`, and two for a new group."""

    by_key: bool  # jobs with the same key run in order; this cannot change after creation
    # Where a new group starts: "earliest", "latest", an offset or a time. The default is the oldest
    # unfinished job of a deleted group of this name, or otherwise "earliest".
    start: GroupStart


def create_group(
    log: str,
    group: str,
    by_key: bool,
    lease: Duration,
    max_attempts: int,
    delay: Duration,
    max_delay: Duration,
    dead_log: str,
) -> Operation[bool]:
    """Sends CREATE_GROUP, in which 0 means the server's default."""
    fields = pack(
        ">IHII",
        milliseconds("lease", lease, 0.5),
        ranged("max_attempts", max_attempts, 0, 10_000),
        milliseconds("delay", delay, 7),
        milliseconds("max_delay", max_delay, 7),
    )
    head = text(log) + text(group) + _start(by_key, "earliest") + fields + text(dead_log)
    marked = head + _DEFAULT_START
    request = Request(wire.CREATE_GROUP, head + NO_EXT, numbers("B"), Feature.GROUPS, jobs_payload=marked)
    return bool((yield from send(request))[0])


def define_group_request(log: str, group: str, settings: GroupSettings) -> Request[tuple[Any, ...]]:
    start = _start(settings.get("by_key", False), settings.get("start", "earliest"))
    ext = NO_EXT if "start" in settings else _DEFAULT_START
    payload = text(log) + text(group) + start + _encode_changes(settings, ext)
    return Request(wire.DEFINE_GROUP, payload, numbers("B"), _features_for(settings))


def ensure_group(log: str, group: str, settings: GroupSettings) -> Operation[bool]:
    names, changes = text(log) + text(group), _encode_changes(settings)
    define = define_group_request(log, group, settings)
    try:
        if (yield from send(define))[0]:
            return True
    except Refused as error:
        if error.code != Code.GROUP_EXISTS:
            raise
        if "by_key" in settings and (yield from _is_by_key(names)) != bool(settings["by_key"]):
            error.args = (f"{error}; by_key cannot be changed, so use a new group",)
            raise
    # DEFINE_GROUP also accepts the settings that the group was created with, so a rollback needs this too.
    if settings.keys() - {"by_key", "start"}:
        yield Request(wire.ALTER_GROUP, names + changes, Fields.end, define.needs)
    return False


def alter_group(log: str, group: str, changes: GroupChanges) -> Operation[None]:
    wire.check_names("changeable group", changes, GroupChanges.__annotations__)
    payload = text(log) + text(group) + _encode_changes(changes)
    yield Request(wire.ALTER_GROUP, payload, Fields.end, _features_for(changes))


def delete_group(log: str, group: str) -> Operation[None]:
    payload = text(log) + text(group) + NO_EXT
    yield Request(wire.DELETE_GROUP, payload, Fields.end, Feature.GROUPS, is_repeatable=False)


def purge_group(log: str, group: str) -> Operation[int]:
    payload = text(log) + text(group) + NO_EXT
    request = Request(wire.PURGE_GROUP, payload, numbers("Q"), Feature.JOBS, is_repeatable=False)
    return int((yield from send(request))[0])


def retry_dead(log: str, group: str, limit: int | None) -> Operation[int]:
    return _change_dead(wire.RETRY_DEAD, "IIQ", Feature.GROUPS, text(log) + text(group), limit)


def discard_dead(log: str, group: str, limit: int | None) -> Operation[int]:
    return _change_dead(wire.DISCARD_DEAD, "IQ", Feature.JOBS, text(log) + text(group), limit)


def _change_dead(op: int, layout: str, needs: Feature, names: bytes, limit: int | None) -> Operation[int]:
    """`wanted` only decreases, so retried jobs that die again cannot keep the call running."""
    total, wanted = 0, wire.count_limit(limit)
    while wanted > 0:
        payload = names + pack(">I", min(wanted, _DEAD_JOBS_PER_REQUEST_MAX)) + NO_EXT
        count, *skipped, left, _ = yield Request(op, payload, numbers(layout), needs, is_repeatable=False)
        total += count
        wanted = min(wanted - count, left) if count or any(skipped) else 0
    return total


def _features_for(changes: GroupChanges) -> Feature:
    needs = Feature.JOBS
    if changes.get("results") is not None:
        needs |= Feature.OUTCOMES
    if changes.get("fair") is not None or changes.get("max_held_per_key") is not None:
        needs |= Feature.FAIR
    return needs


def _is_by_key(names: bytes) -> Operation[bool]:
    def parse(fields: Fields) -> bool:
        _log_uid, _count, _name = fields.take(16), fields.number("H"), fields.text()
        return bool(fields.number("B") & 1)

    return send(Request(wire.DESCRIBE_GROUPS, names + NO_EXT, parse, Feature.GROUPS))


def _start(by_key: bool, start: GroupStart) -> bytes:
    if isinstance(start, datetime):
        return pack(">?BQ", by_key, _FROM_TIME, wire.unix_ms_of("start", start))
    if isinstance(start, int):
        return pack(">?BQ", by_key, _FROM_OFFSET, ranged("start", start, 0, U64_MAX))
    if start not in _NAMED_STARTS:
        raise ValueError(f'start must be "earliest", "latest", an offset or a datetime, not {start!r}')
    return pack(">?BQ", by_key, _NAMED_STARTS[start], 0)


def _encode_labels(labels: Labels | None) -> bytes:
    if labels is None:
        return b"\0"
    if not isinstance(labels, Mapping):
        raise TypeError(f"labels must be a dict, not {type(labels).__name__}")

    def label(value: str) -> bytes:
        return wire.sized("a label", wire.to_bytes("a label", value))

    pairs = [label(key) + (b"\0" if value is None else b"\1" + label(value)) for key, value in labels.items()]
    return pack(">BH", 1, ranged("the number of labels", len(pairs), 0, 65535)) + b"".join(pairs)


def _encode_changes(settings: GroupChanges, ext: bytes = NO_EXT) -> bytes:
    wire.check_names("group", settings, GroupSettings.__annotations__)

    def duration(name: str, value: Duration | None, days_max: float) -> bytes:
        return b"\0" if value is None else pack(">BI", 1, milliseconds(name, value, days_max))

    def number(name: str, value: int | None, layout: str, highest: int) -> bytes:
        return b"\0" if value is None else pack(f">B{layout}", 1, ranged(name, value, 0, highest))

    dead_log = settings.get("dead_log")
    fields = [
        duration("lease", settings.get("lease"), 0.5),
        number("max_attempts", settings.get("max_attempts"), "H", 10_000),
        duration("delay", settings.get("delay"), 7),
        duration("max_delay", settings.get("max_delay"), 7),
        b"\0" if dead_log is None else b"\1" + text(dead_log),
        number("paused", settings.get("paused"), "B", 1),
        number("max_held", settings.get("max_held"), "I", 10_000),
        number("rate_limit", settings.get("rate_limit"), "I", 1_000_000),
        duration("rate_per", settings.get("rate_per"), 1),
        duration("job_timeout", settings.get("job_timeout"), 7),
        number("isolation", settings.get("isolation"), "B", 1),
        number("shares_dead_log", settings.get("shares_dead_log"), "B", 1),
        _encode_labels(settings.get("labels")),
    ]
    return b"".join(fields) + _encode_tlv_settings(settings, ext)


def _encode_tlv_settings(settings: GroupChanges, ext: bytes) -> bytes:
    values = {}
    if (results := settings.get("results")) is not None:
        values[_TLV_RESULTS] = pack(">I", milliseconds("results", results, 30))
    if (fair := settings.get("fair")) is not None:
        values[_TLV_FAIR] = pack(">B", ranged("fair", fair, 0, 1))
    if (limit := settings.get("max_held_per_key")) is not None:
        values[_TLV_MAX_HELD_PER_KEY] = pack(">I", ranged("max_held_per_key", limit, 0, 10_000))
    return wire.merge_ext(ext, *(wire.critical(kind, value) for kind, value in values.items()))
