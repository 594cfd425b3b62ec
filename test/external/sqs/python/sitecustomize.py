"""Python loads this at its start. It refuses every connection and lookup but that of AWS_ENDPOINT_URL."""

import os
import sys
from urllib.parse import urlsplit

ENDPOINT = urlsplit(os.environ["AWS_ENDPOINT_URL"])
ALLOWED = (ENDPOINT.hostname, ENDPOINT.port)


def guard(event, args):
    if event in ("socket.connect", "socket.sendto", "socket.sendmsg"):
        is_allowed = args[1] is None or tuple(args[1][:2]) == ALLOWED
    elif event in ("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"):
        is_allowed = args[0] == ENDPOINT.hostname
    else:
        return
    if not is_allowed:
        raise PermissionError(f"a judge may reach only {ENDPOINT.netloc}: {event} is refused")


sys.addaudithook(guard)
