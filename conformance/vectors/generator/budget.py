"""Rows of the budget and drop-read ops."""

from .encode import NONE, P, u8
from .rows import MIB, UID, UID_ASK, request, response
from .schedules import of_log

OFF, ON, UNCHANGED = 0, 1, 2


def change(budget_bytes, drop_read, *tlvs):
    return of_log().u64n("budget_bytes", budget_bytes).u8("drop_read", drop_read).ext(*tlvs)


def rows_budget():
    op = "SET_BUDGET"
    yield request("set-budget-request", op, 110, change(8192 * MIB, OFF))
    yield request("set-budget-request-only-drop-read", op, 111, change(NONE, ON, UID_ASK))
    yield request("set-budget-request-remove", op, 112, change(0, UNCHANGED))
    yield response("set-budget-response", op, 110, P().ext())
    op = "DESCRIBE_BUDGET"
    yield request("describe-budget-request", op, 113, of_log().ext())
    yield response(
        "describe-budget-response",
        op,
        113,
        P()
        .u64("budget_bytes", 8192 * MIB)
        .u8("drop_read", ON)
        .u64("bytes", 4096)
        .u64("idempotency_window_ms", 600_000)
        .u8("key_index", 0)
        .id16("log_uid", UID)
        .ext(),
    )


# One request of each op, for the mechanical negatives.
PLAIN = {op: f"{op}-request" for op in ("set-budget", "describe-budget")}


def bad_budget_values(n):
    n.replace("set-budget-drop-read-3", PLAIN["set-budget"], "drop_read", u8(3), state="features")
