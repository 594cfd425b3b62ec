"""Rows of reads by key and conditional appends."""

from .batch import CLIENT
from .encode import NONE, P, blob, u8, u16, u32, u64
from .layouts import produced
from .rows import UID_ASK, request, response

# One record with the key "k" and the value "paid".
RECORD = u32(16) + u8(1) + u64(0) + u16(1) + b"k" + b"paid"


def append_if(conditions, append_id=0, fence=0, ext=()):
    items = [P().bytes("key", key).u64("since", since) for key, since in conditions]
    return (
        P()
        .str("log", "t")
        .u64("append_id", append_id)
        .u64("fence", fence)
        .list("conditions", items)
        .ext(*ext)
        .batch(CLIENT)
    )


def fetch_key(key, flags=0, start=NONE, max_records=0, max_bytes=0, ext=()):
    return (
        P()
        .str("log", "t")
        .bytes("key", key)
        .u8("flags", flags)
        .u64n("from", start)
        .u16("max_records", max_records)
        .u32("max_bytes", max_bytes)
        .ext(*ext)
    )


def page(next_offset, offsets, ext=()):
    records = [
        P().u64("offset", offset).u64("append_time", 1_790_000_000_005).u64("term", 3).bytes("record", RECORD)
        for offset in offsets
    ]
    return (
        P()
        .u64("next_offset", next_offset)
        .u64("log_start", 0)
        .u64("committed_end", 912)
        .list("records", records)
        .ext(*ext)
    )


def rows_keys():
    op = "APPEND_IF"
    yield request("append-if-request", op, 63, append_if([(b"k", 0)]))
    yield request(
        "append-if-request-full",
        op,
        64,
        append_if([(b"k", 912), (b"", 0)], 2**53 - 1, 9, (UID_ASK,)),
        note="an append id, a fence, log_uid, and a condition on the empty key",
    )
    yield response("append-if-response", op, 63, produced())
    yield response("append-if-response-duplicate", op, 64, produced(flags=1, ext=()))
    op = "FETCH_KEY"
    yield request("fetch-key-request", op, 65, fetch_key(b"k"))
    yield request(
        "fetch-key-request-full",
        op,
        66,
        fetch_key(b"k", 3, 41, 2, 65536, ((1, u64(900)), UID_ASK)),
        note="linearizable, only the last record, from offset 41, after, log_uid",
    )
    yield request(
        "fetch-key-request-following",
        op,
        69,
        fetch_key(b"k", start=912, ext=((3, u32(30_000)),)),
        note="max_wait_ms 30,000, with feature bit 12",
    )
    yield response(
        "fetch-key-response", op, 65, page(700, (41, 388)), note="more records may follow from 700"
    )
    yield response("fetch-key-response-empty", op, 66, page(912, ()))
    yield request("set-key-index-request", "SET_KEY_INDEX", 67, P().str("log", "t").u8("enabled", 1).ext())
    yield response("set-key-index-response", "SET_KEY_INDEX", 67, P().ext())
    op = "DESCRIBE_KEY_INDEX"
    yield request("describe-key-index-request", op, 68, P().str("log", "t").ext())
    yield response(
        "describe-key-index-response",
        op,
        68,
        P()
        .u8("enabled", 1)
        .u64("indexed_end", 700)
        .u64("committed_end", 912)
        .u64("records", 650)
        .u64("disk_bytes", 20480)
        .ext(),
    )


# One request of each op, for the mechanical negatives.
PLAIN = {
    name: f"{name}-request" for name in ("append-if", "fetch-key", "set-key-index", "describe-key-index")
}


def bad_index_values(n):
    def conditions(keys):
        return u16(len(keys)) + b"".join(blob(key) + u64(0) for key in keys)

    for name, keys in (("none", []), ("same-key", [b"k", b"k"]), ("101", [bytes([i]) for i in range(101)])):
        n.replace(
            f"append-if-conditions-{name}",
            PLAIN["append-if"],
            "conditions",
            conditions(keys),
            state="features",
        )
    n.replace("fetch-key-flags-4", PLAIN["fetch-key"], "flags", u8(4), state="features")
    n.replace("set-key-index-enabled-2", PLAIN["set-key-index"], "enabled", u8(2), state="features")
