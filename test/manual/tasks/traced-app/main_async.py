"""The asyncio version of main.mjs."""

import asyncio
import itertools
import sys

import sidelog
from spans import tracer
from tasks import around_enqueue, around_run

queue = sidelog.AsyncQueue("shop", results=86400, around_enqueue=around_enqueue, around_run=around_run)
snoozes = itertools.count()


async def query(scenario):
    tracer.start_span(f"query {scenario}").end()


@queue.task
async def report(scenario, job):
    if scenario == "retried" and job.attempt == 1:
        raise OSError("the database is down")
    if scenario == "snoozed" and next(snoozes) == 0:
        raise sidelog.Snooze(0.001)
    await job.step("query", query, scenario)


async def request(scenario, **options):
    with tracer.start_as_current_span(f"request {scenario}") as span:
        job = await report.enqueue(scenario, **options)
        span.set_attribute("job", job.id)
        return job


async def main():
    if sys.argv[1] == "worker":
        with tracer.start_as_current_span("startup"):
            await queue.work(parallel=2)
    else:
        jobs = await asyncio.gather(
            request("plain"), request("retried"), request("snoozed"), request("delayed", after=0.2)
        )
        for job in [*jobs, await report.enqueue("untraced")]:
            await report.result(job.id)
    await queue.close()


asyncio.run(main())
