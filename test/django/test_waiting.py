"""`get_result` finds a waiting task whose history has expired."""

from datetime import timedelta

import jobs
import pytest
import sidelog
from django.db import transaction
from django.tasks import default_task_backend as backend
from django.tasks.exceptions import TaskResultDoesNotExist

from support import finished, until

MONTH = timedelta(days=30)


def expire_history():
    with sidelog.connect() as client:
        log = f"{backend.options['namespace']}-history"
        end = client.describe_log(log).committed_end
        assert client.trim_log(log, end) == end


def assert_found(result):
    found = backend.get_result(result.id)
    assert (found.status, found.args, found.task.queue_name) == ("READY", result.args, result.task.queue_name)
    assert abs(found.enqueued_at - result.enqueued_at) < timedelta(seconds=30)
    return found


def test_a_delayed_task_is_found_before_and_after_it_is_due(manage):
    task, queue = jobs.echo.using(queue_name="mail", run_after=MONTH), backend.queue("mail")
    results = [task.enqueue(index) for index in range(3)]
    expire_history()
    assert [assert_found(each).job_id for each in results] == [each.job_id for each in results]
    queue.client.run_scheduled(queue.log, queue.status(results[1].job_id).scheduled_id)
    until(lambda: queue.status(results[1].job_id).state == "waiting")
    assert assert_found(results[1]).task.run_after > results[1].enqueued_at + MONTH / 2
    assert queue.cancel(results[2].job_id)
    manage("sidelog_worker", "--until-empty").exits()
    assert [finished(each).status for each in results[1:]] == ["SUCCESSFUL", "FAILED"]


def test_a_task_in_the_backlog_is_found_until_it_has_ended(manage):
    plain = jobs.echo.enqueue("plain")
    with transaction.atomic():
        held = jobs.echo.enqueue("held")
        jobs.echo.enqueue(held.id)
        expire_history()
        assert_found(held)
    assert_found(plain)
    assert_found(held)
    manage("sidelog_worker", "--until-empty").exits()
    expire_history()
    for result in (plain, held):
        with pytest.raises(TaskResultDoesNotExist):
            result.refresh()


def test_a_task_of_the_outbox_is_found(configure, manage):
    outbox = configure("sidelog.django.outbox.OutboxBackend")
    results = [jobs.echo.enqueue("now"), jobs.echo.using(run_after=MONTH).enqueue("later")]
    manage("sidelog_relay")
    until(lambda: not outbox.entries().exists())
    expire_history()
    assert all(assert_found(result).job_id for result in results)


def test_an_id_of_release_0_10_is_found_in_any_queue(monkeypatch):
    result_id = "task_" + "a" * 32
    backend.queue("mail").enqueue("jobs.echo", {"args": [1], "id": result_id}, after=MONTH)
    monkeypatch.setattr(backend, "queues", set())
    assert backend.get_result(result_id).args == [1]
    with pytest.raises(TaskResultDoesNotExist):
        backend.get_result("task_" + "b" * 32)
