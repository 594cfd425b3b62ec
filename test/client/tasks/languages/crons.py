"""A release for crons.test.ts. A worker stops at the end of its input.

Usage: crons.py NOW_MS work|async|setup CRON...
"""

import asyncio
import sys
import time

import sidelog

now_ms, mode, *names = sys.argv[1:]
real_time, skew = time.time, int(now_ms) / 1000 - time.time()
time.time = lambda: real_time() + skew
queue = (sidelog.AsyncQueue if mode == "async" else sidelog.Queue)("shared", results=600, delay=0.001)


def bill(value, job):
    return ["python", value, "sidelog-task-cron" in job.headers]


async def bill_async(value, job):
    return bill(value, job)


async def work_async():
    async with queue.worker():
        await asyncio.get_running_loop().run_in_executor(None, sys.stdin.read)
    await queue.close()


task = queue.task(bill_async if mode == "async" else bill, name="bill")
for name in names:
    task.cron("0 3 29 2 *", name, name=name, zone="Europe/Berlin", key=name)
if mode == "setup":
    queue.setup()
elif mode == "async":
    asyncio.run(work_async())
else:
    worker = queue.worker().start()
    sys.stdin.read()
    worker.stop()
    worker.join()
