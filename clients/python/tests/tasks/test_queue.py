"""Defining, enqueueing and running tasks, and the calls that accept a job id."""

import asyncio
import contextlib
import contextvars
import dataclasses
import json
import re
import threading
from pathlib import Path

import pytest

import sidelog
from sidelog._core.leases import Settlement
from sidelog._tasks.ids import JobRef, decode_job_id


def echo(value):
    return value


def test_job_ids_match_the_shared_vectors():
    vectors = json.loads((Path(__file__).parents[4] / "test/wire/job-id-vectors.json").read_text())
    for each in vectors["valid"]:
        ref = each["ref"]
        expected = JobRef(
            bytes.fromhex(ref["logUid"]), ref.get("offset", ref.get("scheduleId")), ref["kind"] == "delayed"
        )
        assert (decode_job_id(each["id"]), expected.id) == (expected, each["id"])
    for each in vectors["malformed"]:
        with pytest.raises(sidelog.UnknownJob):
            decode_job_id(each["id"])


def test_a_job_has_one_id_and_its_function_gets_the_arguments_that_it_declares(queue):
    full = queue.task(lambda value, job: [value, job.id, job.key, job.headers], name="full")
    bare = queue.task(lambda: "bare", name="bare")
    defaults = queue.task(lambda value=5, factor=2: value * factor, name="defaults")
    ids = [full.enqueue("é", key="acme", headers={"a": "b"}).id, bare.enqueue().id, defaults.enqueue().id]
    assert queue.status(ids[0]).state == "waiting"
    queue.work(until_empty=True)
    assert [queue.result(each) for each in ids] == [["é", ids[0], "acme", {"a": "b"}], "bare", 10]
    assert (queue.status(ids[0]).id, queue.status(ids[0]).state) == (ids[0], "done")
    assert not queue.cancel(ids[0])


def test_enqueue_many_returns_the_ids_in_order_across_batches(queue):
    task = queue.task(lambda text: text[0], name="first")
    jobs = task.enqueue_many(letter * (queue.client.max_batch // 3) for letter in "abcde")
    queue.work(until_empty=True)
    assert "".join(task.result(job.id) for job in jobs) == "abcde"


def test_a_delayed_job_gets_a_permanent_id_when_it_is_due(queue, client):
    job_id = queue.task(lambda _, job: job.id, name="own-id").enqueue(after=3600).id
    pending = queue.wait(job_id, 0.01)
    assert (pending.id, pending.state, pending.offset) == (job_id, "scheduled", None)
    assert pending.due_at == client.list_scheduled(queue.log)[0].due
    with pytest.raises(ValueError, match="permanent id"):
        queue.link(job_id, secret="s" * 32)
    worker = queue.worker().start()
    client.run_scheduled(queue.log, pending.scheduled_id)
    assert queue.result(job_id) == queue.status(job_id).id != job_id
    worker.stop()
    worker.join()


@pytest.mark.parametrize("after", [None, 3600])
def test_an_idempotency_key_returns_the_first_job_which_can_be_canceled(queue, after):
    first, second = (
        queue.enqueue("t", 1, idempotency_key="k", after=after, headers={"traceparent": trace})
        for trace in "ab"
    )
    assert (first.duplicate, second) == (False, sidelog.Enqueued(first.id, True))
    with pytest.raises(sidelog.Error, match="TIMED_OUT"):
        queue.result(first.id, timeout=0.01)
    assert queue.cancel(first.id)
    assert list(queue.output(first.id)) == [sidelog.OutputEvent("end", state="canceled")]
    with pytest.raises(sidelog.NoResult, match=f"{first.id}.*canceled"):
        queue.result(first.id)


@pytest.mark.parametrize("after", [None, 3600])
def test_an_id_from_a_deleted_log_never_selects_a_new_job(queue, client, after):
    old = queue.enqueue("t", after=after).id
    client.delete_log(queue.log)
    new = queue.enqueue("t", after=after).id
    assert client.describe_log(queue.log).drop_read
    for call in (queue.status, queue.result, queue.cancel, lambda each: list(queue.output(each))):
        with pytest.raises(sidelog.UnknownJob) as caught:
            call(old)
        assert caught.value.reason == "foreign"
    assert queue.status(new).state in ("waiting", "scheduled")


def test_invalid_input_is_refused_by_enqueue_and_is_dead_at_its_first_attempt(queue, client):
    order = dataclasses.make_dataclass("Order", ["number"])
    task = queue.task(lambda value: value.number, name="t", schema=lambda fields: order(**fields))
    with pytest.raises(TypeError, match="numbr"):
        task.enqueue({"numbr": 1})
    with pytest.raises(ValueError, match="must be JSON"):
        task.enqueue(order(float("nan")))
    with pytest.raises(TypeError, match="needs a schema"):
        queue.task(echo).enqueue(order(1))
    valid = task.enqueue(order(7)).id
    for value in ("{}", "{", '{"number":NaN}'):
        client.append(queue.log, value, headers={"task": "t"})
    client.append(queue.log, "{}")
    queue.work(until_empty=True)
    assert task.result(valid) == 7
    assert [job.attempts for job in client.list_jobs(queue.log, queue.group, "dead")] == [1] * 4


def test_an_unknown_task_is_snoozed_until_it_is_an_hour_old(queue, client, monkeypatch, caplog):
    job_id = queue.enqueue("newer").id
    worker = queue.worker().start()
    while client.describe_group(queue.log, queue.group).snoozed == 0:
        assert queue.wait(job_id, 0.01).state != "dead"
    assert "no task named 'newer'" in caplog.text
    monkeypatch.setattr("sidelog._tasks.dispatch._UNKNOWN_TASK_PATIENCE", 0)
    assert "no task named 'older'" in queue.wait(queue.enqueue("older").id).error
    worker.stop()
    worker.join()


def test_definition_errors_say_what_is_expected(queue):
    def add(a: int, b: int):
        return a + b

    @queue.task
    def greet(name: str):
        return name

    queue.task(echo)
    for define, message in [
        (lambda: queue.task(add), "'b' would receive the job"),
        (greet.enqueue, "its input 'name'"),
        (greet, r"enqueue\(\)"),
        (lambda: queue.task(lambda: 1, name="echo"), "already has a task"),
        (lambda: queue.task(lambda a, b, c: 1, name="t"), r"must accept \(input, job\)"),
        (lambda: queue.task(lambda: (yield), name="t"), "generator"),
        (lambda: queue.task("name"), "name="),
        (lambda: queue.enqueue("t", delay=1), "after"),
        (lambda: queue.enqueue("t", headers={"task": "other"}), "must not include"),
        (lambda: sidelog.Queue("a/b"), "name must be"),
        (lambda: sidelog.Queue("q", retries=3), "max_attempts"),
        (lambda: sidelog.AsyncQueue("q", client=queue.client), "AsyncClient"),
    ]:
        with pytest.raises((TypeError, ValueError), match=message):
            define()


def test_hooks_enclose_the_call_and_the_function_and_cannot_hide_a_failure(queue, caplog):
    trace = contextvars.ContextVar("trace")

    @contextlib.contextmanager
    def inject(call):
        call.headers["trace"] = f"{trace.get()}/{call.task}"
        yield

    @contextlib.contextmanager
    def extract(job):
        trace.set(job.headers["trace"])
        with contextlib.suppress(ZeroDivisionError):
            yield

    @queue.task
    async def awaiting(_, job):
        return await job.step("s", trace.get)

    queue.around_enqueue, queue.around_run = inject, extract
    plain = queue.task(lambda divisor: 1 / divisor and trace.get(), name="plain")
    trace.set("request")
    ids = [awaiting.enqueue().id, plain.enqueue(1).id, plain.enqueue(0).id]
    queue.work(until_empty=True)
    assert [queue.result(each) for each in ids[:2]] == ["request/awaiting", "request/plain"]
    assert queue.status(ids[2]).state == "dead"
    assert f"task 'plain', {ids[2]}, attempt 3" in caplog.text


def test_a_worker_prefers_its_first_queue(queue, client):
    bulk, order = sidelog.Queue(queue.name + "-bulk", client=client), []
    for each in (bulk, queue):
        each.task(lambda _, job: order.append(job.queue), name="t").enqueue()
    queue.work(then=[bulk], until_empty=True)
    assert order == [queue.name, bulk.name]


def test_an_async_queue_works_on_several_event_loops_in_turn(queue):
    shared = sidelog.AsyncQueue(queue.name, results=60)
    plain = shared.task(lambda _, job: job.step("s", threading.get_ident), name="plain")

    @shared.task
    async def double(number):
        return 2 * number

    async def serve():
        async with shared.lifespan(parallel=20)(None):
            assert await plain.result((await plain.enqueue()).id) != threading.get_ident()
            return [await double.result(job.id) for job in jobs]

    async def enqueue():
        return await asyncio.gather(*map(double.enqueue, range(70)))

    for _ in range(2):
        jobs = asyncio.run(enqueue())
        assert asyncio.run(serve()) == list(range(0, 140, 2))


def test_a_worker_reports_the_stored_options_that_its_code_omits(queue, client, caplog):
    options = {"job_timeout": 1.5, "fair": False, "checkpoints": 3600, "budget_bytes": 1 << 21}
    sidelog.Queue(queue.name, client=client, **options).work(until_empty=True)
    queue.setup()
    assert caplog.text == ""
    queue.work(until_empty=True)
    assert re.findall(r"option (\S+), .* or set (\S+) ", caplog.text) == [
        ("job_timeout=1.5", "job_timeout=0"),
        ("fair=False", "fair=True"),
        ("budget_bytes=2097152", "budget_bytes=0"),
        ("checkpoints=3600", "checkpoints=2592000"),
    ]


def test_a_snooze_sends_its_reason_within_the_size_limit(queue, monkeypatch):
    sent, encode = [], Settlement.encode
    monkeypatch.setattr(Settlement, "encode", lambda self: sent.append(self.error) or encode(self))

    @queue.task
    def wait():
        if not sent:
            raise sidelog.Snooze(0, "é" * 1000)

    job_id = wait.enqueue().id
    queue.work(until_empty=True)
    assert (sent[0], queue.status(job_id).state) == ("é" * 512, "done")


async def test_a_task_that_dies_while_it_blocks_the_loop_is_logged(queue, caplog):
    blocked = sidelog.AsyncQueue(queue.name, max_attempts=1, job_timeout=0.3)

    @blocked.task
    async def block(_, job):
        queue.wait(job.id)

    await block.enqueue(None)
    await blocked.work(until_empty=True)
    await blocked.close()
    assert "did not finish in the group's timeout" in caplog.text


def test_a_parameter_is_recognized_by_its_undefined_type_and_not_by_the_functions_name(queue):
    class TaskJobs:
        def send(self, order: Order):  # noqa: F821
            pass

        def refund(self, order: Order, reason: Reason):  # noqa: F821
            pass

        def log(self, value: Any, context: TaskJob):  # noqa: F821
            pass

    queue.task(TaskJobs().send)
    queue.task(TaskJobs().log).enqueue()
    with pytest.raises(TypeError, match="'reason' would receive the job"):
        queue.task(TaskJobs().refund)
