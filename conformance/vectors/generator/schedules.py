"""Rows of scheduled records."""

from .batch import APPEND_TIME, CLIENT, GZIP, record
from .encode import NONE, P, blob, u8, u16, u64
from .rows import UID, UID_ASK, request, response

AFTER = DUPLICATE = ALL = HAS_MORE = 1
DUE = APPEND_TIME + 600_000
ID = APPEND_TIME * 1024
FENCE, KEY, FINGERPRINT = (0x8004, u64(9)), (0x8006, blob(b"report-09")), (0x8008, bytes(range(16)))


def of_log():
    return P().str("log", "t")


def schedule(flags, time, batch, *ext):
    return of_log().u8("flags", flags).u64("time", time).ext(*ext).batch(batch)


def cancel(flags, ids):
    return of_log().u8("flags", flags).u64s("ids", ids).ext()


def outcomes(count, each):
    return P().u64("count", count).u8s("outcomes", each).ext()


def scheduled(flags):
    return (
        P().u8("flags", flags).u64("first_id", ID).u32("count", 2).u64("due", DUE).id16("log_uid", UID).ext()
    )


def list_scheduled(due, after_id, count, *ext):
    return of_log().u64("after_due", due).u64("after_id", after_id).u16("max_records", count).ext(*ext)


def page(flags, pending, next_due, late_ms, blocked, records):
    rows = [
        P().u64("id", ID + i).u64("due", DUE).str("scheduled_by", "shop").bytes("record", raw)
        for i, raw in enumerate(records)
    ]
    return (
        P()
        .u8("flags", flags)
        .u64("pending", pending)
        .u64n("next_due", next_due)
        .u64("late_ms", late_ms)
        .str("blocked", blocked)
        .list("records", rows)
        .id16("log_uid", UID)
        .ext()
    )


def rows_schedules():
    op = "SCHEDULE"
    yield request("schedule-request", op, 70, schedule(AFTER, 600_000, CLIENT))
    yield request(
        "schedule-request-full",
        op,
        71,
        schedule(0, DUE, GZIP, UID_ASK, FENCE, KEY, FINGERPRINT),
        note="at a time; log_uid, fence, idempotency key, a fingerprint of the sender's own",
    )
    yield response("schedule-response", op, 70, scheduled(0))
    yield response("schedule-response-duplicate", op, 71, scheduled(DUPLICATE))
    op = "CANCEL_SCHEDULED"
    yield request("cancel-scheduled-request", op, 72, cancel(0, [ID, ID + 1, 5]))
    yield request("cancel-scheduled-request-all", op, 73, cancel(ALL, []))
    yield response("cancel-scheduled-response", op, 72, outcomes(1, [0, 2, 1]))
    yield response("cancel-scheduled-response-all", op, 73, outcomes(1200, []))
    yield request("run-scheduled-request", "RUN_SCHEDULED", 74, of_log().u64s("ids", [ID]).ext())
    yield response("run-scheduled-response", "RUN_SCHEDULED", 74, outcomes(1, [0]))
    op = "LIST_SCHEDULED"
    yield request("list-scheduled-request", op, 75, list_scheduled(DUE, ID - 1, 2))
    yield request("list-scheduled-request-one", op, 76, list_scheduled(0, 0, 1, (0x8008, u64(ID))))
    yield response(
        "list-scheduled-response",
        op,
        75,
        page(HAS_MORE, 3, DUE, 7000, "the log is full", [record(b"remind 42")[0], b""]),
        note="the second record is damaged",
    )
    yield response("list-scheduled-response-empty", op, 76, page(0, 0, NONE, 0, "", []))


# One request of each op, for the mechanical negatives.
PLAIN = {op: f"{op}-request" for op in ("schedule", "cancel-scheduled", "run-scheduled", "list-scheduled")}


def bad_schedule_values(n):
    def bad(name, op, field, raw, **more):
        n.replace(f"{op}-{name}", PLAIN[op], field, raw, state="features", **more)

    for op in ("schedule", "cancel-scheduled"):
        bad("unknown-flag", op, "flags", u8(4 if op == "schedule" else 2))
    for op in ("cancel-scheduled", "run-scheduled"):
        bad("no-ids", op, "ids", u16(0))
        bad("1001-ids", op, "ids", u16(1001) + u64(1) * 1001)
    n.replace(
        "cancel-scheduled-all-with-ids",
        "cancel-scheduled-request-all",
        "ids",
        u16(1) + u64(ID),
        state="features",
    )
    bad("1001-records", "list-scheduled", "max_records", u16(1001))
