"""Rows of the compaction ops, and of the TLVs that compaction adds to other responses."""

from .batch import APPEND_TIME
from .encode import P
from .keys import page
from .rows import UID, UID_ANSWER, UID_ASK, request, response
from .schedules import of_log

WEEK_MS = 604_800_000
COMPACTED, FIRST_IS_COPY = (1, b""), (3, b"")
TABLE_TLVS = (1, (70_000).to_bytes(8, "big")), (2, (3).to_bytes(8, "big"))


def status(
    enabled=0,
    counted_ms=0,
    live_keys=0,
    live_bytes=0,
    garbage_bytes=0,
    keyless=0,
    overdue=(),
    failure="",
    tlvs=(),
):
    return (
        P()
        .u8("enabled", enabled)
        .u64("counted_ms", counted_ms)
        .u64("live_keys", live_keys)
        .u64("live_bytes", live_bytes)
        .u64("garbage_bytes", garbage_bytes)
        .u64("keyless_expired", keyless)
        .strs("overdue_nodes", overdue)
        .str("failure", failure)
        .ext(*tlvs)
    )


def rows_compaction():
    op = "ENABLE_COMPACTION"
    yield request("enable-compaction-request", op, 130, of_log().u64("retain_ms", WEEK_MS).ext())
    yield request(
        "enable-compaction-request-same-retention", op, 131, of_log().u64("retain_ms", 0).ext(UID_ASK)
    )
    yield response("enable-compaction-response", op, 130, P().u32("positions", 2).ext())
    op = "DESCRIBE_COMPACTION"
    yield request("describe-compaction-request", op, 132, of_log().ext())
    yield response(
        "describe-compaction-response",
        op,
        132,
        status(1, APPEND_TIME, 5000, 640_000, 81_920, 7, ("n2", "n3"), "the disk has no room for copies"),
    )
    yield response(
        "describe-compaction-response-plain", op, 132, status(), note="a log that is not compacted"
    )
    yield response(
        "describe-compaction-response-table-start",
        op,
        132,
        status(1, APPEND_TIME, 5000, 640_000, 81_920, tlvs=TABLE_TLVS),
        note="the TLVs table_start and keyless_retained, with feature bit 16",
    )
    yield response(
        "describe-budget-response-compacted",
        "DESCRIBE_BUDGET",
        133,
        P()
        .u64("budget_bytes", 0)
        .u8("drop_read", 0)
        .u64("bytes", 4096)
        .u64("idempotency_window_ms", 600_000)
        .u8("key_index", 1)
        .id16("log_uid", UID)
        .ext(COMPACTED),
        note="the TLV compacted, with feature bit 15",
    )
    yield response(
        "fetch-key-response-copy",
        "FETCH_KEY",
        134,
        page(912, (41, 388), (UID_ANSWER, FIRST_IS_COPY)),
        note="the TLV first_is_copy, with feature bit 15: only the record at 41 is a copy",
    )


# One request of each op, for the mechanical negatives.
PLAIN = {op: f"{op}-request" for op in ("enable-compaction", "describe-compaction")}
