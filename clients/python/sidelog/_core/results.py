"""Encodes the return value of a handler as a job's result, and decodes it again."""

from __future__ import annotations

import enum
import json
from typing import Any, NamedTuple

from .records import encode_json

_REASON_LENGTH_MAX = 200


class ResultKind(enum.IntEnum):
    NONE = 0
    EMPTY = 1
    JSON = 2
    BYTES = 3
    MISSING = 4
    FORBIDDEN = 5


class Result(NamedTuple):
    kind: int
    data: bytes  # for MISSING, the reason


def missing_result(reason: str) -> Result:
    return Result(ResultKind.MISSING, reason[:_REASON_LENGTH_MAX].encode(errors="replace"))


def encode_result(value: object, size_max: int | None) -> Result | None:
    """Returns None if there is nothing to store. A value that cannot be stored does not fail its job."""
    if value is None or size_max is None:
        return None
    if isinstance(value, Result):
        return value
    try:
        if isinstance(value, (bytes, bytearray, memoryview)):
            result = Result(ResultKind.BYTES, bytes(value))
        else:
            result = Result(ResultKind.JSON, encode_json(value))
    except Exception as error:
        return missing_result(f"the result is not JSON: {error}")
    if len(result.data) > size_max:
        return missing_result(
            f"the result is too large: it has {len(result.data)} bytes; the limit is {size_max}"
        )
    return result


def decode_result(result: Result) -> Any:
    """Returns None if the result has no value. Invalid JSON is returned as bytes."""
    if result.kind == ResultKind.JSON:
        try:
            return json.loads(result.data.decode())
        except ValueError, RecursionError:
            return result.data
    return result.data if result.kind == ResultKind.BYTES else None
