"""The outbox and its relay."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import timedelta

import jobs
import psycopg
import pytest
from django.core.management import call_command
from django.db import connection, transaction
from django.tasks import default_task_backend as backend
from django.tasks.exceptions import TaskResultDoesNotExist
from sidelog.django import tenant
from sidelog.django.outbox.models import Entry

from support import finished, until

OUTBOX = "sidelog.django.outbox.OutboxBackend"


@pytest.fixture(autouse=True)
def outbox(configure):
    configure(OUTBOX)


def enqueued(name="default"):
    queue = backend.queue(name)
    return [record.json()["args"][0] for record in queue.client.consume(queue.log)]


def drain():
    call_command("sidelog_relay", until_empty=True)


@contextmanager
def blocked_deletes():
    """Stops relays between enqueueing and deleting. Yields a function that counts the stopped relays."""
    with psycopg.connect(user="postgres") as other:
        other.execute("LOCK sidelog_outbox_entry IN SHARE MODE")
        yield lambda: other.execute(
            "SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'relation'"
        ).fetchone()[0]


def test_the_migration_matches_the_model():
    call_command("makemigrations", "sidelog_outbox", check=True)


def test_a_rollback_discards_the_task():
    with transaction.atomic():
        lost = jobs.echo.enqueue("rolled back")
        transaction.set_rollback(True)
    jobs.echo.enqueue("committed \0")
    drain()
    assert enqueued() == ["committed \0"]
    with pytest.raises(TaskResultDoesNotExist):
        lost.refresh()


def test_a_task_keeps_its_id_and_tenant(manage):
    with tenant("acme"):
        result, keyed = jobs.flaky.enqueue(0), jobs.own_tenant.enqueue()
    assert backend.get_result(result.id) == result and result.job_id is None
    relay, _ = manage("sidelog_relay"), manage("sidelog_worker")
    assert (finished(result).return_value[0], finished(keyed).return_value) == (result.id, "acme")
    assert backend.queue().status(result.job_id).state == "done"
    relay.terminate()
    relay.exits()


@pytest.mark.parametrize("delay", [None, timedelta(hours=1)])
def test_a_relay_that_is_killed_before_its_delete_causes_no_duplicate(manage, delay):
    queue = backend.queue()
    jobs.echo.using(run_after=delay).enqueue("once")

    def job_count():
        return len(enqueued()) + len(queue.client.list_scheduled(queue.log))

    with blocked_deletes() as blocked:
        relay = manage("sidelog_relay")
        until(blocked)
        relay.kill()
        relay.wait()
    assert (job_count(), Entry.objects.count()) == (1, 1)
    drain()
    assert (job_count(), Entry.objects.count()) == (1, 0)
    assert queue.client.describe_log(queue.log).idempotency_window == timedelta(hours=24)


def test_a_row_that_is_resent_after_the_window_is_enqueued_twice(configure):
    configure(OUTBOX, idempotency_window=1)
    jobs.echo.enqueue("twice")
    entry = Entry.objects.get()
    until(lambda: entry.save() or drain() or enqueued() == ["twice", "twice"])


def test_two_relays_share_the_rows(manage):
    for number in range(250):
        jobs.echo.enqueue(number)
    with blocked_deletes() as blocked:
        relays = [manage("sidelog_relay", "--until-empty") for _ in range(2)]
        until(lambda: blocked() == 2)
    for relay in relays:
        relay.exits()
    assert sorted(enqueued()) == list(range(250))


def test_the_rows_of_a_frozen_relay_are_released(configure, manage):
    configure(OUTBOX, timeout=1)
    jobs.echo.enqueue("once")
    with blocked_deletes() as blocked:
        frozen = manage("sidelog_relay")
        until(blocked)
        frozen.send_signal(signal.SIGSTOP)
    manage("sidelog_relay", "--until-empty").exits()
    frozen.send_signal(signal.SIGCONT)
    jobs.echo.enqueue("later")
    until(lambda: not Entry.objects.exists())
    assert enqueued() == ["once", "later"]


def test_a_row_that_commits_after_a_newer_row_is_not_skipped(manage):
    def commit_newer():
        jobs.echo.enqueue("newer")
        until(lambda: not Entry.objects.exists())
        connection.close()

    manage("sidelog_relay")
    with transaction.atomic(), ThreadPoolExecutor(1) as thread:
        jobs.echo.enqueue("older")
        thread.submit(commit_newer).result()
        assert enqueued() == ["newer"]
    until(lambda: enqueued() == ["newer", "older"])


def test_the_relay_outlasts_outages_of_sidelog_and_postgresql(configure, manage, server, postgres):
    configure(OUTBOX, timeout=2)
    relay = manage("sidelog_relay")
    jobs.echo.enqueue(1)
    until(lambda: not Entry.objects.exists())
    with server.stopped():
        result = jobs.echo.enqueue(2)
        relay.expect("will retry")
        assert backend.get_result(result.id).status == "READY"
    with postgres.stopped():
        relay.expect("will reconnect")
        connection.close()
    jobs.echo.enqueue(3)
    until(lambda: not Entry.objects.exists())
    assert enqueued() == [1, 2, 3]


def test_rejected_rows_are_kept_and_do_not_block_others(capfd):
    large, corrupt = jobs.echo.enqueue("x" * 20_000_000), jobs.echo.enqueue("repaired")
    row = Entry.objects.filter(result_id=corrupt.id)
    original = row.get().call
    row.update(call="{")
    jobs.echo.enqueue("good")
    drain()
    assert capfd.readouterr().out.count(f"signal {large.id} FAILED") == 1
    assert (enqueued(), Entry.objects.count()) == (["good"], 2)
    assert finished(large).status == "FAILED" and "TOO_LARGE" in large.errors[0].traceback
    row.update(call=original)
    call_command("sidelog_relay", retry_rejected=True)
    drain()
    assert (enqueued(), Entry.objects.get().result_id) == (["good", "repaired"], large.id)


def test_a_full_queue_keeps_its_rows_and_does_not_block_other_queues(configure, manage):
    configure(OUTBOX, timeout=2)
    queue = backend.queue()
    queue.client.ensure_log(queue.log, budget_bytes=1 << 20)
    for _ in range(6):
        jobs.echo.enqueue("x" * 400_000)
    jobs.echo.using(queue_name="mail").enqueue("mail")
    manage("sidelog_relay").expect("will retry")
    until(lambda: not Entry.objects.filter(queue="mail").exists())
    assert enqueued("mail") == ["mail"] and len(enqueued()) < 6
    queue.client.alter_log(queue.log, budget_bytes=0)
    until(lambda: not Entry.objects.exists())
    assert len(enqueued()) == 6


def test_a_row_that_differs_when_it_is_resent_counts_as_enqueued():
    result = jobs.echo.enqueue("first")
    entry = Entry.objects.get()
    drain()
    entry.call = entry.call.replace("first", "second")
    entry.save()
    drain()
    assert (enqueued(), backend.get_result(result.id).status) == (["first"], "READY")
