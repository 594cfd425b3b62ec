"""Rows of idempotency keys."""

from .batch import CLIENT, GZIP
from .encode import NONE, P, blob, u64
from .layouts import produced
from .rows import UID_ASK, request, response

FINGERPRINT = (0x8004, bytes(range(16)))


def append_once(batch, expected=NONE, fence=0, ext=()):
    return (
        P()
        .str("log", "t")
        .bytes("idempotency_key", b"order-17")
        .u64n("expected_offset", expected)
        .u64("fence", fence)
        .ext(*ext)
        .batch(batch)
    )


def rows_idempotency():
    op = "APPEND_ONCE"
    yield request("append-once-request", op, 60, append_once(CLIENT))
    yield request(
        "append-once-request-full",
        op,
        61,
        append_once(GZIP, 41, 9, (UID_ASK, FINGERPRINT)),
        note="expected offset, fence, log_uid, a fingerprint of the sender's own",
    )
    yield response("append-once-response", op, 60, produced())
    yield response("append-once-response-duplicate", op, 61, produced(flags=1, ext=()))
    yield request(
        "set-key-window-request", "SET_KEY_WINDOW", 62, P().str("log", "t").u64("window_ms", 300_000).ext()
    )
    yield response("set-key-window-response", "SET_KEY_WINDOW", 62, P().ext())


# One request of each op, for the mechanical negatives.
PLAIN = {"append-once": "append-once-request", "set-key-window": "set-key-window-request"}


def bad_key_values(n):
    for name, key in (("empty", b""), ("257-bytes", bytes(257))):
        n.replace(
            f"append-once-key-{name}", PLAIN["append-once"], "idempotency_key", blob(key), state="features"
        )
    for ms in (0, 999, 2_592_000_001):
        n.replace(f"set-key-window-{ms}", PLAIN["set-key-window"], "window_ms", u64(ms), state="features")
