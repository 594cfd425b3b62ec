"""A worker's side of one log: its claims, the leases that it holds, and the settlements that it owes."""

from __future__ import annotations

import asyncio
import functools
import math
import time
from collections.abc import Callable
from typing import Any

from .._core.errors import Code, Error
from .._core.identity import REPLACEMENT_CODES
from .._core.job import Handler
from .._core.leases import ALREADY_SETTLED, OK, Action, Claimed, GroupRequests, Lease, Settlement, loss_reason
from .._core.results import missing_result
from .._core.wire import NO_EXT
from .._io.session import Session
from .dispatcher import Companion, Dispatcher
from .state import WorkerState

_MAINTENANCE_INTERVAL = 10.0  # seconds
_SETTLEMENTS_PER_REQUEST = 50
_RESULTS_SIZE_PER_REQUEST = 60 << 10  # fits the smallest frame; a larger result is sent alone


class Source:
    def __init__(
        self,
        session: Session,
        requests: GroupRequests,
        handler: Handler | Dispatcher,
        state: WorkerState,
        on_lost: Callable[[Lease], None],
        on_companion: Callable[[Companion], None],
    ):
        self.held: set[Lease] = set()  # until their handlers have ended
        self.settlements: list[Settlement] = []  # until the server has responded
        self._session, self._requests, self._state, self._on_lost = session, requests, state, on_lost
        self._handler, self._on_companion = handler, on_companion
        self._pin = NO_EXT  # of the log that a dispatcher has prepared
        self._is_prepared = False
        self._next_check: tuple[set[Lease], asyncio.Future[None]] | None = None

    def handler_for(self, lease: Lease) -> Handler:
        if isinstance(self._handler, Dispatcher):
            return self._handler.handler_for(self._session, self, lease)
        return self._handler

    def label_of(self, lease: Lease) -> str:
        if isinstance(self._handler, Dispatcher):
            return self._handler.label_of(lease.pin, lease.job)
        return f"{self._requests.label}, offset {lease.job.record.offset}, attempt {lease.job.attempt}"

    async def claim(self, limit: int, wait: float, cancel: asyncio.Future[None]) -> Claimed | None:
        """Returns None after a transient failure or a cancellation."""
        if isinstance(self._handler, Dispatcher) and not self._is_prepared:
            await self._prepare(self._handler)
            if cancel.done() or not self._is_prepared:
                return None
        sent_at = time.monotonic()
        try:
            claimed, link = await self._session.call_linked(
                self._requests.claim(limit, wait, self._pin), cancel
            )
        except Error as error:
            if self._survives(error):
                self._is_prepared = False
            elif not error.retriable and error.code != Code.CANCELED:
                raise
            if not cancel.done():
                await self._state.back_off(self._requests.label, error)
            return None
        leases, now = claimed.leases, time.monotonic()
        for lease in leases:
            lease.claimed_at, lease.renewed_at, lease.link = now, sent_at, link
            lease.pin = self._pin
        if isinstance(self._handler, Dispatcher):
            self._handler.limit(self._requests.log, leases)
        # The lease started at some time after the claim was sent. If that was long ago, the response may have
        # waited in the socket while this process was frozen, so the server must confirm the lease.
        if leases and now - sent_at > leases[0].seconds / 3 and not await self._extend(leases):
            for lease in leases:
                lease.is_refused = True
        return claimed

    def settle(self, settlement: Settlement) -> None:
        lease = settlement.lease
        self.held.discard(lease)
        if lease.limits is not None:
            settlement.apply_limits(lease.limits)
        if not lease.is_settled:
            self.settlements.append(settlement)
        self._state.notify()

    def settle_early(self, settlement: Settlement) -> None:
        """Ends an attempt whose handler is still running. The handler keeps its slot until `settle`."""
        self.settle(settlement)
        settlement.lease.is_settled = settlement.lease.is_refused = True
        self.held.add(settlement.lease)

    def lose(self, lease: Lease, reason: str) -> None:
        if not lease.is_lost:
            lease.is_lost = True
            lease.job.lost.set()
            if not lease.is_canceled:
                self._state.warn(self.label_of(lease), lease.timeout_error(time.monotonic()) or reason)
            self._on_lost(lease)

    def check(self, lease: Lease) -> asyncio.Future[None]:
        """The checks of one iteration of the event loop share a request."""
        if self._next_check is None:
            leases: set[Lease] = set()
            self._next_check = leases, asyncio.Task(self._send_check(leases))  # never starts eagerly
        self._next_check[0].add(lease)
        return self._next_check[1]

    def watch(self, lease: Lease) -> None:
        if not lease.is_watched:
            lease.is_watched = True
            self._state.notify()

    async def keep_leases(self) -> None:
        while True:
            now = time.monotonic()
            due = [lease for lease in self.held if lease.extend_at <= now]
            if not due:
                next_at = min((lease.extend_at for lease in self.held), default=math.inf)
                await self._state.changed(None if next_at == math.inf else next_at - now)
            elif not await self._extend(due):
                await asyncio.sleep(0.1 if self._state.failure is None else 1)

    async def maintain(self) -> None:
        while True:
            await asyncio.sleep(_MAINTENANCE_INTERVAL)
            if isinstance(self._handler, Dispatcher) and self._is_prepared:
                try:
                    await self._handler.maintain(self._session, self._requests.log)
                except Error as error:
                    if not error.retriable and not self._survives(error):
                        self._state.warn_once(self._requests.label, str(error))

    async def send_settlements(self) -> None:
        while True:
            await self._state.until(lambda: self.settlements)
            batch = self._next_batch()
            try:
                await self._send(batch)
            except Error as error:
                if self._downgrade(batch, error):
                    continue
                if error.retriable and not self._state.stopping.done():
                    await self._state.back_off(self._requests.label, error)
                    continue
                self._give_up([each.lease for each in batch], error)
            self.settlements = [each for each in self.settlements if each not in batch]
            self._state.notify()

    async def _send_check(self, leases: set[Lease]) -> None:
        self._next_check = None
        held = [lease for lease in leases if lease in self.held and not lease.is_refused]
        if held:
            await self._extend(held)

    def _on_refusal(self, lease: Lease, outcome: int) -> None:
        lease.is_canceled = outcome == ALREADY_SETTLED and isinstance(self._handler, Dispatcher)
        self.lose(lease, loss_reason(outcome))

    async def _prepare(self, dispatcher: Dispatcher) -> None:
        warn = functools.partial(self._state.warn_once, self._requests.label)
        preparing: asyncio.Future[Any] = asyncio.ensure_future(
            dispatcher.prepare(self._session, self._requests.log, warn)
        )
        try:
            await asyncio.wait([preparing, self._state.stopping], return_when=asyncio.FIRST_COMPLETED)
            if preparing.done():
                self._pin, self._is_prepared = preparing.result(), True
                for companion in dispatcher.companions_of(self._requests.log):
                    self._on_companion(companion)
        except Error as error:
            # After a replacement, the worker waits even for a log that only another client may create.
            if not error.retriable and not self._survives(error) and self._pin == NO_EXT:
                raise
            await self._state.back_off(self._requests.label, error)
        finally:
            preparing.cancel()

    def _survives(self, error: Error) -> bool:
        return isinstance(self._handler, Dispatcher) and error.code in REPLACEMENT_CODES

    def _give_up(self, leases: list[Lease], error: Error) -> None:
        if not self._survives(error):
            return self._state.fail(error)
        for lease in leases:
            lease.is_refused = True
            self.lose(lease, "the job's log or group was restored or deleted")

    def _next_batch(self) -> list[Settlement]:
        batch: list[Settlement] = []
        needs, size = self.settlements[0].needs, 0
        for each in self.settlements[:_SETTLEMENTS_PER_REQUEST]:
            if each.needs == needs:
                size += 0 if each.result is None else len(each.result.data)
                if batch and size > _RESULTS_SIZE_PER_REQUEST:
                    break
                batch.append(each)
        return batch

    def _downgrade(self, batch: list[Settlement], error: Error) -> bool:
        """Changes settlements that this server cannot take into ones that it can. Returns True if it did."""
        first, is_unsupported = batch[0], error.code == Code.UNSUPPORTED_FEATURE
        if is_unsupported and first.action == Action.SNOOZE:
            self._state.warn(self._requests.label, f"a snooze counts as a failed attempt: {error}")
            for each in batch:
                each.replace_snooze()
            return True
        if first.result is None:
            return False
        if is_unsupported:
            for each in batch:
                each.result = None
        elif error.code == Code.BATCH_TOO_LARGE and len(first.result.data) > _RESULTS_SIZE_PER_REQUEST:
            first.result = missing_result("the result does not fit the server's --max-frame")
        else:
            return False
        self._state.warn(self._requests.label, f"a result is not stored: {error}")
        return True

    async def _send(self, batch: list[Settlement]) -> None:
        request = self._requests.settle(batch)
        outcomes = await self._session.call(request)
        for settlement, outcome in zip(batch, outcomes, strict=True):
            is_own_change = outcome == ALREADY_SETTLED and request.was_in_doubt
            if outcome != OK and not is_own_change and settlement.action != Action.RELEASE:
                self._on_refusal(settlement.lease, outcome)

    async def _extend(self, leases: list[Lease]) -> bool:
        """Returns False if the server did not respond."""
        sent_at = time.monotonic()
        try:
            outcomes, link = await self._session.call_linked(self._requests.extend(leases))
        except Error as error:
            if not error.retriable:
                self._give_up(leases, error)
            return False
        for lease, outcome in zip(leases, outcomes, strict=True):
            if outcome == OK:
                lease.renewed_at, lease.link = max(lease.renewed_at, sent_at), link
                continue
            lease.is_refused = True
            if lease in self.held:
                self._on_refusal(lease, outcome)
        return True
