"""The rules of steps hold for sync and async Django tasks."""

import jobs
import pytest
import stepped
from django.tasks import default_task_backend as backend
from shop.models import items

from support import finish_signals, finished, output_of, until


def test_a_failed_or_snoozed_attempt_stores_its_running_step_and_starts_no_other(manage):
    tasks = [stepped.slow_sibling, stepped.slow_sibling_async]
    calls = {f"{task.name} {ending}": task for task in tasks for ending in ("raise", "snooze")}
    results = {item: task.enqueue(item) for item, task in calls.items()}
    manage("sidelog_worker", "--until-empty").exits()
    for item, result in results.items():
        last_fence = finished(result).return_value
        assert [each for each in items() if each.startswith(item)] == [item, f"{item} mail {last_fence}"]
        assert output_of(result) == [item]


@pytest.mark.parametrize("task", [stepped.pay_after_go, stepped.pay_after_go_async], ids=["sync", "async"])
def test_no_step_starts_after_a_cancel(manage, task):
    result, worker = task.enqueue(), manage("sidelog_worker", "--until-empty")
    until(items)
    assert backend.queue().cancel(result.job_id)
    jobs.undeclared("go")
    assert "the job has failed" not in worker.exits()
    assert "pay" not in items()
    assert finish_signals(result.id, worker) == [finished(result).status] == ["FAILED"]


def test_a_timeout_discards_only_the_value_of_a_step_that_it_may_have_cut_short(configure, manage):
    configure(job_timeout=2.5, max_attempts=4, isolation=False)
    replies = [stepped.cut_short.enqueue(), stepped.cut_short_async.enqueue()]
    charge = stepped.outlast_timeout.enqueue()
    manage("sidelog_worker", "--until-empty", "--parallel", "3").exits()
    assert [finished(result).return_value for result in replies] == ["complete"] * 2
    assert (finished(charge).status, items()) == ("SUCCESSFUL", ["charge"])


def test_a_swallowed_failure_causes_one_warning_per_task(manage):
    for task in [stepped.swallow, stepped.swallow_async] * 2:
        task.enqueue()
    output = manage("sidelog_worker", "--until-empty").exits()
    for name in ("swallow", "swallow_async"):
        assert output.count(f'stepped.{name} caught the failure of the step "charge"') == 1


def test_a_snooze_keeps_complete_output(manage):
    results = [stepped.emit_and_snooze.enqueue(), stepped.emit_and_snooze_async.enqueue()]
    manage("sidelog_worker", "--until-empty").exits()
    for result in results:
        assert [event.value for event in backend.queue().output(result.job_id)].count("word") == 1


def test_output_comes_from_a_call_that_is_not_awaited_and_from_a_receiver(configure, manage):
    configure(max_attempts=1)
    results = [stepped.emit_without_await.enqueue(fails) for fails in (False, True)]
    manage("sidelog_worker", "--until-empty").exits()
    assert [output_of(result) for result in results] == [["task", "SUCCESSFUL"], ["task", "FAILED"]]


def test_a_value_that_is_not_json_fails_the_task_on_every_backend(manage):
    tasks = [stepped.set_value, stepped.set_value_async]
    results = [task.enqueue() for task in tasks]
    manage("sidelog_worker", "--until-empty").exits()
    for result in [*map(finished, results), *(task.using(backend="immediate").enqueue() for task in tasks)]:
        [error] = result.errors
        assert result.status == "FAILED" and "type set" in error.traceback
    with pytest.raises(TypeError):
        jobs.echo.enqueue({"a"})
