# mypy: ignore-errors
# mypy must also pass without Django. test/django/test_types.py checks these modules with Django's stubs.
"""A backend for `django.tasks`, which needs Django 6. `import sidelog` does not load this package."""

import django

if django.VERSION < (6, 0):
    raise ImportError(f"sidelog.django needs Django 6.0 or newer, not {django.get_version()}")

from ._backend import Backend
from ._context import aemit, astep, current_job, emit, step, tenant
from ._limits import LimitedTask
from ._results import Result

__all__ = ["Backend", "LimitedTask", "Result", "aemit", "astep", "current_job", "emit", "step", "tenant"]
