"""Creates a queue's logs and group, and writes its settings and crons.

Any process can finish a setup that another one has begun. Only a log that a queue created gets deletion.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from .._core import admin, group_info, logs
from .._core.admin import GroupChanges
from .._core.errors import Code, Refused
from .._core.identity import KnownLogs, pin_of_uid
from .._core.logs import LogInfo, LogSettings
from .._core.producer import ProducerPool
from .._core.records import Record, encode
from .._core.request import Operation, Request, raw, send
from .._core.wire import DESCRIBE_BUDGET, Feature, milliseconds, text
from .._work.dispatcher import Warn
from .crons import DeclaredCron, apply_crons
from .format import TASK_GROUP, journal_log_of
from .reading import KeyReader
from .retired_runs import RetiredRuns

# This segment size marks a log that a queue created. It is set atomically with the log, and cannot change.
_QUEUE_SEGMENT_BYTES = (16 << 20) + 4096
_SETUP_LABEL = "sidelog.setup"
_EXPIRED_BEFORE_KEY = b"expired-before"
_CHECKPOINTS_MS = 30 * 86_400_000
# Durations are in seconds. `paused` and `labels` are missing, because operators usually set those.
_GROUP_DEFAULTS = {
    "lease": 30,
    "max_attempts": 10,
    "delay": 1,
    "max_delay": 300,
    "job_timeout": 0,
    "max_held": 0,
    "max_held_per_key": 0,
    "fair": True,
    "rate_limit": 0,
    "rate_per": 1,
    "results": 0,
    "isolation": True,
    "shares_dead_log": False,
}
_LOG_DEFAULTS = {"budget_bytes": 0, "idempotency_window": 600}


@dataclass
class QueueSetup:
    """What the application has declared about a queue."""

    name: str
    group_settings: GroupChanges
    log_settings: LogSettings
    checkpoints_ms: int | None
    crons: dict[str, DeclaredCron] = field(default_factory=dict)
    _checked: tuple[bytes, bytes] | None = None

    def create(self) -> Operation[LogInfo]:
        """Creates what is missing. It needs no `admin` if everything exists."""
        try:
            return (yield from self._create())
        except Refused as error:
            advice: dict[int, str] = {
                Code.UNSUPPORTED_FEATURE: "a queue needs sidelog 0.6 or newer, and active version 5",
                Code.FORBIDDEN: "if the queue is new, call queue.setup() once with the permission admin",
            }
            if error.code in advice:
                error.args = (f"{error}; {advice[error.code]}",)
            raise

    def create_journal(self) -> Operation[LogInfo]:
        name = journal_log_of(self.name)
        info = yield from unless_refused(_describe(name), Code.LOG_NOT_FOUND)
        if info is None:
            retain_ms = _CHECKPOINTS_MS if self.checkpoints_ms is None else self.checkpoints_ms
            info = yield from _create_marked(name, retain_ms, for_key_index=True)
        if info.segment_bytes == _QUEUE_SEGMENT_BYTES and info.key_index is False:
            yield from logs.alter_log(name, {"key_index": True})
        return info

    def apply(self, warn: Warn, is_worker: bool = False) -> Operation[LogInfo]:
        """Creates what is missing, and writes the settings and crons that differ."""
        info = yield from self.create()
        updates = {
            "settings": self._update_settings(info),
            "checkpoint retention": self._update_journal(warn),
            "crons": self._update_crons(info, warn),
        }
        for what, update in updates.items():
            try:
                yield from update
            except Refused as error:
                if error.code != Code.FORBIDDEN:
                    raise
                warn(f"the queue's {what} could not be updated: {error}")
        if is_worker:
            yield from self._report_omitted_options(info, warn)
        if info.drop_read is False and not (info.retain or info.retain_bytes or info.budget_bytes):
            warn(
                "the log keeps finished jobs forever; "
                f"to delete them, run: sidelog log buffer {self.name} --drop-read"
            )
        return info

    def has_expired(self, job: Record) -> Operation[bool]:
        """Returns True if retention may have deleted all checkpoints of the job."""
        info = yield from _describe(journal_log_of(self.name))
        if info.retain and job.append_time <= _expiry_ms(info):
            return True
        limits = yield from KeyReader(info.name, _EXPIRED_BEFORE_KEY).read_all()
        return any(job.append_time <= each.json() for each in limits)

    def check_current(self, log_uid: bytes, journal_pin: bytes) -> Operation[None]:
        """Keeps an attempt from before a restore out of the restored journal, by raising LOG_CHANGED."""
        if self._checked != (log_uid, journal_pin):
            yield Request(DESCRIBE_BUDGET, text(self.name) + pin_of_uid(log_uid), raw, Feature.BUDGET)
            self._checked = log_uid, journal_pin

    def _create(self) -> Operation[LogInfo]:
        info = yield from unless_refused(_describe(self.name), Code.LOG_NOT_FOUND)
        if info is None:
            # A server without fair groups refuses this request, before anything has been created.
            probe = admin.alter_group(self.name, "version-probe", {"fair": True})
            yield from unless_refused(probe, Code.LOG_NOT_FOUND, Code.GROUP_NOT_FOUND)
            info = yield from _create_marked(self.name, 0, for_key_index=False)
        group = yield from unless_refused(
            group_info.describe_group(self.name, TASK_GROUP), Code.GROUP_NOT_FOUND
        )
        if group is None:
            settings: Any = {"fair": True, **self.group_settings}
            settings["labels"] = {**settings.get("labels", {}), _SETUP_LABEL: "pending"}
            define = admin.define_group_request(self.name, TASK_GROUP, settings)
            yield from unless_refused(send(define), Code.GROUP_EXISTS)
            group = yield from group_info.describe_group(self.name, TASK_GROUP)
        if _SETUP_LABEL in group.labels:
            yield from unless_refused(self._finish(info), Code.FORBIDDEN)
        return info if info.drop_read else (yield from _describe(self.name))

    def _finish(self, info: LogInfo) -> Operation[None]:
        if info.segment_bytes == _QUEUE_SEGMENT_BYTES:
            yield from logs.alter_log(self.name, {**self.log_settings, "drop_read": True})
        yield from unless_refused(self.create_journal(), Code.FORBIDDEN)
        yield from admin.alter_group(self.name, TASK_GROUP, {"labels": {_SETUP_LABEL: None}})

    def _update_settings(self, info: LogInfo) -> Operation[None]:
        group = yield from group_info.describe_group(self.name, TASK_GROUP)
        if _differences(self.group_settings, group):
            yield from admin.alter_group(self.name, TASK_GROUP, self.group_settings)
        yield from logs.alter_log(self.name, _differences(self.log_settings, info))

    def _report_omitted_options(self, info: LogInfo, warn: Warn) -> Operation[None]:
        """An option keeps its stored value after the code has stopped setting it, as after a rollback."""
        group = yield from group_info.describe_group(self.name, TASK_GROUP)
        dead_log = f"{self.name}.{TASK_GROUP}.dead"
        # The server chooses this name if the usual one belongs to another log.
        if group.dead_log == f"{dead_log}-{len(TASK_GROUP)}":
            dead_log = group.dead_log
        defaults = {**_GROUP_DEFAULTS, "dead_log": dead_log}
        options = [(name, getattr(group, name), default) for name, default in defaults.items()]
        if info.segment_bytes == _QUEUE_SEGMENT_BYTES:
            options += [(name, getattr(info, name), default) for name, default in _LOG_DEFAULTS.items()]
        journal = yield from unless_refused(
            _describe(journal_log_of(self.name)), Code.LOG_NOT_FOUND, Code.FORBIDDEN
        )
        if journal is not None and journal.segment_bytes == _QUEUE_SEGMENT_BYTES:
            options.append(("checkpoints", journal.retain, _CHECKPOINTS_MS // 1000))
        given = {**self.group_settings, **self.log_settings, "checkpoints": self.checkpoints_ms}
        for name, stored, default in options:
            if given.get(name) is None and stored is not None and not _is_same(default, stored):
                value = f"{stored.total_seconds():.15g}" if isinstance(stored, timedelta) else repr(stored)
                warn(
                    f"the queue has the stored option {name}={value}, which this worker does not set; "
                    f"set it to keep that value, or set {name}={default!r} to restore the default"
                )

    def _update_journal(self, warn: Warn) -> Operation[None]:
        if self.checkpoints_ms is not None:
            yield from self._set_retention(self.checkpoints_ms, warn)
        info = yield from unless_refused(
            _describe(journal_log_of(self.name)), Code.LOG_NOT_FOUND, Code.FORBIDDEN
        )
        if info is not None and (info.retain_bytes or info.drop_read):
            warn(f"steps may run again, because the log {info.name} has a size limit or drop-read")

    def _set_retention(self, retain_ms: int, warn: Warn) -> Operation[None]:
        info = yield from self.create_journal()
        if _is_same(retain_ms / 1000, info.retain):
            return
        if info.segment_bytes != _QUEUE_SEGMENT_BYTES:
            return warn(f"the setting checkpoints is ignored, because no queue created the log {info.name}")
        if info.retain:
            # Otherwise a job whose checkpoints have expired could appear young enough to have none.
            record = Record(b"%d" % _expiry_ms(info), _EXPIRED_BEFORE_KEY)
            pin = pin_of_uid(bytes.fromhex(info.uid))
            yield from ProducerPool(info.name, pin, allows_duplicates=True).append(encode(record))
        yield from logs.alter_log(info.name, {"retain": retain_ms / 1000})

    def _update_crons(self, info: LogInfo, warn: Warn) -> Operation[None]:
        retired = yield from apply_crons(self.name, self.crons, warn)
        yield from RetiredRuns(self.name, bytes.fromhex(info.uid), warn).delete_expired(retired)


def unless_refused[T](operation: Operation[T], *codes: Code) -> Operation[T | None]:
    """Returns None if the server refuses the operation with one of these codes."""
    try:
        return (yield from operation)
    except Refused as error:
        if error.code not in codes:
            raise
        return None


def _expiry_ms(info: LogInfo) -> int:
    return int((time.time() - info.retain.total_seconds()) * 1000)


def _describe(log: str) -> Operation[LogInfo]:
    return logs.describe_log(KnownLogs(), log)


def _create_marked(log: str, retain_ms: int, for_key_index: bool) -> Operation[LogInfo]:
    request = logs.create_log_request(log, retain_ms, _QUEUE_SEGMENT_BYTES, for_key_index)
    yield from unless_refused(send(request), Code.LOG_EXISTS)
    return (yield from _describe(log))


def _differences(wanted: Mapping[str, Any], stored: object) -> Any:
    return {name: value for name, value in wanted.items() if not _is_same(value, getattr(stored, name))}


def _is_same(wanted: Any, stored: Any) -> bool:
    if isinstance(stored, timedelta) and isinstance(wanted, (int, float, timedelta)):
        return timedelta(milliseconds=milliseconds("a duration", wanted, 365_000)) == stored
    if isinstance(wanted, Mapping):
        return all(stored.get(label) == value for label, value in wanted.items())
    return wanted is None or bool(wanted == stored)
