"""Describes what JSON removes from a step's value or an input, and guards the decoded value against its use.

docs/reference/tasks.md has the format of the description, which the TypeScript library shares.
"""

from __future__ import annotations

import collections.abc
import copy
import dataclasses
import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NoReturn

from .._core.records import encode_json

LossPath = tuple[str | int | None, ...]  # None stands for every member of its container
OnUse = Callable[[str], BaseException]  # gets the name of what was lost, and returns the error to raise

_DESCRIPTION_SIZE_MAX = 32 << 10  # a longer description uses exact wildcards, so that it fits into a header
_WILDCARD_DEPTHS_MAX = 6  # a single wildcard is tried at this many depths; each attempt copies all paths
_CONVERTED_KEY = r"-?[0-9][0-9.e+-]*|true|false|null"
_PLAIN_TYPES = (str, int, float, bool, type(None))


class _GuardedKey(str):
    """The text of a key that was no string. It can be converted and printed, but not compared with a number.

    It has no hash, because a set or another dict would silently treat it as different from the original key.
    """

    fail: Callable[[], NoReturn]

    def __eq__(self, other: object) -> bool:
        return self.fail() if isinstance(other, (int, float)) else str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return self.fail() if isinstance(other, (int, float)) else str.__ne__(self, other)

    def __hash__(self) -> int:
        self.fail()

    def __lt__(self, other: object) -> bool:
        self.fail()

    __le__ = __gt__ = __ge__ = __lt__

    def __reduce__(self) -> Any:
        return str, (str(self),)


class _GuardedDict(dict[Any, Any]):
    """A decoded dict that raises an error where the original object would have given another result."""

    def __init__(self, items: dict[Any, Any], on_use: OnUse, guards_iteration: bool):
        super().__init__(dict.items(items))
        self._on_use, self._guards_iteration = on_use, guards_iteration
        self.original_keys: dict[str, Any] = {}  # by their text
        self._texts: dict[Any, str] = {}  # the reverse
        self.lost_fields: list[str] = []  # of a JavaScript object

    def guard_keys(self) -> None:
        for text in dict.keys(self):
            if isinstance(text, str) and re.fullmatch(_CONVERTED_KEY, text):
                try:
                    self.original_keys[text] = json.loads(text)
                except ValueError:  # a string such as "2030-01-01"
                    continue
                self._texts[self.original_keys[text]] = text

    def _checked(self, key: Any) -> Any:
        if isinstance(key, _GuardedKey):
            return str(key)
        if dict.__contains__(self, key):
            return key
        if key in self.lost_fields:
            raise self._on_use(key)
        if key in self._texts and dict.__contains__(self, self._texts[key]):
            raise self._on_use(self._texts[key])
        return key

    def _guarded(self, text: Any) -> Any:
        if not self._guards_iteration or text not in self.original_keys:
            return text

        def fail() -> NoReturn:
            raise self._on_use(text)

        key = _GuardedKey(text)
        key.fail = fail
        return key

    def __getitem__(self, key: Any) -> Any:
        return super().__getitem__(self._checked(key))

    def __setitem__(self, key: Any, value: Any) -> None:
        super().__setitem__(key if key in self.lost_fields else self._checked(key), value)

    def __delitem__(self, key: Any) -> None:
        super().__delitem__(self._checked(key))

    def __contains__(self, key: object) -> bool:
        return super().__contains__(self._checked(key))

    def get(self, key: Any, default: Any = None) -> Any:
        return super().get(self._checked(key), default)

    def setdefault(self, key: Any, default: Any = None) -> Any:
        return super().setdefault(self._checked(key), default)

    def pop(self, key: Any, *default: Any) -> Any:
        return super().pop(self._checked(key), *default)

    def popitem(self) -> tuple[Any, Any]:
        key, value = super().popitem()
        return self._guarded(key), value

    def update(self, *args: Any, **kwargs: Any) -> None:
        for key, value in dict(*args, **kwargs).items():
            self[key] = value

    def __iter__(self) -> Iterator[Any]:
        return map(self._guarded, super().__iter__())

    def __reversed__(self) -> Iterator[Any]:
        return iter(list(self)[::-1])

    def keys(self) -> Any:
        return collections.abc.KeysView(self)

    def items(self) -> Any:
        return collections.abc.ItemsView(self)

    def __eq__(self, other: object) -> bool:
        for key in dict.keys(other) if isinstance(other, dict) else ():
            self._checked(key)
        return super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def copy(self) -> _GuardedDict:
        copied = _GuardedDict(self, self._on_use, self._guards_iteration)
        vars(copied).update(vars(self))
        return copied

    __copy__ = copy

    def __deepcopy__(self, memo: dict[int, Any]) -> _GuardedDict:
        copied = self.copy()
        dict.update(copied, copy.deepcopy(dict(dict.items(self)), memo))
        return copied

    def __reduce__(self) -> Any:
        """Another process cannot fail the job, so it gets the original keys."""
        return dict, (with_original_keys(self),)


class Omitted:
    """Replaces a part of a pydantic model that its JSON lacks. Every use raises an error."""

    def __init__(self, fail: Callable[[], BaseException]):
        self._fail = fail

    def _use(self, *_: object) -> Any:
        raise self._fail()

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # libraries probe every object for such names
            raise AttributeError(name)
        return self._use()

    def __deepcopy__(self, memo: object) -> Omitted:
        return self

    def __repr__(self) -> str:
        return "<not stored>"

    __bool__ = __str__ = __format__ = __int__ = __float__ = __index__ = __hash__ = __call__ = _use
    __eq__ = __ne__ = __lt__ = __le__ = __gt__ = __ge__ = __len__ = __iter__ = __getitem__ = _use
    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = __truediv__ = __rtruediv__ = _use


def with_original_keys(value: Any) -> Any:
    """Returns a copy without guarded dicts, for code that rebuilds a value before it encodes it."""
    if isinstance(value, dict):
        originals = value.original_keys if isinstance(value, _GuardedDict) else {}
        items = dict.items(value) if isinstance(value, _GuardedDict) else value.items()
        return {originals.get(key, key): with_original_keys(part) for key, part in items}
    return list(map(with_original_keys, value)) if isinstance(value, (list, tuple)) else value


def members_of(item: Any) -> Iterable[tuple[str | int, Any]]:
    """Returns the members of a container, model or dataclass, each with its name in a path."""
    if isinstance(item, dict):
        return [(_text_of(key), part) for key, part in dict.items(item)]
    if isinstance(item, (list, tuple)):
        return enumerate(item)
    if hasattr(type(item), "model_dump"):
        return list(vars(item).items())
    if dataclasses.is_dataclass(type(item)):
        return [(each.name, getattr(item, each.name, None)) for each in dataclasses.fields(item)]
    return ()


def _text_of(key: object) -> str:
    if isinstance(key, str):
        return str.__str__(key)
    return json.dumps(key) if key is None or isinstance(key, (int, float)) else str(key)


def describe_for_header(value: object, data: bytes, omitted: Sequence[LossPath] = ()) -> bytes | None:
    """Like `describe_losses`, but raises TypeError if the description does not fit into a header."""
    description = describe_losses(value, data, omitted)
    if description is not None and len(description) > _DESCRIPTION_SIZE_MAX:
        raise TypeError("JSON changes too many different parts of the input; use plain data with string keys")
    return description


def describe_losses(value: object, data: bytes, omitted: Sequence[LossPath] = ()) -> bytes | None:
    """Returns None if `data`, the JSON of the value, has lost nothing. Plain data is not traversed."""
    converted: list[LossPath] = []
    pending: list[tuple[LossPath, Any]] = [((), value)] if _may_have_converted_key(data) else []
    while pending:
        path, item = pending.pop()
        if isinstance(item, dict) and (
            getattr(item, "original_keys", None) or not all(isinstance(key, str) for key in dict.keys(item))
        ):
            converted.append(path)
        pending += [
            ((*path, name), part) for name, part in members_of(item) if type(part) not in _PLAIN_TYPES
        ]
    if not converted and not omitted:
        return None
    losses = [(kind, paths) for kind, paths in (("keys", converted), ("omitted", omitted)) if paths]
    description = encode_json([{"paths": paths, kind: True} for kind, paths in losses])
    if len(description) <= _DESCRIPTION_SIZE_MAX:
        return description
    return encode_json([{"paths": _fewest_paths(value, kind, paths), kind: True} for kind, paths in losses])


def _may_have_converted_key(data: bytes) -> bool:
    """Deleting the characters of numbers and constants empties such a key. This is faster than a pattern."""
    return b'"":' in data.translate(None, b"0123456789.+-truefalsn") and (
        b'"":' in data.translate(None, b"0123456789.+-e")
        or any(key in data for key in (b'"true":', b'"false":', b'"null":'))
    )


def _fewest_paths(value: object, kind: str, paths: Sequence[LossPath]) -> Sequence[LossPath]:
    """Shortens the paths of a loss with wildcards, unless other parts of the value would then get a guard."""
    own_paths = {tuple(map(str, path)) for path in paths}

    def matches_other(part: Any, path: LossPath, passed: tuple[str, ...] = ()) -> bool:
        if len(passed) == len(path):
            return passed not in own_paths and (kind == "omitted" or _has_convertible_key(part))
        members = _members_named(part, path[len(passed)])
        return any(matches_other(member, path, (*passed, _text_of(name))) for name, member in members)

    for candidate in sorted(_generalizations(paths), key=len):
        is_useful = len(candidate) < len(paths) and len(encode_json(candidate)) <= _DESCRIPTION_SIZE_MAX
        if is_useful and not any(matches_other(value, path) for path in candidate):
            return candidate
    return paths


def _has_convertible_key(part: Any) -> bool:
    """Any object may be a dict after decoding, and its keys are guarded by their text."""
    return any(isinstance(name, str) and re.fullmatch(_CONVERTED_KEY, name) for name, _ in members_of(part))


def _generalizations(paths: Sequence[LossPath]) -> Iterator[list[LossPath]]:
    """Yields the narrowest first: one depth, the indexes but the last key, all indexes, all keys."""

    def generalized(is_wildcard: Callable[[LossPath, int], bool]) -> list[LossPath]:
        each = (
            tuple(None if is_wildcard(path, i) else name for i, name in enumerate(path)) for path in paths
        )
        return list(dict.fromkeys(each))

    def at_depth(only: int) -> list[LossPath]:
        return generalized(lambda _, depth: depth == only)

    yield from map(at_depth, range(min(max(map(len, paths)), _WILDCARD_DEPTHS_MAX)))
    yield generalized(lambda path, depth: isinstance(path[depth], int) and depth < len(path) - 1)
    yield generalized(lambda path, depth: isinstance(path[depth], int))
    yield generalized(lambda *_: True)


def guard_losses(value: Any, losses: list[Any], on_use: OnUse, guards_iteration: bool = True) -> Any:
    """Returns the value with guards. A part that a schema has converted back gets none."""

    def guarded(part: Any, loss: dict[str, Any], passed: tuple[str, ...]) -> Any:
        if loss.get("omitted"):
            return Omitted(lambda: on_use(f"the field {'.'.join(passed)!r}"))
        if type(part) not in (dict, _GuardedDict) or not (loss.get("keys") or loss.get("fields")):
            return part

        def on_member_use(name: str) -> BaseException:
            kind = "the type of the key" if name in result.original_keys else "the field"
            return on_use(f"{kind} {'.'.join((*passed, name))!r}")

        result: _GuardedDict = (
            part if isinstance(part, _GuardedDict) else _GuardedDict(part, on_member_use, guards_iteration)
        )
        result.lost_fields += loss.get("fields", [])
        if loss.get("keys"):
            result.guard_keys()
        return result if result.original_keys or result.lost_fields else part

    def descend(part: Any, loss: dict[str, Any], path: Sequence[Any], passed: tuple[str, ...]) -> Any:
        if len(passed) == len(path):
            return guarded(part, loss, passed)
        for name, member in _members_named(part, path[len(passed)]):
            replacement = descend(member, loss, path, (*passed, str(name)))
            if replacement is not member:
                part = _with_member(part, name, replacement)
        return part

    for loss in losses:
        for path in loss["paths"]:
            value = descend(value, loss, path, ())
    return value


def _members_named(item: Any, name: Any) -> list[tuple[Any, Any]]:
    """Returns the members at one element of a path, each with its actual key."""
    if isinstance(item, dict):
        if dict.__contains__(item, name) and name is not None:
            return [(name, dict.__getitem__(item, name))]
        return [(key, part) for key, part in dict.items(item) if name is None or _text_of(key) == name]
    if isinstance(item, (list, tuple)) and isinstance(name, int):
        return [(name, item[name])] if 0 <= name < len(item) else []
    return [member for member in members_of(item) if name is None or member[0] == name]


def _with_member(item: Any, name: Any, member: Any) -> Any:
    if isinstance(item, tuple):
        return tuple.__new__(type(item), (*item[:name], member, *item[name + 1 :]))
    if isinstance(item, (dict, list)):
        item[name] = member
    else:
        object.__setattr__(item, name, member)  # a model or dataclass may be frozen
    return item
