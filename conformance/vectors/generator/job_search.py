"""Rows of job searches and bulk actions. Cursors and selections are opaque, so their bytes are arbitrary."""

from .batch import APPEND_TIME
from .encode import P, u8, u16
from .features import of_group
from .jobs import job
from .rows import UID_ASK, request, response


def search(states, key=None, task=None, error=None, cause=None, cursor=b""):
    return (
        of_group()
        .u8("states", states)
        .opt("key", P.bytes, key)
        .opt("task", P.str, task)
        .opt("error", P.str, error)
        .opt("cause", P.str, cause)
        .bytes("cursor", cursor)
    )


def page(p, cursor):
    return p.u32("scanned", 600).bytes("selection", b"selection").bytes("next", cursor).ext()


def rows_job_search():
    op = "FIND_JOBS"
    yield request("find-jobs-request", op, 130, search(63).u8("order", 0).u16("limit", 0).ext())
    full = search(16, b"acme", "invoice", "tax", "no tax rate #", b"cursor")
    yield request("find-jobs-request-full", op, 130, full.u8("order", 1).u16("limit", 20).ext(UID_ASK))
    found = (
        job(17, 5, 10, letter=0, reason="its last attempt failed", why="no tax rate 7")
        .u8("flags", 1)
        .bytes("key", b"acme")
        .str("task", "invoice")
        .u64("append_time", APPEND_TIME)
    )
    yield response("find-jobs-response", op, 130, page(P().list("jobs", [found]), b"cursor"))
    op = "SUMMARIZE_JOBS"
    yield request("summarize-jobs-request", op, 131, search(16).ext())
    causes = [P().str("cause", "no tax rate #").u32("count", 598)]
    yield response(
        "summarize-jobs-response", op, 131, page(P().u32("count", 598).list("causes", causes), b"")
    )
    op = "CHANGE_JOBS"
    yield request(
        "change-jobs-request", op, 132, of_group().u8("action", 3).bytes("selection", b"selection").ext()
    )
    yield response(
        "change-jobs-response",
        op,
        132,
        P()
        .u32("changed", 590)
        .u32("skipped", 2)
        .u32("left", 6)
        .bytes("rest", b"rest")
        .str("blocked", "")
        .ext(),
    )


# One request of each op, for the mechanical negatives.
PLAIN = {op: f"{op}-request" for op in ("find-jobs", "summarize-jobs", "change-jobs")}


def bad_job_search_values(n):
    for op, field, width, values in (
        ("find-jobs", "states", u8, (0, 64)),
        ("find-jobs", "order", u8, (2,)),
        ("find-jobs", "limit", u16, (1001,)),
        ("change-jobs", "action", u8, (0, 5)),
    ):
        for value in values:
            n.replace(f"{op}-{field}-{value}", PLAIN[op], field, width(value), state="features")
