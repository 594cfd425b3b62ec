"""Writes whose response is lost."""

import asyncio
import contextlib
import uuid

import pytest

import sidelog
from sidelog import Record

MARKER = b"lost"


@pytest.fixture
def log(client):
    name = f"keyed-{uuid.uuid4().hex}"
    client.create_log(name, key_index=True)
    return name


@contextlib.asynccontextmanager
async def lossy_client(server, meanwhile=lambda: None, **options):
    """Drops the response to the first request that contains MARKER, calls `meanwhile`, and disconnects."""
    victims = []

    async def pump(reader, writer, may_pass):
        while (data := await reader.read(65536)) and may_pass(data):
            writer.write(data)
        writer.close()

    async def forward(from_client, to_client):
        def pass_request(data):
            if MARKER in data and not victims:
                victims.append(to_client)
            return True

        def pass_response(data):
            if to_client in victims:
                meanwhile()
            return to_client not in victims

        from_server, to_server = await asyncio.open_connection(*server.address.split(":"))
        await asyncio.gather(
            pump(from_client, to_server, pass_request), pump(from_server, to_client, pass_response)
        )

    proxy = await asyncio.start_server(forward, "127.0.0.1", 0)
    address = f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
    async with proxy, sidelog.AsyncClient(address, **options) as client:
        yield client
    assert victims


def append_if(client, log):
    return client.append_if(log, [Record(MARKER, b"a")], {"a": 0})


def append_once(client, log):
    return client.append(log, "x", idempotency_key=MARKER)


def schedule(client, log):
    return client.append(log, MARKER, after=3600)


async def test_a_conditional_append_is_stored_once(server, client, log):
    async with lossy_client(server) as lossy:
        assert await append_if(lossy, log) == sidelog.BatchReceipt(0, 1)
    assert len(list(client.consume(log))) == 1


async def test_a_conflict_has_a_known_outcome(server, client, log):
    append_if(client, log)
    async with lossy_client(server) as lossy:
        with pytest.raises(sidelog.KeyChanged) as raised:
            await append_if(lossy, log)
    assert not raised.value.outcome_unknown


async def test_a_manual_cron_run_is_not_resent(server, client, log):
    client.set_cron(log, MARKER.decode(), "@yearly")
    async with lossy_client(server) as lossy:
        with pytest.raises(sidelog.Unavailable) as raised:
            await lossy.run_cron(log, MARKER.decode())
    assert raised.value.outcome_unknown
    assert not raised.value.retriable
    assert len(list(client.consume(log))) == 1


@pytest.mark.parametrize("write", [append_if, append_once, schedule])
async def test_the_first_write_of_a_client_does_not_reach_a_new_log(server, client, log, write):
    def replace_log():
        client.delete_log(log)
        client.create_log(log, key_index=True)

    async with lossy_client(server, replace_log) as lossy:
        with pytest.raises(sidelog.Refused) as raised:
            await write(lossy, log)
    assert (raised.value.name, raised.value.outcome_unknown) == ("LOG_CHANGED", True)
    assert list(client.consume(log)) == []


async def produce(client, log):
    await (await client.producer(log)).append([Record(MARKER)])


@pytest.mark.parametrize(
    ("write", "is_safe"),
    [
        (lambda client, log: client.append(log, MARKER), False),
        (schedule, False),
        (append_if, False),
        (append_once, True),
        (lambda client, log: client.append(log, MARKER, after=3600, idempotency_key="k"), True),
        (lambda client, log: client.append_if(log, [Record(MARKER, b"a")], {"a": 0}, append_id=7), True),
        (produce, True),  # the producer resends the same batch under the same sequence number
    ],
)
async def test_an_unknown_outcome_is_retriable_only_if_a_repeat_is_safe(server, log, write, is_safe):
    async with lossy_client(server, patience=0) as lossy:
        with pytest.raises(sidelog.Unavailable) as raised:
            await write(lossy, log)
    assert (raised.value.outcome_unknown, raised.value.retriable) == (True, is_safe)


async def test_a_resent_position_finds_its_own_change(server, client, log):
    async with lossy_client(server) as lossy:
        position, offset = await lossy.position(log, "p"), int.from_bytes(MARKER, "big")
        await position.store(offset)
        await position.store(offset + 1)
    assert client.position(log, "p").offset == offset + 1
