"""Rows of crons."""

from .batch import APPEND_TIME, record
from .encode import NONE, P, text, u8
from .rows import UID, UID_ASK, request, response

CREATED = RECORDS = HAS_MORE = 1
CHANGED = 2
DUE = APPEND_TIME + 600_000
RECORD = record(b"report")[0]
DAILY = ("report", "0 9 * * 1-5", 0, "Europe/Berlin", "")
POLL = ("poll", "", 600_000, "UTC", "workers")


def of_log():
    return P().str("log", "t")


def named():
    return of_log().str("name", "report").ext()


def list_crons(flags, name, after):
    return of_log().u8("flags", flags).str("name", name).str("after", after).ext()


def page(flags, crons):
    return P().u8("flags", flags).list("crons", crons).id16("log_uid", UID).ext()


def definition(p, name, expression, every_ms, zone, skip_while):
    return (
        p.str("name", name)
        .str("expression", expression)
        .u64("every_ms", every_ms)
        .str("zone", zone)
        .str("skip_while", skip_while)
    )


def new_cron(p):
    return (
        definition(p, *DAILY)
        .u64("next_due", DUE)
        .u64n("last_due", NONE)
        .u64n("last_offset", NONE)
        .u64("runs", 0)
        .u64("missed", 0)
        .u64("skipped", 0)
        .u64("late_ms", 0)
        .str("blocked", "")
        .bytes("record", b"")
    )


def late_cron(p, raw):
    return (
        definition(p, *POLL)
        .u64("next_due", DUE)
        .u64n("last_due", APPEND_TIME)
        .u64n("last_offset", 41)
        .u64("runs", 12)
        .u64("missed", 3)
        .u64("skipped", 2)
        .u64("late_ms", 7000)
        .str("blocked", "the log is full")
        .bytes("record", raw)
    )


def rows_cron():
    op = "SET_CRON"
    yield request("set-cron-request", op, 90, definition(of_log(), *DAILY).bytes("record", RECORD).ext())
    yield request(
        "set-cron-request-interval", op, 91, definition(of_log(), *POLL).bytes("record", RECORD).ext(UID_ASK)
    )
    yield response("set-cron-response", op, 90, new_cron(P().u8("flags", CREATED)).id16("log_uid", UID).ext())
    yield response(
        "set-cron-response-changed",
        op,
        91,
        late_cron(P().u8("flags", CHANGED), b"").id16("log_uid", UID).ext(),
    )
    yield request("delete-cron-request", "DELETE_CRON", 92, named())
    yield response("delete-cron-response", "DELETE_CRON", 92, P().ext())
    yield request("run-cron-request", "RUN_CRON", 93, named())
    yield response("run-cron-response", "RUN_CRON", 93, P().u64("offset", 42).ext())
    op = "LIST_CRONS"
    yield request("list-crons-request", op, 94, list_crons(RECORDS, "", "backup"))
    yield request("list-crons-request-one", op, 95, list_crons(0, "report", ""))
    yield response("list-crons-response", op, 94, page(HAS_MORE, [late_cron(P(), RECORD)]))
    yield response("list-crons-response-one", op, 95, page(0, [new_cron(P())]))


# One request of each op, for the mechanical negatives.
PLAIN = {op: f"{op}-request" for op in ("set-cron", "delete-cron", "run-cron", "list-crons")}


def bad_cron_values(n):
    def bad(name, op, field, raw):
        n.replace(f"{op}-{name}", PLAIN[op], field, raw, state="features")

    bad("unknown-flag", "list-crons", "flags", u8(2))
    bad("long-expression", "set-cron", "expression", text("0" * 257))
    for op in ("set-cron", "delete-cron", "run-cron"):
        bad("bad-name", op, "name", text("a b"))
