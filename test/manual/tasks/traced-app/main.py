"""The blocking Python version of main.mjs."""

import sys

from spans import tracer
from tasks import queue


@queue.task
def report(scenario, job):
    if scenario == "retried" and job.attempt == 1:
        raise OSError("the database is down")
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
    jobs = [request("plain"), request("retried"), request("delayed", after=0.2)]
    for job in [*jobs, report.enqueue("untraced")]:
        report.result(job.id)
