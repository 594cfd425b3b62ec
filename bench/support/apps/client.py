"""The Python client of bench/apps.mjs. It reads one JSON request per line, and prints the rates as JSON."""

import asyncio
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import arq
import redis
import rq

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "clients" / "python"))
import sidelog

JOB = {"text": "x" * 90}


async def rate(count, awaitable):
    start = time.perf_counter()
    await awaitable
    return count / (time.perf_counter() - start)


async def send_all(jobs, concurrency, send):
    numbers = iter(range(jobs))

    async def write():
        for _ in numbers:
            await send()

    await asyncio.gather(*(write() for _ in range(concurrency)))


async def run_sidelog(port, queue, jobs, concurrency):
    async def handle(job):
        job.json()

    async with sidelog.AsyncClient(f"127.0.0.1:{port}") as client:
        await client.create_log(queue)
        await client.create_group(queue, "workers")
        enqueue = await rate(jobs, send_all(jobs, concurrency, lambda: client.append(queue, JOB)))
        worker = client.worker(queue, "workers", handle, parallel=concurrency, until_empty=True)
        return {"enqueue": enqueue, "work": await rate(jobs, worker.run())}


async def run_tasks(port, queue, jobs, concurrency, steps=0):
    done = 0

    async def compute():
        return 1

    async def handle(value, job):
        nonlocal done
        for step in range(steps):
            await job.step(f"step{step}", compute)
        done += 1

    async with sidelog.AsyncClient(f"127.0.0.1:{port}") as client:
        tasks = sidelog.AsyncQueue(queue, client=client)
        task = tasks.task(handle)
        await tasks.setup()
        enqueue = await rate(jobs, send_all(jobs, concurrency, lambda: task.enqueue(JOB)))
        work = await rate(jobs, tasks.worker(parallel=concurrency, until_empty=True).run())
        assert done == jobs
        return {"enqueue": enqueue, "work": work}


async def run_arq(port, queue, jobs, concurrency):
    async def handle(context, job):
        pass

    pool = await arq.create_pool(arq.connections.RedisSettings("127.0.0.1", port), default_queue_name=queue)
    enqueue = await rate(jobs, send_all(jobs, concurrency, lambda: pool.enqueue_job("handle", JOB)))
    # With the default poll delay of 0.5 s, the benchmark would measure that delay.
    worker = arq.Worker(
        [arq.func(handle, name="handle")],
        queue_name=queue,
        redis_pool=pool,
        max_jobs=concurrency,
        poll_delay=0.001,
        keep_result=0,
        burst=True,
        handle_signals=False,
    )
    work = await rate(jobs, worker.main())
    assert worker.jobs_complete == jobs
    await pool.aclose()
    return {"enqueue": enqueue, "work": work}


async def run_rq(port, queue, jobs, concurrency):
    """An RQ worker runs one job at a time. SimpleWorker is the faster kind, because it does not fork."""
    with redis.Redis("127.0.0.1", port) as connection, ThreadPoolExecutor(concurrency) as threads:
        target = rq.Queue(queue, connection=connection)
        start = time.perf_counter()
        list(threads.map(lambda _: target.enqueue("builtins.len", JOB, result_ttl=0), range(jobs)))
        enqueued = time.perf_counter()
        rq.SimpleWorker([target], connection=connection).work(burst=True, logging_level="ERROR")
        end = time.perf_counter()
        assert target.count == 0 and target.failed_job_registry.count == 0
    return {"enqueue": jobs / (enqueued - start), "work": jobs / (end - enqueued)}


LIBRARIES = {"sidelog": run_sidelog, "tasks": run_tasks, "arq": run_arq, "rq": run_rq}

for line in sys.stdin:
    request = json.loads(line)
    run = LIBRARIES[request.pop("library")]
    print(json.dumps(asyncio.run(run(**request))), flush=True)
