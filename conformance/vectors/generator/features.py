"""Rows of version 1.1: the handshake with feature bits, the origin cursor and groups."""

import zlib

from .batch import APPEND_TIME, CLIENT, GZIP
from .encode import NONE, P, blob, u8, u16, u32, u64
from .layouts import hello, hello_answer
from .rows import MIB, UID, UID_ASK, error, request, response, t_check, t_next

ORIGIN, GROUPS = 1, 2
CHECK = bytes.fromhex("000001a0c4506c05f898e1f2")
HOUR = 3_600_000


def token(claim, offset):
    """As sidelog makes them. A client passes a token on as it came."""
    raw = UID + u32(1) + u64(claim) + u64(offset)
    return raw + u32(zlib.crc32(raw))


def append_origin(expected, after, batch=None, check=CHECK, ext=()):
    p = (
        P()
        .str("log", "t")
        .str("origin", "edge-7/orders")
        .u64n("expected", expected)
        .u64n("next", after)
        .bytes("check", check)
        .ext(*ext)
    )
    return p.batch(batch) if batch else p


def appended(cursor, check, base, after):
    return (
        P()
        .u64n("cursor", cursor)
        .bytes("check", check)
        .u64("base_offset", base)
        .u64("next_offset", after)
        .id16("log_uid", UID)
        .ext()
    )


def rows_origin():
    op = "APPEND_ORIGIN"
    yield request("hello-request-features", "HELLO", 1, hello(minor=1, features=ORIGIN | GROUPS))
    yield response("hello-response-features", "HELLO", 1, hello_answer(minor=1, features=ORIGIN | GROUPS))
    yield request("append-origin-request", op, 40, append_origin(100, 102, CLIENT))
    yield request(
        "append-origin-request-first",
        op,
        41,
        append_origin(NONE, 2, GZIP, ext=(UID_ASK, (0x8004, u64(9)))),
        note="no cursor yet; log_uid, fence",
    )
    yield request(
        "append-origin-request-move", op, 42, append_origin(102, 500), note="the cursor moves alone"
    )
    yield request("append-origin-request-ask", op, 43, append_origin(NONE, NONE, check=b""))
    yield response("append-origin-response", op, 40, appended(102, CHECK, 41, 43))
    yield response("append-origin-response-no-cursor", op, 43, appended(NONE, b"", 43, 43))
    yield error(
        "append-origin-error", op, 40, "CURSOR_MISMATCH", "the cursor is 102", t_next(102), t_check(CHECK)
    )


def of_group(group="mail"):
    return P().str("log", "t").str("group", group)


def create_group(flags=0, start=1, value=0, lease=0, attempts=0, delay=0, max_delay=0, dead_log="", ext=()):
    return (
        of_group()
        .u8("flags", flags)
        .u8("from", start)
        .u64("value", value)
        .u32("lease_ms", lease)
        .u16("max_attempts", attempts)
        .u32("delay_ms", delay)
        .u32("max_delay_ms", max_delay)
        .str("dead_log", dead_log)
        .ext(*ext)
    )


def group_entry(name, rows=()):
    p = (
        P()
        .str("group", name)
        .u8("flags", 1)
        .u32("lease_ms", 30000)
        .u16("max_attempts", 10)
        .u32("delay_ms", 1000)
        .u32("max_delay_ms", 300000)
        .str("dead_log", f"t.{name}.dead")
        .u64("lowest_offset", 39)
        .u64("next_offset", 42)
        .u64("backlog", 4)
    )
    for field, count in (("waiting", 1), ("held", 1), ("delayed", 1), ("dying", 0), ("waiting_claims", 2)):
        p.u32(field, count)
    for field, total in (
        ("oldest_age_ms", 4500),
        ("attempts", 52),
        ("redeliveries", 11),
        ("expired_leases", 3),
        ("done", 33),
        ("dead", 1),
        ("lost", 5),
        ("retried", 0),
    ):
        p.u64(field, total)
    return p.u8("blocked", 0).str("blocked_reason", "").list("open", list(rows))


def open_record(offset, state, attempts, left_ms, blocks, why):
    return (
        P()
        .u64("offset", offset)
        .u8("state", state)
        .u16("attempts", attempts)
        .u32("left_ms", left_ms)
        .u32("blocks", blocks)
        .str("error", why)
    )


def claim(max_records=0, max_bytes=0, wait_ms=0, lease_ms=0, ext=()):
    return (
        of_group()
        .u16("max_records", max_records)
        .u32("max_bytes", max_bytes)
        .u32("wait_ms", wait_ms)
        .u32("lease_ms", lease_ms)
        .ext(*ext)
    )


def claimed(number, offset, attempt, flags, value):
    return (
        P()
        .token("token", token(number, offset))
        .u64("offset", offset)
        .u64("append_time", APPEND_TIME)
        .u64("term", 3)
        .u16("attempt", attempt)
        .u8("flags", flags)
        .bytes("record", blob(u8(0) + u64(APPEND_TIME - 5) + value))
    )


def claim_answer(backlog, records):
    return (
        P()
        .u32("lease_ms", 30000)
        .u16("max_attempts", 10)
        .u64("backlog", backlog)
        .list("records", records)
        .ext()
    )


def settlement(number, action, delay=NONE, why=""):
    return (
        P()
        .token("token", token(number, 34 + number))
        .u8("action", action)
        .u64n("delay_ms", delay)
        .str("error", why)
    )


def rows_groups():
    yield request("create-group-request", "CREATE_GROUP", 50, create_group())
    yield request(
        "create-group-request-full",
        "CREATE_GROUP",
        50,
        create_group(1, 0, 41, 60000, 5, 250, 10000, "failed-mail"),
    )
    yield response("create-group-response", "CREATE_GROUP", 50, P().u8("created", 1).ext())
    yield request("delete-group-request", "DELETE_GROUP", 51, of_group().ext())
    yield response("delete-group-response", "DELETE_GROUP", 51, P().ext())
    yield request("describe-groups-request", "DESCRIBE_GROUPS", 52, of_group().ext())
    yield request("describe-groups-request-all", "DESCRIBE_GROUPS", 52, of_group("").ext(UID_ASK))
    rows = (
        open_record(39, 3, 2, 1500, 1, "exit 1"),
        open_record(40, 1, 0, 0, 0, ""),
        open_record(41, 2, 1, 29000, 0, ""),
    )
    yield response(
        "describe-groups-response",
        "DESCRIBE_GROUPS",
        52,
        P().id16("log_uid", UID).list("groups", [group_entry("mail", rows)]).ext(),
    )
    yield response(
        "describe-groups-response-all",
        "DESCRIBE_GROUPS",
        52,
        P().id16("log_uid", UID).list("groups", [group_entry("audit"), group_entry("mail")]).ext(),
    )
    yield request("claim-request", "CLAIM", 53, claim())
    yield request("claim-request-full", "CLAIM", 53, claim(100, MIB, 20000, 5000, (UID_ASK,)))
    yield response(
        "claim-response",
        "CLAIM",
        53,
        claim_answer(4, [claimed(7, 41, 1, 0, b"hello"), claimed(8, 42, 2, 0, b"")]),
    )
    yield response(
        "claim-response-alone",
        "CLAIM",
        53,
        claim_answer(4, [claimed(9, 41, 2, 1, b"hello")]),
        note="its lease had expired",
    )
    yield response("claim-response-empty", "CLAIM", 53, claim_answer(0, []))
    yield request("settle-request", "SETTLE", 54, of_group().list("settlements", [settlement(7, 1)]).ext())
    yield request(
        "settle-request-all-actions",
        "SETTLE",
        54,
        of_group()
        .list(
            "settlements",
            [
                settlement(7, 2, why="exit 1"),
                settlement(8, 2, 60000),
                settlement(9, 3),
                settlement(10, 4, why="no such user"),
            ],
        )
        .ext(UID_ASK),
    )
    yield response("settle-response", "SETTLE", 54, P().u8s("outcomes", [0, 1, 2, 4]).ext())
    yield request(
        "extend-request", "EXTEND", 55, of_group().tokens("tokens", [token(7, 41), token(8, 42)]).ext()
    )
    yield response("extend-response", "EXTEND", 55, P().u8s("outcomes", [0, 3]).ext())
    yield request("retry-dead-request", "RETRY_DEAD", 56, of_group().u32("max_records", 0).ext())
    yield response(
        "retry-dead-response", "RETRY_DEAD", 56, P().u32("retried", 12).u32("skipped", 1).u64("left", 0).ext()
    )


def rows_features():
    yield from rows_origin()
    yield from rows_groups()


# One request of each of these ops, for the mechanical negatives.
PLAIN = {
    "append-origin": "append-origin-request",
    "create-group": "create-group-request-full",
    "delete-group": "delete-group-request",
    "describe-groups": "describe-groups-request",
    "claim": "claim-request",
    "settle": "settle-request",
    "extend": "extend-request",
    "retry-dead": "retry-dead-request",
}


def bad_feature_values(n):
    def bad(name, op, field, raw, **more):
        n.replace(f"{op}-{name}", PLAIN[op], field, raw, state="features", **more)

    for name, raw in (
        ("empty", b""),
        ("space", b"a b"),
        ("beyond-ascii", "ö".encode()),
        ("257-bytes", b"a" * 257),
    ):
        bad(f"origin-{name}", "append-origin", "origin", u16(len(raw)) + raw)
    bad("origin-dollar", "append-origin", "origin", u16(2) + b"$t", seen_by="server")
    bad("check-65-bytes", "append-origin", "check", blob(bytes(65)))
    for name, after in (("below", 99), ("equal", 100), ("none", NONE)):
        bad(
            f"next-{name}",
            "append-origin",
            "next",
            u64(after),
            seen_by="server",
            note="expected is 100, with records",
        )
    for op in PLAIN:
        if op != "append-origin":
            bad("group-name", op, "group", u16(3) + b"a/b")
    bad("group-empty", "claim", "group", u16(0))
    for field, width, values in (
        ("flags", u8, (2, 0x80)),
        ("from", u8, (4,)),
        ("lease_ms", u32, (99, 12 * HOUR + 1)),
        ("max_attempts", u16, (10001,)),
        ("delay_ms", u32, (168 * HOUR + 1,)),
        ("max_delay_ms", u32, (168 * HOUR + 1,)),
    ):
        for value in values:
            bad(f"{field}-{value}", "create-group", field, width(value))
    bad("dead-log-name", "create-group", "dead_log", u16(1) + b"/")
    bad("max-records-1001", "claim", "max_records", u16(1001))
    bad("lease-99", "claim", "lease_ms", u32(99))
    bad("no-settlements", "settle", "settlements", u16(0))
    bad("no-tokens", "extend", "tokens", u16(0))
    at = n.at("settle-request", "settlements")[0] + 2 + 40
    for name, start, raw, field in (
        ("action-0", at, u8(0), "action"),
        ("action-6", at, u8(6), "action"),
        ("delay-above-a-week", at, u8(2) + u64(168 * HOUR + 1), "delay_ms"),
    ):
        n.add(
            f"settle-{name}",
            "settle-request",
            start,
            len(raw),
            raw,
            "INVALID_ARGUMENT",
            field=field,
            state="features",
        )
