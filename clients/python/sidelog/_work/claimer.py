"""Claims jobs for a worker's free slots, from one log or from several in priority order."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable
from dataclasses import dataclass

from .._core.leases import Action, Lease, Settlement
from .._core.request import LONG_POLL
from .source import Source
from .state import WorkerOptions, WorkerState

_SKIP_AFTER = 1.0  # seconds until a log that does not respond stops blocking the logs after it


@dataclass
class _Queue:
    source: Source
    is_empty: bool = False  # the last claim got no job, and a long poll will report the next one
    drained_at: float = -math.inf  # when the last claim that saw no backlog was sent
    long_poll: asyncio.Future[None] | None = None  # completing it cancels the claim


class Claimer:
    """A log is asked only while all logs before it are empty. Surplus jobs are released unstarted."""

    def __init__(
        self,
        sources: list[Source],
        options: WorkerOptions,
        state: WorkerState,
        start: Callable[[Source, Lease], None],
    ):
        self._queues = [_Queue(source) for source in sources]
        self._options, self._state, self._start = options, state, start
        self._is_isolating = False  # a suspect job runs alone, or waits to be claimed by an idle worker
        self.last_job_ended_at = 0.0

    def is_idle(self) -> bool:
        return not any(queue.source.held or queue.source.settlements for queue in self._queues)

    async def run(self) -> None:
        """Returns after the worker has started to stop and all claims have ended."""
        self._state.stopping.add_done_callback(lambda _: self._cancel_long_polls())
        await asyncio.gather(*(self._claim_from(rank) for rank in range(len(self._queues))))

    def _free_slots(self) -> int:
        if self._is_isolating and not self.is_idle():
            return 0
        self._is_isolating = False
        return self._options.parallel - sum(len(queue.source.held) for queue in self._queues)

    async def _claim_from(self, rank: int) -> None:
        def is_turn() -> bool:
            return self._free_slots() > 0 and all(queue.is_empty for queue in self._queues[:rank])

        try:
            while True:
                await self._state.until(lambda: self._state.stopping.done() or is_turn())
                if self._state.stopping.done():
                    return
                await self._claim(self._queues[rank])
                self._state.notify()
        except Exception as error:
            self._state.fail(error)

    async def _claim(self, queue: _Queue) -> None:
        loop = asyncio.get_running_loop()
        limit, was_idle, sent_at = self._free_slots(), self.is_idle(), time.monotonic()
        has_priorities = len(self._queues) > 1
        if has_priorities and not queue.is_empty:
            wait, cancel = 0.0, self._state.stopping
        else:
            # With `until_empty`, only a response shows that other workers have finished the last jobs.
            wait = 0.1 if self._options.until_empty else LONG_POLL
            limit = 1 if has_priorities else limit
            cancel = queue.long_poll = loop.create_future()
        timer = loop.call_later(_SKIP_AFTER, self._skip, queue, cancel)
        try:
            claimed = await queue.source.claim(limit, wait, cancel)
        finally:
            timer.cancel()
            queue.long_poll = None
        queue.is_empty = not (claimed and claimed.leases) and not cancel.done()
        if claimed is not None:
            queue.drained_at = sent_at if claimed.backlog == 0 else -math.inf
            self._dispatch(queue.source, claimed.leases, was_idle and not has_priorities)
        # A job that ended after a claim was sent may have appended to that claim's log.
        if self._options.until_empty and all(
            each.drained_at >= self.last_job_ended_at for each in self._queues
        ):
            self._state.stop()

    def _dispatch(self, source: Source, leases: list[Lease], was_idle: bool) -> None:
        for lease in leases:
            must_wait = self._free_slots() <= 0 or (lease.is_suspect and not (was_idle or self.is_idle()))
            if self._state.stopping.done() or lease.is_refused or must_wait:
                source.settle(Settlement(lease, Action.RELEASE))
            else:
                self._start(source, lease)
        self._is_isolating |= any(lease.is_suspect for lease in leases)
        if self._free_slots() <= 0:
            self._cancel_long_polls()

    def _skip(self, queue: _Queue, cancel: asyncio.Future[None]) -> None:
        if not cancel.done():
            queue.is_empty = True
            self._state.notify()

    def _cancel_long_polls(self) -> None:
        for queue in self._queues:
            queue.is_empty = False
            if queue.long_poll is not None and not queue.long_poll.done():
                queue.long_poll.set_result(None)
