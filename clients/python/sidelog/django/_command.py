# mypy: ignore-errors
"""What the management commands share."""

from __future__ import annotations

from typing import cast

from django.core.management import CommandError
from django.tasks import task_backends

from ._backend import Backend


def backend_named[BackendT: Backend](alias: str, kind: type[BackendT]) -> BackendT:
    if alias not in task_backends or not isinstance(task_backends[alias], kind):
        suitable = [name for name in task_backends if isinstance(task_backends[name], kind)]
        raise CommandError(
            f"--backend must name a sidelog {kind.__name__} in TASKS, not {alias!r} "
            f"(configured: {', '.join(suitable) or 'none'})"
        )
    return cast(BackendT, task_backends[alias])
