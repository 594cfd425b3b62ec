# mypy: ignore-errors
"""Passes a task's job and tenant to the threads that work for it.

Python does not copy context variables to another thread, and has no hook for it. A worker therefore wraps
`Thread.start` and `ThreadPoolExecutor.submit`. Outside a task, both behave as usual. Only the library's own
variables are passed, so Django's per-thread state stays per thread.
"""

from __future__ import annotations

import concurrent.futures
import functools
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from contextvars import copy_context
from threading import Thread
from typing import Any

from ._context import current_job, is_library_thread, without_job


@functools.cache
def pass_jobs_to_threads() -> None:
    start, submit = Thread.start, ThreadPoolExecutor.submit
    interpreter_pool = getattr(concurrent.futures, "InterpreterPoolExecutor", ())  # it pickles its calls

    @functools.wraps(start)
    def start_with_job(self: Thread) -> None:
        if current_job() is not None and not is_library_thread(self):
            self.run = _with_current_job(self.run)  # type: ignore[method-assign]
        start(self)

    @functools.wraps(submit)  # type: ignore[arg-type]
    def submit_with_job(self: ThreadPoolExecutor, function: Any, /, *args: Any, **kwargs: Any) -> Future[Any]:
        if current_job() is None:
            return submit(self, function, *args, **kwargs)
        call = function if isinstance(self, interpreter_pool) else _with_current_job(function)
        with without_job():  # tasks may share the pool, so its threads must not belong to this job
            return submit(self, call, *args, **kwargs)

    Thread.start = start_with_job  # type: ignore[method-assign]
    ThreadPoolExecutor.submit = submit_with_job  # type: ignore[method-assign, assignment]


def _with_current_job(function: Callable[..., Any]) -> Callable[..., Any]:
    values = {each: value for each, value in copy_context().items() if each.name.startswith("sidelog_")}

    def call(*args: Any, **kwargs: Any) -> Any:
        with ExitStack() as stack:
            for variable, value in values.items():
                stack.callback(variable.reset, variable.set(value))
            return function(*args, **kwargs)

    return call
