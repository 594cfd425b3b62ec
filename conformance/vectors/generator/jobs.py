"""Rows of jobs: the settings of groups, and single jobs."""

from .batch import APPEND_TIME
from .encode import NONE, P, text, u8, u16, u32, u64
from .features import HOUR, claim, group_entry, of_group, settlement, token
from .rows import UID, UID_ASK, request, response

CHANGES = (
    ("lease_ms", P.u32),
    ("max_attempts", P.u16),
    ("delay_ms", P.u32),
    ("max_delay_ms", P.u32),
    ("dead_log", P.str),
    ("paused", P.u8),
    ("max_held", P.u32),
    ("rate_limit", P.u32),
    ("rate_per_ms", P.u32),
    ("timeout_ms", P.u32),
    ("isolation", P.u8),
    ("shares_dead_log", P.u8),
    ("labels", P.list),
)


def label_change(key, value):
    return P().str("key", key).opt("value", P.str, value)


def with_changes(p, **given):
    for name, write in CHANGES:
        p.opt(name, write, given.get(name))
    return p


def define_group(**given):
    return with_changes(of_group().u8("flags", 1).u8("from", 0).u64("value", 41), **given).ext()


def group_details():
    worker = (
        P()
        .str("name", "web-1:4711")
        .str("identity", "mailer")
        .u32("held", 1)
        .u32("waiting_claims", 2)
        .u32("silent_ms", 0)
    )
    p = (
        group_entry("mail")
        .u8("paused", 0)
        .u32("max_held", 50)
        .u32("rate_limit", 10)
        .u32("rate_per_ms", 1000)
        .u32("timeout_ms", 60000)
        .u8("isolation", 1)
        .u8("shares_dead_log", 0)
    )
    for field, total in (
        ("snoozed", 6),
        ("canceled", 2),
        ("discarded", 0),
        ("dead_waiting", 1),
        ("wait_ms", 900),
        ("unattended_ms", 0),
    ):
        p.u64(field, total)
    return (
        p.u32("worker_count", 1)
        .list("workers", [worker])
        .list("labels", [P().str("key", "team").str("value", "web")])
    )


def job(offset, state, attempts, left_ms=0, worker="", letter=NONE, reason="", why=""):
    return (
        P()
        .u64("offset", offset)
        .u8("state", state)
        .u16("attempts", attempts)
        .u32("left_ms", left_ms)
        .u32("blocks", 0)
        .str("worker", worker)
        .u64("time", APPEND_TIME)
        .u64n("letter_offset", letter)
        .str("reason", reason)
        .str("error", why)
    )


def one_job(offset, letter=NONE):
    return of_group().u64("offset", offset).u64n("letter_offset", letter)


def rows_settings():
    yield request("define-group-request", "DEFINE_GROUP", 70, define_group())
    yield request(
        "define-group-request-full",
        "DEFINE_GROUP",
        70,
        define_group(
            lease_ms=60000,
            max_attempts=5,
            delay_ms=0,
            max_delay_ms=0,
            dead_log="failed-mail",
            paused=1,
            max_held=50,
            rate_limit=10,
            rate_per_ms=1000,
            timeout_ms=60000,
            isolation=0,
            shares_dead_log=1,
            labels=[label_change("team", "web")],
        ),
    )
    yield response(
        "define-group-response",
        "DEFINE_GROUP",
        70,
        P().u8("created", 1).ext((0x10, u64(2))),
        note="it begins with two records",
    )
    yield request("alter-group-request", "ALTER_GROUP", 71, with_changes(of_group(), paused=1).ext())
    labels = [label_change("owner", None), label_change("team", "")]
    yield request(
        "alter-group-request-labels",
        "ALTER_GROUP",
        71,
        with_changes(of_group(), labels=labels).ext(UID_ASK),
        note="one is removed, and one is empty",
    )
    yield response("alter-group-response", "ALTER_GROUP", 71, P().ext())
    yield request("inspect-groups-request", "INSPECT_GROUPS", 72, of_group().ext())
    yield response(
        "inspect-groups-response",
        "INSPECT_GROUPS",
        72,
        P().id16("log_uid", UID).list("groups", [group_details()]).ext(),
    )
    yield request("claim-request-worker-name", "CLAIM", 53, claim(ext=((0x10, text("web-1:4711")),)))
    yield request(
        "extend-request-length",
        "EXTEND",
        55,
        of_group().tokens("tokens", [token(7, 41)]).ext((0x8011, u32(120000))),
    )
    yield request(
        "settle-request-snooze", "SETTLE", 54, of_group().list("settlements", [settlement(7, 5, 60000)]).ext()
    )


def rows_jobs():
    yield from rows_settings()
    yield request("purge-group-request", "PURGE_GROUP", 73, of_group().ext())
    yield response("purge-group-response", "PURGE_GROUP", 73, P().u64("canceled", 4).ext())
    yield request(
        "list-jobs-request", "LIST_JOBS", 74, of_group().u8("state", 5).u64("from", 0).u16("limit", 1).ext()
    )
    dead = job(17, 5, 10, letter=0, reason="its last attempt failed", why="exit 1")
    yield response("list-jobs-response", "LIST_JOBS", 74, P().list("jobs", [dead]).u64n("next", 1).ext())
    yield response("list-jobs-response-end", "LIST_JOBS", 74, P().list("jobs", []).u64n("next", NONE).ext())
    yield request("describe-job-request", "DESCRIBE_JOB", 75, one_job(41).ext())
    yield response("describe-job-response", "DESCRIBE_JOB", 75, job(41, 2, 1, 29000, "web-1:4711").ext())
    yield request("change-job-request", "CHANGE_JOB", 76, one_job(17, 0).u8("action", 3).ext())
    yield response("change-job-response", "CHANGE_JOB", 76, P().ext())
    yield request("discard-dead-request", "DISCARD_DEAD", 77, of_group().u32("max_records", 0).ext())
    yield response("discard-dead-response", "DISCARD_DEAD", 77, P().u32("discarded", 12).u64("left", 0).ext())


# One request of each op, for the mechanical negatives.
PLAIN = {
    op: f"{op}-request"
    for op in (
        "define-group",
        "alter-group",
        "inspect-groups",
        "purge-group",
        "list-jobs",
        "describe-job",
        "change-job",
        "discard-dead",
    )
}


def bad_job_values(n):
    def bad(name, op, field, raw):
        n.replace(f"{op}-{field}-{name}", PLAIN[op], field, raw, state="features")

    week = 168 * HOUR
    for field, width, values in (
        ("lease_ms", u32, (0, 99, 12 * HOUR + 1)),
        ("max_attempts", u16, (0, 10001)),
        ("delay_ms", u32, (week + 1,)),
        ("max_delay_ms", u32, (week + 1,)),
        ("paused", u8, (2,)),
        ("max_held", u32, (10001,)),
        ("rate_limit", u32, (1000001,)),
        ("rate_per_ms", u32, (99, 24 * HOUR + 1)),
        ("timeout_ms", u32, (99, week + 1)),
        ("isolation", u8, (2,)),
        ("shares_dead_log", u8, (2,)),
    ):
        for value in values:
            bad(value, "alter-group", field, u8(1) + width(value))
    bad("given-2", "alter-group", "lease_ms", u8(2))
    for op, field, width, values in (
        ("list-jobs", "state", u8, (0, 6)),
        ("list-jobs", "limit", u16, (1001,)),
        ("change-job", "action", u8, (0, 5)),
    ):
        for value in values:
            bad(value, op, field, width(value))
