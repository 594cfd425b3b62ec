"""Tells the application that a log was replaced by a new one with the same name."""

from __future__ import annotations

import logging
from collections.abc import Callable

OnLogReplaced = Callable[[str], object] | None
logger = logging.getLogger("sidelog")


def notifier(callback: OnLogReplaced) -> Callable[[str], None]:
    def notify(log: str) -> None:
        if callback is None:
            logger.warning("log %s was replaced by a new log; appends continue there with new offsets", log)
            return
        try:
            callback(log)
        except Exception:  # the record is stored, so the append must not appear to have failed
            logger.exception("on_log_replaced raised an exception for log %s", log)

    return notify
