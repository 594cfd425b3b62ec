# mypy: ignore-errors
"""The backend that writes tasks to the outbox."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from django.apps import apps
from django.core import checks
from django.db import DEFAULT_DB_ALIAS, connections
from django.db.models import QuerySet

from .._backend import Backend
from .._call import Call
from .._history import History
from .._results import Result, failed, job_error, result_of

if TYPE_CHECKING:
    from .models import Entry


class OutboxBackend(Backend):
    """Inserts a task in the current transaction. The command `sidelog_relay` enqueues it after the commit."""

    def __init__(self, alias: str, params: dict[str, Any]):
        super().__init__(alias, params)
        self.options = {"idempotency_window": timedelta(days=1), **self.options}
        self.database: str = self.options.pop("database", DEFAULT_DB_ALIAS)

    def entries(self) -> QuerySet[Entry]:
        """Returns this backend's rows in the outbox."""
        model: type[Entry] = apps.get_model("sidelog_outbox.Entry")
        return model.objects.using(self.database).filter(backend=self.alias)

    def check(self, **kwargs: Any) -> list[checks.CheckMessage]:
        messages = super().check(**kwargs)
        if not apps.is_installed("sidelog.django.outbox"):
            hint = "Add 'sidelog.django.outbox' to INSTALLED_APPS, and run migrate."
            messages.append(checks.Error("The outbox has no table.", hint, self.alias, "sidelog.E004"))
        if self.database not in connections or connections[self.database].vendor != "postgresql":
            text = f"The outbox's database {self.database!r} must be a PostgreSQL database in DATABASES."
            messages.append(checks.Error(text, obj=self.alias, id="sidelog.E005"))
        return messages

    def _submit(self, call: Call) -> History:
        call = call.with_own_id()
        text = json.dumps(call.to_json())
        self.entries().create(result_id=call.id, backend=self.alias, queue=call.queue, call=text)
        return History(call)

    def _look_up(self, result_id: str) -> Result:
        # The relay writes the history before it deletes the row, so this order cannot miss both.
        entry = self.entries().filter(result_id=result_id).first()
        if entry is None:
            return super()._look_up(result_id)
        call = Call.from_json(json.loads(entry.call))
        result = result_of(self._task_of(call), History(call))
        return failed(result, job_error(entry.error), None) if entry.error else result
