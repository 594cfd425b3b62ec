"""A task's own limits, its hook for dead jobs, and debounce, on a server and in the test mode."""

import asyncio
import itertools
import threading
import time

import pytest

import sidelog
from sidelog._core.identity import pin_of_uid
from sidelog._core.leases import GroupRequests
from sidelog._core.request import send


def fail(value):
    raise ValueError(f"failed {value}")


def give_up(value):
    raise sidelog.Dead("gave up")


def test_invalid_options_are_refused_when_the_task_is_defined():
    queue = sidelog.Queue("shop", job_timeout=1)
    for options, message in [
        ({"max_attempts": 11}, "at most the queue's 10, not 11"),
        ({"job_timeout": 2}, "at most the queue's 1,"),
        ({"job_timeout": 0}, "no limit"),
        ({"delay": 2, "max_delay": 1}, "at most its max_delay"),
        ({"on_dead": fail}, r"must accept \(input, job\)"),
    ]:
        with pytest.raises((TypeError, ValueError), match=message):
            queue.task(fail, **options)


def test_a_task_has_its_own_attempts_and_backoff(queue):
    starts = []

    @queue.task(max_attempts=2, delay=0.2)
    def mail(value, job):
        starts.append((time.monotonic(), job.max_attempts))
        fail(value)

    jobs = [mail.enqueue("m"), queue.task(fail).enqueue("p")]
    queue.work(until_empty=True)
    assert [(each.state, each.attempts) for each in map(queue.status, (job.id for job in jobs))] == [
        ("dead", 2),
        ("dead", 3),
    ]
    assert starts[1][0] - starts[0][0] >= 0.19
    assert starts[0][1] == 2


def test_a_timeout_fails_the_attempt_and_a_function_that_ignores_it_keeps_its_slot(queue):
    release = threading.Event()
    polite = queue.task(lambda _, job: job.lost.wait(), name="polite", job_timeout=0.1, max_attempts=1)
    stuck = queue.task(lambda: release.wait(), name="stuck", job_timeout=0.1, max_attempts=1)
    jobs = [polite.enqueue(), stuck.enqueue(), queue.task(lambda: 1, name="next").enqueue()]
    worker = queue.worker(until_empty=True).start()
    for job in jobs[:2]:
        assert "task's timeout of 0.1 s" in queue.wait(job.id).error
    assert queue.wait(jobs[2].id, 0.1).state == "waiting"
    release.set()
    worker.join()
    assert [queue.status(job.id).state for job in jobs] == ["dead", "dead", "done"]


def test_a_crash_counts_as_an_attempt_and_the_hook_gets_the_input_and_the_error(queue, client):
    deaths = []
    mail = queue.task(
        lambda _: "it ran", name="mail", max_attempts=1, on_dead=lambda *both: deaths.append(both)
    )
    queue.setup()
    job = mail.enqueue({"to": "ada"}, key="acme", headers={"a": "b"})
    pin = pin_of_uid(bytes.fromhex(client.describe_log(queue.log).uid))
    client._run(send(GroupRequests(queue.log, queue.group, "crashes", 100).claim(1, 0, pin)), None)
    queue.work(until_empty=True)
    [(value, dead)] = deaths
    assert (value, dead.id, dead.task, dead.key, dead.headers) == (
        {"to": "ada"},
        job.id,
        "mail",
        "acme",
        {"a": "b"},
    )
    assert dead.error == "the lease expired"


async def test_an_async_hook_covers_only_later_deaths_and_delays_no_job(queue):
    queue.task(give_up).enqueue("early")
    await asyncio.to_thread(queue.work, until_empty=True)
    deaths, release = asyncio.Queue(), asyncio.Event()

    async def on_dead(value, _job):
        await release.wait()
        deaths.put_nowait(value)

    hooked = sidelog.AsyncQueue(queue.name)
    task, other = hooked.task(give_up, on_dead=on_dead), hooked.task(give_up, name="other")
    await hooked.setup()
    async with hooked.worker():
        for job in [await task.enqueue("a"), await other.enqueue("b"), await task.enqueue("c")]:
            assert (await hooked.wait(job.id)).state == "dead"
        assert await hooked.client.discard_dead(queue.log, queue.group) == 4
        release.set()
        assert [await deaths.get(), await deaths.get()] == ["a", "c"]
    await hooked.close()


def test_a_removed_hook_has_no_group_and_one_that_returns_soon_misses_no_death(queue, client):
    deaths, hooked = [], sidelog.Queue(queue.name, client=client)
    hooked.task(give_up, on_dead=lambda value, _: deaths.append(value))
    hooked.setup()
    queue.task(give_up).enqueue("meanwhile")
    queue.work(until_empty=True)
    assert client.list_groups(f"{queue.log}.tasks.dead") == []
    hooked.work(until_empty=True)
    assert deaths == ["meanwhile"]


def test_the_last_debounced_call_of_each_tenant_runs(queue, client):
    index = queue.task(lambda version: version, name="index")
    debounce = sidelog.Debounce("doc", 60, max_wait=600)
    jobs = [
        index.enqueue(version, key=tenant, debounce=debounce, idempotency_key=f"{tenant}{version}")
        for version, tenant in itertools.product((1, 2), "ab")
    ]
    assert index.enqueue(1, key="a", debounce=debounce, idempotency_key="a1") == sidelog.Enqueued(
        jobs[0].id, True
    )
    assert [queue.status(job.id).state for job in jobs] == ["canceled"] * 2 + ["scheduled"] * 2
    with pytest.raises(ValueError, match="cannot be combined"):
        index.enqueue(3, debounce=debounce, after=1)
    with pytest.raises(ValueError, match="max_wait must be at least"):
        index.enqueue(3, debounce=sidelog.Debounce("doc", 2, 1))


def test_the_test_mode_applies_the_limits_calls_the_hook_and_debounces():
    queue, deaths = sidelog.Queue("shop"), []

    def on_dead(value, job):
        deaths.append((value, job.error.splitlines()[0]))

    async def hang(_):
        await asyncio.Event().wait()

    mail = queue.task(fail, max_attempts=2, on_dead=on_dead)
    slow = queue.task(hang, max_attempts=1, job_timeout=0.1, on_dead=on_dead)
    index = queue.task(lambda: 1, name="index")
    with queue.testing() as tester:
        mail.enqueue("m")
        slow.enqueue("s")
        for kind in (ValueError, ValueError, TimeoutError):
            with pytest.raises(kind):
                tester.run()
        for tenant in "aab":
            index.enqueue(key=tenant, debounce=sidelog.Debounce("doc", 5))
        tester.run()
        assert [job.state for job in tester.jobs] == ["dead", "dead", "canceled", "done", "done"]
    timeout = "TimeoutError: the attempt did not finish in the task's timeout of 0.1 s"
    assert deaths == [("m", "ValueError: failed m"), ("s", timeout)]
