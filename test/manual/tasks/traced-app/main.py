"""The blocking Python version of main.mjs."""

import itertools
import sys

import sidelog
from spans import tracer
from tasks import queue

snoozes = itertools.count()


@queue.task
def report(scenario, job):
    if scenario == "retried" and job.attempt == 1:
        raise OSError("the database is down")
    if scenario == "snoozed" and next(snoozes) == 0:
        raise sidelog.Snooze(0.001)
    job.step("query", lambda: tracer.start_span(f"query {scenario}").end())


def request(scenario, **options):
    with tracer.start_as_current_span(f"request {scenario}") as span:
        job = report.enqueue(scenario, **options)
        span.set_attribute("job", job.id)
        return job


if sys.argv[1] == "worker":
    with tracer.start_as_current_span("startup"):
        queue.work(parallel=2)
else:
    jobs = [request("plain"), request("retried"), request("snoozed"), request("delayed", after=0.2)]
    for job in [*jobs, report.enqueue("untraced")]:
        report.result(job.id)
