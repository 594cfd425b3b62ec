"""The test mode, which must work without a server."""

import asyncio
import threading

import pytest

import sidelog


@pytest.fixture
def address(tmp_path):
    return f"unix:{tmp_path}/none"


def test_jobs_are_recorded_and_retried_with_their_steps_in_the_callers_thread(address):
    queue, charges = sidelog.Queue("q", client=sidelog.Client(address), results=60), []
    mail = queue.task(lambda: threading.get_ident(), name="mail")

    @queue.task
    async def invoice(order, job):
        await job.step("charge", lambda: charges.append(order) or job.emit("paid"))
        if job.attempt == 1:
            raise KeyError("no address")
        return mail.enqueue(after=60).id

    with queue.testing() as test:
        job_id = invoice.enqueue((7,), key="acme", idempotency_key="k").id
        assert invoice.enqueue((7,), key="acme", idempotency_key="k") == sidelog.Enqueued(job_id, True)
        assert [(job.task, job.input, job.key) for job in test.jobs] == [("invoice", [7], "acme")]
        assert queue.cancel(invoice.enqueue(8).id)
        with pytest.raises(RuntimeError, match=r"call run\(\)"):
            queue.result(job_id)
        with pytest.raises(KeyError):
            test.run()
        assert queue.status(job_id).state == "retrying"
        test.run()
        assert (mail.result(invoice.result(job_id)), charges) == (threading.get_ident(), [[7]])
        assert [each.value or each.state for each in queue.output(job_id)] == ["paid", "done"]
    with queue.testing(), pytest.raises(sidelog.UnknownJob):
        queue.status(job_id)


async def test_a_lifespan_stays_idle_and_results_need_their_setting(address):
    queue = sidelog.AsyncQueue("q", client=sidelog.AsyncClient(address))
    task = queue.task(asyncio.sleep)
    with queue.testing() as test:
        async with queue.lifespan()(None):
            first, _ = await task.enqueue_many([0.001, 0.001])
            await test.run_async(first.id)
        assert [job.state for job in test.jobs] == ["done", "waiting"]
        with pytest.raises(sidelog.NoResult, match="results="):
            await task.result(first.id)


def test_a_run_ends_if_a_task_enqueues_itself_but_allows_a_large_fan_out(address, monkeypatch):
    monkeypatch.setattr("sidelog._tasks.testing._FOLLOW_UPS_MAX", 20)
    queue = sidelog.Queue("q", client=sidelog.Client(address))
    leaf = queue.task(lambda _: None, name="leaf")
    fan_out = queue.task(lambda: len(leaf.enqueue_many(range(50))), name="fan-out")
    poll = queue.task(lambda: poll.enqueue(after=60).id, name="poll")
    with queue.testing() as test:
        fan_out.enqueue()
        test.run()
        assert [job.state for job in test.jobs] == ["done"] * 51
        poll.enqueue()
        with pytest.raises(RuntimeError, match=r"'poll'.*run\(job_id\)"):
            test.run()
