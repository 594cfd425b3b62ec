"""The old module of tasks that were moved and renamed."""

from jobs import echo as echo
from jobs import save as store  # noqa: F401
