# mypy: ignore-errors
"""Moves committed rows from the outbox to their queues.

The relay deletes a row only after the server has acknowledged its job. It keeps no cursor, because
transactions do not commit in the order of their ids.
"""

from __future__ import annotations

import json
import logging
import time
from contextlib import suppress
from datetime import timedelta
from functools import partial

from django.db import connections, transaction
from django.tasks.signals import task_finished

from ... import Code, Error
from ..._core.wire import milliseconds
from .._call import Call
from .._history import History
from .._results import failed, job_error, result_of
from ._backend import OutboxBackend
from .models import Entry

RETRY_SECONDS = 2
_BATCH_ROWS = 100
_BATCH_SECONDS = 1
_WINDOW_CHECK_SECONDS = 600
_REQUESTS_PER_ROW_MAX = 8
_REJECTIONS = (Code.BATCH_TOO_LARGE, Code.FRAME_TOO_LARGE, Code.INVALID_ARGUMENT)

logger = logging.getLogger("sidelog.django")


class Relay:
    def __init__(self, backend: OutboxBackend):
        self._backend, self._store = backend, backend.store
        self._paused_until: dict[str, float] = {}
        self._window_checked_until: dict[str, float] = {}

    def run_batch(self) -> bool:
        """Returns False if no row was available."""
        now = time.monotonic()
        paused = [queue for queue, until in self._paused_until.items() if until > now]
        pending = self._backend.entries().filter(error="").exclude(queue__in=paused).order_by("id")
        if not pending.exists():
            return False
        with transaction.atomic(self._backend.database):
            self._configure_transaction()
            entries = list(pending.select_for_update(skip_locked=True)[:_BATCH_ROWS])
            sent, deadline = [], time.monotonic() + _BATCH_SECONDS
            for entry in entries:
                if not self._send(entry):
                    break
                sent.append(entry.id)
                if time.monotonic() > deadline:
                    break
            self._backend.entries().filter(id__in=sent).delete()
        return bool(entries)

    def _configure_transaction(self) -> None:
        """PostgreSQL releases the rows of a relay that is frozen, or whose host has disappeared."""
        request_ms = milliseconds("timeout", self._store.options.timeout, 1)
        idle_ms = _BATCH_SECONDS * 1000 + _REQUESTS_PER_ROW_MAX * request_ms
        with connections[self._backend.database].cursor() as cursor:
            cursor.execute(
                "SELECT set_config('idle_in_transaction_session_timeout', %s, true)", [str(idle_ms)]
            )

    def _send(self, entry: Entry) -> bool:
        try:
            self._prepare(entry.queue)
        except (Error, ValueError) as error:  # the queue's settings are at fault, so the row stays pending
            self._pause(entry.queue, error)
            return False
        try:
            self._store.send(Call.from_json(json.loads(entry.call)), idempotency_key=entry.result_id)
            return True
        except (Error, KeyError, TypeError, ValueError) as error:
            if isinstance(error, Error) and error.code == Code.IDEMPOTENCY_KEY_REUSED:
                return True  # an earlier relay has enqueued this row, perhaps with other headers from a hook
            if isinstance(error, Error) and error.code not in _REJECTIONS:
                self._pause(entry.queue, error)
            else:
                self._reject(entry, error)
            return False

    def _pause(self, queue: str, error: Exception) -> None:
        logger.warning("could not enqueue to the queue %s; the relay will retry: %s", queue, error)
        self._paused_until[queue] = time.monotonic() + RETRY_SECONDS
        self._window_checked_until.pop(queue, None)

    def _reject(self, entry: Entry, error: Exception) -> None:
        text = f"{type(error).__name__}: {error}".replace("\0", "")
        self._backend.entries().filter(id=entry.id).update(error=text)
        logger.error(
            "task %s was rejected and stays in the outbox; fix the cause and run "
            "sidelog_relay --retry-rejected: %s",
            entry.result_id,
            text,
        )
        with suppress(KeyError, TypeError, ValueError):  # a corrupt row has no result
            call = Call.from_json(json.loads(entry.call))
            result = result_of(self._backend._task_or_placeholder(call), History(call))
            send = partial(
                task_finished.send_robust,
                type(self._backend),
                task_result=failed(result, job_error(text), None),
            )
            transaction.on_commit(send, self._backend.database)

    def _prepare(self, name: str) -> None:
        """Creates the queue and extends its idempotency window, which must outlast a relay's restart."""
        if self._window_checked_until.get(name, 0) > time.monotonic():
            return
        queue, client, timeout = self._store.queue(name), self._store.client, self._store.options.timeout
        queue.create()
        wanted_ms = milliseconds("idempotency_window", self._backend.options["idempotency_window"], 30)
        window = client.describe_log(queue.log, timeout=timeout).idempotency_window
        if window is None or window < timedelta(milliseconds=wanted_ms):
            try:
                client.alter_log(queue.log, idempotency_window=wanted_ms / 1000, timeout=timeout)
            except Error as error:
                if error.code != Code.FORBIDDEN:
                    raise
                logger.warning(
                    "a relay that is down for more than %s may enqueue a task twice; as an admin, run: "
                    "sidelog log alter %s --idempotency-window %ds",
                    window,
                    queue.log,
                    wanted_ms // 1000,
                )
        self._window_checked_until[name] = time.monotonic() + _WINDOW_CHECK_SECONDS
