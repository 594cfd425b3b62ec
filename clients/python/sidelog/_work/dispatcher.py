"""The interface through which task queues use the worker."""

from __future__ import annotations

import abc
from typing import Callable

from .._core.job import Handler, Job
from .._io.session import Session

Warn = Callable[[str], None]


class Dispatcher(abc.ABC):
    """Replaces a worker's handler. Its methods run on the worker's loop, so they must not block."""

    @abc.abstractmethod
    async def prepare(self, session: Session, log: str, warn: Warn) -> bytes:
        """Returns the log's pin. The worker calls it at startup, and after the log or group was replaced."""

    @abc.abstractmethod
    def handler_for(self, session: Session, pin: bytes, job: Job) -> Handler:
        """Returns the handler for a job that was claimed from the log with this pin."""

    @abc.abstractmethod
    def label_of(self, pin: bytes, job: Job) -> str:
        """Identifies a job in the worker's warnings."""
