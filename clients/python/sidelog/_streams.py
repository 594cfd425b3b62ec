"""Ordered writing and reading with the blocking client: producers, positions and readers."""

from __future__ import annotations

from collections.abc import Coroutine, Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from ._core.errors import Error
from ._core.follow import FollowStart, KeyFollowerState
from ._core.producer import ProducerState, encoded_batches, note_stored
from ._core.read import Cursor, OnDamage, PositionState
from ._core.records import Record
from ._core.request import Operation
from ._core.wire import NO_EXT, Duration, Text
from ._io.background import CallSequence
from ._io.handoff import LoopCall
from ._io.session import Session, deadline_after

if TYPE_CHECKING:
    from ._client import Client


class _Sequenced:
    """Has operations that change its state, and must therefore run one at a time."""

    client: Client
    _sequence: CallSequence

    def _run_next[T](self, operation: Operation[T], deadline: float) -> T:
        """The whole operation runs on the I/O thread, where no signal handler can interrupt it."""
        call: LoopCall[T] = LoopCall(lambda session: session.run(operation, deadline))
        return self._sequence.run(self.client._state.background, call, deadline)


@dataclass
class _BatchAttempt:
    batch: list[bytes]
    next_seq: int | None = None  # the producer's sequence number once the batch is stored


class Producer(ProducerState, _Sequenced):
    """Appends to a log in order, and fences any earlier producer with the same name.

    After an error with `outcome_unknown`, it accepts only the same batch until that batch is stored.
    """

    def __init__(self, client: Client, log: str, name: str = "", *, timeout: Duration | None = None):
        super().__init__(log, name)
        self.client, self._sequence = client, CallSequence()
        self._interrupted: _BatchAttempt | None = None
        client._run(self._register(), timeout)

    def append(self, records: Iterable[Record], *, timeout: Duration | None = None) -> None:
        """Stores the records in order, in as few batches as possible.

        After an Error, the first `error.stored` records are on disk. If any are, it is not `retriable`.
        """
        self._check_process()
        self._sequence.exclusively(lambda: self._append_in_batches(records, deadline_after(timeout)))

    def _send(self, batch: list[bytes], deadline: float) -> int:
        attempt = _BatchAttempt(list(batch))
        try:
            return self._run_next(self._run_attempt(attempt), deadline)
        except Error:
            raise
        except BaseException:  # such as KeyboardInterrupt
            self._interrupted = attempt
            raise

    def _run_attempt(self, attempt: _BatchAttempt) -> Operation[int]:
        """A batch whose caller was interrupted is in doubt, even if the I/O thread has seen it stored."""
        interrupted, self._interrupted = self._interrupted, None
        if interrupted is attempt:
            self._interrupted = attempt
        elif interrupted is not None and interrupted.next_seq == self.seq:
            self.seq, self._in_doubt = self.seq - 1, interrupted.batch
        offset = yield from self._append_batch(attempt.batch)
        attempt.next_seq = self.seq
        return offset

    def _append_in_batches(self, records: Iterable[Record], deadline: float) -> None:
        """The records are read in the caller's thread, because they may come from a generator."""
        stored = 0
        for batch in encoded_batches(records, self.client.max_batch):
            try:
                self._send(batch, deadline)
            except Error as error:
                note_stored(error, stored)
                raise
            stored += len(batch)


class Position(PositionState, _Sequenced):
    """A reader's next offset, which the server stores under a name. `offset` is None until one is stored."""

    def __init__(self, client: Client, log: str, name: str, *, timeout: Duration | None = None):
        super().__init__(log, name)
        self.client, self._sequence = client, CallSequence()
        client._run(self._open(client._known), timeout)

    def consume(
        self, *, follow: bool = False, on_damage: OnDamage = None, timeout: Duration | None = None
    ) -> Iterator[Record]:
        """Yields the records from this position, like `Client.consume`. It does not advance the position.

        It first stores a new position at the log's start, so that a drop-read log waits for this reader.
        """
        if self.offset is None:
            start = self._store_start(follow)
            self._sequence.exclusively(lambda: self._run_next(start, deadline_after(timeout)))
        cursor = Cursor(self.client._history, self.log, self.offset, self.same_log, follow, on_damage, self)
        return _read(self.client, cursor, timeout)

    def store(self, offset: int, *, timeout: Duration | None = None) -> None:
        """Stores the next offset to read.

        Raises POSITION_MISMATCH if another reader has moved it, even to the same offset, and LOG_CHANGED if a
        rollback has removed the record that `consume` returned before that offset.
        """
        self._sequence.exclusively(lambda: self._run_next(self._store(offset), deadline_after(timeout)))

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
    prev_term: int = 0,
) -> Iterator[Record]:
    """See `Client.consume`."""
    cursor = Cursor(client._history, log, start, same, follow, on_damage, prev_term=prev_term)
    yield from _read(client, cursor, timeout)


def _read(client: Client, cursor: Cursor, timeout: Duration | None) -> Iterator[Record]:
    def next_page(session: Session) -> Coroutine[Any, Any, Iterator[list[Record]] | None]:
        return session.run(cursor.next_page(), deadline)

    while True:
        deadline = deadline_after(timeout)
        if (runs := client._wait(next_page)) is None:
            return
        for records in runs:
            yield from records
