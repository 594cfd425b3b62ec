"""Checkpoints, fencing and output."""

import asyncio
import contextlib
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

import sidelog
from sidelog import OutputEvent
from sidelog._core import wire
from sidelog._core.protocol import Protocol
from sidelog._tasks import reading
from sidelog._tasks.ids import decode_job_id


def journal_of(queue):
    return f"{queue.name}.tasks.steps"


def append_mark(queue, job, seq, log_uid=None):
    """Writes the mark of an attempt with a higher fence."""
    mark = {"seq": seq, "fence": job.fence + 1000, "logUid": log_uid or decode_job_id(job.id).log_uid.hex()}
    queue.client.append(journal_of(queue), mark, key=f"steps/{job.record.offset}/{job.record.append_time}")


def run(queue, function):
    job_id = queue.task(function, name="t").enqueue().id
    queue.work(until_empty=True)
    return queue.status(job_id)


def test_a_retry_skips_stored_steps_and_emits_their_output_again(queue):
    calls, keys = [], set()

    def task(_, job):
        def generate():
            calls.append(job.attempt)
            job.step("inner", job.emit, "a")
            with ThreadPoolExecutor() as pool:
                pool.submit(job.emit, "b").result()
            return (1, 2)

        job.emit(job.attempt)
        keys.add(job.step_key("generate"))
        assert job.step("generate", generate) == [1, 2]
        assert job.attempt == 3

    events = [each.value or each.state or each.type for each in queue.output(run(queue, task).id)]
    assert events == [1, "a", "b", "reset", 2, "a", "b", "reset", 3, "a", "b", "done"]
    assert (calls, len(keys)) == ([1], 1)


@pytest.mark.parametrize("steps", [0, 3])
def test_a_step_costs_one_append_and_a_task_without_steps_costs_none(queue, monkeypatch, steps):
    ops, send = Counter(), Protocol.send
    monkeypatch.setattr(Protocol, "send", lambda self, op, data: ops.update([op]) or send(self, op, data))
    assert run(queue, lambda _, job: [job.step(str(each), int) for each in range(steps)]).state == "done"
    assert (ops[wire.APPEND_IF], ops[wire.FETCH_KEY] > 0) == ((steps + 1, True) if steps else (0, False))


@pytest.mark.parametrize("moment", ["before the mark", "between steps", "during a step", "before an emit"])
def test_a_superseded_attempt_stores_nothing_and_fails_even_if_it_catches_the_error(queue, client, moment):
    calls = []

    def task(_, job):
        with contextlib.suppress(sidelog.Error):
            if moment == "during a step":
                job.step("late", append_mark, queue, job, 1)
            if moment != "before the mark":
                job.step("first", int)
            append_mark(queue, job, 0 if moment == "before the mark" else 2)
            if moment == "before an emit":
                job.emit("late")
            if moment == "between steps":
                time.sleep(0.11)  # a takeover needs at least the shortest lease
            job.step("late", calls.append, 1)

    status = run(queue, task)
    assert (status.state, calls) == ("dead", []) and "FENCED" in status.error
    assert not [record for record in client.consume(journal_of(queue)) if b"late" in record.value]


def test_a_higher_fence_from_before_a_restore_does_not_stop_an_attempt(queue):
    assert run(queue, lambda _, job: append_mark(queue, job, 0, "0" * 32) or job.step("s", int)).result == 0


@pytest.mark.parametrize("kept", [1, 0])
def test_a_job_whose_checkpoints_were_deleted_stays_dead(queue, client, monkeypatch, kept):
    charges = []

    def task(_, job):
        job.emit("starting")
        job.step("charge", charges.append, 1)
        job.step("mail", int)
        raise sidelog.Dead("first run")

    job_id = run(queue, task).id
    client.trim_log(journal_of(queue), client.describe_log(journal_of(queue)).committed_end - kept)
    for days in (0 if kept else 31, 0):
        monkeypatch.setattr(time, "time", lambda days=days: time.time_ns() / 1e9 + days * 86400)
        client.retry_dead(queue.log, queue.group)
        queue.work(until_empty=True)
        assert "checkpoints" in queue.status(job_id).error
    assert charges == [1]


@pytest.mark.parametrize("value", [float("nan"), {1}, "x" * (256 << 10)], ids=["nan", "set", "large"])
def test_a_value_that_cannot_be_stored_does_not_repeat_its_step(queue, value):
    status = run(queue, lambda _, job: job.step("s", lambda: value))
    assert (status.state, status.attempts) == ("dead", 1) and "must be JSON" in status.error


def test_a_step_name_cannot_be_used_twice(queue):
    assert "used twice" in run(queue, lambda _, job: [job.step("s", int) for _ in "ab"]).error


def test_a_job_cannot_emit_after_its_function_has_ended(queue):
    jobs = []
    run(queue, lambda _, job: jobs.append(job))
    with pytest.raises(RuntimeError, match="already ended"):
        jobs[0].emit(1)


def test_output_without_its_beginning_is_an_error(queue, client):
    job_id = run(queue, lambda _, job: [job.emit(each) for each in "ab"]).id
    client.trim_log(journal_of(queue), client.describe_log(journal_of(queue)).committed_end - 1)
    with pytest.raises(sidelog.Refused, match="OFFSET_OUT_OF_RANGE"):
        next(queue.output(job_id))


def test_a_reader_times_out_while_the_job_is_silent(queue):
    with pytest.raises(sidelog.Error, match="TIMED_OUT"):
        list(queue.output(queue.enqueue("t").id, timeout=0.05))


async def test_readers_get_live_output_of_concurrent_steps_and_leave_no_tasks_behind(queue):
    live, seen = sidelog.AsyncQueue(queue.name), asyncio.Event()

    @live.task
    async def count(_, job):
        await job.emit("ready")
        await seen.wait()
        await asyncio.gather(*(job.step(str(each), job.emit, each) for each in range(20)))

    job_id, before = (await count.enqueue(after=0.01)).id, asyncio.all_tasks()
    queue.client.delete_log(journal_of(queue))
    async with live.worker():
        async for event in live.output(job_id):
            assert event == OutputEvent("value", "ready")
            break
        events = [seen.set() or event async for event in live.output(job_id)]
    assert sorted(each.value for each in events[1:-1]) == list(range(20))
    assert events[-1] == OutputEvent("end", state="done")
    while asyncio.all_tasks() - before:
        await asyncio.sleep(0.01)
    await live.close()


def test_raising_the_retention_does_not_hide_expired_checkpoints(queue, client, monkeypatch):
    charges = []
    job_id = run(queue, lambda _, job: job.step("charge", charges.append, 1) or 1 / 0).id
    client.trim_log(journal_of(queue), client.describe_log(journal_of(queue)).committed_end)
    monkeypatch.setattr(time, "time", lambda: time.time_ns() / 1e9 + 31 * 86400)
    sidelog.Queue(queue.name, client=client, checkpoints=90 * 86400).setup()
    client.retry_dead(queue.log, queue.group)
    queue.work(until_empty=True)
    assert charges == [1] and "checkpoints" in queue.status(job_id).error


def test_an_attempt_from_a_replaced_log_runs_no_step(queue, client):
    charges = []

    @queue.task
    def charge(_, job):
        client.delete_log(queue.log)
        client.delete_log(journal_of(queue))
        job.step("charge", charges.append, 1)

    charge.enqueue()
    queue.work(until_empty=True)
    assert charges == []


@pytest.mark.parametrize("keeps_output", [True, False])
def test_an_attempt_reads_no_more_output_because_of_earlier_attempts(queue, monkeypatch, keeps_output):
    sizes, parse = [], reading.parse_key_page

    def count_values(fields):
        page = parse(fields)
        sizes[-1] += sum(record.key.startswith(b"output/") for record in page.records)
        return page

    def task(_, job):
        sizes.append(0)
        job.step("draft", lambda: [job.emit(each) for each in range(10)])
        if not keeps_output:
            job.emit("waiting")
        if len(sizes) < 6:
            raise sidelog.Snooze(0)

    monkeypatch.setattr(reading, "parse_key_page", count_values)
    run(queue, task)
    assert sizes == [0] * 6 if keeps_output else all(10 <= size <= 12 for size in sizes[1:])


def test_a_job_that_emits_sees_a_cancel_before_its_next_regular_extension(queue, monkeypatch):
    monkeypatch.setattr("sidelog._core.leases._LEASE_AFTER_DISCONNECT", 600)
    seen = []

    def task(_, job):
        job.emit("started")
        job.step("first", int)  # waits for the check that was sent beside the mark
        time.sleep(0.1)
        queue.cancel(job.id)
        seen.append(job.lost.wait(30))

    run(sidelog.Queue(queue.name, client=queue.client, lease=600), task)
    assert seen == [True]


def test_after_a_shutdown_only_the_steps_that_have_not_read_lost_are_stored(queue):
    calls, started, aborted = [], threading.Barrier(3), threading.Event()

    @queue.task
    def task(_, job):
        def call(name, wait):
            calls.append(name)
            if len(calls) <= 2:
                started.wait()
                wait()
                aborted.set()

        with ThreadPoolExecutor() as pool:
            pool.submit(job.step, "charge", call, "charge", aborted.wait)
            pool.submit(job.step, "reply", call, "reply", lambda: job.lost.wait())

    job_id, worker = task.enqueue().id, queue.worker().start()
    started.wait()
    worker.stop(0)
    worker.join()
    queue.work(until_empty=True)
    assert (queue.status(job_id).state, sorted(calls)) == ("done", ["charge", "reply", "reply"])
