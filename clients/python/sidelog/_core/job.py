"""What a handler receives, what it can raise, and how its exceptions are recorded."""

from __future__ import annotations

import os
import threading
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from .errors import Code, Error, allocate
from .records import Record
from .wire import Duration, milliseconds

ERROR_SIZE_MAX = 1024  # bytes of error text that the server keeps
_CAUSES_MAX = 10
# The package's folder, or this file in the single-file build.
_LIBRARY_PATH = os.path.dirname(os.path.dirname(__file__)) + os.sep if "._core." in __name__ else __file__


class _Delayed(Exception):
    delay_ms: int

    def __reduce__(self) -> Any:
        """Lets the exception cross a process pool. By default, unpickling calls __init__ with `args`."""
        return allocate, (type(self),), {**vars(self), "args": self.args}


class Retry(_Delayed):
    """Raise this in a handler to fail the attempt and run the next one after `delay`."""

    def __init__(self, reason: str, delay: Duration):
        super().__init__(reason)
        self.delay_ms = milliseconds("delay", delay, 7)


class Snooze(_Delayed):
    """Raise this in a handler to run the job again after `delay`, without using an attempt.

    `sidelog job show` displays the `reason`.
    """

    reason = ""

    def __init__(self, delay: Duration, reason: str = ""):
        super().__init__(reason or "snoozed")
        self.reason = reason
        self.delay_ms = milliseconds("delay", delay, 7)


class Dead(Exception):
    """Raise this in a handler to make the job a dead letter now, without further attempts."""


class LostEvent(threading.Event):
    """Notes that a handler has looked at it, and may therefore have stopped early."""

    was_checked = False

    def is_set(self) -> bool:
        self.was_checked = True
        return super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        self.was_checked = True
        return super().wait(timeout)


def aborted() -> Error:
    return Error(
        Code.FENCED, "the handler returned after its attempt was aborted, so it may have stopped early"
    )


@dataclass(frozen=True, eq=False)
class Job:
    """A record that this worker holds. It may have been delivered before."""

    record: Record
    attempt: int  # starts at 1
    max_attempts: int
    fence: int  # increases with every claim, so that another system can reject a stale worker
    lost: threading.Event = field(default_factory=LostEvent)  # set when the handler should stop
    log: str = ""

    @property
    def value(self) -> bytes | None:
        """The value of the job's record."""
        return self.record.value

    def json(self) -> Any:
        """Parses the record's value as JSON."""
        return self.record.json()


Handler = Callable[[Job], object]


def error_text(error: BaseException) -> str:
    """Returns the message with its causes, and then the stack trace with the innermost frame first."""
    if getattr(type(error), "is_verbatim", False):
        return str(error)
    chain: list[BaseException] = []
    cause: BaseException | None = error
    while cause is not None and len(chain) < _CAUSES_MAX:
        chain.append(cause)
        cause = cause.__cause__ or (None if cause.__suppress_context__ else cause.__context__)
    lines = ("".join(traceback.format_exception_only(type(each), each)).strip() for each in chain)
    message = "; caused by ".join(lines).encode(errors="replace")
    frames = _frames(error)
    room = ERROR_SIZE_MAX - min(sum(map(len, frames)), ERROR_SIZE_MAX // 2)
    if len(message) > room:
        half = room // 2 - 2  # the end names the root cause
        message = message[:half] + "…".encode() + message[-half:]
    # The handler's own frame is the last one. Drop the library frames in the middle before it.
    while len(frames) > 2 and len(message) + sum(map(len, frames)) > ERROR_SIZE_MAX:
        del frames[len(frames) // 2]
    return (message + b"".join(frames))[:ERROR_SIZE_MAX].decode(errors="ignore")


def _frames(error: BaseException) -> list[bytes]:
    return [
        f"\n  at {frame.f_code.co_name} ({frame.f_code.co_filename}:{line})".encode(errors="replace")
        for frame, line in reversed(list(traceback.walk_tb(error.__traceback__)))
        if not frame.f_code.co_filename.startswith(_LIBRARY_PATH)
    ]
