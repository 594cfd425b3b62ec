"""Rows of schedule ids and keys."""

from .batch import CLIENT
from .encode import NONE, P, blob, u8
from .rows import UID_ASK, request, response
from .schedules import AFTER, DUPLICATE, ID, KEY, of_log, outcomes, schedule, scheduled

REPLACE, CANCELED, REPLACED = 2, 2, 4
ACCEPTS_CANCELED = (9, u8(1))


def status(state, offset):
    return P().u8("state", state).u64n("offset", offset).ext()


def rows_schedule_ids():
    op = "DESCRIBE_SCHEDULED"
    yield request("describe-scheduled-request", op, 100, of_log().u64("id", ID).ext())
    yield response("describe-scheduled-response-pending", op, 100, status(1, NONE))
    yield response("describe-scheduled-response-appended", op, 100, status(2, 42))
    yield response("describe-scheduled-response-canceled", op, 100, status(3, NONE))
    op = "CANCEL_SCHEDULED_KEY"
    yield request(
        "cancel-scheduled-key-request", op, 101, of_log().bytes("idempotency_key", b"report-09").ext()
    )
    yield response("cancel-scheduled-key-response", op, 101, outcomes(2, [0]))
    op = "SCHEDULE"
    yield request(
        "schedule-request-replace",
        op,
        102,
        schedule(AFTER | REPLACE, 600_000, CLIENT, UID_ASK, KEY, ACCEPTS_CANCELED),
    )
    yield response("schedule-response-replaced", op, 102, scheduled(REPLACED))
    yield response("schedule-response-canceled", op, 71, scheduled(DUPLICATE | CANCELED))


# One request of each op, for the mechanical negatives.
PLAIN = {op: f"{op}-request" for op in ("describe-scheduled", "cancel-scheduled-key")}


def bad_schedule_id_values(n):
    for name, key in (("empty", b""), ("257-bytes", bytes(257))):
        n.replace(
            f"cancel-scheduled-key-{name}",
            PLAIN["cancel-scheduled-key"],
            "idempotency_key",
            blob(key),
            state="features",
        )
