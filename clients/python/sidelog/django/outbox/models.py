# mypy: ignore-errors
"""The outbox's table."""

from django.db import models
from django.db.models.functions import Now


class Entry(models.Model):
    """A task that the relay has not enqueued yet."""

    id = models.BigAutoField(primary_key=True)
    # Also the idempotency key. Unlike `id`, it is not reused after the database is restored.
    result_id = models.CharField(max_length=63, unique=True)
    backend = models.TextField()
    queue = models.TextField()
    call = models.TextField()  # JSON; jsonb would reject NUL characters and reorder keys
    created_at = models.DateTimeField(db_default=Now())
    error = models.TextField(default="")  # why the task was rejected; the relay skips such a row
