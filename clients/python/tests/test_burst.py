"""A burst of large appends must not delay the other requests of its connection."""

import asyncio
import contextlib
import math
import time

import pytest

import sidelog
from sidelog._io.window import AppendWindow

VALUE = bytes(500_000)


@contextlib.asynccontextmanager
async def recording_client(server, sent):
    """Adds everything that the client sends to `sent`."""

    async def pump(reader, writer, record):
        while data := await reader.read(1 << 20):
            record(data)
            writer.write(data)
        writer.close()

    async def forward(from_client, to_client):
        from_server, to_server = await asyncio.open_connection(*server.address.split(":"))
        await asyncio.gather(pump(from_client, to_server, sent.extend), pump(from_server, to_client, len))

    proxy = await asyncio.start_server(forward, "127.0.0.1", 0)
    async with proxy, sidelog.AsyncClient(f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}") as client:
        yield client


async def start_burst(client, log, **options):
    """With idempotency keys, an append is one request, which starts in the next iteration of the loop."""
    await client.append(log, "first", idempotency_key="first")
    calls = [client.append(log, VALUE, idempotency_key=str(n), **options) for n in range(20)]
    burst = asyncio.gather(*calls, return_exceptions=True)
    await asyncio.sleep(0)
    return burst


async def test_another_request_passes_the_queued_appends(server, log):
    sent = bytearray()
    async with recording_client(server, sent) as client:
        burst = await start_burst(client, log)
        await client.list_logs("marker")
        assert [receipt.offset for receipt in await burst] == list(range(1, 21))
    assert sent.index(b"marker") < 3 << 20


async def test_queued_appends_fail_with_a_known_outcome_when_the_client_closes(server, log):
    async with sidelog.AsyncClient() as client:
        burst = await start_burst(client, log)
        await client.close()
        errors = await burst
    assert {error.code for error in errors} == {sidelog.Code.CLIENT_CLOSED}
    assert [error.outcome_unknown for error in errors] == [True] * 4 + [False] * 16


@pytest.mark.parametrize("response_time, admitted", [(-math.inf, 2), (math.inf, 1)], ids=["fast", "slow"])
async def test_only_a_fast_response_makes_the_window_grow(response_time, admitted):
    window, size = AppendWindow(), 2 << 20
    window.hold(1, await window.acquire(size, math.inf))
    waiting = [asyncio.ensure_future(window.acquire(size, math.inf)) for _ in range(3)]
    await asyncio.sleep(0)
    window.note_response(1, time.monotonic() + response_time)
    await asyncio.sleep(0)
    assert sum(task.done() for task in waiting) == admitted
