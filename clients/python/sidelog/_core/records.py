"""Records, and the encoding of records and batches."""

from __future__ import annotations

import contextlib
import functools
import json
import struct
import zlib
from collections.abc import Callable, Iterable, Mapping
from struct import Struct, pack, unpack_from
from typing import Any, NamedTuple

from .errors import Code, DamagedBatch
from .wire import MAX_FRAME, U64_MAX, Fields, Text, long_bytes, ranged, sized, to_bytes

KEY, HEADERS, NO_VALUE = 1, 2, 4  # the flags of a record
BATCH_HEADER_SIZE = 72
_BATCH_RECORDS_MAX = 65535
_COPY_PRODUCER = pack(">HQ", 2, 2**53 - 3)  # the epoch and producer id of a batch of copies
_new_encoder = functools.partial(json.JSONEncoder, separators=(",", ":"), allow_nan=False, ensure_ascii=False)
_JSON = _new_encoder()
_RUN_SIZE = 64 << 10  # the bytes of batches after which `decode_run` returns
_record_header = Struct(">IBQ").unpack_from
_batch_header = Struct(">4sI8xQQQIIIH10s8x").unpack_from
_batch_size = Struct(">44xI").unpack_from

Headers = Mapping[str, Text] | Iterable[tuple[str, Text]]


class _RecordFields(NamedTuple):
    value: bytes | None
    key: bytes | None = None
    time: int = 0  # milliseconds since 1970, 0 = unknown
    offset: int = -1  # assigned by the log


class Record(_RecordFields):
    """A tuple of value, key, time and offset. Its other fields, such as `headers`, are attributes only."""

    append_time: int = 0  # when the leader appended the record, in Unix milliseconds; 0 before that
    term: int = 0  # the leader's term when it appended the record; `consume` sets it
    copy: bool = False  # compaction has appended this unchanged record again; `time` has the original's time
    _header_block = b"\0\0"  # the encoded headers of a record that was read; their lengths are validated

    def __new__(
        cls,
        value: bytes | None,
        key: bytes | None = None,
        time: int = 0,
        offset: int = -1,
        headers: Headers = (),
    ) -> Record:
        record = tuple.__new__(cls, (value, key, time, offset))
        if headers:
            pairs = headers.items() if isinstance(headers, (dict, Mapping)) else headers
            record.headers = tuple([(name, to_bytes("a header's value", data)) for name, data in pairs])
        return record

    @functools.cached_property
    def headers(self) -> tuple[tuple[str, bytes], ...]:
        """The names and values of the headers, in order. A name may repeat."""
        block, at, found = self._header_block, 2, []
        while at < len(block):
            name_end = at + 2 + block[at] * 256 + block[at + 1]
            end = name_end + 2 + block[name_end] * 256 + block[name_end + 1]
            found.append((block[at + 2 : name_end].decode("utf-8", "replace"), block[name_end + 2 : end]))
            at = end
        return tuple(found)

    def __getstate__(self) -> dict[str, Any]:
        """A pickle has the decoded headers, so that it does not depend on a private attribute."""
        state = {**vars(self), "headers": self.headers}
        state.pop("_header_block", None)
        return state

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
    value, key, time, _ = record
    return encode_fields(value, key, record.headers, ranged("a record's time", time, 0, U64_MAX))


def encode_fields(value: Text | None, key: Text | None, headers: Headers, time: int = 0) -> bytes:
    """Encodes a record that has no `Record` object."""
    flags, parts = 0, []
    if key is not None:
        flags, parts = KEY, [sized("a key", to_bytes("a key", key))]
    if headers and (pairs := list(headers.items() if isinstance(headers, (dict, Mapping)) else headers)):
        flags |= HEADERS
        parts.append(ranged("the number of headers", len(pairs), 1, 65535).to_bytes(2))
        for name, data in pairs:
            label = name.encode()
            data = data.encode() if type(data) is str else to_bytes("a header's value", data)
            if len(label) > 65535 or len(data) > 65535:
                raise ValueError("a header's name and its value each have at most 65,535 bytes")
            parts += len(label).to_bytes(2), label, len(data).to_bytes(2), data
    fields = b"".join(parts)
    if value is None:
        return pack(">IBQ", 9 + len(fields), flags | NO_VALUE, time) + fields
    value = to_bytes("a record's value", value)
    return pack(">IBQ", 9 + len(fields) + len(value), flags, time) + fields + value


def encode_batch(records: list[bytes], producer: int, epoch: int, seq: int, prefix: bytes = b"") -> bytes:
    """Returns `prefix` and the batch. A later concatenation would copy a large batch once more."""
    body = b"".join(records)
    covered = pack(">IIHHQQ", len(body), len(records), 0, epoch, producer, seq)
    head = pack(">32xI", zlib.crc32(body, zlib.crc32(covered))) + covered
    return b"".join((prefix, b"SLB1", pack(">I", zlib.crc32(head)), head, body))


def _corrupt(why: str) -> DamagedBatch:
    return DamagedBatch(Code.CORRUPT_BATCH, why)


def decode_record(data: bytes, offset: int, append_time: int = 0) -> Record:
    records: list[Record] = []
    _decode_records(long_bytes(data), 0, 4 + len(data), offset, append_time, 0, records)
    return records[0]


def _decode_records(
    data: bytes, at: int, end: int, offset: int, append_time: int, term: int, records: list[Record]
) -> None:
    """Adds the records in `data[at:end]` to `records`. Raises struct.error if one is malformed.

    Readers spend most of their time here, so it avoids `Fields`, `Record()` and every other Python call.
    """
    try:
        while at < end:
            size, flags, time = _record_header(data, at)
            record_end = at + 4 + size
            at += 13
            key = header_block = None
            if flags & KEY:
                key_at = at + 2
                at = key_at + data[at] * 256 + data[at + 1]
                key = data[key_at:at]
            if flags & HEADERS:
                block_at, left = at, data[at] * 256 + data[at + 1]
                at += 2
                while left:
                    at += 2 + data[at] * 256 + data[at + 1]  # skips the name
                    at += 2 + data[at] * 256 + data[at + 1]  # skips the value
                    left -= 1
                header_block = data[block_at:at]
            if at > record_end or record_end > end or time > U64_MAX:
                raise struct.error("a record is malformed")
            if flags < NO_VALUE:
                record = tuple.__new__(Record, (data[at:record_end], key, time, offset))
            elif flags <= 7 and at == record_end:
                record = tuple.__new__(Record, (None, key, time, offset))
            else:
                raise struct.error("a record is malformed")
            record.append_time = append_time
            record.term = term
            if header_block is not None:
                record._header_block = header_block
            records.append(record)
            at = record_end
            offset += 1
    except IndexError:
        raise struct.error("a record is truncated") from None


class BatchHeader(NamedTuple):
    """The fields that locate a batch. They can be trusted only if `is_valid` is true."""

    is_valid: bool
    term: int
    first: int
    next_offset: int
    size: int  # including the header

    @classmethod
    def at(cls, page: bytes, at: int) -> BatchHeader:
        header = page[at : at + BATCH_HEADER_SIZE]
        magic, head_crc, term, first, _, _, size, count, _, _ = _batch_header(header.ljust(BATCH_HEADER_SIZE))
        is_valid = len(header) == BATCH_HEADER_SIZE and (magic, head_crc) == (b"SLB1", zlib.crc32(header[8:]))
        return cls(is_valid, term, first, first + count, BATCH_HEADER_SIZE + size)

    @classmethod
    def last_in(cls, page: bytes) -> BatchHeader:
        last, at, at_max = 0, 0, len(page) - BATCH_HEADER_SIZE
        while at <= at_max:
            last, at = at, at + BATCH_HEADER_SIZE + _batch_size(page, at)[0]
        return cls.at(page, last)


def decode_run(page: bytes, at: int) -> tuple[list[Record], int]:
    """Decodes a run of batches with one term and consecutive offsets. Returns its records and its end.

    The run ends before a damaged batch. If the first batch is damaged, the function raises DamagedBatch.
    """
    records: list[Record] = []
    view, crc32, page_size = memoryview(page), zlib.crc32, len(page)
    _, run_term, run_first, _, _ = BatchHeader.at(page, at)
    stop, valid_count = min(page_size, at + _RUN_SIZE), 0
    try:
        while True:
            magic, head_crc, term, first, time, body_crc, size, count, packing, origin = _batch_header(
                page, at
            )
            if term != run_term or first != run_first + valid_count:
                break
            body_at = at + 72
            end = body_at + size
            is_header_valid = magic == b"SLB1" and head_crc == crc32(page[at + 8 : body_at])
            if not is_header_valid or end > page_size or body_crc != crc32(view[at + 44 : end]):
                raise _corrupt("its checksum is wrong")
            if packing:
                body, stop = (
                    unpack_body(page[body_at:end], packing),
                    0,
                )  # the batch can be far larger unpacked
                _decode_records(body, 0, len(body), first, time, term, records)
            else:
                _decode_records(page, body_at, end, first, time, term, records)
            if not count or len(records) != valid_count + count:
                raise _corrupt("its record count does not match its header")
            if origin == _COPY_PRODUCER:
                for record in records[valid_count:]:
                    record.copy = True
            at = end
            valid_count += count
            if at >= stop:
                break
    except (DamagedBatch, struct.error, zlib.error) as error:
        del records[valid_count:]
        if not records and isinstance(error, DamagedBatch):
            raise
        if not records:
            raise _corrupt("it is truncated or malformed") from error
    return records, at


def decode_batch(batch: bytes) -> list[Record]:
    """Returns the records of a batch. Raises DamagedBatch if the batch is corrupt."""
    if BatchHeader.at(batch, 0).size != len(batch):
        raise _corrupt("its checksum is wrong")
    return decode_run(batch, 0)[0]


def decode_readable_records(page: bytes, at: int = 0) -> tuple[list[Record], int]:
    """Like `decode_run`, but a record that the server cannot read either becomes one without a key."""
    try:
        return decode_run(page, at)
    except DamagedBatch as error:
        header = BatchHeader.at(page, at)
        batch = page[at : at + header.size]
        is_intact = header.is_valid and batch[40:44] == pack(">I", zlib.crc32(batch[44:]))
        if error.code != Code.CORRUPT_BATCH or not is_intact:
            raise
    first, append_time, _, _, count, packing = unpack_from(">QQIIIH", batch, 24)
    records = [Record(None, offset=first + index) for index in range(min(count, _BATCH_RECORDS_MAX))]
    for index, data in enumerate(_split_records(batch[72:], packing, len(records))):
        with contextlib.suppress(struct.error):  # a malformed record affects only itself
            records[index] = decode_record(data, first + index, append_time)
    return records, at + header.size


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
