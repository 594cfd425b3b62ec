"""Finds what pydantic leaves out of a value's JSON: masked secrets, excluded fields and NaN.

Models and secrets are recognized by their attributes, so that pydantic is not a dependency.
"""

from __future__ import annotations

import collections
import dataclasses
import math
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from .._core.records import encode_json
from .guards import LossPath, Omitted, members_of

_SCALARS = (str, int, float, bool, type(None))
_SEQUENCES = (list, tuple, set, frozenset, collections.deque)


class ValueLosses(NamedTuple):
    masked: str | None  # describes the first secret that is stored as its mask
    omissions: list[str]  # describes the other parts that the JSON lacks


def find_losses(value: object, dumped: object) -> ValueLosses:
    """Compares a value with the plain data that pydantic has made of it."""
    secrets: list[tuple[str, Any]] = []
    omissions: dict[str, None] = {}  # an ordered set
    seen: dict[int, object] = {}  # holds each item, so that its id stays unique
    pending: list[tuple[str, Any]] = [("", value)]
    while pending:
        name, item = pending.pop()
        if isinstance(item, float) and not math.isfinite(item):  # pydantic may replace it with null
            omissions[f"{item} in the field {name}, which JSON cannot represent"] = None
        if type(item) in _SCALARS or id(item) in seen:
            continue
        seen[id(item)] = item
        if hasattr(type(item), "get_secret_value"):
            secrets.append((name, item))
            continue
        fields = _fields_of(type(item))
        for part_name, part in _parts_of(name, item, fields):
            if not _is_excluded(fields.get(part_name), part):
                pending.append((part_name, part))
            elif not _is_default(fields[part_name], part):
                omissions[f"the excluded field {part_name}, which is not stored"] = None
    return ValueLosses(_first_masked(secrets, dumped) if secrets else None, list(omissions))


def omitted_paths(value: object, restored: object, path: LossPath = ()) -> list[LossPath]:
    """Locates the omissions of `find_losses`, except those that the schema has undone in `restored`."""
    if isinstance(value, float) and not math.isfinite(value):
        return [] if isinstance(restored, float) else [path]
    fields, counterparts, paths = _fields_of(type(value)), dict(members_of(restored)), []
    for name, part in members_of(value):
        field = fields.get(str(name))
        if not _is_excluded(field, part):
            paths += omitted_paths(part, counterparts.get(name), (*path, name))
        elif not _is_default(field, part) and not (
            name in counterparts and _is_equal(part, counterparts[name])
        ):
            paths.append((*path, name))
    return paths


def _is_equal(value: object, other: object) -> bool:
    try:
        return not isinstance(value, Omitted) and bool(value == other)
    except Exception:  # the values cannot be compared
        return False


def _fields_of(kind: type) -> Mapping[str, Any]:
    return getattr(kind, "__pydantic_fields__", None) or getattr(kind, "model_fields", {})


def _parts_of(name: str, item: Any, fields: Mapping[str, Any]) -> Iterable[tuple[str, Any]]:
    """The items of a container inherit the name of its field."""
    if hasattr(type(item), "model_dump"):
        stored = [(each, part) for each, part in vars(item).items() if each in fields]
        return [*stored, *(getattr(item, "model_extra", None) or {}).items()]
    if dataclasses.is_dataclass(type(item)):
        return [(each.name, getattr(item, each.name, None)) for each in dataclasses.fields(item)]
    if isinstance(item, Mapping):
        return [(name, part) for pair in item.items() for part in pair]
    return [(name, part) for part in item] if isinstance(item, _SEQUENCES) else ()


def _is_excluded(field: Any, value: object) -> bool:
    condition = getattr(field, "exclude_if", None)
    return bool(getattr(field, "exclude", False) or (condition is not None and condition(value)))


def _is_default(field: Any, value: object) -> bool:
    try:
        return _is_equal(value, field.get_default(call_default_factory=True))
    except Exception:  # the factory needs the other fields
        return False


def _first_masked(secrets: list[tuple[str, Any]], dumped: object) -> str | None:
    """A serializer may reveal a secret, so only the JSON shows whether it is masked."""
    data, absent = encode_json(dumped, str), set()
    for name, secret in secrets:
        mask = str(secret)
        mask = mask[2:-1] if mask.startswith("b'") else mask  # JSON has the mask of bytes as text
        if mask in absent or secret.get_secret_value() in (mask, mask.encode()):
            continue
        if encode_json(mask) in data:
            return f"the secret field {name}" if name else "a secret"
        absent.add(mask)
    return None
