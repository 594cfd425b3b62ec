# mypy: ignore-errors
"""Reads a queue's dead letters, to find the tasks whose own worker has crashed or hangs.

All workers share one position in the dead-letter log, so they also find tasks that failed while none ran.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

from .. import Code, Error, Position, Record, Refused
from .._core.wire import milliseconds
from .._tasks.format import header_text
from .._tasks.ids import JobRef
from ._backend import Backend


class DeadLetterReader:
    def __init__(self, backend: Backend, queue_name: str):
        self._queue, self._timeout = backend.queue(queue_name), backend.store.options.timeout
        # The history of an older letter may have expired, and with it the record of its signal.
        self._age_max_ms = milliseconds("results", backend.store.options.results, 3650) / 2
        self._position: Position | None = None

    def read(self) -> Iterator[tuple[str, Record]]:
        """Yields each new letter with its job's id. The position passes it when the caller continues."""
        position, self._position = self._position or self._open(), None  # an error reopens it
        try:
            for letter in position.consume(on_damage=lambda _: None, timeout=self._timeout):
                if job_id := self._job_id_of(letter):
                    yield job_id, letter
                position.store(letter.offset + 1, timeout=self._timeout)
        except Error as error:
            if (
                isinstance(error, Refused)
                and error.code == Code.OFFSET_OUT_OF_RANGE
                and error.range is not None
            ):
                position.store(error.range.start, timeout=self._timeout)
            elif error.code == Code.POSITION_MISMATCH:  # another worker is ahead
                return
            else:
                raise
        self._position = position

    def _open(self) -> Position:
        queue = self._queue
        dead_log = queue.client.describe_group(queue.log, queue.group, timeout=self._timeout).dead_log
        return queue.client.position(dead_log, f"{queue.log}.task_finished", timeout=self._timeout)

    def _job_id_of(self, letter: Record) -> str | None:
        """Returns None for an old letter, and for that of another queue in a shared log."""
        queue, offset = self._queue, header_text(letter, "dead-offset") or ""
        source = header_text(letter, "dead-log"), header_text(letter, "dead-group")
        is_recent = time.time() * 1000 - letter.append_time < self._age_max_ms
        if source != (queue.log, queue.group) or not offset.isdecimal() or not is_recent:
            return None
        log_uid = queue.client.describe_log(queue.log, timeout=self._timeout).uid
        return JobRef(bytes.fromhex(log_uid), int(offset)).id
