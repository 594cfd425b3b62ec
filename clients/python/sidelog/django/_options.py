# mypy: ignore-errors
"""Parses the OPTIONS of a backend."""

from __future__ import annotations

import re
import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import timedelta
from typing import Any

from django.core.exceptions import ImproperlyConfigured

from .._core.admin import GroupChanges
from .._core.wire import Duration, milliseconds

_QUEUE_SETTINGS = {
    *GroupChanges.__annotations__,
    "checkpoints",
    "budget_bytes",
    "idempotency_window",
    "around_enqueue",
    "around_run",
}


@dataclass(frozen=True)
class Options:
    address: str | Sequence[str] | None = None
    token: str | None = field(default=None, repr=False)
    tls: ssl.SSLContext | None = None
    namespace: str = "django"
    timeout: Duration = 10
    results: Duration = timedelta(days=7)
    imports: Sequence[str] = ()
    crons: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    queue_settings: Mapping[str, Any] = field(default_factory=dict)


def parse_options(alias: str, given: Mapping[str, Any]) -> Options:
    own = {each.name for each in fields(Options)} - {"queue_settings"}
    options = Options(
        **{name: value for name, value in given.items() if name in own},
        queue_settings={name: value for name, value in given.items() if name not in own},
    )
    try:
        for name in options.queue_settings.keys() - _QUEUE_SETTINGS:
            raise ValueError(f"{name!r} is unknown; use {', '.join(sorted(own | _QUEUE_SETTINGS))}")
        _validate(options)
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"TASKS[{alias!r}]['OPTIONS']: {error}") from None
    return options


def _validate(options: Options) -> None:
    check_name("namespace", options.namespace)
    milliseconds("results", options.results, 3650)
    if milliseconds("timeout", options.timeout, 1) == 0:
        raise ValueError("timeout must be greater than 0")
    if not isinstance(options.imports, (list, tuple)):
        raise TypeError(f"imports must be a list of module names, not {options.imports!r}")
    if not isinstance(options.crons, Mapping):
        raise TypeError(f"crons must be a dict with an entry for each cron, not {options.crons!r}")


def check_name(what: str, name: object) -> None:
    """The name becomes part of a log's name. A dot could make it collide with a queue's other logs."""
    if not isinstance(name, str) or not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,49}", name):
        raise ValueError(
            f"{what} must have 1 to 50 letters, digits, '-' or '_' and start with a letter or digit, "
            f"not {name!r}"
        )
