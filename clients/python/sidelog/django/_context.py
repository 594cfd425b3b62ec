# mypy: ignore-errors
"""Tenants, steps and output.

These are functions instead of methods of Task or TaskContext, so that an app's code also runs on Django's own
backends, which its tests are likely to use.
"""

from __future__ import annotations

import asyncio
import json
import multiprocessing
import os
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from functools import partial
from inspect import markcoroutinefunction
from typing import Any
from uuid import UUID

from .. import TaskJob
from .._core.records import encode_json
from .._tasks.guards import describe_losses, guard_losses
from .._tasks.job import lost_use
from ._steps import AsyncJobView

current_key: ContextVar[str | None] = ContextVar("sidelog_key", default=None)
_job: ContextVar[TaskJob | None] = ContextVar("sidelog_job")  # not set in a thread of unknown origin
_running_jobs: dict[TaskJob, int] = {}  # with the id of the worker's process
_WORKER_PID = "DJANGO_SIDELOG_WORKER_PID"  # an environment variable, so that a process pool inherits it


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
    _running_jobs[job] = os.getpid()
    try:
        with tenant(job.key):
            yield
    finally:
        del _running_jobs[job]
        _job.reset(token)


@contextmanager
def without_job() -> Iterator[None]:
    token = _job.set(None)
    try:
        yield
    finally:
        _job.reset(token)


@contextmanager
def refusing_unknown_callers() -> Iterator[None]:
    """A worker in another thread shares its process with an application, whose direct calls must work."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    os.environ[_WORKER_PID] = str(os.getpid())
    try:
        with without_job():
            yield
    finally:
        os.environ.pop(_WORKER_PID, None)


def current_job() -> TaskJob | None:
    """Returns the running job, or None outside a sidelog worker."""
    return _job.get(None)


def is_library_thread(thread: threading.Thread) -> bool:
    """These threads run hooks and logging handlers outside any task."""
    return thread.name.startswith("sidelog-")


def _job_for(call: str) -> TaskJob | None:
    """Raises an error if the call may come from a task, but cannot be stored with it."""
    job, worker_pid, parent = current_job(), os.environ.get(_WORKER_PID), multiprocessing.parent_process()
    if job is None:
        is_in_child = parent is not None and str(parent.pid) == worker_pid
    else:
        is_in_child = _running_jobs.get(job, os.getpid()) != os.getpid()
    if is_in_child:
        raise RuntimeError(f"{call}() does not work in a task's child process; call it in the task itself")
    if job is not None and job not in _running_jobs:
        raise RuntimeError(
            f"{call}() was called after the task {job.task} had ended; a task must wait for the threads "
            "that it starts, and tasks can share threads only through a ThreadPoolExecutor"
        )
    is_known = _job in copy_context() or is_library_thread(threading.current_thread())
    if worker_pid == str(os.getpid()) and _running_jobs and not is_known:
        raise RuntimeError(
            f"{call}() cannot tell which task this thread works for, because no task has started the thread; "
            "use a ThreadPoolExecutor, or pass current_job() to the thread and call its step or emit"
        )
    return job


def _as_replayed(name: str, value: Any) -> Any:
    """Django's own backends copy a returned dict key by key, so its keys get no guards here."""
    data = encode_json(value)
    losses = json.loads(describe_losses(value, data) or "[]")
    on_use = partial(lost_use, "the task", owner=f"the value of the step {name!r}")
    return guard_losses(json.loads(data), losses, on_use, guards_iteration=False)


def step(name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Calls the function and stores its JSON value. Later attempts get that value without the call."""
    job = _job_for("step")
    if job is None:
        return _as_replayed(name, function(*args, **kwargs))
    return job.step(name, lambda: function(*args, **kwargs))


async def astep(name: str, function: Callable[..., Awaitable[Any]], /, *args: Any, **kwargs: Any) -> Any:
    """Like `step`, for an async function."""
    job = _job_for("astep")
    if job is None:
        return _as_replayed(name, await function(*args, **kwargs))
    return await AsyncJobView(job).step(name, lambda: function(*args, **kwargs))


def emit(value: Any) -> None:
    """Appends a JSON value to the job's live output. It does nothing outside a sidelog worker."""
    job = _job_for("emit")
    if job is not None:
        job.emit(value)


@markcoroutinefunction
def aemit(value: Any) -> Coroutine[Any, Any, None]:
    """Like `emit`, for an async task. The value is appended even if nobody awaits the call."""
    job = _job_for("aemit")
    return asyncio.sleep(0) if job is None else AsyncJobView(job).emit(value)
