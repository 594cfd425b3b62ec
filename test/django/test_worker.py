"""The worker command, and enqueueing from gunicorn."""

import json
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

import jobs
import pytest
from django.db import connection
from django.tasks import default_task_backend as backend
from shop.models import items

from support import PATIENCE, Process, finished, until


def test_a_record_cannot_import_a_module_or_call_an_undeclared_function(manage):
    queue = backend.queue()
    names = ["jobs.undeclared", "unlisted.hidden", "jobs.save.func", "jobs.connection", "jobs"]
    unknown = [queue.enqueue(name, {"args": ["called"]}) for name in names]
    invalid = [queue.enqueue("jobs.save", value) for value in ([1], {"args": "a"}, {"args": ["a"], "id": 5})]
    manage("sidelog_worker")
    for job in unknown:
        until(lambda job=job: queue.status(job.id).due_at)
    assert [queue.wait(job.id, max_wait=PATIENCE).state for job in invalid] == ["dead"] * 3
    assert finished(jobs.declared_elsewhere.using(backend="default").enqueue()).return_value == "found"
    assert items() == []


@pytest.mark.parametrize("task", [jobs.save, jobs.save_async], ids=["sync", "async"])
@pytest.mark.parametrize(
    "database",
    [{"CONN_MAX_AGE": None}, {"OPTIONS": {"pool": {"min_size": 1}}, "CONN_HEALTH_CHECKS": True}],
    ids=["persistent", "pool"],
)
def test_a_database_restart_costs_no_attempt(manage, monkeypatch, postgres, task, database):
    monkeypatch.setenv("TEST_DATABASE", json.dumps(database))
    manage("sidelog_worker")
    assert finished(task.enqueue("a")).return_value == finished(task.enqueue("b")).return_value
    with postgres.stopped():
        connection.close()
    assert finished(task.enqueue("c")).errors == []
    assert items() == ["a", "b", "c"]


def test_concurrent_tasks_have_their_own_connections_and_close_them(manage):
    results = [task.enqueue("go") for task in [jobs.wait_for, jobs.wait_for_async] * 2]
    manage("sidelog_worker", "--parallel", "4")
    until(lambda: len(items()) == 4)
    jobs.undeclared("go")
    pids = [finished(result).return_value for result in results]
    assert len(set(pids)) == 4
    query = "SELECT 1 FROM pg_stat_activity WHERE pid = ANY(%s)"
    until(lambda: not connection.connection.execute(query, [pids]).fetchall())


def test_an_open_transaction_fails_its_task_but_not_the_next(manage):
    manage("sidelog_worker")
    assert finished(jobs.leak_transaction.enqueue()).status == "FAILED"
    assert finished(jobs.save.enqueue("next")).errors == []
    assert items() == ["next"]


def test_sigterm_waits_for_the_running_tasks_of_all_queues(manage):
    results = [jobs.wait_for.enqueue("go"), jobs.wait_for_async.using(queue_name="mail").enqueue("go")]
    worker = manage("sidelog_worker", "--shutdown-timeout", str(PATIENCE))
    until(lambda: len(items()) == 2)
    worker.terminate()
    assert [backend.get_result(result.id).status for result in results] == ["RUNNING"] * 2
    jobs.undeclared("go")
    worker.exits()
    assert [backend.get_result(result.id).status for result in results] == ["SUCCESSFUL"] * 2


@pytest.mark.parametrize("task", [jobs.wait_for, jobs.wait_for_async], ids=["sync", "async"])
def test_the_shutdown_timeout_returns_a_stuck_task_to_the_queue(manage, task):
    result = task.enqueue("never")
    worker = manage("sidelog_worker", "--shutdown-timeout", "0.1")
    until(items)
    worker.terminate()
    assert "did not end" in worker.exits(1)
    until(lambda: backend.get_result(result.id).status == "READY")


def test_the_shutdown_timeout_cancels_an_async_task_without_using_an_attempt(configure, manage):
    configure(max_attempts=1)
    result = jobs.sleep_forever.enqueue()
    worker = manage("sidelog_worker", "--shutdown-timeout", "0.1").expect("RUNNING")
    worker.terminate()
    worker.exits()
    result.refresh()
    assert (result.status, result.errors) == ("READY", [])


def test_a_crash_in_the_last_attempt_fails_the_task(configure, manage):
    configure(max_attempts=1, lease=3)
    result, worker = jobs.wait_for.enqueue("never"), manage("sidelog_worker")
    until(items)
    worker.kill()
    assert finished(result).status == "FAILED" and "the job is dead" in result.errors[0].traceback


def test_a_worker_waits_for_the_server_and_survives_its_restart(manage, server):
    with server.stopped():
        manage("sidelog_worker").expect("started")
        impatient = manage("sidelog_worker").expect("started")
        impatient.terminate()
        impatient.exits()
    before = finished(jobs.echo.enqueue())
    server.stop()
    server.start()
    assert finished(jobs.echo.enqueue()).status == finished(before).status == "SUCCESSFUL"


@pytest.mark.parametrize("flag", ["--queue=absent", "--backend=immediate", "--parallel=0"])
def test_a_bad_flag_is_reported_without_a_traceback(manage, flag):
    output = manage("sidelog_worker", flag).exits(1)
    assert "must" in output and "Traceback" not in output


def test_an_error_in_one_queue_stops_the_worker(configure, manage):
    configure(crons={"broken": {"task": "jobs.echo", "schedule": "61 * * * *"}})
    output = manage("sidelog_worker").exits(1)
    assert "CommandError" in output and "Traceback" not in output


def test_a_cron_that_the_settings_no_longer_have_is_retired(configure, manage):
    entry = {"task": "jobs.echo", "schedule": "0 3 29 2 *"}
    configure(crons={"old": entry})
    manage("sidelog_worker", "--setup").exits(0)
    queue = configure(crons={"new": entry}).queue()
    manage("sidelog_worker", "--setup").exits(0)
    old, new = (queue.client.run_cron(queue.log, name) for name in ("old", "new"))
    manage("sidelog_worker")
    assert queue.client.wait_for_job(queue.log, "tasks", new, max_wait=PATIENCE).outcome == "done"
    until(lambda: queue.client.describe_job(queue.log, "tasks", old).state == "delayed")
    assert queue.client.describe_job(queue.log, "tasks", old).error == ""


def test_gunicorn_workers_enqueue_after_a_preload(manage):
    def request(item):
        http = HTTPConnection(*listener.getsockname(), timeout=PATIENCE)
        http.request("GET", f"/{item}")
        return json.load(http.getresponse())

    names = [f"{number:02}" for number in range(40)]
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(4) as threads:
        flags = ["--preload", "--workers=2", "--max-requests=10", f"--bind=fd://{listener.fileno()}"]
        gunicorn = Process([sys.executable, "-m", "gunicorn", *flags, "web"], pass_fds=[listener.fileno()])
        try:
            responses = list(threads.map(request, names))
        finally:
            gunicorn.terminate()
            print(gunicorn.exits())
    assert [response["args"] for response in responses] == [[name] for name in names]
    assert len({response["pid"] for response in responses}) >= 4
    manage("sidelog_worker", "--until-empty").exits()
    assert items() == [*names, "preload"]


def test_a_task_that_was_moved_or_renamed_runs_under_its_old_path(configure, manage):
    configure(imports=["moved"])
    ids = [backend.queue().enqueue(name, {"args": ["a"]}).id for name in ("moved.echo", "moved.store")]
    manage("sidelog_worker", "--until-empty").exits()
    assert jobs.echo.get_result(ids[0]).return_value == [["a"], {}]
    assert jobs.save.get_result(ids[1]).status == "SUCCESSFUL" and items() == ["a"]


def test_a_task_does_not_see_the_language_or_time_zone_of_the_previous_task(manage):
    results = [task.enqueue() for task in [jobs.change_state, jobs.change_state_async] * 2]
    uses = [jobs.count_cache_uses.enqueue() for _ in range(2)]
    manage("sidelog_worker", "--until-empty").exits()
    for result in results:
        assert finished(result).return_value == ["en-us", "Europe/Berlin", "/shop/", None, 28]
    assert [finished(result).return_value for result in uses] == [1, 2]
