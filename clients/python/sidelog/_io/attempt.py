"""The first attempt of a request, which needs no coroutine as long as it succeeds promptly.

An attempt has no timer and is never retried. After an error or a delay, its caller passes it to
`Session.call`, which continues as if it had sent the request itself.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from .._core.errors import Error
from .._core.request import Request
from .handoff import Handoff

if TYPE_CHECKING:
    from .connection import Connection


class FirstAttempt(Handoff[None]):
    """It is done when it has an outcome, or when the session has declined to send it."""

    connection: Connection | None = None  # stays None unless the request may have been sent
    request_id = 0
    outcome: bytes | Error | None = None
    is_abandoned = False  # the caller was interrupted, so a request that is still queued must not be sent

    def __init__(self, request: Request[Any]):
        super().__init__()
        self.request = request

    # With these two methods, a connection treats the attempt like a future.

    def done(self) -> bool:
        return self.is_done

    def set_result(self, outcome: bytes | Error | None) -> None:
        self.outcome = outcome
        self.finish()
