"""Named positions, and reads from an offset that the application stores."""

import asyncio

import pytest

import sidelog


def assert_refused(name, call):
    with pytest.raises(sidelog.Refused) as raised:
        call()
    assert raised.value.name == name


def test_a_second_reader_is_refused_at_the_same_offset(client, log):
    first, second = client.position(log, "p"), client.position(log, "p")
    first.store(1)
    assert_refused("POSITION_MISMATCH", lambda: second.store(1))


def test_a_lone_reader_continues_after_two_timeouts(own_server):
    with sidelog.connect() as client:
        position = client.position("default", "p")
        with own_server.frozen():
            for offset in (1, 2):
                with pytest.raises(sidelog.Error) as raised:
                    position.store(offset, timeout=0.1)
                assert raised.value.outcome_unknown
        position.store(3)
        other = client.position("default", "p")
        assert other.offset == 3

        other.store(2)  # this offset is no longer in doubt
        assert_refused("POSITION_MISMATCH", lambda: position.store(4))


async def test_a_lone_reader_continues_after_a_canceled_store(own_server):
    async with sidelog.AsyncClient() as client:
        position = await client.position("default", "p")
        with own_server.frozen(), pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(position.store(1), 0.1)
        await position.store(2)
        assert (await client.position("default", "p")).offset == 2


def test_a_new_position_is_stored_by_reading_and_not_by_opening(client, log):
    position = client.position(log, "p")
    assert position.stored() is None
    client.append(log, "trimmed")
    client.trim_log(log, 1)
    assert list(position.consume()) == []
    assert position.stored() == position.offset == 1


async def test_a_follower_stores_its_start_before_its_first_record(client, log):
    async with sidelog.AsyncClient() as reader:
        position = await reader.position(log, "p")
        first = asyncio.ensure_future(position.consume(follow=True).__anext__())
        while client.position(log, "p").offset != 0:
            await asyncio.sleep(0.01)
        client.append(log, "a")
        assert (await first).value == b"a"


def test_a_read_checks_the_uid_and_term_of_an_offset(client, log):
    def resume(**checks):
        with sidelog.connect() as restarted:
            return [record.value for record in restarted.consume(log, 1, **checks)]

    sidelog.Producer(client, log).append([sidelog.Record(b"a"), sidelog.Record(b"b")])
    uid, term = client.describe_log(log).uid, next(client.consume(log)).term
    assert resume(log_uid=uid, prev_term=term) == [b"b"]
    assert_refused("LOG_CHANGED", lambda: resume(log_uid=uid, prev_term=term + 1))
    assert_refused("LOG_CHANGED", lambda: resume(log_uid="ab" * 16))
    with pytest.raises(ValueError, match="32 hexadecimal digits"):
        resume(log_uid="")


def test_an_offset_that_does_not_exist_yet_is_refused(client, log):
    receipt = client.append(log, "later", after=3600)
    pending = client.describe_scheduled(log, receipt.scheduled_id)
    cron = client.set_cron(log, "c", "@yearly")
    position = client.position(log, "p")
    assert [receipt.offset, pending.offset, cron.last_offset, position.offset] == [None] * 4
    for call in (
        position.store,
        lambda offset: client.trim_log(log, offset),
        lambda offset: client.describe_job(log, "g", offset),
    ):
        with pytest.raises((ValueError, TypeError)):
            call(None)
