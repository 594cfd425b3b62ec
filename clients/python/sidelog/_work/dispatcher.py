"""The interface through which task queues use the worker."""

from __future__ import annotations

import abc
import asyncio
import typing
from collections.abc import Callable

from .._core.job import Handler, Job
from .._core.leases import Lease
from .._io.session import Session

Warn = Callable[[str], None]


class LeaseKeeper(typing.Protocol):
    """Lets a task learn of a cancel before the next regular extension of its lease."""

    def check(self, lease: Lease) -> asyncio.Future[None]:
        """Extends the lease now. If the server refuses, the job is lost before the future completes."""

    def watch(self, lease: Lease) -> None:
        """Extends the lease twice per second from now on."""


class Companion(typing.NamedTuple):
    """Another group that a worker serves with separate slots, so that its jobs never delay the others."""

    log: str
    group: str
    dispatcher: Dispatcher


class Dispatcher(abc.ABC):
    """Replaces a worker's handler. Its methods run on the worker's loop, so they must not block."""

    @abc.abstractmethod
    async def prepare(self, session: Session, log: str, warn: Warn) -> bytes:
        """Returns the log's pin. The worker calls it at startup, and after the log or group was replaced."""

    @abc.abstractmethod
    async def maintain(self, session: Session, log: str) -> None:
        """Recreates what has vanished since `prepare`. The worker calls it periodically."""

    @abc.abstractmethod
    def handler_for(self, session: Session, keeper: LeaseKeeper, lease: Lease) -> Handler:
        """Returns the handler for a claimed job."""

    @abc.abstractmethod
    def label_of(self, pin: bytes, job: Job) -> str:
        """Identifies a job in the worker's warnings."""

    def limit(self, log: str, leases: list[Lease]) -> None:  # noqa: B027
        """Applies their own limits to the jobs of one claim."""

    def companions_of(self, log: str) -> list[Companion]:
        """The worker calls it after each `prepare`."""
        return []
