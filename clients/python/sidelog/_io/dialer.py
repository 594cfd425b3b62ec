"""Opens a connection to the first server that accepts one."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
import time
from collections.abc import Awaitable, Sequence
from typing import Any

from .._core.address import Address, is_ip_address, is_loopback, parse_address
from .._core.errors import Error
from .._core.protocol import SILENCE, handshake
from .._core.routing import Router
from .connection import Connection
from .process import close_in_children
from .threads import in_thread
from .tls import TlsFiles, current_context, system_tls_from_environment, tls_from_environment

_NO_TLS = "the server closed the connection during the TLS handshake; check that it has TLS enabled"


class Dialer:
    """A client's servers and credentials. It holds no socket, so it can be pickled."""

    def __init__(self, router: Router, tls: ssl.SSLContext | TlsFiles | None, token: str | None):
        self.router, self.token = router, token
        self.tls = tls or (TlsFiles() if router.wants_tls else None)
        self.server_name: str | None = None

    @classmethod
    def from_environment(
        cls,
        addresses: str | Sequence[str] | None,
        tls: ssl.SSLContext | None,
        token: str | None,
        patience: float,
    ) -> Dialer:
        """Takes what the caller has not given from the variables that the `sidelog` command reads."""
        variable = os.environ.get
        if not addresses and variable("SIDELOG_FROM"):  # ignoring it would select the default address
            raise ValueError("SIDELOG_FROM is no longer supported; rename it to SIDELOG_TO")
        addresses = addresses or variable("SIDELOG_TO") or "127.0.0.1:8400"
        router = Router(addresses, patience)
        files = tls_from_environment() or (system_tls_from_environment() if router.wants_tls else None)
        if tls is None and files is not None:
            files.new_context()  # reports a missing or invalid file now, instead of at the first request
        dialer = cls(router, tls or files, token or variable("SIDELOG_TOKEN") or None)
        dialer.server_name = variable("SIDELOG_TLS_SERVERNAME") or None
        return dialer

    def allows_token(self, address: Address, sock: socket.socket) -> bool:
        return self.tls is not None or address.path is not None or is_loopback(sock.getpeername()[0])

    async def dial(self, skip_current: bool) -> Connection:
        router = self.router
        leader, router.leader = router.leader, None
        if leader is not None:
            with contextlib.suppress(OSError, Error, ValueError):
                address = parse_address(leader)
                if address.path is None:  # a server cannot redirect the client to a local socket
                    return await self._connect(address)
        failures: list[Exception] = []
        for index, address in router.candidates(skip_current):
            try:
                connection = await self._connect(address)
            except (OSError, Error) as error:
                failures.append(error)
            else:
                router.turn = index
                return connection
        raise router.connect_error(failures, time.monotonic())

    async def _connect(self, address: Address) -> Connection:
        tls = self.tls
        context = None if tls is None else await in_thread(lambda: current_context(tls))
        # A host that is down refuses nothing, so the client moves on quickly if it has alternatives.
        sock = await _open_socket(address, 1 if len(self.router.addresses) > 1 else 10)
        connection = Connection()
        try:
            is_private = self.allows_token(address, sock)
        except OSError:
            sock.close()
            raise
        name = None if context is None else self.server_name or address.host
        loop = asyncio.get_running_loop()
        try:
            opening = loop.create_connection(lambda: connection, sock=sock, ssl=context, server_hostname=name)
            await _within(SILENCE, opening)
            await self._greet(connection, is_private)
        except BaseException as error:
            connection.end()
            if context is not None and isinstance(error, ConnectionResetError) and not error.errno:
                # asyncio reports the end of the stream during a TLS handshake as a reset without a message.
                raise ssl.SSLEOFError(ssl.SSL_ERROR_EOF, _NO_TLS) from None
            raise
        self.router.connected(connection.protocol.terms)
        connection.keep_alive()
        return connection

    async def _greet(self, connection: Connection, is_private: bool) -> None:
        preface = await _within(SILENCE, connection.preface)
        if isinstance(preface, Error):
            raise preface
        steps = handshake(self.router.expected_cluster, self.token, is_private)
        try:
            request = next(steps)
            while True:
                request = steps.send(await connection.exchange(request, SILENCE))
        except StopIteration as finished:
            connection.protocol.terms = finished.value


async def _within[T](seconds: float, awaitable: Awaitable[T]) -> T:
    try:
        async with asyncio.timeout(seconds):
            return await awaitable
    except TimeoutError:
        raise TimeoutError("timed out") from None


async def _resolve(address: Address) -> list[tuple[int, Any]]:
    if address.path is not None:
        return [(socket.AF_UNIX, address.path)]

    def look_up() -> list[tuple[int, Any]]:
        found = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
        return [(family, target) for family, _, _, _, target in found]

    return look_up() if is_ip_address(address.host) else await in_thread(look_up)


async def _open_socket(address: Address, timeout: float) -> socket.socket:
    *others, last = await _resolve(address)
    for family, target in others:
        with contextlib.suppress(OSError):
            return await _connect_socket(family, target, timeout)
    return await _connect_socket(*last, timeout)


async def _connect_socket(family: int, target: Any, timeout: float) -> socket.socket:
    sock = socket.socket(family, socket.SOCK_STREAM)
    close_in_children(sock)
    try:
        sock.setblocking(False)
        if not isinstance(target, str):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        await _within(timeout, asyncio.get_running_loop().sock_connect(sock, target))
    except BaseException as error:
        sock.close()
        if isinstance(error, ConnectionError) and error.errno:  # asyncio omits the reason from its message
            raise OSError(error.errno, os.strerror(error.errno)) from None
        raise
    return sock
