"""Converts between JSON and the arguments and result of a task's function."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import re
import sys
import types
import typing
from annotationlib import Format
from collections.abc import Callable
from typing import Any

from .._core.job import Dead
from .._core.records import encode_json
from .._core.results import missing_result
from .._work.dispatcher import Warn
from .format import EncodedInput, decode_json
from .guards import LossPath, describe_for_header
from .losses import find_losses, omitted_paths

NO_INPUT: Any = object()
_DUMP_OPTIONS = {"mode": "json", "by_alias": True, "round_trip": True}


class TaskSignature:
    """Recognizes pydantic models by their methods, so that pydantic is not a dependency."""

    def __init__(
        self, name: str, function: Callable[..., Any], schema: Callable[..., Any] | None, warn: Warn
    ):
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"the task {name!r} must not be a generator; use job.emit() for its output")
        if schema is not None and not callable(schema):
            raise TypeError(f"schema must be a pydantic model or a function, not {type(schema).__name__}")
        self._name, self._function, self._given_schema = name, function, schema
        self._warn = warn
        self.is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))
        # This format tolerates names that are not defined yet.
        self._signature = inspect.signature(function, annotation_format=Format.FORWARDREF)
        parameters = [each for each in self._signature.parameters.values() if each.kind < each.KEYWORD_ONLY]
        self._input = parameters[0] if parameters else None
        takes_job = any(each.default is each.empty or each.name == "job" for each in parameters[1:2])
        self._count = bool(parameters) + takes_job
        try:
            self._signature.bind(*range(self._count))
            if self._input is not None and "TaskJob" in _annotation_text(self._input):
                raise TypeError("the job must be its second parameter")
            if takes_job and parameters[1].name != "job" and not _may_be(parameters[1], "Job"):
                raise TypeError(f"{parameters[1].name!r} would receive the job; combine inputs in a dict")
        except TypeError as error:
            raise TypeError(f"the task {name!r} must accept (input, job), (input) or (): {error}") from None

    def encode_input(self, value: object) -> EncodedInput:
        """Validates the input as the worker will see it."""
        first = self._input
        if (
            value is NO_INPUT
            and first
            and first.default is first.empty
            and not _may_be(first, "None|Optional")
        ):
            raise TypeError(f"the task {self._name!r} must be given its input {first.name!r}")
        decode = None if self._schema is None else self._decode_input
        return encode_task_input(self._name, value, self._schema is not None, decode)

    def arguments_for(self, data: bytes | None, job: object) -> tuple[Any, ...]:
        try:
            return (self._decode_input(data), job)[: self._count]
        except Exception as error:
            raise Dead(f"the input of the task {self._name!r} is invalid: {error}") from None

    def input_of_dead(self, data: bytes | None) -> Any:
        """A job may have died of its invalid input, so that input is returned without validation."""
        for decode in (self._decode_input, decode_json):
            with contextlib.suppress(Exception):
                return decode(data)
        return None

    def dump_result(self, value: Any) -> Any:
        """The job has succeeded, so the worker reports a result that cannot be stored only as missing."""
        adapter = self._result_adapter
        try:
            dumped = _dump_model(value) if adapter is None else adapter.dump_python(value, **_DUMP_OPTIONS)
        except ValueError:
            return value
        try:
            omissions = [] if dumped is value else _omissions_of(value, dumped)
        except (TypeError, ValueError) as error:
            return missing_result(f"the result is not JSON: {error}")
        if adapter is None:  # the reader gets plain data, to which nothing adds a default
            for omission in omissions:
                self._warn(f"the result of the task {self._name} contains {omission}")
        elif omissions and (paths := self._replaced_paths(value, dumped)):
            name = ".".join(map(str, paths[0]))
            return missing_result(
                f"JSON does not keep the field {name!r} of the result, so a reader would get another value; "
                "store the field, or return a model without it"
            )
        return dumped

    def _replaced_paths(self, value: Any, dumped: Any) -> list[LossPath]:
        """Locates the parts of a result that `decode_result` would replace without an error."""
        try:
            return omitted_paths(value, self.decode_result(dumped))
        except Exception:  # the reader gets this error too
            return []

    def decode_result(self, value: Any) -> Any:
        return (
            value if self._result_adapter is None else self._result_adapter.validate_json(encode_json(value))
        )

    def _decode_input(self, data: bytes | None) -> Any:
        if not data and self._input is not None and self._input.default is not self._input.empty:
            return self._input.default
        value = decode_json(data)
        if hasattr(self._schema, "validate_json"):
            return self._schema.validate_json(data or b"null")
        return value if self._schema is None else self._schema(value)

    @functools.cached_property
    def _schema(self) -> Any:
        """Is resolved at first use, because a module may define the model after the task."""
        if self._given_schema is not None:
            return self._adapter_for(self._given_schema) or self._given_schema
        return self._input and self._adapter_for(self._input.annotation)

    @functools.cached_property
    def _result_adapter(self) -> Any:
        return self._adapter_for(self._signature.return_annotation)

    def _adapter_for(self, annotation: Any) -> Any:
        """Returns a TypeAdapter for a type such as `Model` or `list[Model]`, and otherwise None."""
        holder: Any = types.SimpleNamespace(__annotations__={"value": annotation})
        try:
            kind = typing.get_type_hints(holder, getattr(inspect.unwrap(self._function), "__globals__", {}))[
                "value"
            ]
        except Exception:  # the annotation is valid only for type checkers
            return None
        return sys.modules["pydantic"].TypeAdapter(kind) if _has_model(kind) else None


def _may_be(parameter: inspect.Parameter, names: str) -> bool:
    """Compares the annotation's text, because its names may not be defined yet."""
    return parameter.annotation is parameter.empty or bool(
        re.search(rf"{names}|(Any|object'>|object)$", _annotation_text(parameter))
    )


def _annotation_text(parameter: inspect.Parameter) -> str:
    """An undefined name prints as a ForwardRef with the function's name, which must not match a type."""
    return re.sub(r"ForwardRef\('(.*?)', owner=<.*?0x\w+>\)", r"\1", str(parameter.annotation))


def _has_model(kind: Any) -> bool:
    return hasattr(kind, "model_validate_json") or any(map(_has_model, typing.get_args(kind)))


def _dump_model(value: Any) -> Any:
    """Converts a pydantic model, and returns any other value unchanged."""
    if hasattr(type(value), "model_dump"):
        return value.model_dump(**_DUMP_OPTIONS)
    return value


def _omissions_of(value: object, dumped: object) -> list[str]:
    """Only a masked secret is an error, because working programs rely on the other changes."""
    masked, omissions = find_losses(value, dumped)
    if masked is not None:
        raise TypeError(f"it contains {masked}, which JSON masks; use a plain str or a field_serializer")
    return omissions


def encode_task_input(
    task: str, value: object, accepts_models: bool, decode: Callable[[bytes | None], Any] | None = None
) -> EncodedInput:
    """A task without a schema accepts no models, because its function would receive dicts instead."""
    omissions: list[str] = []

    def convert(item: Any) -> Any:
        is_dataclass = dataclasses.is_dataclass(type(item))
        converted = dataclasses.asdict(item) if is_dataclass else _dump_model(item)
        if converted is item:
            raise TypeError(f"it contains a value of type {type(item).__name__}")
        if not accepts_models:
            raise TypeError(f"the task needs a schema= that converts JSON back to {type(item).__name__}")
        if not is_dataclass:  # `asdict` keeps all fields, and the encoder passes their models here
            omissions.extend(_omissions_of(item, converted))
        return converted

    try:
        data = None if value is NO_INPUT else encode_json(value, convert)
    except (TypeError, ValueError) as error:
        kind = TypeError if isinstance(error, TypeError) else ValueError
        raise kind(f"the input of the task {task!r} must be JSON: {error}") from None
    restored = decode and decode(data)
    omitted = omitted_paths(value, restored) if omissions else ()
    return EncodedInput(data, describe_for_header(value, data or b"", omitted))
