"""Records, and the encoding of records and batches."""

from __future__ import annotations

import contextlib
import functools
import json
import struct
import zlib
from collections.abc import Callable, Iterable, Mapping
from struct import pack, unpack_from
from typing import Any, NamedTuple

from .errors import Code, DamagedBatch
from .wire import MAX_FRAME, Fields, Text, ranged, sized, text, to_bytes

KEY, HEADERS, NO_VALUE = 1, 2, 4  # the flags of a record
BATCH_HEADER_SIZE = 72
_BATCH_RECORDS_MAX = 65535
_COPY_PRODUCER = pack(">HQ", 2, 2**53 - 3)  # the epoch and producer id of a batch of copies
_new_encoder = functools.partial(json.JSONEncoder, separators=(",", ":"), allow_nan=False, ensure_ascii=False)
_JSON = _new_encoder()

Headers = Mapping[str, Text] | Iterable[tuple[str, Text]]


class _RecordFields(NamedTuple):
    value: bytes | None
    key: bytes | None = None
    time: int = 0  # milliseconds since 1970, 0 = unknown
    offset: int = -1  # assigned by the log


class Record(_RecordFields):
    """A tuple of value, key, time and offset. Its other fields, such as `headers`, are attributes only."""

    headers: tuple[tuple[str, bytes], ...] = ()
    append_time: int = 0  # when the leader appended the record, in Unix milliseconds; 0 before that
    term: int = 0  # the leader's term when it appended the record; only `consume` sets it
    copy: bool = False  # compaction has appended this unchanged record again; `time` has the original's time

    def __new__(
        cls,
        value: bytes | None,
        key: bytes | None = None,
        time: int = 0,
        offset: int = -1,
        headers: Headers = (),
    ) -> Record:
        record = super().__new__(cls, value, key, time, offset)
        if headers:
            pairs = headers.items() if isinstance(headers, Mapping) else headers
            record.headers = tuple((name, to_bytes("a header's value", data)) for name, data in pairs)
        return record

    def _replace(self, **changes: Any) -> Record:
        record = Record(**{**self._asdict(), "headers": self.headers, **changes})
        record.append_time, record.term, record.copy = self.append_time, self.term, self.copy
        return record

    def json(self) -> Any:
        """Returns the value parsed as JSON, or None if the record has no value."""
        return None if self.value is None else json.loads(self.value)


def encode_json(value: object, convert: Callable[[Any], Any] | None = None) -> bytes:
    """Returns compact UTF-8. A lone surrogate has no UTF-8 form, so it becomes a JSON escape."""
    encoder = _JSON if convert is None else _new_encoder(default=convert)
    return encoder.encode(value).encode("utf-8", "backslashreplace")


def encode(record: Record) -> bytes:
    rest = b"" if record.key is None else sized("a key", to_bytes("a key", record.key))
    if record.headers:
        rest += pack(">H", ranged("the number of headers", len(record.headers), 1, 65535))
        rest += b"".join(text(name) + sized("a header's value", value) for name, value in record.headers)
    rest += b"" if record.value is None else to_bytes("a record's value", record.value)
    flags = (
        (record.key is not None) * KEY | bool(record.headers) * HEADERS | (record.value is None) * NO_VALUE
    )
    return pack(">IBQ", 9 + len(rest), flags, ranged("a record's time", record.time, 0, 2**53 - 1)) + rest


def encode_batch(records: list[bytes], producer: int, epoch: int, seq: int) -> bytes:
    body = b"".join(records)
    covered = pack(">IIHHQQ", len(body), len(records), 0, epoch, producer, seq) + body
    head = bytes(32) + pack(">I", zlib.crc32(covered)) + covered[:28]
    return b"SLB1" + pack(">I", zlib.crc32(head)) + head + body


def _corrupt(why: str) -> DamagedBatch:
    return DamagedBatch(Code.CORRUPT_BATCH, why)


def decode_record(data: bytes, offset: int, append_time: int = 0) -> Record:
    fields = Fields(data)
    flags, stamp = fields.numbers("BQ")
    key = fields.sized() if flags & KEY else None
    headers = [(fields.text(), fields.sized()) for _ in range(fields.number("H") if flags & HEADERS else 0)]
    if flags > 7 or stamp >= 2**53 or flags & NO_VALUE and fields.left:
        raise struct.error("a record is malformed")
    record = Record(None if flags & NO_VALUE else data[fields.at :], key, stamp, offset, headers)
    record.append_time = append_time
    return record


def has_valid_header(batch: bytes) -> bool:
    return len(batch) >= 72 and batch[:8] == b"SLB1" + pack(">I", zlib.crc32(batch[8:72]))


def decode_batch(batch: bytes) -> list[Record]:
    """Returns the records of a batch. Raises DamagedBatch if the batch is corrupt."""
    if not has_valid_header(batch):
        raise _corrupt("its checksum is wrong")
    first, append_time, body_crc, size, count, packing = unpack_from(">QQIIIH", batch, 24)
    if (body_crc, size) != (zlib.crc32(batch[44:]), len(batch) - 72):
        raise _corrupt("its checksum is wrong")
    records: list[Record] = []
    try:
        body = Fields(unpack_body(batch[72:], packing))
        while body.left:
            records.append(decode_record(body.sized("I"), first + len(records), append_time))
    except (struct.error, zlib.error) as error:
        raise _corrupt("it is truncated or malformed") from error
    if not records or len(records) != count:
        raise _corrupt("its record count does not match its header")
    if batch[54:64] == _COPY_PRODUCER:
        for record in records:
            record.copy = True
    return records


def decode_readable_records(batch: bytes) -> list[Record]:
    """Like `decode_batch`, but a record that the server cannot read either becomes one without a key."""
    try:
        return decode_batch(batch)
    except DamagedBatch as error:
        is_intact = has_valid_header(batch) and batch[40:44] == pack(">I", zlib.crc32(batch[44:]))
        if error.code != Code.CORRUPT_BATCH or not is_intact:
            raise
    first, append_time, _, _, count, packing = unpack_from(">QQIIIH", batch, 24)
    records = [Record(None, offset=first + index) for index in range(min(count, _BATCH_RECORDS_MAX))]
    for index, data in enumerate(_split_records(batch[72:], packing, len(records))):
        with contextlib.suppress(struct.error):  # a malformed record affects only itself
            records[index] = decode_record(data, first + index, append_time)
    return records


def _split_records(packed: bytes, packing: int, count: int) -> list[bytes]:
    """Returns no records if the body cannot be decompressed, or if its lengths or flags are wrong."""
    try:
        body = Fields(unpack_body(packed, packing))
        parts = [body.sized("I") for _ in range(count)]
    except DamagedBatch, struct.error, zlib.error:
        return []
    return [] if body.left or any(len(data) < 9 or data[0] > 7 for data in parts) else parts


def unpack_body(body: bytes, packing: int) -> bytes:
    if packing == 0:
        return body
    if packing != 1:
        raise DamagedBatch(Code.UNSUPPORTED_COMPRESSION, "its compression is not supported")
    size, gzip = unpack_from(">I", body)[0], zlib.decompressobj(31)
    data = gzip.decompress(body[4:], min(size, MAX_FRAME) + 1)
    if len(data) < size and gzip.unused_data.startswith(b"\x1f\x8b"):  # the server can read such a batch
        raise DamagedBatch(Code.UNSUPPORTED_COMPRESSION, "gzip with several members is not supported")
    if len(data) != size or not gzip.eof:
        raise _corrupt("its uncompressed size does not match its header")
    return data
