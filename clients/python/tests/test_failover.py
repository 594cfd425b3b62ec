"""A client with several addresses, at a node that responds but cannot serve it."""

import asyncio
import contextlib
import struct
import time
from itertools import pairwise

import pytest

import sidelog
from sidelog._core.failover import Failover

PRODUCE, TIMEOUT, CLASS_OF_TIMEOUT = 0x20, 402, 3


class TimingOutNode:
    """A proxy that turns each response to PRODUCE into TIMEOUT, after a delay."""

    def __init__(self, server, delay=0):
        self._server, self._delay = server, delay
        self.connections = self.appends = 0

    async def __aenter__(self):
        self._listener = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.address = f"127.0.0.1:{self._listener.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(self, *_):
        self._listener.close()

    async def _serve(self, from_client, to_client):
        self.connections += 1
        from_server, to_server = await asyncio.open_connection(*self._server.address.split(":"))
        await asyncio.gather(self._relay(from_client, to_server), self._relay(from_server, to_client))

    async def _relay(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            writer.write(await reader.readexactly(8))
            while True:
                length, op, flags, status, request_id = struct.unpack(">IBBHI", await reader.readexactly(12))
                body = await reader.readexactly(length - 8)
                if op == PRODUCE and flags:
                    self.appends += 1
                    await asyncio.sleep(self._delay)
                    status, body = TIMEOUT, bytes([CLASS_OF_TIMEOUT]) + bytes(9)
                writer.write(struct.pack(">IBBHI", len(body) + 8, op, flags, status, request_id) + body)


def client_of(*nodes):
    return sidelog.AsyncClient([node.address for node in nodes])


async def test_an_append_moves_at_the_first_timeout_and_is_stored_once(server, client, log):
    async with TimingOutNode(server) as node, client_of(node, server) as moving:
        await moving.append(log, "a")
    assert node.appends == 1
    assert [record.value for record in client.consume(log)] == [b"a"]


async def test_a_blocking_producer_moves_at_the_first_timeout(server, client, log):
    def produce(address):
        with sidelog.Client([address, server.address]) as moving:
            sidelog.Producer(moving, log).append([sidelog.Record(b"a"), sidelog.Record(b"b")])

    async with TimingOutNode(server) as node:
        await asyncio.get_running_loop().run_in_executor(None, produce, node.address)
    assert node.appends == 1
    assert [record.value for record in client.consume(log)] == [b"a", b"b"]


async def test_a_timeout_moves_the_client_after_the_caller_has_given_up(server, log):
    give_up_at = time.monotonic() + 15
    async with TimingOutNode(server, 1) as node, client_of(node, server) as moving:
        while time.monotonic() < give_up_at:
            with contextlib.suppress(sidelog.Unavailable):
                await moving.append(log, "a", timeout=0.5)
                return
    pytest.fail("the client stayed at the broken node")


async def test_an_outage_of_all_nodes_causes_few_reconnects(server, log):
    first, second = TimingOutNode(server), TimingOutNode(server)
    async with first, second, client_of(first, second) as moving:
        with pytest.raises(sidelog.Error):
            await moving.append(log, "a", timeout=0.8)
    assert 2 <= first.connections + second.connections <= 3


def test_moves_slow_down_during_an_outage_and_are_immediate_again_after_it():
    failover = Failover(3)
    moved_at = [second for second in range(300) if failover.try_move(second)]
    assert moved_at[:3] == [0, 1, 2]
    assert all(8 <= later - earlier <= 16 for earlier, later in pairwise(moved_at[12:]))
    assert failover.try_move(400) and failover.try_move(400)
    assert not Failover(1).try_move(0)
