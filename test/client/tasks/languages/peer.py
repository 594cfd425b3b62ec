"""The Python side of both.ts. Usage: peer.py QUEUE FUNCTION ARGUMENTS_JSON"""

import json
import sys
from datetime import UTC, datetime

import sidelog

queue = sidelog.Queue(sys.argv[1], results=600)
BIG = 2**64 + 1


@queue.task
def echo(value):
    return value


@queue.task
def relay(value, job):
    def produce():
        job.step("inner", job.emit, "python")
        job.emit(value)
        job.emit(BIG)
        return {"by": "python", "value": value, "key": job.step_key("étape 🚚")}

    job.emit("start")
    stored = job.step("étape 🚚", produce)
    job.step("no value", lambda: None)
    if stored["by"] == "python":
        raise sidelog.Dead("the other language continues")
    assert stored.pop("key") == job.step_key("étape 🚚")
    return {**stored, "id": job.id, "tenant": job.key, "headers": job.headers}


@queue.task
def chain(length, job):
    """Each run adds one step. releases.test.ts has the same task."""
    added = []

    def add(name):
        added.append(name)
        job.step(f"{name} inner", job.emit, f"{name}a")
        job.emit(f"{name}b")

    for index in range(length):
        job.step(str(index), add, str(index))
        if added and index < length - 1:
            raise sidelog.Dead("the next worker continues")
    return added


@queue.task
def collect(_, job):
    """releases.test.ts has the same task."""
    seen = []

    def decline():
        seen.append("ran")
        raise OSError("declined 1")

    job.step("quote", lambda: job.emit("quote") or {7: 100})
    try:
        job.step("card", decline)
        seen.append("paid")
    except Exception as error:
        seen.append(str(error))
    job.step("invoice", lambda: job.emit("invoice") or seen.append("invoiced"))
    job.emit("end")
    raise sidelog.Dead(f"<{','.join(seen)}>")


def enqueue(task, values, options):
    return [vars(queue.enqueue(task, value, **options)) for value in values]


def work():
    queue.work(until_empty=True)


def results(ids):
    return [queue.result(each) for each in ids]


def cancel(job_id):
    return queue.cancel(job_id)


def output(job_id):
    return [
        "exact" if each.value == BIG else each.value or each.state or each.type
        for each in queue.output(job_id)
    ]


def read_field(job_id, field):
    [value] = [each.value for each in queue.output(job_id) if isinstance(each.value, dict)][-1:]
    try:
        return value.get(field)
    except TypeError as error:
        return str(error)


def link(job_id, secret, expires_ms):
    return queue.link(job_id, secret=secret, expires_at=datetime.fromtimestamp(expires_ms / 1000, UTC))


def enqueue_nan():
    echo.enqueue(float("nan"))


print(json.dumps(globals()[sys.argv[2]](*json.loads(sys.argv[3]))))
