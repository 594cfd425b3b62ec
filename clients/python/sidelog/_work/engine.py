"""Runs a worker on an event loop. `Worker` and `AsyncWorker` both use it."""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import Awaitable, Callable

from .._core.errors import Error
from .._core.leases import TIMEOUT_GRACE, Action, Ending, Lease, Settlement, settlement_for
from .._core.results import ResultKind
from .._core.wire import NONE
from .._io.session import Session, sleep_unless
from .._io.threads import ThreadPool
from .blocking import BLOCKING_ADVICE, BlockingDetector
from .claimer import Claimer
from .dispatcher import Companion
from .handlers import Attempt
from .source import Source
from .state import WorkerOptions, WorkerState

_COMPANION_PAUSE = 10.0  # seconds until a companion that has failed starts again
_WATCH_INTERVAL = 0.5  # the end of a connection shortens leases without notifying the worker


class Engine:
    def __init__(
        self,
        session: Session,
        options: WorkerOptions,
        *,
        handler_loop: Callable[[], asyncio.AbstractEventLoop],
        run_logging: Callable[[Callable[[], None]], object],
        cancels_lost_jobs: bool,
        pool: ThreadPool | None = None,
    ):
        self._router, self._options = session.router, options
        self._handler_loop, self._cancels_lost_jobs = handler_loop, cancels_lost_jobs
        self._state = WorkerState(run_logging)
        self._sources = [
            Source(session, group, options.handler, self._state, self._on_lost, self._add_companion)
            for group in options.groups
        ]
        self._claimer = Claimer(self._sources, options, self._state, self._start)
        self.pool, self._owns_pool = pool or ThreadPool("sidelog-worker"), pool is None
        self._new_engine = functools.partial(
            Engine,
            session,
            handler_loop=handler_loop,
            run_logging=run_logging,
            cancels_lost_jobs=cancels_lost_jobs,
            pool=self.pool,
        )
        self._companions: dict[tuple[str, str], tuple[Companion, asyncio.Task[None]]] = {}
        self._companion_engines: set[Engine] = set()
        self._is_stop_requested = False
        self._detector = BlockingDetector()
        self._attempts: dict[Lease, Attempt] = {}
        self._deadlines: list[asyncio.TimerHandle] = []

    async def run(self) -> None:
        """Returns after a stop, when all jobs are settled. Raises the error that stopped the worker."""
        chores: list[Callable[[], Awaitable[None]]] = [self._watch_leases]
        for source in self._sources:
            chores += [source.keep_leases, source.send_settlements, source.maintain]
        tasks = [asyncio.ensure_future(chore()) for chore in chores]
        tasks.append(asyncio.ensure_future(self._work()))
        try:
            # A chore ends only by an unexpected exception, which must not leave the worker waiting for it.
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
        finally:
            self._state.stop()
            self._interrupt()
            for task in (*tasks, *(task for _, task in self._companions.values())):
                task.cancel()
            for deadline in self._deadlines:
                deadline.cancel()
            if self._owns_pool:
                self.pool.close()
        if self._state.failure is not None:
            raise self._state.failure

    def stop(self, timeout: float | None) -> None:
        """Stops claiming, and interrupts the handlers after `timeout` seconds or the worker's default."""
        self._is_stop_requested = True
        self._stop(timeout)

    def _stop(self, timeout: float | None) -> None:
        self._state.stop()
        for engine in self._companion_engines:
            engine.stop(timeout)
        timeout = self._options.shutdown_timeout if timeout is None else timeout
        if timeout is not None:
            self._deadlines.append(asyncio.get_running_loop().call_later(timeout, self._interrupt))

    async def _work(self) -> None:
        await self._claimer.run()
        if not self._deadlines:
            self._stop(None)
        await self._state.until(self._claimer.is_idle)
        await asyncio.gather(*(task for _, task in self._companions.values()))
        for companion, _ in self._companions.values():  # the last jobs may have left work for them
            if self._options.until_empty and not self._is_stop_requested and self._state.failure is None:
                await self._run_companion(companion, until_empty=True)

    def _add_companion(self, companion: Companion) -> None:
        if companion[:2] not in self._companions:
            self._companions[companion[:2]] = (
                companion,
                asyncio.ensure_future(self._keep_companion(companion)),
            )

    async def _keep_companion(self, companion: Companion) -> None:
        while not self._state.stopping.done():
            try:
                await self._run_companion(companion, until_empty=False)
            except Error as error:
                self._state.warn(f"log {companion.log}, group {companion.group}", error)
                await sleep_unless(self._state.stopping, _COMPANION_PAUSE)
            except Exception as error:
                self._state.fail(error)

    async def _run_companion(self, companion: Companion, until_empty: bool) -> None:
        engine = self._new_engine(self._options.of_companion(companion, until_empty))
        self._companion_engines.add(engine)
        try:
            await engine.run()
        finally:
            self._companion_engines.remove(engine)

    def _start(self, source: Source, lease: Lease) -> None:
        if time.monotonic() >= lease.ends_at(self._router.refused_at):
            source.settle(Settlement(lease, Action.RELEASE))
            return
        on_end = functools.partial(self._finish, source, lease)
        self._attempts[lease] = Attempt(
            source.handler_for(lease), lease, self.pool, self._handler_loop, on_end, self._detector
        )
        source.held.add(lease)

    def _finish(self, source: Source, lease: Lease, ending: Ending) -> None:
        if self._attempts.pop(lease, None) is None:
            return  # the worker has abandoned this handler
        now = self._claimer.last_job_ended_at = time.monotonic()
        settlement = settlement_for(lease, ending, now)
        source.settle(settlement)
        if not isinstance(ending, BaseException):
            if ending is not None and ending.kind == ResultKind.MISSING:
                self._state.warn(source.label_of(lease), ending.data.decode())
            return
        if lease.is_canceled or lease.is_settled:
            return
        has_timed_out = lease.is_lost and lease.timeout_error(now)  # the loss was logged already
        if getattr(type(ending), "is_verbatim", False):  # no code of the application has raised it
            self._state.warn(source.label_of(lease), f"the job has no attempts left: {ending}")
        elif settlement.action == Action.DEAD or (settlement.action == Action.AGAIN and not has_timed_out):
            self._state.warn(source.label_of(lease), "the job has failed", ending)

    def _interrupt(self) -> None:
        for lease, attempt in self._attempts.items():
            lease.is_interrupted = True
            lease.job.lost.set()
            attempt.cancel()

    def _on_lost(self, lease: Lease) -> None:
        if self._cancels_lost_jobs and lease in self._attempts:
            self._attempts[lease].cancel()

    async def _watch_leases(self) -> None:
        """An unreachable server can give a job to another worker without telling this one."""
        while True:
            now = time.monotonic()
            if self._detector.has_blocked(now):
                self._state.warn_once(self._options.groups[0].label, BLOCKING_ADVICE)
            times = [
                self._check(source, lease, now) for source in self._sources for lease in list(source.held)
            ]
            await self._state.changed(min(min(times) - now, _WATCH_INTERVAL) if times else None)

    def _check(self, source: Source, lease: Lease, now: float) -> float:
        """Returns when the lease must be checked again."""
        ends_at = lease.ends_at(self._router.refused_at)
        abandon_at = lease.claimed_at + lease.timeout + TIMEOUT_GRACE
        if now >= ends_at:
            source.lose(lease, "the lease could not be extended in time")
        if now >= abandon_at:
            # A thread cannot be killed, and a handler that hangs must not keep its slot forever.
            self._attempts.pop(lease).cancel()
            source.settle(Settlement(lease, Action.AGAIN, NONE, lease.timeout_error(now) or ""))
        elif lease.has_own_timeout and lease.is_lost and not lease.is_settled:
            # The server ends an attempt within twice the group's timeout, but does not know the job's own.
            fail_at = min(abandon_at, lease.claimed_at + 2 * lease.timeout)
            if now < fail_at:
                return fail_at
            self._attempts[lease].cancel()
            source.settle_early(Settlement(lease, Action.AGAIN, NONE, lease.timeout_error(now) or ""))
        return abandon_at if lease.is_lost else ends_at
