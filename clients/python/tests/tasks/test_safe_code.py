"""Ordinary code that stops at an abort, catches a step's exception, or uses keys that JSON changes.

test/client/tasks/scenarios/ has the behavior that Python shares with TypeScript.
"""

import asyncio
import contextlib
import copy
import json
import pickle
import threading
import time

import pytest

import sidelog

PRICES = {7: 100, 8: 250}


def run(function, *input, **options):
    """Runs a job in the test mode until it has ended."""
    queue = sidelog.Queue("q", results=60, max_attempts=3)
    with queue.testing() as test:
        queue.task(function, name="t", **options).enqueue(*input)
        for _ in range(3):
            with contextlib.suppress(Exception):
                test.run()
        return test.jobs[0]


@pytest.mark.parametrize("looks", [True, False])
def test_a_handler_that_returns_after_the_abort_is_done_only_if_it_has_not_looked(client, log, looks):
    started, attempts = threading.Event(), []

    def handler(job):
        started.set()
        job.lost.wait() if looks else time.sleep(0.1)

    client.append(log, "x")
    worker = sidelog.Worker(client, log, "g", handler).start()
    started.wait()
    worker.stop(0)
    worker.join()
    client.work(log, "g", lambda job: attempts.append(job.attempt), until_empty=True)
    assert attempts == ([1] if looks else [])


async def test_a_handler_that_swallows_its_cancellation_is_not_done(client, log):
    started, attempts = asyncio.Event(), []

    async def handler(_):
        started.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(60)

    client.append(log, "x")
    async with sidelog.AsyncClient() as other, other.worker(log, "g", handler, shutdown_timeout=0):
        await started.wait()
    client.work(log, "g", lambda job: attempts.append(job.attempt), until_empty=True)
    assert attempts == [1]


class Declined(Exception):
    def __init__(self):
        super().__init__("no funds")
        self.code = 51


def charge(job):
    if job.attempt == 1:
        raise Declined


def test_a_replayed_failure_describes_its_exception_and_is_fatal_unless_it_is_caught():
    def task(catches_replay, job):
        try:
            job.step("card", charge, job)
        except Declined:
            job.step("invoice", int)
        except sidelog.StepFailed as error:
            if not catches_replay:
                raise
            return [error.step, error.name, str(error), error.fields]
        assert job.attempt > 1

    assert run(task, True).result == ["card", "Declined", "no funds", {"code": 51}]
    dead = run(task, False)
    assert (dead.state, dead.attempts) == ("dead", 2) and "Declined of the step 'card'" in dead.error


def test_a_failure_that_is_raised_as_a_cause_is_voided():
    def task(_, job):
        try:
            job.step("card", charge, job)
        except Declined as error:
            job.step("release", int)
            raise OSError from error

    assert run(task).state == "done"


def test_a_cleanup_after_a_task_group_stores_neither_the_failure_nor_its_canceled_sibling():
    async def task(_, job):
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(job.step("slow", asyncio.sleep, 60 if job.attempt == 1 else 0))
                group.create_task(job.step("card", charge, job))
        finally:
            await job.step("release", int)

    assert run(task).state == "done"


@pytest.mark.parametrize("source", ["step", "replayed step", "enclosing step", "input"])
def test_using_the_type_of_a_converted_key_makes_the_job_dead(source):
    for use in [
        lambda prices: prices.get(7, 0),
        lambda prices: 7 in prices,
        lambda prices: prices == PRICES,
        lambda prices: prices.update({7: 1}),
        lambda prices: [key for key in prices if key == 7],
        lambda prices: {key: 2 * price for key, price in prices.items()},
        lambda prices: copy.deepcopy(prices)[7],
        sorted,
    ]:
        effects = []

        def task(value, job, use=use, effects=effects):
            if source == "enclosing step":
                value = job.step("s", job.step, "inner", lambda: {"all": [PRICES]})
            elif source != "input":
                value = job.step("s", lambda: effects.append("s") or {"all": [PRICES]})
            assert source != "replayed step" or job.attempt > 1
            with contextlib.suppress(Exception):
                use(value["all"][0])
            job.step("next", effects.append, "next")

        job = run(task, {"all": [PRICES]})
        assert (job.state, job.attempts) == ("dead", 1 + (source == "replayed step"))
        assert effects in ([], ["s"]) and "the type of the key 'all.0." in job.error
        assert ("its input" if source == "input" else "the step 's'") in job.error


def test_code_that_does_not_depend_on_the_type_of_the_keys_succeeds():
    def task(given, job):
        prices = job.step("s", lambda: PRICES)
        assert (prices["7"], prices.get(9), sum(prices.values()), job.headers) == (100, None, 350, {})
        assert {int(key): prices[key] for key in prices} == pickle.loads(pickle.dumps(prices)) == PRICES
        assert json.loads(json.dumps(prices)) == prices and given.get(7) is None
        return [prices, job.step("tuple", lambda: (1, 2))]

    assert run(task, {"7": 1}).result == [{"7": 100, "8": 250}, [1, 2]]


@pytest.mark.parametrize("key", [-1, 0.5, 1e-30, True, False, None])
def test_every_kind_of_converted_key_is_guarded(key):
    assert "the type of the key" in run(lambda value: value.get(key), {key: 1, "total": 1}).error


def test_keys_that_a_schema_converts_back_are_no_loss():
    def schema(prices):
        return {int(key): price for key, price in prices.items()}

    assert run(lambda prices: prices[7], PRICES, schema=schema).result == 100


def test_an_input_with_too_many_dicts_to_list_is_guarded():
    assert "'9999.7'" in run(lambda carts: carts[-1].get(7), [PRICES] * 10_000).error


def test_string_keys_next_to_too_many_dicts_to_list_get_no_guard():
    assert run(lambda rows: dict(rows[-1][1]), [[PRICES, {"7": 1}]] * 5_000).result == {"7": 1}


def test_an_irregular_input_with_too_many_dicts_to_list_is_refused_but_a_step_stores_it():
    rows = [[PRICES]] * 5_000 + [[{"7": 1}]]
    with pytest.raises(TypeError, match="too many different parts"):
        run(len, rows)
    assert run(lambda _, job: dict(job.step("read", lambda: rows)[-1][0]), 0).result == {"7": 1}


def test_a_field_that_a_typescript_input_has_lost_is_guarded(queue):
    task = queue.task(lambda order: order.get("total"), name="t")
    descriptions = ['[{"paths":[[]],"fields":["total"]}]', "[7]"]
    jobs = [task.enqueue({"cents": 1}, headers={"sidelog-task-lost": each}) for each in descriptions]
    queue.work(until_empty=True)
    used, malformed = (queue.status(job.id).error for job in jobs)
    assert "the field 'total' of its input" in used and "malformed" in malformed
