"""The table reader, and what the other reads see after compaction."""

import asyncio
import gzip
import threading
import time
import uuid
import zlib
from struct import pack

import pytest

import sidelog
from sidelog import Record
from sidelog._core import records, wire
from sidelog._core.request import Request, raw
from sidelog._core.routing import Router
from sidelog._core.table import TableState

PATIENT = 30  # seconds after which a reader that misses an event fails its test


@pytest.fixture
def log(client):
    name = f"table-{uuid.uuid4().hex}"
    client.ensure_log(name, compact=True, retain=3600)
    return name


def summary(event):
    return (event.key, event.value) if event.type == "record" else event.type


def until_caught_up(reader):
    events = [next(reader)]
    while events[-1].type != "caught_up":
        events.append(next(reader))
    return events


def summaries(reader):
    return [summary(event) for event in until_caught_up(reader)]


def test_every_checkpoint_resumes_after_its_event(client, log):
    with pytest.raises(sidelog.Error, match="must have a key"):
        sidelog.Producer(client, log).append([Record(b"keyless")])
    assert summaries(client.read_table(log, timeout=PATIENT)) == ["reset", "caught_up"]
    batch = [Record(b"1", b"a"), Record(b"keyless"), Record(b"", b""), Record(None, b"a"), Record(b"keyless")]
    log = f"{log}-later"
    client.ensure_log(log, key_index=True)
    sidelog.Producer(client, log).append(batch)
    client.ensure_log(log, compact=True, retain=3600)
    events = until_caught_up(client.read_table(log, timeout=PATIENT))
    expected = ["reset", (b"a", b"1"), (b"", b""), (b"a", None), "caught_up"]
    assert list(map(summary, events)) == expected
    uid = client.describe_log(log).uid
    after_records = [f"{uid}:{offset}:1" for offset in (1, 3, 4, 5)]
    assert [event.checkpoint for event in events] == [f"{uid}:0", *after_records]
    for index, event in enumerate(events):
        assert summaries(client.read_table(log, event.checkpoint)) == expected[min(index + 1, 4) :]
    for foreign in (f"{uid}:6", f"{'0' * 32}:1"):
        assert summaries(client.read_table(log, foreign, timeout=PATIENT)) == expected


def test_a_reader_is_caught_up_at_the_end_that_the_log_had_at_its_start(client, log):
    sidelog.Producer(client, log).append(Record(bytes(100_000), b"%d" % n) for n in range(30))
    reader = client.read_table(log, timeout=PATIENT)
    assert next(reader).type == "reset"
    client.append(log, "later", key="k")
    assert [event.key for event in until_caught_up(reader)[:-1]] == [b"%d" % n for n in range(30)]
    assert summary(next(reader)) == (b"k", b"later")


@pytest.mark.parametrize(
    "checkpoint", ["", "7", 7, b"a" * 32 + b":1", "a" * 32 + ":-1", "a" * 32 + ":1\n", f"{'a' * 32}:{2**53}"]
)
def test_a_malformed_checkpoint_is_refused_by_the_call(client, checkpoint):
    with pytest.raises(ValueError, match="checkpoint must"):
        client.read_table("default", checkpoint)


def test_a_trimmed_plain_log_is_refused_before_the_state_is_cleared(client):
    log = f"plain-{uuid.uuid4().hex}"
    client.create_log(log)
    overtaken = client.read_table(log, timeout=PATIENT)
    until_caught_up(overtaken)
    client.append(log, "1", key="a")
    client.trim_log(log, client.append(log, "2", key="b").offset)
    for reader in (overtaken, overtaken, client.read_table(log, timeout=PATIENT)):
        with pytest.raises(sidelog.Refused, match="INVALID_ARGUMENT.*is not compacted"):
            next(reader)


def test_a_reader_continues_after_an_error_and_resets_in_a_recreated_log(client, log):
    reader = client.read_table(log, timeout=PATIENT)
    until_caught_up(reader)
    reader._timeout = 0.1
    with pytest.raises(sidelog.Error, match="TIMED_OUT"):
        next(reader)
    reader._timeout = PATIENT
    client.append(log, "old", key="a")
    assert summary(next(reader)) == (b"a", b"old")
    for sees_deletion in (False, True):
        client.delete_log(log)
        if sees_deletion:
            with pytest.raises(sidelog.Refused, match="LOG_NOT_FOUND"):
                next(reader)
        client.ensure_log(log, compact=True, retain=3600)
        sidelog.Producer(client, log).append([Record(b"new", b"b")] * 2)
        assert summaries(reader) == ["reset", (b"b", b"new"), (b"b", b"new"), "caught_up"]


def test_a_reader_continues_after_a_restart_and_resets_on_an_empty_disk(own_server, tmp_path):
    with sidelog.connect() as client:
        client.ensure_log("table", compact=True, retain=3600)
        reader = client.read_table("table", timeout=PATIENT)
        until_caught_up(reader)
        own_server.kill()
        own_server.start()
        client.append("table", "old", key="a")
        assert summary(next(reader)) == (b"a", b"old")
        own_server.kill()
        own_server.start("--data-dir", str(tmp_path / "empty"))
        with sidelog.connect() as other:
            other.ensure_log("table", compact=True, retain=3600)
            other.append("table", "new", key="b")
        assert summaries(reader) == ["reset", (b"b", b"new"), "caught_up"]


def test_a_reader_that_cannot_continue_pauses_longer_each_time():
    state, delays = TableState(Router("127.0.0.1:1", 60), "table", None), []
    for _ in range(8):
        state.accept(None)
        delays.append(next(state.fetch()).delay)
    assert delays == [0.025, 0.05, 0.1, 0.2, 0.4, 0.8, 1, 1]


def test_another_thread_can_close_a_waiting_reader(client, log):
    events = []
    with client.read_table(log) as reader:
        until_caught_up(reader)
        thread = threading.Thread(target=lambda: events.extend([*reader, "ended"]), daemon=True)
        thread.start()
        while not reader._fetches:
            time.sleep(0.01)
    thread.join(15)  # shorter than a long poll
    assert events == ["ended"]


async def wait_for_next(reader):
    """Returns the task once its request has begun."""
    task = asyncio.ensure_future(reader.__anext__())
    for _ in range(3):
        await asyncio.sleep(0)
    return task


async def test_canceled_and_concurrent_waits_lose_and_repeat_no_event(log):
    async with sidelog.AsyncClient() as client:
        reader, seen = client.read_table(log), []
        for turns in range(40):  # the cancellation hits each stage of a request
            task = asyncio.ensure_future(reader.__anext__())
            await client.append(log, "v", key=str(turns))
            for _ in range(turns % 8):
                await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task])
            seen += [] if task.cancelled() else [task.result()]
        seen += await asyncio.gather(*(reader.__anext__() for _ in range(42 - len(seen))))
        assert sorted(event.record.offset for event in seen if event.type == "record") == list(range(40))

        both = [await wait_for_next(reader) for _ in range(2)]
        for key in "ab":
            await client.append(log, "v", key=key)
        assert {event.key for event in await asyncio.gather(*both)} == {b"a", b"b"}

        waiting = await wait_for_next(reader)
        await reader.close()
        with pytest.raises(StopAsyncIteration):
            await waiting
        reader = client.read_table(log, (await client.describe_log(log)).uid + ":42")
        assert (await reader.__anext__()).type == "caught_up"
        waiting = await wait_for_next(reader)
    with pytest.raises(sidelog.Error, match="CLIENT_CLOSED"):
        await waiting


def packed_batch(count, raw_size, packed):
    covered = pack(">IIHHQQI", len(packed) + 4, count, 1, 0, 0, 0, raw_size) + packed
    head = bytes(32) + pack(">I", zlib.crc32(covered)) + covered[:28]
    return b"SLB1" + pack(">I", zlib.crc32(head)) + head + covered[28:]


def test_only_the_records_that_the_server_cannot_read_are_skipped(client):
    log = f"plain-{uuid.uuid4().hex}"
    client.create_log(log)
    valid = records.encode(Record(b"1", b"a"))
    malformed = pack(">IBQH", 11, records.KEY, 0, 500)  # the key is longer than the record
    head = wire.text(log) + pack(">BBIQQ", 0, 0, wire.TIMEOUT_MS, wire.NONE, 0) + wire.NO_EXT
    for batch in (
        records.encode_batch([malformed, valid], 0, 0, 0),
        packed_batch(1, len(valid), gzip.compress(valid)),
        packed_batch(2, len(valid), gzip.compress(valid)),
        packed_batch(3, 100, b"not gzip"),
    ):
        client._call(Request(wire.PRODUCE, head + batch, raw))
    events = until_caught_up(client.read_table(log, timeout=PATIENT))
    assert [event.checkpoint.split(":")[1] for event in events] == ["0", "2", "3", "8"]

    members = gzip.compress(valid) * 2
    damaged = records.encode_batch([valid], 0, 0, 0)[:-1] + b"2"
    for batch in (packed_batch(2, 2 * len(valid), members), damaged):
        with pytest.raises(sidelog.DamagedBatch):
            records.decode_readable_records(batch)


async def test_after_a_pass_copies_are_marked_and_an_overtaken_reader_resets(client, log):
    overtaken = client.read_table(log, timeout=PATIENT)
    checkpoint = until_caught_up(overtaken)[-1].checkpoint
    batch = [
        Record(b"old", b"kept"),
        Record(b"x", b"erased"),
        Record(b"new", b"kept"),
        Record(None, b"erased"),
    ]
    sidelog.Producer(client, log).append(batch)
    client.alter_log(log, compact=True, retain=1)
    while client.describe_log(log).log_start == 0:
        await asyncio.sleep(0.1)
    client.alter_log(log, retain=3600)

    expected = ["reset", (b"kept", b"new"), "caught_up"]
    assert summaries(overtaken) == summaries(client.read_table(log, checkpoint)) == expected
    status = client.describe_compaction(log)
    assert (status.live_keys, status.counted_at is None) == (1, False)
    async with sidelog.AsyncClient() as awaited, awaited.read_table(log) as reader:
        copies = [
            [await reader.__anext__() for _ in range(2)][1].record,
            await awaited.follow_key(log, "kept", start="earliest").__anext__(),
            next(client.follow_key(log, "kept", timeout=PATIENT)),
            *client.fetch_key(log, "kept").records,
            next(client.consume(log)),
            next(client.position(log, "audit").consume()),
            *client.fetch_key(log, "kept", start="earliest").records,
            *client.fetch_key(log, "kept", last=True).records,
        ]
    assert [(record.value, record.copy) for record in copies] == [(b"new", True)] * 8
    _value, _key, original_time, _offset = copies[0]
    assert original_time < copies[0].append_time and copies[0]._replace(value=b"").copy

    client.append_if(log, [copies[0]], {"kept": copies[0].offset + 1})
    assert [record.copy for record in client.fetch_key(log, "kept", start="earliest").records] == [
        True,
        False,
    ]
    assert client.fetch_key(log, "erased", last=True).records == []
    assert client.fetch_key(log, "erased").records == []
    with pytest.raises(sidelog.Refused, match="OFFSET_OUT_OF_RANGE"):
        client.fetch_key(log, "kept", start=1)
