# mypy: ignore-errors
"""The client, queues and history of a backend.

Django creates a backend for each thread and for each ASGI request. They all share one store, and so one
connection per process.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

from .. import connect
from .._tasks.format import LOST_HEADER
from ._call import Call
from ._history import History, HistoryLog
from ._options import Options, check_name
from ._queue import BackendQueue

_stores: dict[str, Store] = {}


class Store:
    def __init__(self, alias: str, options: Options):
        self._alias, self.options = alias, options
        self.client = connect(
            options.address,
            token=options.token,
            tls=options.tls,
            wait=0,
            on_log_replaced=lambda log: self.history.on_log_replaced(log),
        )
        self.history = HistoryLog(self.client, options)
        self._queues: dict[str, BackendQueue] = {}

    def queue(self, name: str) -> BackendQueue:
        if name not in self._queues:
            queue = BackendQueue(self._alias, name, self.options.timeout, **self.queue_arguments(name))
            self._queues.setdefault(name, queue)
        return self._queues[name]

    def queue_arguments(self, name: str) -> dict[str, Any]:
        check_name("a queue's name", name)
        return {
            "name": f"{self.options.namespace}.{name}",
            "client": self.client,
            "results": self.options.results,
            **self.options.queue_settings,
        }

    def send(self, call: Call, idempotency_key: str | None = None, hold: timedelta | None = None) -> History:
        job = self.queue(call.queue).enqueue(
            call.task,
            call.to_input(),
            key=call.key,
            headers={LOST_HEADER: call.lost} if call.lost else None,
            at=None if hold else call.run_after,
            after=hold,
            idempotency_key=idempotency_key,
            timeout=self.options.timeout,
        )
        call = replace(call, id=call.id or job.id)
        self.history.write(call.result_id, "enqueued", job=job.id, call=call.to_json())
        return History(call, job.id)


def store_for(alias: str, options: Options) -> Store:
    store = _stores.get(alias) or _stores.setdefault(alias, Store(alias, options))
    if store.options != options:  # a test has overridden the settings
        store = _stores[alias] = Store(alias, options)
    return store
