"""The idempotent producer: it numbers its batches, so that the server stores a resent batch only once."""

from __future__ import annotations

import os
import uuid
from collections.abc import Iterable, Iterator
from struct import pack

from .errors import Code, Error, Refused, forbid_repeat
from .records import BATCH_HEADER_SIZE, Record, encode, encode_batch
from .request import Operation, Request, numbers, send
from .wire import INIT_PRODUCER, NO_EXT, NONE, PRODUCE, TIMEOUT_MS, log_pin, text

_UNCONDITIONAL = pack(">BBIQQ", 0, 0, TIMEOUT_MS, NONE, 0)  # the fields of PRODUCE after the log's name


class ProducerState:
    """The identity and sequence number of a producer. Only one operation may use it at a time."""

    def __init__(self, log: str, name: str = ""):
        self.log, self.name = log, name or f"python-{uuid.uuid4()}"
        self.id, self.epoch, self.seq, self.same_log = 0, 0, 0, NO_EXT
        self._pid = os.getpid()
        self._in_doubt: list[bytes] | None = None

    def _register(self) -> Operation[None]:
        request = Request(INIT_PRODUCER, text(self.log) + text(self.name) + self.same_log, numbers("QHQH"))
        try:
            self.id, self.epoch, self.seq, _window, ext = yield from send(request)
        except Error as error:
            error.outcome_unknown = False  # callers ask about their records, and none was sent
            raise
        self.same_log = log_pin(ext) or self.same_log

    def _check_process(self) -> None:
        if self._pid != os.getpid():
            raise Error(Code.PRODUCER_FAILED, "the producer was created before fork(): create a new one")

    def _append_all(self, records: Iterable[Record], max_batch: int) -> Operation[None]:
        stored = 0
        for batch in encoded_batches(records, max_batch):
            try:
                yield from self._append_batch(batch)
            except Error as error:
                note_stored(error, stored)
                raise
            stored += len(batch)

    def _append_batch(self, records: list[bytes]) -> Operation[int]:
        is_first_try = self._in_doubt is None
        if not is_first_try and self._in_doubt != list(records):
            raise Error(Code.PRODUCER_FAILED, "an earlier batch of this producer has an unknown outcome")
        self._in_doubt = list(records)  # stays set if the caller is interrupted or canceled
        try:
            offset = yield from self._produce(records, may_register=is_first_try)
        except Error as error:
            error.outcome_unknown |= not is_first_try
            if not error.outcome_unknown:
                self._in_doubt = None
            raise
        self.seq, self._in_doubt = self.seq + 1, None
        return offset

    def _produce(self, records: list[bytes], may_register: bool) -> Operation[int]:
        head = text(self.log) + _UNCONDITIONAL + self.same_log
        payload = encode_batch(records, self.id, self.epoch, self.seq, head)
        request = Request(PRODUCE, payload, numbers("4Q4B"))
        try:
            return int((yield request)[0])
        except Refused as error:
            # A log remembers only its latest producers. If this was the first attempt, nothing is stored.
            if error.code != Code.UNKNOWN_PRODUCER or request.was_in_doubt or not may_register:
                raise
        yield from self._register()
        return (yield from self._produce(records, False))


class ProducerPool:
    """The anonymous producers of `append` for one log. Each concurrent call uses its own."""

    def __init__(self, log: str, pin: bytes = NO_EXT, *, allows_duplicates: bool = False):
        self._log, self._pin, self._allows_duplicates = log, pin, allows_duplicates
        self._idle: list[ProducerState] = []

    def append(self, *records: bytes) -> Operation[tuple[int, bytes]]:
        """Returns the offset of the first record and the pin of the log that stored it."""
        try:
            producer = self._idle.pop()
        except IndexError:
            producer = ProducerState(self._log)
            producer.same_log = self._pin
            yield from producer._register()
        try:
            offset = yield from producer._append_batch(list(records))
        except Error as error:
            if not self._allows_duplicates:
                forbid_repeat(error)  # a second call would use another producer
            if isinstance(error, Refused) and error.code in (Code.LOG_CHANGED, Code.WRONG_CLUSTER):
                self._idle.clear()  # the other producers also belong to the old log
            raise
        self._idle.append(producer)
        return offset, producer.same_log


def note_stored(error: Error, stored: int) -> None:
    """Adds to the error of a batch how many records of the same call were stored before it."""
    if stored:
        error.stored, error.retriable = stored, False
        error.args = (f"{error}; the first {stored} of the records are stored",)


def encoded_batches(records: Iterable[Record], max_batch: int) -> Iterator[list[bytes]]:
    batch: list[bytes] = []
    size = BATCH_HEADER_SIZE
    for record in map(encode, records):
        if batch and (size + len(record) > max_batch or len(batch) == 65535):
            yield batch
            batch, size = [], BATCH_HEADER_SIZE
        batch.append(record)
        size += len(record)
    if batch:
        yield batch
