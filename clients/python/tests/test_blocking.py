"""The warning about async handlers that block their event loop."""

import asyncio
import time

import sidelog


def warnings_in(caplog):
    return [message for message in caplog.messages if "asyncio.to_thread" in message]


def test_the_worker_warns_while_a_handler_is_still_blocking(client, log, caplog):
    seen = []

    async def handle(job):
        deadline = time.monotonic() + 10
        while not warnings_in(caplog) and time.monotonic() < deadline:
            time.sleep(0.01)
        seen.extend(warnings_in(caplog))

    client.append(log, "job")
    client.work(log, "g", handle, parallel=2, until_empty=True)
    assert len(seen) == 1 and log in seen[0]


async def test_many_short_blocking_calls_cause_one_warning(log, caplog):
    async def handle(job):
        await asyncio.sleep(0)
        time.sleep(0.1)

    async with sidelog.AsyncClient() as client:
        await asyncio.gather(*(client.append(log, "job") for _ in range(8)))
        await client.worker(log, "g", handle, parallel=8, until_empty=True).run()
    assert len(warnings_in(caplog)) == 1


async def test_a_handler_is_not_blamed_when_other_code_blocks_the_loop(log, caplog):
    async def handle(job):
        asyncio.get_running_loop().call_soon(time.sleep, 0.6)
        await asyncio.sleep(0.01)

    async with sidelog.AsyncClient() as client:
        await client.append(log, "job")
        await client.worker(log, "g", handle, until_empty=True).run()
    assert warnings_in(caplog) == []
