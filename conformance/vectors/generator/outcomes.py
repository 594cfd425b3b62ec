"""Rows of job outcomes and results."""

from .batch import APPEND_TIME
from .encode import P, u8, u16, u64
from .features import of_group, token
from .jobs import job, one_job
from .rows import UID_ASK, request, response


def status(described, outcome, kind=0, result=b"", *ext):
    return described.u8("outcome", outcome).u8("result_kind", kind).bytes("result", result).ext(*ext)


def completion(number, kind, result=b""):
    return P().token("token", token(number, 34 + number)).u8("result_kind", kind).bytes("result", result)


def rows_outcomes():
    op = "JOB_STATUS"
    yield request("job-status-request", op, 57, one_job(41).u32("wait_ms", 0).ext())
    yield request("job-status-request-waiting", op, 57, one_job(17, 0).u32("wait_ms", 5000).ext(UID_ASK))
    yield response("job-status-response-held", op, 57, status(job(41, 2, 1, 29000, "web-1:4711"), 0))
    yield response("job-status-response-canceled", op, 57, status(job(41, 7, 0), 3))
    yield response("job-status-response-done", op, 57, status(job(41, 7, 0), 1, 2, b'{"width":3}'))
    yield response(
        "job-status-response-completion",
        op,
        57,
        status(job(41, 7, 2), 1, 1, b"", (16, u16(2) + u64(APPEND_TIME + 100) + u64(APPEND_TIME + 350))),
        note="feature bit 11: the second attempt succeeded after 250 ms",
    )
    yield request(
        "complete-request", "COMPLETE", 58, of_group().list("completions", [completion(7, 2, b"true")]).ext()
    )
    yield request(
        "complete-request-all-kinds",
        "COMPLETE",
        58,
        of_group()
        .list(
            "completions",
            [completion(7, 1), completion(8, 3, b"\xff\x00"), completion(9, 4, b"it is circular")],
        )
        .ext(UID_ASK),
    )
    yield response("complete-response", "COMPLETE", 58, P().u8s("outcomes", [0, 1, 2]).ext())


# One request of each op, for the mechanical negatives.
PLAIN = {"job-status": "job-status-request", "complete": "complete-request"}


def bad_outcome_values(n):
    n.replace("complete-no-completions", "complete-request", "completions", u16(0), state="features")
    at = n.at("complete-request", "completions")[0] + 2 + 40
    for kind in (0, 5):
        n.add(
            f"complete-result-kind-{kind}",
            "complete-request",
            at,
            1,
            u8(kind),
            "INVALID_ARGUMENT",
            field="result_kind",
            state="features",
        )
