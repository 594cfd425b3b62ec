"""The creation of queues, permissions, outages and restores."""

import asyncio
from datetime import timedelta
from queue import SimpleQueue

import pytest

import sidelog


def echo(value):
    return value


async def until_logged(caplog, text):
    while text not in caplog.text:
        await asyncio.sleep(0.01)


def test_first_use_creates_the_queue_and_keeps_an_operators_later_change(queue, client):
    with pytest.raises(sidelog.UnknownJob):
        queue.status(sidelog.Queue("other", client=client).enqueue("t").id)
    assert client.list_logs(queue.name) == []
    queue.enqueue("t")
    group, journal = (
        client.describe_group(queue.log, "tasks"),
        client.describe_log(f"{queue.log}.tasks.steps"),
    )
    assert (group.fair, group.labels, client.describe_log(queue.log).drop_read) == (True, {}, True)
    assert (journal.key_index, journal.retain) == (True, timedelta(days=30))
    client.alter_log(queue.log, drop_read=False)
    queue.setup()
    assert not client.describe_log(queue.log).drop_read


def test_an_existing_log_gets_a_warning_instead_of_deletion(client, log, caplog):
    sidelog.Queue(log, client=client).work(until_empty=True)
    assert not client.describe_log(log).drop_read and "keeps finished jobs forever" in caplog.text


def test_only_a_worker_changes_settings_and_it_retires_undeclared_crons(queue, client):
    queue.task(echo).cron(86400, "nightly")
    queue.setup()
    newer = sidelog.Queue(queue.name, client=client, max_attempts=7, budget_bytes=1 << 21)
    newer.task(echo).enqueue(1)
    assert client.describe_group(queue.log, "tasks").max_attempts == 3
    offset = client.run_cron(queue.log, "echo")
    newer.work(until_empty=True)
    assert client.describe_group(queue.log, "tasks").max_attempts == 7
    assert client.describe_log(queue.log).budget_bytes == 1 << 21
    assert client.job_result(queue.log, "tasks", offset) == "nightly"
    [stored] = client.list_crons(queue.log, records=True)
    assert dict(stored.record.headers)["sidelog-task-cron"] == b"retired/%d" % (offset + 1)


async def test_a_worker_that_cannot_start_fails_loudly(queue, caplog, monkeypatch):
    monkeypatch.setattr("sidelog._tasks.async_queue._CHECK_TIMEOUT", 60)
    in_app = sidelog.AsyncQueue(queue.name)
    for each in (queue, in_app):
        each.task(echo).cron("61 * * * *", 1)
    with pytest.raises(sidelog.Refused, match='cron "echo".*61'):
        await in_app.lifespan()(None).__aenter__()
    queue.worker().start()
    await until_logged(caplog, "the worker has stopped")


def test_an_existing_queue_needs_only_produce_and_consume(own_server, tmp_path, caplog):
    def restart_with(*permissions):
        (tmp_path / "policy.csv").write_text("".join(f"p, local, q*, {each}\n" for each in permissions))
        own_server.kill()
        own_server.start("--policy", "policy.csv")
        queue.close()

    queue = sidelog.Queue("q", results=600, delay=0.07, checkpoints=3600)
    stepping = queue.task(lambda _, job: job.step("s", echo, 2), name="stepping")
    stepping.cron("CRON_TZ=Europe/Paris 0  3 29 2 *", {"a": 1}, key="acme", skip_if_running=True)
    queue.task(echo).cron(timedelta(days=300))
    queue.setup()
    restart_with("produce")
    plain = queue.enqueue("echo", 1).id
    assert queue.status(queue.enqueue("echo", after=3600).id).state == "scheduled"
    assert queue.client.list_jobs("q", "tasks", "dead") == []
    restart_with("consume")
    queue.work(until_empty=True)
    restart_with("produce", "consume")
    stepped = stepping.enqueue().id
    queue.work(until_empty=True)
    assert (queue.result(plain), queue.result(stepped), caplog.text) == (1, 2, "")
    sidelog.Queue("q", max_attempts=7).work(until_empty=True)
    assert "settings could not be updated" in caplog.text
    with pytest.raises(sidelog.Refused, match=r"setup\(\)"):
        sidelog.Queue("q2").enqueue("t")
    assert queue.client.list_logs("q2") == []


def test_a_worker_waits_for_its_server_and_can_stop_meanwhile(own_server, caplog):
    own_server.kill()
    queue = sidelog.Queue("q", results=600)
    task, stopped, worker = queue.task(echo), queue.worker().start(), queue.worker().start()
    asyncio.run(until_logged(caplog, "trying again"))
    stopped.stop()
    stopped.join()
    with pytest.raises(sidelog.Unavailable) as caught:
        task.enqueue(0, timeout=0.3)
    assert not caught.value.outcome_unknown
    own_server.start()
    assert task.result(task.enqueue(1).id, timeout=60) == 1
    worker.stop()
    worker.join()


def test_a_busy_worker_continues_a_job_from_its_checkpoint_after_a_restore(own_server):
    queue, observer = sidelog.Queue("q", results=600, lease=5, delay=0.001), sidelog.Queue("q")
    charges, ids = [], SimpleQueue()

    @queue.task
    def invoice(order, job):
        job.step("charge", lambda: charges.append(order) or job.emit("paid"))
        ids.put(job.id)
        if job.id == old:
            job.lost.wait()
        return order

    old, worker = invoice.enqueue(1).id, queue.worker()
    worker.start()
    assert ids.get(timeout=60) == observer.status(old).id
    own_server.run_command("backup", "copy")
    own_server.run_command("restore", "copy", "--data-dir", "restored")
    own_server.kill()
    own_server.start("--data-dir", "restored")
    new = ids.get(timeout=60)
    assert [each.value or each.state for each in observer.output(new)] == ["paid", "done"]
    assert (invoice.result(invoice.enqueue(2).id, timeout=60), charges) == (2, [1, 2])
    with pytest.raises(sidelog.UnknownJob):
        queue.status(old)
    worker.stop()
    worker.join()


async def test_an_oversized_input_or_a_full_log_fails_only_its_own_call(queue, client):
    full = sidelog.AsyncQueue(queue.name, client=sidelog.AsyncClient(), budget_bytes=1 << 20)
    inputs = ["a", "x" * client.max_batch, "b"]
    first, refused, last = await asyncio.gather(
        *(full.enqueue("t", each) for each in inputs), return_exceptions=True
    )
    assert (refused.name, refused.outcome_unknown) == ("BATCH_TOO_LARGE", False) and first.id != last.id
    for _ in range(2):
        await full.enqueue("t", "x" * 600_000)
    with pytest.raises(sidelog.Error) as caught:
        await full.enqueue("t", timeout=2)
    assert caught.value.name == "STORAGE_FULL" or caught.value.outcome_unknown
    client.alter_log(queue.log, budget_bytes=0)
    assert (await full.status((await full.enqueue("t")).id)).state == "waiting"
