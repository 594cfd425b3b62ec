"""A task waits for the commit of its transaction. Each test runs on PostgreSQL and on SQLite."""

import asyncio
import signal
import unittest
from contextlib import contextmanager, suppress
from datetime import timedelta

import jobs
import pytest
import sidelog
from asgiref.sync import async_to_sync
from django import test
from django.db import Error, IntegrityError, connections, transaction
from django.http import HttpResponse
from django.tasks import default_task_backend as backend
from django.urls import path
from django.utils import timezone
from shop.models import Line, Order

from support import finished, until


def view(request, item):
    jobs.echo.enqueue(item)
    assert item not in queued()
    if item == "fails":
        raise jobs.Declined
    return HttpResponse()


urlpatterns = [path("<item>", view)]


def queued():
    """Returns the argument of each task that a worker would run now."""
    queue = backend.queue()
    return [record.json()["args"][0] for record in queue.client.consume(queue.log)]


def scheduled():
    queue = backend.queue()
    return [each.record.json()["args"][0] for each in queue.client.list_scheduled(queue.log)]


@contextmanager
def rolled_back(database, **options):
    with pytest.raises(jobs.Declined), transaction.atomic(database, **options):
        yield
        raise jobs.Declined


def test_a_commit_releases_the_tasks_in_order_and_a_rollback_cancels_them(database, manage):
    signing = {"secret": "s" * 32, "expires_at": timezone.now() + timedelta(hours=1)}
    with rolled_back(database):
        canceled = jobs.echo.enqueue("canceled")
    with transaction.atomic(database):
        result, _ = jobs.flaky.enqueue(0), jobs.echo.enqueue("second")
        assert (queued(), backend.get_result(result.id)) == ([], result)
        with pytest.raises(ValueError, match="committed"):
            backend.queue().link(result.job_id, **signing)
    jobs.echo.enqueue("third")
    assert (queued(), scheduled()) == ([0, "second", "third"], [])
    link = backend.queue().link(result.job_id, **signing)
    manage("sidelog_worker", "--until-empty").exits()
    assert finished(result).return_value[0] == result.id
    assert link == backend.queue().link(result.job_id, **signing)
    assert finished(canceled).status == "FAILED"


def test_atomic_requests(database, monkeypatch):
    monkeypatch.setitem(connections.settings[database], "ATOMIC_REQUESTS", True)
    with test.override_settings(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["testserver"]):
        client = test.Client(raise_request_exception=False)
        assert [client.get(f"/{item}").status_code for item in ("fails", "works")] == [500, 200]
    assert (queued(), scheduled()) == (["works"], [])


def test_a_savepoint_cancels_only_its_own_tasks(database):
    with transaction.atomic(database):
        with rolled_back(database):
            jobs.echo.enqueue("first savepoint")
        jobs.echo.enqueue("before")
        with rolled_back(database), transaction.atomic(database):
            jobs.echo.enqueue("nested")
        with transaction.atomic(database):
            jobs.echo.enqueue("released")
        savepoint = connections[database].savepoint()
        for _ in range(2):
            jobs.echo.enqueue("manual")
            transaction.savepoint_rollback(savepoint, database)
        assert queued() == []
    with transaction.atomic(database), rolled_back(database, savepoint=False):
        jobs.echo.enqueue("without a savepoint")
    with transaction.atomic(database):
        jobs.echo.enqueue("marked")
        transaction.set_rollback(True, database)
    assert (queued(), scheduled()) == (["before", "released"], [])


def test_a_task_waits_for_every_database(database):
    other = "sqlite" if database == "default" else "default"
    with transaction.atomic(database):
        with transaction.atomic(other):
            jobs.echo.enqueue("both")
        with rolled_back(other):
            jobs.echo.enqueue("inner rollback")
        assert queued() == []
    with rolled_back(database), transaction.atomic(other):
        jobs.echo.enqueue("outer rollback")
    assert (queued(), scheduled()) == (["both"], [])


def test_a_commit_callback_that_raises_loses_no_task(database):
    with pytest.raises(ZeroDivisionError), transaction.atomic(database):
        transaction.on_commit(lambda: jobs.echo.enqueue("callback"), database)
        transaction.on_commit(lambda: 1 / 0, database)
        jobs.echo.enqueue("direct")
    with rolled_back(database):
        jobs.echo.enqueue("canceled")
    assert (queued(), scheduled()) == (["direct", "callback"], [])


def test_a_refused_commit_and_a_closed_connection_cancel_the_task(database):
    with pytest.raises(IntegrityError), transaction.atomic(database):
        Line.objects.using(database).create(order_id=-1)
        jobs.echo.enqueue("refused")
    with transaction.atomic(database):
        jobs.echo.enqueue("before the close")
        connections[database].close()
        jobs.echo.enqueue("after the close")
    assert (queued(), scheduled()) == ([], [])


def test_the_commit_of_an_aborted_postgresql_transaction_cancels_the_task():
    with transaction.atomic(), connections["default"].cursor() as cursor, suppress(Error):
        jobs.echo.enqueue("aborted")
        cursor.execute("SELECT 1 / 0")
    assert (queued(), scheduled()) == ([], [])


def test_a_commit_with_an_unknown_outcome_leaves_the_task_scheduled(postgres):
    with pytest.raises(Error), transaction.atomic():
        Order.objects.create(item="tea")
        jobs.echo.enqueue("unknown")
        postgres.stop()
        postgres.start()
    assert (queued(), scheduled()) == ([], ["unknown"])


def test_manual_transactions(database):
    transaction.set_autocommit(False, database)
    try:
        jobs.echo.enqueue("no statement")
        for end in (transaction.rollback, transaction.commit):
            Order.objects.using(database).create(item="tea")
            jobs.echo.enqueue(end.__name__)
            assert queued() == ["no statement"]
            end(database)
    finally:
        connections[database].close()
    assert (queued(), scheduled()) == (["no statement", "commit"], [])


def test_run_after_keeps_its_time(database):
    due = (timezone.now() + timedelta(minutes=5)).replace(microsecond=0)
    with rolled_back(database):
        jobs.echo.using(run_after=due).enqueue("canceled")
    with transaction.atomic(database):
        jobs.echo.using(run_after=due).enqueue("later")
        jobs.echo.using(run_after=timedelta(0)).enqueue("now")
        assert queued() == []
    [pending] = backend.queue().client.list_scheduled(backend.queue().log)
    assert (queued(), pending.due) == (["now"], due)


def test_a_rollback_cancels_a_task_that_has_become_due(database):
    with rolled_back(database):
        result = jobs.echo.using(run_after=timedelta(seconds=0.05)).enqueue("due")
        until(queued)
    assert backend.queue().status(result.job_id).state == "canceled"


def test_aenqueue_waits_for_the_transaction_of_its_caller(database):
    with rolled_back(database):
        async_to_sync(jobs.echo.aenqueue)("canceled")
    with transaction.atomic(database):
        async_to_sync(jobs.echo.aenqueue)("committed")
        assert queued() == []
    asyncio.run(jobs.echo.aenqueue("outside"))
    assert (queued(), scheduled()) == (["committed", "outside"], [])


def test_the_transaction_of_a_test_case_is_ignored(database):
    class Case(test.TestCase):
        databases = {"default", "sqlite"}

        def test(self):
            with self.captureOnCommitCallbacks(using=database) as callbacks:
                jobs.echo.enqueue("plain")
                with rolled_back(database):
                    jobs.echo.enqueue("canceled")
                with transaction.atomic(database):
                    with transaction.atomic(database):
                        jobs.echo.enqueue("committed")
                    assert queued() == ["plain"]
                with transaction.atomic(database, savepoint=False):
                    jobs.echo.enqueue("without a savepoint")
            assert callbacks == []

    outcome = unittest.TestSuite([Case("test")]).run(unittest.TestResult())
    assert (outcome.testsRun, outcome.errors, outcome.failures) == (1, [], [])
    assert (queued(), scheduled()) == (["plain", "committed", "without a savepoint"], [])


def test_the_test_mode_of_a_queue(database, configure):
    with configure(results=0).queue().testing() as tester:
        with rolled_back(database):
            jobs.echo.enqueue()
        with transaction.atomic(database):
            jobs.echo.enqueue()
        assert [job.state for job in tester.jobs] == ["canceled", "waiting"]


def test_a_task_runs_within_an_hour_after_its_process_is_killed(manage):
    script = (
        "import os, jobs; from django.db import transaction\n"
        "with transaction.atomic(): jobs.echo.enqueue('orphan'); os.kill(os.getpid(), 9)"
    )
    manage("shell", "--no-imports", "-c", script).exits(-signal.SIGKILL)
    [pending] = backend.queue().client.list_scheduled(backend.queue().log)
    assert timedelta(minutes=55) < pending.due - timezone.now() <= timedelta(hours=1)


@pytest.mark.parametrize("commits", [True, False])
def test_the_end_of_a_transaction_outlasts_an_outage(monkeypatch, server, commits):
    monkeypatch.setattr(backend.queue(), "_timeout", 0.5)  # shortens only the release and the cancellation
    with transaction.atomic():
        jobs.echo.enqueue("task")
        transaction.set_rollback(not commits)
        server.stop()
    server.start()
    with sidelog.connect() as client:
        until(lambda: not client.list_scheduled(backend.queue().log))
    until(lambda: queued() == ["task"] * commits)


def test_an_enqueue_whose_response_is_lost_is_canceled(monkeypatch):
    queue, enqueue = backend.queue(), backend.queue().enqueue

    def lose_response(*args, **kwargs):
        enqueue(*args, **kwargs)
        error = sidelog.Unavailable(sidelog.Code.CONNECTION_LOST, "the connection was lost")
        error.outcome_unknown = True
        raise error

    monkeypatch.setattr(queue, "enqueue", lose_response)
    with pytest.raises(sidelog.Unavailable), transaction.atomic():
        jobs.echo.enqueue("lost")
    until(lambda: not scheduled())
    assert queued() == []
