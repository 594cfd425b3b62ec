# mypy: ignore-errors
"""Applies the rules of steps to a Django task, which has a blocking job even if it is async."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from .. import AsyncTaskJob, TaskJob


class AsyncJobView(AsyncTaskJob):
    """The async interface of a blocking job. Both share all their state."""

    def __init__(self, job: TaskJob):
        self.__dict__ = job.__dict__


def close_steps(job: TaskJob) -> None:
    """Keeps the running steps from storing a value, which the end of their event loop may cut short."""
    steps = job._steps
    with steps.lock:
        steps.has_function_ended = steps.is_closed = True
        for step in steps.running:
            step.refusal = step.refusal or RuntimeError("the job's function has already ended")


@contextmanager
def reopened_steps(job: TaskJob) -> Iterator[None]:
    """Lets the receivers of `task_finished` run steps and emit output."""
    steps = job._steps
    with steps.lock:
        steps.has_function_ended = steps.is_closed = False
    try:
        yield
    finally:
        close_steps(job)
