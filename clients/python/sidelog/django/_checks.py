# mypy: ignore-errors
"""The system checks. They never connect, so that `migrate` and `collectstatic` work without a server."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from django.apps import apps
from django.core import checks
from django.core.exceptions import ImproperlyConfigured

from ._crons import parse_cron
from ._registry import import_tasks

if TYPE_CHECKING:
    from ._backend import Backend


def check_backend(backend: Backend) -> Iterator[checks.CheckMessage]:
    if not apps.is_installed("sidelog.django"):
        hint = "Add 'sidelog.django' to INSTALLED_APPS."
        yield checks.Warning("The command sidelog_worker is not available.", hint, id="sidelog.W001")
    try:
        options = backend.store.options
        for name in backend.queues:
            backend.queue(name)
    except (ImproperlyConfigured, OSError, TypeError, ValueError) as error:
        yield checks.Error(str(error), obj=backend.alias, id="sidelog.E001")
        return
    try:
        import_tasks(tuple(options.imports))
    except ImportError as error:
        yield checks.Error(f"Could not import the tasks: {error}", obj=backend.alias, id="sidelog.E002")
        return
    for name, entry in options.crons.items():
        try:
            parse_cron(backend, entry)
        except (TypeError, ValueError) as error:
            yield checks.Error(f"The cron {name!r} is invalid: {error}", obj=backend.alias, id="sidelog.E003")
