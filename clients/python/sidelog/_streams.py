"""Ordered writing and reading with the blocking client: producers, positions and readers."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any, Iterable, Iterator

from ._core.follow import FollowStart, KeyFollowerState
from ._core.producer import ProducerState
from ._core.read import Cursor, OnDamage, PositionState
from ._core.records import Record
from ._core.wire import NO_EXT, Duration, Text

if TYPE_CHECKING:
    from ._client import Client


class _Locked:
    """Has a lock that pickling leaves out."""

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "_lock"}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self._lock = threading.RLock()


class Producer(ProducerState, _Locked):
    """Appends to a log in order, and fences any earlier producer with the same name.

    After an error with `outcome_unknown`, it accepts only the same batch until that batch is stored.
    """

    def __init__(self, client: Client, log: str, name: str = "", *, timeout: Duration | None = None):
        super().__init__(log, name)
        self.client, self._lock = client, threading.RLock()
        client._run(self._register(), timeout)

    def append(self, records: Iterable[Record], *, timeout: Duration | None = None) -> None:
        """Stores the records in order, in as few batches as possible.

        After an Error, the first `error.stored` records are on disk. If any are, it is not `retriable`.
        """
        self._check_process()
        with self._lock:
            self.client._run(self._append_all(records, self.client.max_batch), timeout)

    def send(self, records: list[bytes], *, timeout: Duration | None = None) -> int:
        """Stores encoded records as one batch, and returns the offset of the first."""
        self._check_process()
        with self._lock:
            return self.client._run(self._append_batch(records), timeout)


class Position(PositionState, _Locked):
    """A reader's next offset, which the server stores under a name. `offset` is None until one is stored."""

    def __init__(self, client: Client, log: str, name: str, *, timeout: Duration | None = None):
        super().__init__(log, name)
        self.client, self._lock = client, threading.RLock()
        client._run(self._open(client._known), timeout)

    def consume(
        self, *, follow: bool = False, on_damage: OnDamage = None, timeout: Duration | None = None
    ) -> Iterator[Record]:
        """Yields the records from this position, like `Client.consume`. It does not move the position."""
        cursor = Cursor(self.client._history, self.log, self.offset, self.same_log, follow, on_damage, self)
        return _read(self.client, cursor, timeout)

    def store(self, offset: int, *, timeout: Duration | None = None) -> None:
        """Stores the next offset to read.

        Raises POSITION_MISMATCH if another reader has moved it, and LOG_CHANGED if a rollback has removed the
        record that `consume` returned before that offset.
        """
        with self._lock:
            self.client._run(self._store(offset), timeout)

    def stored(self, *, timeout: Duration | None = None) -> int | None:
        """Returns the offset that the server has now."""
        return self.client._run(self._load(), timeout)


class KeyFollower(KeyFollowerState):
    """An endless iterator over the records of one key, for one thread. `Client.follow_key` creates it."""

    def __init__(self, client: Client, log: str, key: Text, start: FollowStart, timeout: Duration | None):
        super().__init__(client._known, log, key, start)
        self._client, self._timeout = client, timeout

    def __iter__(self) -> KeyFollower:
        return self

    def __next__(self) -> Record:
        if not self._buffer:
            self._client._run(self._fill(), self._timeout)
        return self._buffer.popleft()


def consume(
    client: Client,
    log: str,
    start: int | None = None,
    same: bytes = NO_EXT,
    *,
    follow: bool = False,
    on_damage: OnDamage = None,
    timeout: Duration | None = None,
) -> Iterator[Record]:
    """See `Client.consume`."""
    cursor = Cursor(client._history, log, start, same, follow, on_damage)
    yield from _read(client, cursor, timeout)


def _read(client: Client, cursor: Cursor, timeout: Duration | None) -> Iterator[Record]:
    while (records := client._run(cursor.next_page(), timeout)) is not None:
        yield from records
