"""The description of one request, and the type of the operations that yield requests."""

from __future__ import annotations

import functools
import struct
from collections.abc import Callable, Generator
from dataclasses import dataclass
from typing import Any, cast

from .wire import NO_EXT, TIMEOUT_MS, Feature, Fields

RESPONSE_TIMEOUT = TIMEOUT_MS / 1000 + 10
LONG_POLL = 20.0  # seconds that the server holds a claim or a read at the end of the log


@dataclass
class Request[T]:
    """A request, with the rules for sending it again."""

    op: int
    payload: bytes
    parse: Callable[[Fields], T]
    needs: Feature = Feature.NONE
    wait: float = 0  # seconds that the server may hold the request
    patience: float | None = None  # overrides the client's retry period
    timeout: float = RESPONSE_TIMEOUT  # for each response, in addition to `wait`
    jobs_payload: bytes | None = None  # replaces `payload` if the server has the feature JOBS
    deadline: float = float("inf")  # the caller's limit on the monotonic clock, including all retries
    is_repeatable: bool = True  # it is safe to resend after an attempt with an unknown outcome
    # Whether the application can safely repeat its call after an unknown outcome. None means `is_repeatable`.
    is_call_repeatable: bool | None = None
    handled_code: int | None = None  # an error that is not retried, because the caller has a fallback
    was_in_doubt: bool = False  # an earlier attempt may have taken effect
    delay: float = 0  # seconds to pause before the first attempt
    server_features: int = 0  # the features of the connection that carried the last attempt
    is_read_ahead: bool = False  # the session only starts `attempt`, and returns None at once
    attempt: Any = None  # the I/O layer's state of a read that was sent ahead

    def allows_second_call(self) -> bool:
        return self.is_repeatable if self.is_call_repeatable is None else self.is_call_repeatable


type Operation[T] = Generator[Request[Any], Any, T]


def send[T](request: Request[T]) -> Operation[T]:
    """The operation that consists of one request."""
    return cast(T, (yield request))


def raw(fields: Fields) -> bytes:
    return fields.data


@functools.cache
def numbers(layout: str) -> Callable[[Fields], tuple[Any, ...]]:
    """Returns a parser for a response that has only numbers. The last item of its result is the ext block."""
    with_empty_ext = struct.Struct(f">{layout}2x")

    def parse(fields: Fields) -> tuple[Any, ...]:
        data = fields.data
        if len(data) == with_empty_ext.size and fields.at == 0 and data.endswith(NO_EXT):
            return (*with_empty_ext.unpack(data), {})
        return (*fields.numbers(layout), fields.end())

    return parse


def outcomes(count: int) -> Callable[[Fields], bytes]:
    def parse(fields: Fields) -> bytes:
        found, _ = fields.sized(), fields.end()
        if len(found) != count:
            raise struct.error(f"it has {len(found)} outcomes instead of {count}")
        return found

    return parse
