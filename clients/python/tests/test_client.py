"""The blocking client and its worker."""

import asyncio
import pickle
import queue
import threading

import pytest

import sidelog

WAIT = 10


def jobs_of(client, log, group="g"):
    jobs = []
    client.work(log, group, jobs.append, until_empty=True)
    return jobs


def test_a_pickled_client_works(client, log):
    client.append(log, "first")
    with pickle.loads(pickle.dumps(client)) as copy:
        assert copy.append(log, "second").offset == 1
    assert client.append(log, "third").offset == 2


def test_a_pickled_error_keeps_its_attributes(client):
    with pytest.raises(sidelog.Refused) as raised:
        client.append("missing", "x")
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (type(copy), copy.name, str(copy)) == (sidelog.Refused, "LOG_NOT_FOUND", str(raised.value))


@pytest.mark.parametrize("outcome", [sidelog.Retry("busy", 2), sidelog.Snooze(2)])
def test_a_retry_or_snooze_can_come_from_a_process_pool(outcome):
    copy = pickle.loads(pickle.dumps(outcome))
    assert (type(copy), str(copy), copy.delay_ms) == (type(outcome), str(outcome), 2000)


def test_timeout_limits_a_call_to_a_frozen_server(server, client, log):
    client.append(log, "first")
    with server.frozen(), pytest.raises(sidelog.Unavailable) as raised:
        client.append(log, "second", timeout=0.1)
    assert (raised.value.code, raised.value.outcome_unknown) == (sidelog.Code.TIMED_OUT, True)
    client.append(log, "third", timeout=WAIT)
    assert [record.value for record in client.consume(log)].count(b"third") == 1


def test_ensure_group_follows_a_change_and_a_rollback(client, log):
    for index, attempts in enumerate([3, 7, 3]):
        assert client.ensure_group(log, "mail", max_attempts=attempts) == (index == 0)
        client.append(log, "x")
        assert [job.max_attempts for job in jobs_of(client, log, "mail")] == [attempts]


def test_ensure_group_rejects_what_it_cannot_apply(client, log):
    with pytest.raises(sidelog.Refused, match="by_key cannot be changed"):
        client.ensure_group(log, "g", by_key=True)
    with pytest.raises(TypeError, match="not a group setting"):
        client.ensure_group(log, "g", attempts=3)


def test_urgent_jobs_run_first(client, log):
    urgent = f"{log}-urgent"
    client.create_log(urgent)
    client.ensure_group(urgent, "g")
    for name in (log, urgent, log, urgent):
        client.append(name, "x")
    assert [job.log for job in jobs_of(client, [urgent, log])] == [urgent, urgent, log, log]


def test_describe_job_reports_each_outcome(client, log):
    def handle(job):
        if job.value == b"bad":
            raise sidelog.Dead("no such address")

    good, bad = (client.append(log, value).offset for value in ("good", "bad"))
    assert client.describe_job(log, "g", good).state in ("not-reached", "waiting")
    client.work(log, "g", handle, until_empty=True)
    assert client.describe_job(log, "g", good).state == "finished"
    status = client.describe_job(log, "g", bad)
    assert (status.state, status.attempts) == ("dead", 1)
    assert status.error.startswith("sidelog.Dead: no such address\n  at handle (")


def test_a_canceled_job_does_not_run(client, log):
    canceled, kept = (client.append(log, value).offset for value in ("canceled", "kept"))
    client.cancel_job(log, "g", canceled)
    assert [job.value for job in jobs_of(client, log)] == [b"kept"]
    with pytest.raises(sidelog.Refused) as raised:
        client.cancel_job(log, "g", kept)
    assert raised.value.name == "WRONG_STATE"


def test_async_handlers_share_one_loop(client, log):
    loops = []

    async def handle(job):
        loops.append(asyncio.get_running_loop())

    sidelog.Producer(client, log).append(sidelog.Record(b"x") for _ in range(8))
    client.work(log, "g", lambda job: handle(job), parallel=4, until_empty=True)
    assert (len(loops), len(set(loops))) == (8, 1)


def test_the_shutdown_deadline_signals_the_handler_and_uses_no_attempt(client, log):
    started, stopped = queue.Queue(), threading.Event()

    def handle(job):
        started.put(job)
        if job.lost.wait(WAIT):
            stopped.set()
            raise RuntimeError("interrupted")

    client.append(log, "x")
    worker = sidelog.Worker(client, log, "g", handle, shutdown_timeout=0.05).start()
    started.get(timeout=WAIT)
    worker.stop()
    worker.join()
    assert stopped.is_set()
    assert [job.attempt for job in jobs_of(client, log)] == [1]


def test_the_error_for_an_oversized_record_states_the_limit(client, log):
    with pytest.raises(sidelog.Refused, match=f"BATCH_TOO_LARGE.*limit {client.max_batch}"):
        client.append(log, bytes(client.max_batch))
