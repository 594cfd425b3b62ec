"""The test mode: a queue in memory, whose jobs run when the test asks for it."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import math
import threading
import time
import uuid
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from .._core.errors import Code, refusal
from .._core.job import Dead, Job, Snooze, error_text
from .._core.leases import TIMEOUT_GRACE, timeout_text
from .._core.records import Record
from .._core.results import ResultKind, decode_result, encode_result
from .._core.status import JobStatus
from .._core.wire import Duration
from .._work.dispatcher import Warn
from .format import LOST_HEADER, decode_json
from .ids import JobRef, decode_job_id, foreign_job
from .job import JobOrigin, run_inline
from .limits import MAX_ATTEMPTS_DEFAULT
from .memory_journal import MemoryJournal, MemoryStore
from .setup import QueueSetup
from .values import Enqueued, OutputEvent, Submission, bare_status

if TYPE_CHECKING:
    from .task import BaseTask

_UNFINISHED = ("scheduled", "waiting", "retrying")
_RESULT_SIZE_MAX = 256 << 10
_FOLLOW_UPS_MAX = 10_000  # jobs that were enqueued during a run, and have enqueued further jobs


@dataclass
class RecordedJob:
    """A job that was enqueued in the test mode. Its values have been decoded from JSON."""

    id: str
    task: str
    input: Any
    key: str | None
    headers: dict[str, str]
    after: Duration | None
    at: datetime | None
    state: str
    attempts: int = 0
    steps: dict[str, Any] = field(default_factory=dict)  # the stored value of each completed step
    output: list[Any] = field(default_factory=list)  # the values that the job has emitted
    result: Any = None
    result_error: str | None = None
    error: str | None = None


class _MemoryJob:
    def __init__(self, record: Record, recorded: RecordedJob):
        self.record, self.recorded = record, recorded
        self.claim: Job | None = None
        self.is_unreported = False  # the job is dead, and its hook `on_dead` has not succeeded yet
        self.store = MemoryStore(recorded)


class MemoryQueue:
    """Has the calls of `RemoteQueue`. None of them waits, because only the test can run a job."""

    def __init__(self, setup: QueueSetup):
        self.name, self.settings, self.log_uid = setup.name, setup.group_settings, uuid.uuid4().bytes
        self.jobs: list[_MemoryJob] = []
        self._by_key: dict[bytes, _MemoryJob] = {}
        self._by_debounce_key: dict[tuple[object, ...], _MemoryJob] = {}
        self._lock = threading.RLock()

    def find(self, ref: JobRef) -> _MemoryJob:
        if ref.log_uid != self.log_uid or ref.number >= len(self.jobs):
            raise foreign_job(ref.id, self.name)
        return self.jobs[ref.number]

    async def setup(self, warn: Warn, hooks_for: object) -> None:
        """The test mode has nothing to create."""

    async def enqueue(self, submission: Submission) -> list[Enqueued]:
        with self._lock:
            return [self._add(record, submission) for record in submission.records]

    async def wait(self, ref: JobRef, time_left: Callable[[], float]) -> tuple[JobRef, JobStatus]:
        job = self.find(ref).recorded
        if job.state in _UNFINISHED and time_left() == math.inf:
            raise RuntimeError(
                f"the job is {job.state}; in the test mode, call run() before you wait for a job"
            )
        found = replace(bare_status(job.state), attempts=job.attempts, error=job.error or "")
        if job.state == "done" and self.settings.get("results"):
            state = "missing" if job.result_error else "present"
            found = replace(found, result=job.result, result_state=state, result_error=job.result_error)
        return ref._replace(is_delayed=ref.is_delayed and not job.attempts), found

    async def cancel(self, ref: JobRef) -> bool:
        job = self.find(ref)
        if job.recorded.state in (*_UNFINISHED, "running"):
            job.recorded.state = "canceled"
            if job.claim is not None:
                job.claim.lost.set()
        return job.recorded.state == "canceled"

    async def output(self, ref: JobRef) -> AsyncGenerator[list[OutputEvent]]:
        yield [OutputEvent("value", value) for value in self.find(ref).recorded.output]
        _, job = await self.wait(ref, lambda: math.inf)
        yield [OutputEvent("end", state=job.state)]

    def _add(self, record: Record, submission: Submission) -> Enqueued:
        _, once, due, options, debounce = submission
        earlier = self._by_key.get(once or b"")
        if earlier is not None and not options.get("replace"):
            if (earlier.record[:2], earlier.record.headers[0]) != (record[:2], record.headers[0]):
                raise refusal(Code.IDEMPOTENCY_KEY_REUSED, "the idempotency key was used for another job")
            return Enqueued(earlier.recorded.id, duplicate=True)
        if earlier is not None and earlier.recorded.state == "scheduled":
            earlier.recorded.state = "canceled"
        record.append_time = int(time.time() * 1000)
        headers = {name: value.decode(errors="replace") for name, value in record.headers}
        headers.pop(LOST_HEADER, None)
        recorded = RecordedJob(
            id="",
            task=headers.pop("task"),
            input=decode_json(record.value),
            key=options.get("key"),
            headers=headers,
            after=options.get("after") if debounce is None else debounce.delay,
            at=options.get("at"),
            state="waiting" if due is None else "scheduled",
        )
        job, count = _MemoryJob(record, recorded), len(self.jobs)
        self.jobs.append(job)
        offset = self.jobs.index(job, count)  # a signal handler may have enqueued a job meanwhile
        job.record = record._replace(offset=offset)
        recorded.id = JobRef(self.log_uid, offset, due is not None).id
        if once is not None:
            self._by_key[once] = job
        if debounce is not None:
            self._debounce((recorded.task, record.key, debounce.key), job)
        return Enqueued(recorded.id)

    def _debounce(self, key: tuple[object, ...], job: _MemoryJob) -> None:
        """No time passes in the test mode, so a burst lasts until its job runs."""
        earlier, self._by_debounce_key[key] = self._by_debounce_key.get(key), job
        if earlier is not None and earlier.recorded.state == "scheduled":
            earlier.recorded.state = "canceled"


class QueueTester:
    """Lists and runs the jobs of a queue in the test mode. `queue.testing()` creates it."""

    def __init__(
        self,
        memory: MemoryQueue,
        handle: Callable[[JobOrigin, Job], Any],
        tasks: Mapping[str, BaseTask[Any, Any]],
    ):
        self._memory, self._handle, self._tasks = memory, handle, tasks

    @property
    def jobs(self) -> list[RecordedJob]:
        """All jobs, in the order in which they were enqueued."""
        return [job.recorded for job in self._memory.jobs]

    def run(self, job_id: str | None = None) -> None:
        """Runs one attempt of a job, or of every unfinished job, including delayed and newly enqueued ones.

        It raises a task's exception. The next call then retries that job with its stored steps. A job that
        dies runs its hook `on_dead` first.
        """
        with contextlib.ExitStack() as stack:
            loops: list[asyncio.AbstractEventLoop] = []

            async def block_on(coroutine: Any) -> Any:
                if asyncio._get_running_loop() is not None:
                    coroutine.close()
                    raise RuntimeError("an async test must use `await run_async()` to run an async task")
                if not loops:  # the jobs share one loop, as they do in a worker
                    loops.append(stack.enter_context(contextlib.closing(asyncio.new_event_loop())))
                return loops[0].run_until_complete(coroutine)

            run_inline(self._run(job_id, block_on))

    async def run_async(self, job_id: str | None = None) -> None:
        """Like `run`, on the caller's event loop."""
        await self._run(job_id, lambda coroutine: coroutine)

    async def _run(self, job_id: str | None, resolve: Callable[[Any], Awaitable[Any]]) -> None:
        jobs = self._memory.jobs
        initial_count, follow_ups = len(jobs), 0
        for job in jobs if job_id is None else [self._memory.find(decode_job_id(job_id))]:
            if follow_ups >= _FOLLOW_UPS_MAX:
                raise RuntimeError(
                    f"the jobs keep enqueueing more jobs, the last of the task {jobs[-1].recorded.task!r}; "
                    "use run(job_id) to run one job"
                )
            count = len(jobs)
            try:
                if job.recorded.state in _UNFINISHED:
                    await self._attempt(job, resolve)
            finally:
                if job.is_unreported:
                    await self._report_death(job, resolve)
            follow_ups += job.record.offset >= initial_count and len(jobs) > count

    async def _report_death(self, job: _MemoryJob, resolve: Callable[[Any], Awaitable[Any]]) -> None:
        recorded, job.is_unreported = job.recorded, False  # the hook may call `run` itself
        job_id, now = JobRef(self._memory.log_uid, job.record.offset).id, datetime.now(UTC)
        try:
            task = self._tasks[recorded.task]
            value = task._report_death(job.record, job_id, recorded.error or "", recorded.attempts, now)
            if inspect.iscoroutine(value):
                await resolve(value)
        except BaseException:
            job.is_unreported = True
            raise

    async def _attempt(self, job: _MemoryJob, resolve: Callable[[Any], Awaitable[Any]]) -> None:
        recorded, state = job.recorded, "retrying"
        recorded.state, recorded.attempts = "running", recorded.attempts + 1
        max_attempts = self._memory.settings.get("max_attempts") or MAX_ATTEMPTS_DEFAULT
        task, timeout = self._tasks.get(recorded.task), math.inf
        if task is not None and task._limits is not None:
            max_attempts, timeout = int(min(max_attempts, task._limits.max_attempts)), task._limits.timeout
        fence = 1 if job.claim is None else job.claim.fence + 1
        job.claim = Job(job.record, recorded.attempts, max_attempts, fence, log=self._memory.name)
        open_journal = functools.partial(MemoryJournal, job.store, self._memory.log_uid, job.claim)
        try:
            with _task_timeout(job.claim, timeout):
                value = self._handle(
                    JobOrigin(self._memory.log_uid, None, open_journal, lambda: False), job.claim
                )
                if inspect.iscoroutine(value):
                    value = await resolve(value if timeout == math.inf else asyncio.wait_for(value, timeout))
            result = encode_result(value, _RESULT_SIZE_MAX)
            state, recorded.result = "done", result and decode_result(result)
            if result is not None and result.kind == ResultKind.MISSING:
                recorded.result_error = result.data.decode()
        except Snooze:
            recorded.attempts -= 1
        except Exception as error:
            recorded.error = error_text(error)
            if isinstance(error, Dead) or recorded.attempts >= max_attempts:
                state = "dead"
            raise
        finally:
            if recorded.state != "canceled":
                recorded.state = state
                job.is_unreported = state == "dead" and task is not None and task._on_dead is not None


@contextlib.contextmanager
def _task_timeout(claim: Job, timeout: float) -> Iterator[None]:
    """As in a worker, `lost` is set at the timeout, and a function that ignores it can fail later."""
    if timeout == math.inf:
        yield
        return
    timer, timeout_at = threading.Timer(timeout, claim.lost.set), time.monotonic() + timeout
    timer.start()
    try:
        yield
    except Exception as error:
        if isinstance(error, Dead) or time.monotonic() < timeout_at:
            raise
    else:
        if time.monotonic() < timeout_at + min(timeout, TIMEOUT_GRACE):
            return
    finally:
        timer.cancel()
    raise TimeoutError(timeout_text("task", timeout)) from None
