"""The rules of steps hold for sync and async Django tasks."""

import atomic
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
    replies += [stepped.stop_early.enqueue(), stepped.stop_early_async.enqueue()]
    charge = stepped.outlast_timeout.enqueue()
    manage("sidelog_worker", "--until-empty", "--parallel", "5").exits()
    assert [finished(result).return_value for result in replies] == ["complete"] * 4
    assert (finished(charge).status, items()) == ("SUCCESSFUL", ["charge"])


def test_a_retry_replays_a_caught_failure(manage):
    results = [stepped.fall_back.enqueue(), stepped.fall_back_async.enqueue()]
    manage("sidelog_worker", "--until-empty").exits()
    assert [finished(result).return_value for result in results] == ["invoiced"] * 2


def test_a_task_fails_if_it_uses_an_integer_key_but_can_pass_it_on(manage):
    lookups = [stepped.look_up.enqueue({7: 100}), stepped.look_up.enqueue(None)]
    passed_on = stepped.look_up.enqueue({7: 100}, returns=True)
    manage("sidelog_worker", "--until-empty").exits()
    for result in [*map(finished, lookups), stepped.look_up.using(backend="immediate").enqueue(None)]:
        assert result.status == "FAILED" and "the type of the key" in result.errors[0].traceback
    assert finished(passed_on).return_value == {"7": 100}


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


def test_a_rollback_undoes_only_the_steps_that_wrote_in_its_transaction(database, manage):
    tasks = [atomic.rollback, atomic.commit, atomic.own_transaction, atomic.loop]
    results = [task.enqueue(database) for task in tasks]
    for task in (atomic.rollback_async, atomic.savepoint, atomic.follow_up):
        task.enqueue(database)
    manage("sidelog_worker", "--until-empty").exits()
    assert items(database) == sorted(
        ["rollback", "commit", "own", "loop", "async", "kept", "undone", "enqueued", "callback"]
    )
    assert [finished(result).return_value for result in results] == [[2, 1], 1, 1, [1, 2]]


def test_a_rollback_undoes_a_step_that_wrote_with_raw_sql(manage):
    for kind in ("copy", "with"):
        atomic.raw_write.enqueue(kind)
    manage("sidelog_worker", "--until-empty").exits()
    assert items() == ["copy", "with"]
