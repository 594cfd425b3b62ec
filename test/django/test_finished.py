"""`task_finished` is sent once, with the final status, however a task ends."""

from dataclasses import replace
from datetime import timedelta

import jobs
import pytest
from django.tasks import default_task_backend as backend
from django.tasks.exceptions import InvalidTask
from django.tasks.signals import task_finished
from shop.models import items
from sidelog import Dead

from support import finish_signals, finished, until


@pytest.fixture
def local_signals():
    def receiver(task_result, **kwargs):
        results.append(task_result)

    results = []
    task_finished.connect(receiver)
    yield results
    task_finished.disconnect(receiver)


@pytest.mark.parametrize("results", [3600, 0])
def test_only_the_timeout_of_the_last_attempt_finishes_a_task(configure, manage, results):
    configure(job_timeout=1, results=results)
    result, worker = jobs.sleep_forever.enqueue(), manage("sidelog_worker", "--until-empty")
    assert worker.exits().count(f"{result.id} RUNNING") == 2
    assert finish_signals(result.id, worker) == ["FAILED"]


def test_a_task_has_its_own_limits_below_those_of_the_backend(manage):
    result, worker = jobs.time_out_once.enqueue(), manage("sidelog_worker", "--until-empty")
    assert worker.exits().count(f"{result.id} RUNNING") == 1
    assert finish_signals(result.id, worker) == ["FAILED"]
    with pytest.raises(InvalidTask, match="at most the queue's 2, not 3"):
        replace(jobs.time_out_once, max_attempts=3)


def test_a_task_that_returns_after_its_timeout_reports_its_real_outcome(configure, manage):
    configure(job_timeout=1, max_attempts=1)
    result, worker = jobs.return_after_loss.enqueue(), manage("sidelog_worker", "--until-empty")
    worker.exits()
    assert finish_signals(result.id, worker) == [finished(result).status]


def test_a_task_that_returns_after_the_shutdown_timeout_is_successful_unless_it_has_looked(manage):
    stopped, result = (jobs.return_after_loss.enqueue(looks) for looks in (True, False))
    worker = manage("sidelog_worker", "--shutdown-timeout", "0.1", "--parallel", "2")
    until(lambda: len(items()) == 2)
    worker.terminate()
    worker.exits()
    assert finish_signals(stopped.id, worker) == []
    assert finish_signals(result.id, worker) == [finished(result).status] == ["SUCCESSFUL"]


def test_a_shutdown_does_not_finish_a_task_in_its_last_attempt(configure, manage):
    configure(max_attempts=1)
    result = jobs.sleep_forever.enqueue()
    worker = manage("sidelog_worker", "--shutdown-timeout", "0.1").expect("RUNNING")
    worker.terminate()
    worker.exits()
    assert finish_signals(result.id, worker) == []


def test_a_task_that_hangs_is_reported_while_its_thread_still_runs(configure, manage):
    configure(job_timeout=1, lease=1, max_attempts=1)
    result = jobs.hang.enqueue()
    manage("sidelog_worker").expect(f"{result.id} FAILED")


def test_one_of_the_other_workers_reports_a_crash(configure, manage):
    configure(max_attempts=1, lease=3)
    raised = jobs.flaky.enqueue(1)
    crashed = jobs.wait_for.using(run_after=timedelta(milliseconds=1)).enqueue("never")
    workers = [manage("sidelog_worker")]
    until(lambda: "waiting" in items())
    workers[0].kill()
    workers += [manage("sidelog_worker", "--until-empty") for _ in range(2)]
    for worker in workers[1:]:
        worker.exits()
    workers.append(manage("sidelog_worker", "--until-empty"))
    workers[-1].exits()
    assert finish_signals(crashed.id, *workers) == finish_signals(raised.id, *workers) == ["FAILED"]


def test_a_dead_task_that_is_retried_finishes_again(configure, manage):
    configure(job_timeout=1, max_attempts=1)
    result, queue = jobs.sleep_forever.enqueue(), backend.queue()
    for _ in range(2):
        worker = manage("sidelog_worker", "--until-empty")
        worker.exits()
        assert finish_signals(result.id, worker) == ["FAILED"]
        queue.client.retry_dead(queue.log, queue.group)


def test_a_task_that_cannot_start_is_failed(manage):
    queue = backend.queue()
    ids = [queue.enqueue("jobs.save", [1]).id, queue.enqueue("jobs.save", {"args": ["a", "b"]}).id]
    queue.client.append(queue.log, b"\xff", headers={"task": "jobs.save"})
    queue.client.append(queue.log, b"{}")
    worker = manage("sidelog_worker", "--until-empty")
    worker.exits()
    assert finish_signals(r"\S+", worker) == ["FAILED"] * 4
    assert [backend.get_result(each).errors[-1].exception_class for each in ids] == [Dead, TypeError]


def test_a_task_that_catches_the_error_of_an_invalid_step_is_failed(manage):
    result, worker = jobs.catch_invalid_step.enqueue(), manage("sidelog_worker", "--until-empty")
    worker.exits()
    assert finish_signals(result.id, worker) == [finished(result).status] == ["FAILED"]


@pytest.mark.parametrize(
    ("then", "status"), [("return", "SUCCESSFUL"), ("raise", "FAILED"), ("snooze", "FAILED")]
)
def test_a_task_that_an_operator_cancels_while_it_runs_reports_its_real_outcome(manage, then, status):
    result, worker = jobs.wait_and_then.enqueue(then), manage("sidelog_worker", "--until-empty")
    until(items)
    queue = backend.queue()
    queue.client.cancel_job(queue.log, queue.group, queue.status(result.job_id).offset)
    jobs.undeclared("go")
    worker.exits()
    assert finish_signals(result.id, worker) == [finished(result).status] == [status]


def test_the_caller_and_the_worker_report_a_cancellation_only_once(manage, local_signals):
    result = jobs.sleep_forever.enqueue()
    worker = manage("sidelog_worker").expect("RUNNING")
    assert backend.queue().cancel(result.job_id)
    worker.terminate()
    worker.exits()
    assert [each.status for each in local_signals] + finish_signals(result.id, worker) == ["FAILED"]


@pytest.mark.parametrize("run_after", [None, timedelta(hours=1)])
def test_canceling_a_waiting_task_sends_the_signal_once(local_signals, run_after):
    result = jobs.echo.using(run_after=run_after).enqueue("argument")
    assert backend.queue().cancel(result.job_id)
    backend.queue().cancel(result.job_id)
    [signaled] = local_signals
    assert (signaled.id, signaled.status, signaled.args) == (result.id, "FAILED", ["argument"])
    assert signaled == backend.get_result(result.id)
