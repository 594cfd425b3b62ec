"""Signs links that let a browser read one key. Signing needs no connection to a server."""

from __future__ import annotations

import base64
import hmac
import math
import re
import time
from datetime import datetime

from ._core.wire import Duration, Text, milliseconds, to_bytes

_LINK_KEY_SIZE_MAX = 2048
_LINK_EXPIRES_MAX = 9_999_999_999


def sign_link(
    log: str,
    key: Text,
    *,
    secret: str,
    valid_for: Duration | None = None,
    expires_at: datetime | None = None,
    stream: bool = False,
) -> str:
    """Returns a path with which anyone can read one key on the server's `--link-listen` port.

    `secret` is a secret from the server's `--link-secret-file`, without the log names that follow it there.
    The link expires after `valid_for` (an hour by default) or at `expires_at`, rounded up to a whole second.
    With `stream`, it reads the stream `/v1/stream/LOG/KEY` instead of plain records.
    """
    return format_link("stream" if stream else "records", log, key, secret, valid_for, expires_at)


def format_link(
    mode: str, log: str, key: Text, secret: str, valid_for: Duration | None, expires_at: datetime | None
) -> str:
    if not isinstance(secret, str) or not re.fullmatch(r"[!#-&(-~]{32,}", secret):
        raise ValueError(
            "secret must be a str of at least 32 ASCII characters without spaces or quotes: "
            "the first word of a line in the secret file"
        )
    if not isinstance(log, str) or not re.fullmatch(r"[\w-][\w.-]{0,199}", log, re.ASCII):
        raise ValueError(f"log must be 1 to 200 of A-Z a-z 0-9 . _ - without a leading dot, not {log!r}")
    key_bytes = to_bytes("key", key)
    if not 0 < len(key_bytes) <= _LINK_KEY_SIZE_MAX:
        raise ValueError(f"the key of a link must have 1 to {_LINK_KEY_SIZE_MAX} bytes, not {len(key_bytes)}")
    path = f"/v1/link/{mode}/{log}/{_base64url(key_bytes)}/{_link_expiry(valid_for, expires_at)}"
    return f"{path}/{_base64url(hmac.digest(secret.encode(), path.encode(), 'sha256'))}"


def _link_expiry(valid_for: Duration | None, expires_at: datetime | None) -> int:
    if expires_at is None:
        valid_ms = milliseconds("valid_for", 3600 if valid_for is None else valid_for, 36500)
        if valid_ms == 0:
            raise ValueError("valid_for must be longer than 0")
        return math.ceil(time.time() + valid_ms / 1000)
    if valid_for is not None:
        raise ValueError("valid_for cannot be combined with expires_at")
    if not isinstance(expires_at, datetime) or expires_at.utcoffset() is None:
        raise ValueError(f"expires_at must be a datetime with a time zone, not {expires_at!r}")
    if not 0 <= expires_at.timestamp() <= _LINK_EXPIRES_MAX:
        raise ValueError("a link must expire between the years 1970 and 2286")
    return math.ceil(expires_at.timestamp())


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
