"""The decoding of runs of batches, and the early request for a reader's next page."""

import copy
import itertools
import pickle
import random
import struct
import zlib

import pytest

import sidelog
from sidelog import Record
from sidelog._core import records
from sidelog._core.wire import Fields

LARGE = bytes(300_000)  # three of these fill a page


def stored_batch(parts, first, term=1):
    head = struct.pack(">8xQQQ", term, first, 7) + records.encode_batch(parts, 0, 0, 0)[40:72]
    return b"SLB1" + struct.pack(">I", zlib.crc32(head)) + head + b"".join(parts)


def plainly_decoded(body):
    """Decodes one field at a time, and returns None if a record is malformed."""
    found, parts = [], Fields(body)
    try:
        while parts.left:
            fields = Fields(parts.sized("I"))
            flags, time = fields.numbers("BQ")
            key = fields.sized() if flags & 1 else None
            headers = tuple((fields.text(), fields.sized()) for _ in range(flags & 2 and fields.number("H")))
            if flags > 7 or time >= 2**53 or flags & 4 and fields.left:
                return None
            found.append((None if flags & 4 else fields.take(fields.left), key, time, headers))
    except struct.error:
        return None
    return found


def random_record(source):
    def data():
        return source.choice([b"", b"\0\1", "größe".encode(), source.randbytes(300)])

    headers = [(source.choice(["", "a", "größe"]), data()) for _ in range(source.randrange(3))]
    return Record(source.choice([None, data()]), source.choice([None, data()]), 5, headers=headers)


def test_a_run_has_all_records_of_a_valid_batch_and_none_of_a_malformed_one():
    source, valid, outcomes = random.Random(1), [records.encode(Record(b"v"))], set()
    for _ in range(5000):
        parts = [bytearray(records.encode(random_record(source))) for _ in range(source.randint(1, 3))]
        changed = source.choice(parts)
        changed[source.randrange(min(len(changed), 30))] = source.choice([0, 1, 2, 4, 7, 8, 255])
        expected = plainly_decoded(b"".join(parts))
        before = stored_batch(valid, 0)
        page = before + stored_batch(parts, 1) + stored_batch(valid * 50, 1 + len(parts), term=2)
        run, end = records.decode_run(page, 0)
        outcomes.add(is_valid := expected is not None and len(expected) == len(parts))
        if is_valid:
            assert [(*each[:3], each.headers) for each in run[1:]] == expected
            assert [each.offset for each in run] == list(range(1 + len(parts)))
        else:
            assert (len(run), end) == (1, len(before))
            with pytest.raises(sidelog.DamagedBatch):
                records.decode_run(page, end)
    assert outcomes == {True, False}


def test_a_run_ends_before_a_batch_with_any_changed_or_missing_byte():
    parts = [records.encode(Record(b"value", b"key", headers={"a": "b"}))] * 2
    before, batch = stored_batch(parts, 0), stored_batch(parts, 2)
    for at in range(1, len(batch)):
        for damaged in (batch[:at], batch[:at] + bytes([batch[at] ^ 1]) + batch[at + 1 :]):
            run, end = records.decode_run(before + damaged, 0)
            assert (len(run), end) == (2, len(before))
            with pytest.raises(sidelog.DamagedBatch):
                records.decode_run(before + damaged, end)


@pytest.mark.parametrize(
    "duplicate",
    [copy.copy, copy.deepcopy, Record._replace, lambda record: pickle.loads(pickle.dumps(record))],
)
def test_a_copy_of_a_record_has_the_headers_that_were_not_decoded_yet(client, log, duplicate):
    client.append(log, "x", headers={"größe": "1"})
    assert duplicate(next(client.consume(log))).headers == (("größe", b"1"),)


def fill(client, log, count=15):
    sidelog.Producer(client, log).append(Record(LARGE, b"%d" % number) for number in range(count))


def test_a_reader_requests_each_page_once_and_before_it_needs_it(client, log, monkeypatch):
    fill(client, log)
    protocol, sent = client._state.background.session._connections[-1].protocol, []
    monkeypatch.setattr(protocol, "send", lambda *frame, send=protocol.send: sent.append(1) or send(*frame))
    assert [len(sent) for _ in client.consume(log)] == [1] * 3 + [3] * 3 + [4] * 3 + [5] * 6
    assert len(sent) == 6


def test_a_reader_sees_a_record_that_is_appended_during_its_last_page(client, log):
    fill(client, log)
    for record in client.consume(log):
        if record.offset == 14:
            client.append(log, "last")
    assert record.value == b"last"


def test_a_reader_continues_if_its_early_request_has_failed(client, log):
    fill(client, log)
    offsets = []
    for record in client.consume(log):
        offsets.append(record.offset)
        client.close()
    assert offsets == list(range(15))


def test_a_reader_that_has_read_ahead_never_continues_in_a_new_log(client, log):
    fill(client, log)
    reader = client.consume(log)
    assert len(list(itertools.islice(reader, 4))) == 4
    client.delete_log(log)
    client.create_log(log)
    sidelog.Producer(client, log).append([Record(b"new")] * 20)
    with pytest.raises(sidelog.Error) as raised:
        for record in reader:
            assert record.value == LARGE
    assert raised.value.code == sidelog.Code.LOG_CHANGED


async def test_async_readers_and_tables_read_ahead_without_a_gap(client, log):
    fill(client, log)
    async with sidelog.AsyncClient() as other:
        assert [record.offset async for record in other.consume(log)] == list(range(15))
    events = list(itertools.islice(client.read_table(log), 17))
    assert [event.record.offset for event in events[1:-1]] == list(range(15))
    assert events[-1].type == "caught_up"
