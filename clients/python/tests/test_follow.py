"""Following a key. The test libraries/follow-key covers failovers and missing features."""

import asyncio
import itertools
import uuid

import pytest

import sidelog
from sidelog import Record

PATIENT = 15  # seconds after which a follower that misses a record fails its test


@pytest.fixture
def log(client):
    name = f"followed-{uuid.uuid4().hex}"
    client.create_log(name, key_index=True)
    return name


def test_next_offset_resumes_inside_a_page_and_across_pages(client, log):
    sidelog.Producer(client, log).append(Record(b"", b"%d" % (n % 2)) for n in range(5000))
    first = client.follow_key(log, "0", timeout=PATIENT)
    offsets = [record.offset for record in itertools.islice(first, 3)]
    second = client.follow_key(log, "0", start=first.next_offset, timeout=PATIENT)
    offsets += [record.offset for record in itertools.islice(second, 2497)]
    assert (offsets, second.next_offset) == (list(range(0, 5000, 2)), 5000)


def test_a_follower_continues_after_a_timeout(client, log):
    follower = client.follow_key(log, "k", timeout=0.1)
    with pytest.raises(sidelog.Error, match="TIMED_OUT"):
        next(follower)
    client.append(log, "a", key="k")
    follower._timeout = PATIENT
    assert next(follower).value == b"a"


def test_a_record_that_is_trimmed_before_it_is_read_is_an_error(client, log):
    client.append(log, "a", key="k")
    follower = client.follow_key(log, "k", start="earliest", timeout=PATIENT)
    assert next(follower).value == b"a"
    client.append(log, "missed", key="k")
    client.trim_log(log, client.append(log, "c", key="k").offset)
    with pytest.raises(sidelog.Refused, match="OFFSET_OUT_OF_RANGE"):
        next(follower)


def test_a_follower_never_continues_in_a_replaced_log(client, log):
    client.append(log, "old", key="k")
    follower = client.follow_key(log, "k", timeout=PATIENT)
    next(follower)
    client.delete_log(log)
    client.create_log(log, key_index=True)
    sidelog.Producer(client, log).append([Record(b"new", b"k")] * 2)
    with pytest.raises(sidelog.Refused, match="LOG_CHANGED"):
        next(follower)
    assert next(client.follow_key(log, "k", timeout=PATIENT)).value == b"new"


@pytest.mark.parametrize("start", ["next", -1, 1.5])
def test_an_invalid_start_is_refused_by_the_call(client, start):
    with pytest.raises(ValueError, match="start must be"):
        client.follow_key("default", "k", start=start)


async def wait_for_next(follower):
    """Returns the task once its long poll is sent."""
    task = asyncio.ensure_future(follower.__anext__())
    while follower.next_offset is None and not task.done():
        await asyncio.sleep(0.01)
    await asyncio.sleep(0)
    return task


async def test_many_followers_wait_on_one_connection(log):
    keys = [b"%d" % n for n in range(600)]
    async with sidelog.AsyncClient() as client:
        tasks = await asyncio.gather(*(wait_for_next(client.follow_key(log, key)) for key in keys))
        await (await client.producer(log)).append(Record(key, key) for key in keys)
        assert [record.value for record in await asyncio.gather(*tasks)] == keys


async def test_a_wait_survives_a_cancel_and_a_restart_and_ends_with_the_client(server, log):
    async with sidelog.AsyncClient() as client:
        follower = client.follow_key(log, "k")
        (await wait_for_next(follower)).cancel()
        await client.append(log, "a", key="k")
        assert (await follower.__anext__()).value == b"a"
        waiting = await wait_for_next(follower)
        server.kill()
        server.start()
        await client.append(log, "b", key="k")
        assert (await waiting).value == b"b"
        waiting = await wait_for_next(follower)
    with pytest.raises(sidelog.Error, match="CLIENT_CLOSED"):
        await waiting
