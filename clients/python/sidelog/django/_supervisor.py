# mypy: ignore-errors
"""Runs the workers of several queues in one process. If one fails, the others stop too."""

from __future__ import annotations

import math
import time
from concurrent.futures import Future, wait
from typing import Any

from .. import Worker
from .._io.threads import ThreadPool

_INTERRUPT_GRACE_SECONDS = 5


class Supervisor:
    def __init__(self, workers: list[Worker], shutdown_timeout: float):
        self._workers, self._shutdown_timeout = workers, shutdown_timeout
        self._deadline = math.inf

    @property
    def is_stopping(self) -> bool:
        return self._deadline < math.inf

    def stop(self) -> None:
        self._deadline = min(
            self._deadline, time.monotonic() + self._shutdown_timeout + _INTERRUPT_GRACE_SECONDS
        )
        for worker in self._workers:
            worker.stop()

    def run(self) -> bool:
        """Returns False if a task outlasts the shutdown, since its thread cannot be stopped."""
        threads = ThreadPool("sidelog-queue")
        ended: set[Future[Any]] = set()
        running = {threads.submit(worker.start().join) for worker in self._workers}
        threads.close()
        while running and time.monotonic() < self._deadline:
            ended, running = wait(ended | running, 0.5)
            if any(each.exception() for each in ended):
                self.stop()
        for each in ended:
            each.result()
        return not running
