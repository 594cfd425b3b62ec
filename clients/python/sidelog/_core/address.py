"""Parses server addresses in the forms that the `sidelog` command accepts."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Sequence
from typing import NamedTuple

DEFAULT_PORT = 8400
_PORT_OF_SCHEME = {"sidelog": DEFAULT_PORT, "http": 80, "https": 443}
_URL = re.compile(r"([a-z][a-z0-9+.-]*)://([^/?#]*)([^?#]*)", re.IGNORECASE)
_FORMS = "HOST:PORT, HOST, PORT, [IPV6]:PORT, unix:PATH or a URL such as https://HOST:PORT"


class Address(NamedTuple):
    host: str
    port: int = 0
    path: str | None = None  # of a Unix socket
    is_tls: bool = False


def parse_address(address: str) -> Address:
    address = address.strip()
    url = _URL.match(address)
    if url is None:
        if address.startswith(("unix:", "/")) and address != "unix:":
            return Address("localhost", path=address[5:] if address.startswith("unix:") else address)
        return Address(*_host_and_port(address, DEFAULT_PORT))
    scheme, authority, path = url[1].lower(), url[2], url[3]
    if scheme == "unix":
        return Address("localhost", path=authority + path)
    if "@" in address:  # checked first, because the other messages repeat the URL
        raise ValueError("a URL with a user or password is not accepted; pass a token instead")
    if scheme not in _PORT_OF_SCHEME or len(path) > 1:
        raise ValueError(f"{address!r} is not accepted; expected sidelog://, http:// or https:// and no path")
    return Address(*_host_and_port(authority, _PORT_OF_SCHEME[scheme]), is_tls=scheme == "https")


def parse_addresses(addresses: Sequence[str]) -> dict[int, Address]:
    """Returns the valid addresses by their index. Raises ValueError only if none is valid."""
    valid, errors = {}, []
    for index, address in enumerate(addresses or [""]):
        try:
            valid[index] = parse_address(address)
        except ValueError as error:
            errors.append(error)
    if not valid:
        raise errors[0]
    return valid


def is_loopback(host: str) -> bool:
    address = ipaddress.ip_address(host.partition("%")[0])
    return (getattr(address, "ipv4_mapped", None) or address).is_loopback


def is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _host_and_port(address: str, default_port: int) -> tuple[str, int]:
    host, colon, port = address.rpartition(":")
    if not host and port.isdecimal():
        host = "127.0.0.1"
    elif not colon or port.endswith("]") or (is_ip_address(address) and not is_ip_address(host)):
        host, port = address, str(default_port)
    if not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise ValueError(f"{address!r} is not an address; expected {_FORMS}")
    return host.strip("[]"), int(port)
