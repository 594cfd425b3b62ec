"""Steps under asyncio's cancellation, and the limits of the wait for running steps.

test/client/tasks/scenarios/ has the behavior that Python shares with TypeScript.
"""

import asyncio
import contextlib
import threading
import time
from unittest import mock

import pytest

import sidelog


@pytest.fixture(params=["Queue", "AsyncQueue", "test mode"])
def run(request, queue):
    """Runs one job of an async function until it has ended, and returns its status."""

    async def work_async(function):
        tasks = sidelog.AsyncQueue(queue.name, results=60, max_attempts=3, delay=0.001)
        tasks.task(function, name="t")
        await tasks.work(until_empty=True)
        await tasks.close()

    def run(function):
        with queue.testing() if request.param == "test mode" else contextlib.nullcontext() as test:
            job_id = queue.task(function, name="t").enqueue().id
            if request.param == "AsyncQueue":
                asyncio.run(work_async(function))
            elif request.param == "Queue":
                queue.work(until_empty=True)
            while test is not None and test.jobs[0].state in ("waiting", "retrying"):
                with contextlib.suppress(Exception):
                    test.run()
            return queue.status(job_id)

    return run


async def fail_once(job, started):
    if job.attempt == 1:
        await started.wait()
        raise OSError("the mail server is down")


@pytest.mark.parametrize("start", [lambda work: work, asyncio.ensure_future], ids=["inline", "child task"])
def test_a_task_group_stores_a_shielded_step_but_not_one_that_it_has_cut_off(run, start):
    charges = []

    async def task(_, job):
        charging, streaming = asyncio.Event(), asyncio.Event()

        async def charge():
            charging.set()
            await asyncio.sleep(0.1)
            charges.append(job.attempt)

        async def stream():
            if job.attempt == 1:
                await charging.wait()
            streaming.set()
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(60 if job.attempt == 1 else 0)
                return "complete"
            return "cut off"

        async def shielded_charge():
            await asyncio.shield(job.step("charge", charge))

        async with asyncio.TaskGroup() as group:
            group.create_task(shielded_charge())
            reply = group.create_task(job.step("stream", lambda: start(stream())))
            group.create_task(job.step("mail", fail_once, job, streaming))
        return reply.result()

    assert (run(task).result, charges) == ("complete", [1])


def test_a_step_that_handles_its_own_timeout_is_stored_after_its_sibling_has_failed(run):
    async def task(_, job):
        started = asyncio.Event()

        async def look_up():
            started.set()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(0.05):
                    await asyncio.sleep(60)
            return job.attempt

        return await asyncio.gather(job.step("look up", look_up), job.step("mail", fail_once, job, started))

    assert run(task).result == [1, None]


def test_a_step_that_wait_for_has_canceled_can_run_again_under_its_name(run, caplog):
    async def task(_, job):
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(job.step("fetch", asyncio.sleep, 60), 0.05)
        return [await job.step("fetch", lambda: "second"), await job.step("next", int)]

    status = run(task)
    assert (status.result, status.attempts, caplog.text) == (["second", 0], 1, "")


def test_a_step_that_is_canceled_during_its_write_does_not_run_again(run):
    calls = []

    async def task(_, job):
        def charge():
            calls.append(job.attempt)
            asyncio.current_task().cancel()
            return "paid"

        with contextlib.suppress(asyncio.CancelledError):
            return await asyncio.ensure_future(job.step("charge", charge))
        return await job.step("charge", charge)

    assert (run(task).result, calls) == ("paid", [1])


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_values_are_stored_in_the_order_of_the_calls_however_they_are_awaited(queue):
    @queue.task
    async def task(_, job):
        job.emit(1)
        await asyncio.gather(job.emit(2), asyncio.create_task(job.emit(3)))
        asyncio.create_task(job.emit(4))

    job_id = task.enqueue().id
    queue.work(until_empty=True)
    assert [each.value or each.state for each in queue.output(job_id)] == [1, 2, 3, 4, "done"]
    assert isinstance(mock.create_autospec(sidelog.AsyncTaskJob).emit, mock.AsyncMock)


@pytest.mark.parametrize("limit", ["timeout", "shutdown", "minute"])
def test_the_wait_for_a_hanging_step_ends(queue, monkeypatch, limit):
    started, released = threading.Event(), threading.Event()
    timeout = 1 if limit == "timeout" else 0
    tasks = sidelog.Queue(queue.name, client=queue.client, max_attempts=1, job_timeout=timeout)
    if limit == "minute":
        monkeypatch.setattr("sidelog._tasks.job._STEPS_WAIT_MAX", 0.1)

    def hang(job):
        with contextlib.suppress(Exception):
            job.step("hang", lambda: started.set() or released.wait())

    @tasks.task
    def task(_, job):
        threading.Thread(target=hang, args=[job], daemon=True).start()
        started.wait()
        raise OSError("the mail server is down")

    job_id, worker = task.enqueue().id, tasks.worker(until_empty=True).start()
    started.wait()
    began_at = time.monotonic()
    if limit == "shutdown":
        worker.stop(0.1)
    worker.join()
    released.set()
    assert time.monotonic() - began_at < 9  # the worker itself abandons a handler 10 s after its timeout
    assert tasks.status(job_id).state in (("retrying", "waiting") if limit == "shutdown" else ("dead",))
