"""A task's own limits, its hook for dead jobs, and debounce, on a server and in the test mode."""

import asyncio
import contextlib
import dataclasses
import itertools
import threading
import time
from unittest import mock

import pytest

import sidelog
from sidelog._core.identity import pin_of_uid
from sidelog._core.leases import GroupRequests
from sidelog._core.request import send
from sidelog._io.session import Session
from sidelog._tasks import dead_hooks
from sidelog._work import source


def fail(value):
    raise ValueError(f"failed {value}")


def give_up(value):
    raise sidelog.Dead("gave up")


@contextlib.contextmanager
def working(queue, **options):
    worker = queue.worker(**options).start()
    try:
        yield
    finally:
        worker.stop()
        worker.join()


def test_invalid_options_are_refused_when_the_task_is_defined():
    queue = sidelog.Queue("shop", job_timeout=1)
    for options, message in [
        ({"max_attempts": 11}, "at most the queue's 10, not 11"),
        ({"max_attempts": True}, "must be a whole number"),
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


def test_a_busy_worker_runs_the_last_attempt_of_a_task_with_few_attempts_after_a_crash(queue, client):
    release = threading.Event()
    mail = queue.task(lambda: "sent", name="mail", max_attempts=2).enqueue()
    pin = pin_of_uid(bytes.fromhex(client.describe_log(queue.log).uid))
    client._run(send(GroupRequests(queue.log, queue.group, "crashes", 500).claim(1, 0, pin)), None)
    queue.task(lambda: release.wait(), name="export").enqueue()
    with working(queue, parallel=3):
        status = queue.wait(mail.id, 4)
        release.set()
    assert (status.state, status.attempts) == ("done", 2)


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


@pytest.fixture
def frequent_checks(monkeypatch):
    monkeypatch.setattr(source, "_MAINTENANCE_INTERVAL", 0.002)
    monkeypatch.setattr(dead_hooks, "_CHECK_INTERVAL", 0, raising=False)


def wait_until(holds):
    deadline = time.monotonic() + 8
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def with_hook(queue, deaths):
    hooked = sidelog.Queue(queue.name, client=queue.client)
    hooked.task(give_up, on_dead=lambda value, _: deaths.append(value))
    return hooked


def test_a_worker_without_a_hook_keeps_its_group_while_the_workers_of_that_hook_restart(queue, client):
    with_hook(queue, []).setup()
    queue.setup()
    queue.work(until_empty=True)
    assert len(client.list_groups(f"{queue.log}.tasks.dead")) == 1


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.usefixtures("frequent_checks")
def test_a_rolled_back_hook_loses_its_group_and_skips_no_death_silently(queue, caplog, monkeypatch, is_late):
    deaths, task = [], queue.task(give_up)
    hooked = with_hook(queue, deaths)
    with working(queue):
        queue.wait(task.enqueue("early").id)
        hooked.setup()
        wait_until(lambda: queue.client.list_groups(f"{queue.log}.tasks.dead") == [])
        queue.wait(task.enqueue("meanwhile").id)
    if is_late:
        monkeypatch.setattr(dead_hooks, "_RESUME_SECONDS", 0)
    hooked.work(until_empty=True)
    assert deaths == ([] if is_late else ["meanwhile"])
    assert ("skips the offsets 1 to 1" in caplog.text) == is_late


@pytest.mark.usefixtures("frequent_checks")
def test_a_removed_hook_keeps_a_group_that_has_a_dead_call(queue, client, caplog):
    hooked = sidelog.Queue(queue.name, client=client)
    hooked.task(give_up, on_dead=lambda value, _: give_up(value)).enqueue("a")
    hooked.work(until_empty=True)
    real = dead_hooks.group_info.list_groups

    def without_workers(*arguments):  # the server counts a worker for a while after it has stopped
        return [dataclasses.replace(group, worker_count=0) for group in (yield from real(*arguments))]

    with mock.patch.object(dead_hooks.group_info, "list_groups", without_workers), working(queue):
        wait_until(lambda: "has dead or retried calls" in caplog.text)
    assert [group.dead_waiting for group in client.list_groups(f"{queue.log}.tasks.dead")] == [1]


@pytest.mark.parametrize("has_hook", [False, True])
def test_jobs_run_while_the_dead_letter_log_is_unavailable(queue, monkeypatch, has_hook):
    deaths, is_down, real = [], True, Session.call_linked

    async def call_linked(session, request, *arguments, **options):
        if is_down and b".tasks.dead" in request.payload:
            raise sidelog.Unavailable(sidelog.Code.CONNECTION_LOST, "the log has no leader", True)
        return await real(session, request, *arguments, **options)

    job = queue.task(give_up).enqueue("a")
    monkeypatch.setattr(Session, "call_linked", call_linked)
    with working(with_hook(queue, deaths) if has_hook else queue):
        assert queue.wait(job.id, 4).state == "dead"
        is_down = False
        wait_until(lambda: deaths == (["a"] if has_hook else []))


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
