"""Warns about arguments that a call accepts but that have no effect."""

from __future__ import annotations

from ._replacement import logger


class IgnoredArguments:
    """Logs each warning once per client."""

    def __init__(self) -> None:
        self._logged: set[str] = set()

    def check_key_read(self, last: bool, limit: int | None) -> None:
        if last and limit not in (None, 1):
            self._warn("limit is ignored because last=True returns only the newest record")

    def _warn(self, message: str) -> None:
        if message not in self._logged:
            self._logged.add(message)
            logger.warning(message)
