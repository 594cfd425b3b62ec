# mypy: ignore-errors
"""Keeps a task's language, time zone and other context variables from the next task in its thread."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context

from django.core.cache import caches
from django.urls import set_script_prefix


def run_isolated[T](function: Callable[[], T], script_prefix: str) -> T:
    """Django keeps this state in context variables, so it ends with a copy of the thread's context."""
    set_script_prefix(script_prefix)  # Django applies FORCE_SCRIPT_NAME only to the main thread
    # A cache client that is created in the copy would reconnect for every task.
    for alias in caches:
        with suppress(Exception):  # a misconfigured cache must fail only the tasks that use it
            caches[alias]
    return copy_context().run(function)
