# mypy: ignore-errors
"""Tenants, steps and output.

These are functions instead of methods of Task or TaskContext, so that an app's code also runs on Django's own
backends, which its tests are likely to use.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import Context, ContextVar, copy_context
from typing import Any
from uuid import UUID

from asgiref.sync import sync_to_async

from .. import TaskJob
from .._core.records import encode_json

current_key: ContextVar[str | None] = ContextVar("sidelog_key", default=None)
_job: ContextVar[TaskJob | None] = ContextVar("sidelog_job", default=None)


@contextmanager
def tenant(key: str | int | UUID | None) -> Iterator[None]:
    """Sets the key of the tasks that the block enqueues. Workers are shared fairly between keys."""
    if not isinstance(key, (str, int, UUID, type(None))):
        raise TypeError(f"a tenant must be a string, an integer or a UUID, not {type(key).__name__}")
    token = current_key.set(None if key is None else str(key))
    try:
        yield
    finally:
        current_key.reset(token)


@contextmanager
def running(job: TaskJob) -> Iterator[None]:
    token = _job.set(job)
    try:
        with tenant(job.key):
            yield
    finally:
        _job.reset(token)


def current_job() -> TaskJob | None:
    """Returns the running job, or None outside a sidelog worker."""
    return _job.get()


def step(name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Calls the function and stores its JSON value. Later attempts get that value without the call."""
    job = current_job()
    if job is None:
        return json.loads(encode_json(function(*args, **kwargs)))
    return job.step(name, lambda: function(*args, **kwargs))


async def astep(name: str, function: Callable[..., Awaitable[Any]], /, *args: Any, **kwargs: Any) -> Any:
    """Like `step`, for an async function."""
    loop = asyncio.get_running_loop()
    # The function runs in the step's context, so that its output belongs to the step.
    contexts: asyncio.Queue[Context] = asyncio.Queue()

    async def call() -> Any:
        return await function(*args, **kwargs)

    async def call_if_needed() -> Any:
        context = await contexts.get()
        return await asyncio.create_task(call(), context=context)

    called = asyncio.run_coroutine_threadsafe(call_if_needed(), loop)

    def wait_for_call() -> Any:
        loop.call_soon_threadsafe(contexts.put_nowait, copy_context())
        return called.result()

    # Each step waits in its own thread, because nested steps could exhaust a shared pool.
    thread = ThreadPoolExecutor(1)
    try:
        return await loop.run_in_executor(thread, copy_context().run, step, name, wait_for_call)
    finally:
        called.cancel()
        thread.shutdown(wait=False)


def emit(value: Any) -> None:
    """Appends a JSON value to the job's live output. It does nothing outside a sidelog worker."""
    job = current_job()
    if job is not None:
        job.emit(value)


async def aemit(value: Any) -> None:
    """Like `emit`, for an async task."""
    await sync_to_async(emit)(value)
