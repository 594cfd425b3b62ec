"""Django's contract for a backend."""

import asyncio
import re
import subprocess
import sys
from collections import OrderedDict
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from http import HTTPStatus
from types import MappingProxyType

import jobs
import pytest
import sidelog
from django.core.checks import run_checks
from django.tasks import default_task_backend as backend
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist, TaskResultMismatch
from django.tasks.signals import task_enqueued
from django.test import override_settings
from django.utils import timezone
from django.utils.json import normalize_json
from shop.models import items
from sidelog.django import tenant

from support import finished, output_of, until


def test_importing_sidelog_does_not_import_django():
    subprocess.run(
        [sys.executable, "-c", "import sys, sidelog; assert 'django' not in sys.modules"], check=True
    )


def test_a_result_is_complete_after_its_record_is_dropped(manage):
    result = jobs.echo.using(queue_name="mail").enqueue((1, b"two"), name="\0é")
    assert len(result.id) < 64 and result.id == result.job_id
    assert backend.get_result(result.id) == result
    manage("sidelog_worker", "--until-empty").exits()
    queue = backend.queue("mail")
    assert queue.client.trim_log(queue.log, 1) == 1
    found = jobs.echo.get_result(result.id)
    assert found.return_value == [found.args, found.kwargs] == [[[1, "two"]], {"name": "\0é"}]
    assert (found.task.queue_name, found.attempts, found.errors) == ("mail", 1, [])
    assert found.enqueued_at <= found.started_at == found.last_attempted_at <= found.finished_at
    with pytest.raises(TaskResultMismatch):
        jobs.save.get_result(result.id)


def test_each_attempt_has_its_error_and_signals(manage):
    enqueued = []

    def receiver(task_result, **kwargs):
        enqueued.append(task_result)

    task_enqueued.connect(receiver)
    recovered, dead = jobs.flaky.enqueue(1), jobs.flaky.enqueue(2)
    assert enqueued == [recovered, dead]
    worker = manage("sidelog_worker")
    assert finished(recovered).return_value == [recovered.id, 2, 1]
    assert (finished(dead).status, dead.attempts) == ("FAILED", 2)
    assert [error.exception_class for error in dead.errors] == [jobs.Declined] * 2
    assert "Declined: attempt 2" in dead.errors[1].traceback and dead.finished_at
    assert items() == ["step", "step"]
    for result in (recovered, dead):
        assert re.findall(rf"signal {result.id} (\w+)", worker.output) == [
            "RUNNING",
            "RUNNING",
            result.status,
        ]


def test_a_task_is_ready_between_attempts_and_failed_after_a_cancel(configure, manage):
    configure(delay=3600, max_delay=3600)
    result = jobs.flaky.enqueue(1)
    manage("sidelog_worker")
    until(lambda: result.refresh() or (result.errors and result.status == "READY"))
    assert backend.queue().cancel(result.job_id)
    assert finished(result).status == "FAILED"
    assert result.errors[-1].exception_class is sidelog.Dead and "canceled" in result.errors[-1].traceback


def test_a_snooze_and_a_broken_receiver_do_not_count_as_failures(manage):
    manage("sidelog_worker")
    for result in (jobs.snooze_once.enqueue(), jobs.echo.enqueue("break the receiver")):
        assert (finished(result).status, result.attempts, result.errors) == ("SUCCESSFUL", 1, [])


@pytest.mark.parametrize("use_tz", [True, False])
def test_a_delayed_task_keeps_its_id(manage, use_tz):
    with override_settings(USE_TZ=use_tz):
        due = (timezone.now() + timedelta(hours=5)).replace(microsecond=0)
        result, queue = jobs.flaky.using(run_after=due).enqueue(0), backend.queue()
        assert backend.get_result(result.id) == result and len(result.id) < 64
        [pending] = queue.client.list_scheduled(queue.log)
        assert pending.due.timestamp() == due.timestamp()
        queue.client.run_scheduled(queue.log, pending.scheduled_id)
        manage("sidelog_worker")
        assert finished(result).return_value[0] == result.id
        assert timezone.is_aware(result.finished_at) == use_tz
        assert finished(jobs.echo.using(run_after=timedelta(days=-1)).enqueue()).status == "SUCCESSFUL"


def test_async_steps_run_concurrently_and_only_once(manage):
    result = asyncio.run(jobs.async_steps.aenqueue())
    manage("sidelog_worker")
    finished(asyncio.run(jobs.async_steps.aget_result(result.id)))
    asyncio.run(result.arefresh())
    assert result.return_value == items() == ["a", "b"] and result.attempts == 2
    assert sorted(output_of(result)) == ["a", "b"]


def test_steps_work_on_the_immediate_backend():
    with tenant("acme"):
        assert jobs.async_steps.using(backend="immediate").enqueue().return_value == ["a", "b"]


def test_a_task_passes_its_tenant_to_its_children_only(manage):
    with tenant(7):
        parent = asyncio.run(jobs.enqueue_child.aenqueue())
    manage("sidelog_worker")
    assert finished(backend.get_result(finished(parent).return_value)).return_value == "7"
    assert (
        finished(backend.get_result(finished(jobs.enqueue_child.enqueue()).return_value)).return_value is None
    )


def test_a_value_that_cannot_be_stored_is_reported_without_a_retry(manage):
    manage("sidelog_worker")
    invalid, large = finished(jobs.bad_value.enqueue("object")), finished(jobs.bad_value.enqueue("large"))
    assert (invalid.status, invalid.attempts, large.status, large.attempts) == ("FAILED", 1, "SUCCESSFUL", 1)
    with pytest.raises(ValueError, match="too large"):
        print(large.return_value)


def test_a_task_can_put_other_values_than_json_into_its_arguments(configure, manage):
    configure(max_attempts=1)
    good, bad = (jobs.parse_price.enqueue({"price": "1.5"}, fails) for fails in (False, True))
    worker = manage("sidelog_worker")
    assert (finished(good).status, good.args) == ("SUCCESSFUL", [{"price": "1.5"}, False])
    assert good.return_value == "3.0"
    assert [error.exception_class for error in finished(bad).errors] == [jobs.Declined]
    worker.expect(f"{bad.id} FAILED")


def test_arguments_are_converted_as_django_converts_them():
    value = {
        b"key": (1, [b"two", range(2)], OrderedDict(a=(HTTPStatus.OK,))),
        "view": MappingProxyType({"a": 1.5}),
    }
    result = jobs.echo.enqueue(value, flags=[None, True])
    assert result.args == backend.get_result(result.id).args == normalize_json([value])
    assert result.kwargs == {"flags": [None, True]}
    assert type(result.args[0]["key"][2]["a"][0]) is int


def test_unknown_ids_and_those_of_a_replaced_queue_do_not_exist():
    old, queue = jobs.echo.enqueue(), backend.queue()
    queue.client.delete_log(queue.log)
    jobs.echo.enqueue()
    for unknown in (old.id, "task_0", "", "\0", "x" * 100_000, None):
        with pytest.raises(TaskResultDoesNotExist):
            backend.get_result(unknown)


def test_a_deleted_history_is_recreated_with_its_retention():
    jobs.echo.enqueue().refresh()
    log = f"{backend.options['namespace']}-history"
    with sidelog.connect() as client:
        client.delete_log(log)
        result = jobs.echo.enqueue(1)
        assert client.describe_log(log).retain == timedelta(days=7)
    assert backend.get_result(result.id).args == [1]


def test_results_can_be_turned_off(configure, manage):
    configure(results=0)
    result = jobs.flaky.enqueue(1)
    manage("sidelog_worker").expect(f"{result.id} SUCCESSFUL")
    assert backend.queue().client.list_logs(f"{backend.options['namespace']}-history") == []
    with pytest.raises(NotImplementedError):
        result.refresh()


def test_unsupported_tasks_and_arguments_are_refused():
    for change in ({"priority": 1}, {"queue_name": "other"}, {"run_after": 5}):
        with pytest.raises(InvalidTask):
            jobs.echo.using(**change)
    for value in (object(), float("nan")):
        with pytest.raises((TypeError, ValueError)):
            jobs.echo.enqueue(value)


def test_threads_share_one_client():
    with ThreadPoolExecutor(1) as thread:
        assert thread.submit(lambda: backend.queue().client).result() is backend.queue().client


def test_without_a_server_the_checks_pass_and_enqueue_raises(configure, server):
    configure(timeout=0.5)
    with server.stopped():
        assert run_checks() == []
        with pytest.raises(sidelog.Unavailable):
            jobs.echo.enqueue()


@pytest.mark.parametrize(
    ("options", "code", "text"),
    [
        ({"retries": 1}, "E001", "max_attempts"),
        ({"max_attempts": "many"}, "E001", "max_attempts"),
        ({"namespace": "a b"}, "E001", "'a b'"),
        ({"results": "1d"}, "E001", "results"),
        ({"imports": "jobs"}, "E001", "list"),
        ({"imports": ["absent"]}, "E002", "absent"),
        ({"crons": {"c": {"task": "jobs.undeclared", "schedule": 60}}}, "E003", "declared task"),
        ({"crons": {"c": {"task": "jobs.echo"}}}, "E003", "schedule"),
        ({"backend": "sidelog.django.outbox.OutboxBackend", "database": "absent"}, "E005", "PostgreSQL"),
    ],
)
def test_the_checks_report_bad_options(configure, options, code, text):
    configure(**options)
    [message] = run_checks()
    assert message.id == f"sidelog.{code}" and text in message.msg


@pytest.mark.parametrize("key_index", [True, False])
@pytest.mark.parametrize(("days", "expected"), [(0, 0), (30, 30), (1, 7)])
def test_the_retention_of_an_existing_history_is_never_shortened(key_index, days, expected):
    log = f"{backend.options['namespace']}-history"
    with sidelog.connect() as client:
        client.ensure_log(log, retain=timedelta(days), key_index=key_index)
        jobs.echo.enqueue().refresh()
        assert client.describe_log(log).retain == timedelta(expected)
