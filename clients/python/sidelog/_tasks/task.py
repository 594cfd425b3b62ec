"""What `Task` and `AsyncTask` share: a task's definition, and how one of its jobs runs."""

from __future__ import annotations

import contextlib
import inspect
from annotationlib import Format
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager
from datetime import datetime
from typing import TYPE_CHECKING, Any

from .._core.job import Job
from .._core.records import Record
from .._core.wire import Duration, milliseconds
from .crons import DeclaredCron
from .format import TASK_GROUP, check_name, own_headers, task_record
from .job import AsyncTaskJob, JobOrigin, TaskJob
from .limits import TaskLimits, parse_limits
from .signature import NO_INPUT, TaskSignature
from .values import DeadJob

if TYPE_CHECKING:
    from .base_queue import BaseQueue

type PlainFunction[InputT, ResultT] = Callable[[InputT, TaskJob], ResultT] | Callable[[InputT], ResultT]
type AsyncFunction[InputT, ResultT] = (
    Callable[[InputT, AsyncTaskJob], Awaitable[ResultT]] | Callable[[InputT], Awaitable[ResultT]]
)


class TaskOptions(TaskLimits, total=False):
    """The keyword arguments of `queue.task`."""

    name: str  # by default the function's name
    schema: Callable[..., Any] | None  # a pydantic model, or a function that returns the input or raises
    on_dead: Callable[[Any, DeadJob], object] | None  # runs at least once after each death; may be async


class BaseTask[InputT, ResultT]:
    def __init__(self, owner: BaseQueue[Any], function: Callable[..., Any], options: TaskOptions):
        if not callable(function) or isinstance(function, BaseTask):
            raise TypeError(f"a task must be a function, not {function!r}; pass a name as name=")
        self.name = check_name("a task's name", options.get("name", getattr(function, "__name__", "")))
        self.function, self.__doc__ = function, function.__doc__
        self._queue = owner
        self._signature = TaskSignature(self.name, function, options.get("schema"), owner._warn_once)
        self._limits = parse_limits(self.name, options, owner._setup.group_settings)
        self._on_dead = options.get("on_dead")
        if self._on_dead is not None:
            _check_hook(self.name, self._on_dead)

    if not TYPE_CHECKING:  # type checkers report the call themselves

        def __call__(self, *_args, **_kwargs):
            raise TypeError(f"the task {self.name!r} is not callable; use its .enqueue() or .function()")

    def __repr__(self) -> str:
        return f"<task {self.name} of the queue {self._queue.name}>"

    def cron(
        self,
        schedule: str | Duration,
        input: InputT = NO_INPUT,
        *,
        name: str | None = None,
        zone: str = "",
        key: str | None = None,
        skip_if_running: bool = False,
    ) -> None:
        """Declares a recurring job, which a worker or `setup` writes to the server when it starts.

        `schedule` is an expression such as "0 3 * * *", or an interval. `name` defaults to the task's.
        """
        name, crons = (
            check_name("a cron's name", self.name if name is None else name),
            self._queue._setup.crons,
        )
        if name in crons:
            raise ValueError(f"the queue already has a cron named {name!r}; pass another name=")
        if not isinstance(schedule, str):
            milliseconds("a schedule that is not an expression", schedule, 366)
        record = task_record(self.name, self._signature.encode_input(input), key, {})
        crons[name] = DeclaredCron(schedule, record, zone, TASK_GROUP if skip_if_running else "")

    async def _run(self, origin: JobOrigin, claim: Job) -> Any:
        """Suspends only if the task's function is async."""
        job = (AsyncTaskJob if self._signature.is_async else TaskJob)(self.name, claim, origin)
        with hooked(self._queue.around_run, job):
            arguments = self._signature.arguments_for(claim.value, job)
            if arguments:
                arguments = (job._guard_input(arguments[0]), *arguments[1:])
            return self._signature.dump_result(await job._run(self.function, arguments))

    def _report_death(
        self, record: Record, job_id: str, error: str, attempts: int, died_at: datetime
    ) -> object:
        """Calls the hook `on_dead`, and returns its coroutine if it is async."""
        assert self._on_dead is not None
        key = None if record.key is None else record.key.decode(errors="replace")
        job = DeadJob(job_id, self._queue.name, self.name, key, own_headers(record), error, attempts, died_at)
        return self._on_dead(self._signature.input_of_dead(record.value), job)


def _check_hook(task: str, hook: Callable[..., object]) -> None:
    """A wrong signature would otherwise go unnoticed until the first job dies."""
    try:
        with contextlib.suppress(ValueError):  # some built-in functions have no signature
            inspect.signature(hook, annotation_format=Format.FORWARDREF).bind(None, None)
    except TypeError as error:
        raise TypeError(f"on_dead of the task {task!r} must accept (input, job): {error}") from None


def hooked[T](
    hook: Callable[[T], AbstractContextManager[object]] | None, argument: T
) -> AbstractContextManager[object]:
    return contextlib.nullcontext() if hook is None else _without_suppression(hook(argument))


@contextlib.contextmanager
def _without_suppression(context: AbstractContextManager[object]) -> Iterator[None]:
    """A hook that swallows an exception must not turn a failure into a success."""
    failure = None
    with context:
        try:
            yield
        except BaseException as error:
            failure = error
            raise
    if failure is not None:
        raise failure
