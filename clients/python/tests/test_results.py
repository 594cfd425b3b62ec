"""Job outcomes and results."""

import asyncio
import pickle

import pytest

import sidelog


def test_a_result_is_what_the_handler_returned(client, log):
    values = [{"sum": 3}, b"\xff\0", "text", 0, False, None, "x" * 200_000, "y" * 200_000]
    client.ensure_group(log, "g", results=60)
    for _ in values:
        client.append(log, "job")
    client.work(log, "g", lambda job: values[job.record.offset], parallel=8, until_empty=True)
    assert [client.job_result(log, "g", offset) for offset in range(len(values))] == values
    assert [client.describe_job(log, "g", offset).result_state for offset in (0, 5)] == ["present", "empty"]


@pytest.mark.parametrize(
    ("value", "reason"),
    [(object(), "not JSON"), (float("nan"), "not JSON"), (bytes(300_000), "too large")],
    ids=["object", "nan", "large"],
)
def test_a_value_that_cannot_be_stored_does_not_fail_the_job(client, log, value, reason, caplog):
    client.ensure_group(log, "g", results=60)
    client.append(log, "job")
    client.work(log, "g", lambda job: value, until_empty=True)
    with pytest.raises(sidelog.NoResult, match=reason) as raised:
        client.job_result(log, "g", 0)
    assert (raised.value.status.outcome, raised.value.status.result_state) == ("done", "missing")
    assert reason in caplog.text


def test_a_group_without_results_ignores_the_value(client, log, caplog):
    client.append(log, "job")
    client.work(log, "g", lambda job: object(), until_empty=True)
    with pytest.raises(sidelog.NoResult, match="keeps no results") as raised:
        client.job_result(log, "g", 0)
    assert raised.value.status.outcome == "done"
    assert caplog.text == ""


def test_outcomes_tell_dead_from_canceled(client, log):
    def fail(job):
        raise sidelog.Dead("no such address")

    client.append(log, "dies")
    client.cancel_job(log, "g", client.append(log, "is canceled").offset)
    client.work(log, "g", fail, until_empty=True)
    assert [client.wait_for_job(log, "g", offset).outcome for offset in (0, 1)] == ["dead", "canceled"]
    with pytest.raises(sidelog.NoResult, match="no such address") as raised:
        client.job_result(log, "g", 0)
    assert pickle.loads(pickle.dumps(raised.value)).status == raised.value.status


def test_a_wait_ends_without_an_outcome(client, log):
    client.append(log, "job")
    assert client.wait_for_job(log, "g", 0, max_wait=0.05).outcome is None
    with pytest.raises(sidelog.Unavailable, match="job 0 has not ended") as raised:
        client.job_result(log, "g", 0, timeout=0.05)
    assert raised.value.code == sidelog.Code.TIMED_OUT


async def test_an_async_caller_awaits_the_result(log):
    async def double(job):
        await asyncio.sleep(0.05)
        return job.json()["n"] * 2

    async with sidelog.AsyncClient() as client:
        await client.ensure_group(log, "g", results=60)
        async with client.worker(log, "g", double, parallel=5):
            offsets = [(await client.append(log, {"n": n})).offset for n in range(5)]
            results = await asyncio.gather(*(client.job_result(log, "g", offset) for offset in offsets))
    assert results == [0, 2, 4, 6, 8]


def test_json_keeps_its_size_and_its_numbers(client, log):
    value = ["ж" * 100_000, 2**70, "\ud800"]
    client.ensure_group(log, "g", results=60)
    client.append(log, value)
    client.work(log, "g", lambda job: job.json(), until_empty=True)
    assert len(next(client.consume(log)).value) < 200_100
    assert client.job_result(log, "g", 0) == value


async def test_many_waits_do_not_hide_a_job_that_has_ended(client, log):
    sidelog.Producer(client, log).append([sidelog.Record(b"job")] * 1000)
    async with sidelog.AsyncClient() as app:
        *waits, last = [asyncio.ensure_future(app.wait_for_job(log, "g", n)) for n in range(1000)]
        await asyncio.sleep(0)
        assert (await app.wait_for_job(log, "g", 0, max_wait=0.05)).outcome is None
        with pytest.raises(sidelog.Unavailable, match="TIMED_OUT"):
            await app.wait_for_job(log, "g", 0, timeout=0.1)
        await app.cancel_job(log, "g", 999)
        assert (await last).outcome == "canceled"
    assert {error.name for error in await asyncio.gather(*waits, return_exceptions=True)} == {"CLIENT_CLOSED"}


async def test_a_wait_works_while_readers_use_all_long_polls(log):
    async with sidelog.AsyncClient() as app:
        await app.append(log, "job")
        reads = asyncio.gather(*(app.consume(log, 1, follow=True).__anext__() for _ in range(256)))
        await app.describe_job(log, "g", 0)
        assert (await app.wait_for_job(log, "g", 0, max_wait=0.2)).outcome is None
        await app.append(log, "ends the reads")
        await reads


def test_a_done_job_reports_when_it_ran(client, log):
    client.ensure_group(log, "g", results=60)
    client.append(log, "job")
    assert client.describe_job(log, "g", 0).claimed_at is None
    client.work(log, "g", lambda job: 1, until_empty=True)
    job = client.describe_job(log, "g", 0)
    assert job.attempts == 1
    assert 0 <= (job.settled_at - job.claimed_at).total_seconds() < 60
