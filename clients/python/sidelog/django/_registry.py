# mypy: ignore-errors
"""Finds declared tasks by name. A name comes from a record, so it is never imported or passed to getattr."""

from __future__ import annotations

import functools
import sys
from importlib import import_module
from typing import Any

from django.tasks import Task
from django.utils.module_loading import autodiscover_modules

_tasks: dict[str, Task[..., Any]] = {}


def register(task: Task[..., Any]) -> None:
    _tasks.setdefault(task.module_path, task)


@functools.cache
def import_tasks(modules: tuple[str, ...]) -> None:
    """Imports the `tasks` module of every installed app, and the modules that the settings name."""
    autodiscover_modules("tasks")
    for module in modules:
        import_module(module)


def find_task(name: str) -> Task[..., Any] | None:
    if name in _tasks:
        return _tasks[name]
    # A task that is declared for another backend is not registered, but `using(backend=...)` can enqueue it.
    module, _, attribute = name.rpartition(".")
    found: Any = getattr(sys.modules.get(module), "__dict__", {}).get(attribute)
    # isinstance would evaluate a lazy object.
    return found if issubclass(type(found), Task) and found.module_path == name else None
