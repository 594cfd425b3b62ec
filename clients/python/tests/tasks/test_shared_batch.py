"""Concurrent enqueues share an append, but each caller keeps its own id, error and cancellation."""

import asyncio

import sidelog
from sidelog._tasks.shared_batch import SharedBatch


def test_concurrent_callers_get_their_own_ids_and_errors(queue, server):
    inputs = [f"{number:03}" + "x" * 1000 for number in range(200)]
    too_large = "x" * queue.client.max_batch

    async def enqueue_all():
        asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
        async with sidelog.AsyncClient(server.address) as client:
            target = sidelog.AsyncQueue(queue.name, client=client)
            calls = [target.enqueue("head", each) for each in [inputs[0], too_large, *inputs[1:]]]
            return await asyncio.gather(*calls, return_exceptions=True)

    queue.task(lambda text: text[:3], name="head")
    jobs = asyncio.run(enqueue_all())
    assert jobs.pop(1).code == sidelog.Code.BATCH_TOO_LARGE
    queue.work(parallel=20, until_empty=True)
    assert [queue.result(job.id) for job in jobs] == [each[:3] for each in inputs]


def test_an_append_is_canceled_only_with_its_last_caller():
    async def cancel(count):
        started, response = asyncio.Event(), asyncio.get_running_loop().create_future()

        async def store(records):
            started.set()
            await response
            return records

        async def add(record):
            if not batches:
                batches.append(SharedBatch(store, 1000))
            return await batches[0].add(record)

        batches = []
        calls = [asyncio.ensure_future(add(record)) for record in (b"a", b"b")]
        await started.wait()
        assert not batches[0].accepts(b"c")
        for call in calls[:count]:
            call.cancel()
        await asyncio.wait(calls[:count])
        if response.cancelled():
            return "canceled"
        response.set_result(None)
        return await calls[1]

    assert [asyncio.run(cancel(count)) for count in (1, 2)] == [b"b", "canceled"]
