"""Runs scenarios with the Python library, and prints what it observes. interpreter.ts is its twin.

Usage: interpreter.py threads|gevent|asyncio server|"test mode" QUEUE_PREFIX SCENARIOS_JSON
"""

# ruff: noqa: E402
import sys

STYLE, MODE, PREFIX, SCENARIOS = sys.argv[1:]
if STYLE == "gevent":
    from gevent import monkey

    monkey.patch_all()

import asyncio
import contextlib
import contextvars
import inspect
import json
import logging
import re
import threading
import time
from concurrent import futures
from datetime import date
from types import SimpleNamespace

import sidelog
from sidelog._tasks import testing
from sidelog._tasks.ids import JobRef
from sidelog._tasks.job import run_inline

STREAM_SECONDS_MAX = 30
UNKNOWN_ID = JobRef(b"\x11" * 16, 0).id
NO_RESPONSE = object()
testing._FOLLOW_UPS_MAX = 100  # the real limit takes seconds to reach


async def resolved(value):
    return await value if inspect.isawaitable(value) else value


class Interpreter(logging.Handler):
    """The logic of both styles. With threads, its coroutines block instead of suspending."""

    def __init__(self, name, scenario):
        super().__init__()
        self.scenario, self.effects, self.messages, self.runs = scenario, [], [], 0
        self.gates = {each: self.Event() for each in ("started", "failed", "refused", "end")}
        self.queue = self.Queue(name, results=600, delay=0.001, max_attempts=3)
        self.task = self.queue.task(self.function, name=name)
        self.job_id = self.worker = self.test = None
        logging.getLogger("sidelog").addHandler(self)

    def emit(self, record):
        if re.search(rf"{self.queue.name}\b", record.getMessage()):
            self.messages.append(record.getMessage())

    async def observe(self):
        with self.queue.testing() if MODE == "test mode" else contextlib.nullcontext() as self.test:
            responses = [await self.respond(call) for call in self.scenario.get("calls", ["enqueue", "work"])]
            observed = {
                "responses": [each for each in responses if each is not NO_RESPONSE],
                "effects": list(self.effects),
                "warnings": len(self.messages),
            }
            self.gates["end"].set()
            if "calls" not in self.scenario:
                events = [each.value or "reset" for each in await self.output() if each.type != "end"]
                start = max((index + 1 for index, each in enumerate(events) if each == "reset"), default=0)
                observed.update(state=await self.respond("status"), events=events, output=events[start:])
        await resolved(self.queue.close())
        return observed

    async def respond(self, call):
        try:
            return await self.call(call)
        except Exception:
            return "throws"

    async def call(self, call):
        if call == "status":
            return (await resolved(self.queue.status(self.job_id))).state
        if call in ("cancel", "result"):
            return await resolved(getattr(self.queue, call)(self.job_id))
        if call == "work":
            await (self.run_in_test_mode() if self.test else self.work())
        elif call == "useUnknownId":
            self.job_id = UNKNOWN_ID
        elif call == "enqueueDelayedBatch":
            await resolved(self.task.enqueue_many([1, 2], after=600))
        else:
            self.job_id = (await resolved(self.task.enqueue(1, after=None if call == "enqueue" else 600))).id
        return NO_RESPONSE

    async def work(self):
        while self.worker is None:
            worker = self.worker = self.queue.worker(until_empty=True, parallel=2)
            await resolved(worker.start().join())

    async def run_in_test_mode(self):
        while self.test.jobs[0].state in ("waiting", "retrying"):
            try:
                await self.test.run_async()
            except Exception:
                if self.test.jobs[0].state == "done":
                    raise

    async def run_task(self, job):
        self.runs += 1
        await self.execute(self.scenario.get("task", []), SimpleNamespace(job=job, run=self.runs, lost=None))
        return "result"

    async def execute(self, block, context):
        """Returns the value of the last instruction."""
        value, instructions = None, self.instructions(context)
        for name, *arguments in block:
            value = await resolved(instructions[name](*arguments))
        return value

    def instructions(self, context):
        job = context.job
        return {
            "step": lambda name, body: job.step(name, lambda: self.adapt(self.execute(body, context))),
            "effect": self.effects.append,
            "emit": job.emit,
            "emitWithoutAwait": lambda value: job.emit(value) and None,
            "inRun": lambda run, body: run == context.run and self.execute(body, context),
            "all": lambda branches: self.all([self.execute(each, context) for each in branches]),
            "race": lambda branches: self.race([self.execute(each, context) for each in branches]),
            "try": lambda *arguments: self.try_block(context, *arguments),
            "open": lambda name: self.gates[name].set(),
            "waitFor": lambda name: self.gates[name].wait(),
            "sleep": lambda ms: self.sleep(ms / 1000),
            "fail": lambda: self.throw(OSError("requested by the scenario")),
            "snooze": lambda: self.throw(sidelog.Snooze(0)),
            "date": date.today,
            "enqueue": lambda: self.task.enqueue(1),
            "cancel": lambda: self.queue.cancel(job.id),
            "shutDown": self.shut_down,
            "readSignal": lambda: setattr(context, "lost", job.lost),
            "stream": lambda: self.stream(context),
        }

    async def try_block(self, context, body, handler, rethrows):
        try:
            await self.execute(body, context)
        except Exception:
            await self.execute(handler, context)
            if rethrows:
                raise

    async def stream(self, context):
        if not await self.wait_for_abort(context):
            self.effects.append("the abort came too late")

    def throw(self, error):
        raise error

    def shut_down(self):
        worker, self.worker = self.worker, None
        worker.stop(0.001)


class BlockingInterpreter(Interpreter):
    Queue, Event, sleep, adapt = (
        sidelog.Queue,
        threading.Event,
        staticmethod(time.sleep),
        staticmethod(run_inline),
    )

    def function(self, _, job):
        return run_inline(self.run_task(job))

    async def output(self):
        return list(self.queue.output(self.job_id))

    async def wait_for_abort(self, context):
        return (context.lost or context.job.lost).wait(STREAM_SECONDS_MAX)

    def all(self, branches, until=futures.FIRST_EXCEPTION):
        pool = futures.ThreadPoolExecutor(len(branches))
        running = [pool.submit(contextvars.copy_context().run, run_inline, each) for each in branches]
        pool.shutdown(wait=False)
        for each in futures.wait(running, return_when=until).done:
            each.result()

    def race(self, branches):
        self.all(branches, futures.FIRST_COMPLETED)


class AsyncInterpreter(Interpreter):
    Queue, Event, sleep = sidelog.AsyncQueue, asyncio.Event, staticmethod(asyncio.sleep)

    async def function(self, _, job):
        return await self.run_task(job)

    def adapt(self, coroutine):
        return coroutine

    async def output(self):
        return [event async for event in self.queue.output(self.job_id)]

    async def wait_for_abort(self, context):
        """A worker signals by canceling the task. The test mode only sets `lost`."""
        if self.test:
            return context.job.lost.is_set()
        try:
            await asyncio.sleep(STREAM_SECONDS_MAX)
        except asyncio.CancelledError:
            return True
        return False

    def all(self, branches):
        return asyncio.gather(*branches)

    async def race(self, branches):
        await asyncio.wait(list(map(asyncio.ensure_future, branches)), return_when=asyncio.FIRST_COMPLETED)


async def observe_all():
    kind = AsyncInterpreter if STYLE == "asyncio" else BlockingInterpreter
    scenarios = enumerate(json.loads(SCENARIOS))
    return [await kind(f"{PREFIX}-{index}", scenario).observe() for index, scenario in scenarios]


print(json.dumps(asyncio.run(observe_all()) if STYLE == "asyncio" else run_inline(observe_all())))
