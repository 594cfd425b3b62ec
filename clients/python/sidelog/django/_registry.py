# mypy: ignore-errors
"""Finds declared tasks by name. A name comes from a record, so it is never imported or passed to getattr."""

from __future__ import annotations

import functools
import sys
from dataclasses import dataclass
from importlib import import_module
from typing import Any

from django.tasks import Task
from django.utils.module_loading import autodiscover_modules

from .._core.leases import AttemptLimits

_tasks: dict[str, Task[..., Any]] = {}
task_limits: dict[str, AttemptLimits] = {}  # of the tasks that have their own


def register(task: Task[..., Any], limits: AttemptLimits | None) -> None:
    _tasks.setdefault(task.module_path, task)
    if limits is not None:
        task_limits.setdefault(task.module_path, limits)


@functools.cache
def import_tasks(modules: tuple[str, ...]) -> None:
    """Imports the `tasks` module of every installed app, and the modules that the settings name."""
    autodiscover_modules("tasks")
    for module in modules:
        import_module(module)


def find_task(name: str) -> Task[..., Any] | None:
    if name in _tasks:
        return _tasks[name]
    # This finds a task that was moved and is imported by its old module, and one that is declared for another
    # backend and enqueued with `using(backend=...)`.
    module, _, attribute = name.rpartition(".")
    found: Any = getattr(sys.modules.get(module), "__dict__", {}).get(attribute)
    # isinstance would evaluate a lazy object.
    return found if issubclass(type(found), Task) else None


@dataclass(frozen=True, slots=True, kw_only=True)
class PlaceholderTask(Task):  # type: ignore[type-arg]  # only the stub is generic
    """Represents a task that this process does not declare, in the result that `task_finished` carries."""

    path: str

    @classmethod
    def named(cls, path: str, backend: str, queue_name: str) -> PlaceholderTask:
        def missing(*args: Any, **kwargs: Any) -> None:
            raise LookupError(f"this process does not declare the task {path!r}")

        missing.__name__ = path.rpartition(".")[2].replace("\0", "")
        return cls(func=missing, path=path, backend=backend, queue_name=queue_name)

    def __post_init__(self) -> None:
        """Skips the validation, which would register the task."""

    @property
    def module_path(self) -> str:
        return self.path
