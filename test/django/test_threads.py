"""Steps and output in the threads of a task."""

from concurrent.futures import ThreadPoolExecutor

import jobs
import pytest
import threaded
from django.core.management import call_command
from shop.models import items

from support import finished, output_of, until


def test_a_retry_skips_the_steps_of_other_threads(manage):
    places = ["executor", "nested_threads", "thread", "thread_pool"]
    results = {place: threaded.charge_in.enqueue(place) for place in places}
    results["loop"] = threaded.charge_in_loop_executor.enqueue()
    manage("sidelog_worker", "--until-empty").exits()
    assert items() == sorted(results)
    for place, result in results.items():
        assert (finished(result).status, output_of(result)) == ("SUCCESSFUL", [place])


def test_tasks_that_share_an_executor_keep_their_own_steps(manage):
    results = [threaded.charge_in_shared_executor.enqueue(item) for item in "ab"]
    manage("sidelog_worker", "--parallel", "2")
    assert [finished(result).return_value for result in results] == items() == ["a", "b"]
    assert [output_of(result) for result in results] == [["a"], ["b"]]


def test_a_call_that_cannot_be_stored_is_refused(configure, manage):
    configure(max_attempts=1)
    manage("sidelog_worker")
    assert finished(threaded.call_in_pool.enqueue("pool_from_task", "emit")).status == "SUCCESSFUL"
    refusals = [
        (threaded.call_in_pool.enqueue("pool_from_task", "step"), "step() was called after the task"),
        (threaded.call_in_pool.enqueue("pool_from_import", "step"), "step() cannot tell which task"),
        (threaded.call_in_pool.enqueue("pool_from_import", "emit"), "emit() cannot tell which task"),
        (threaded.step_in_process.enqueue("spawn"), "child process"),
        (threaded.step_in_process.enqueue("fork"), "child process"),
        (threaded.step_in_process.enqueue("forkserver"), "child process"),
    ]
    for result, text in refusals:
        [error] = finished(result).errors
        assert error.exception_class is RuntimeError and text in error.traceback
    assert items() == []


def test_a_logging_handler_that_emits_also_gets_the_workers_own_messages(manage):
    worker = manage("sidelog_worker", "--parallel", "2")
    assert output_of(finished(threaded.log_to_output.enqueue())) == ["from the task"]
    jobs.wait_for.enqueue("never")
    until(items)
    jobs.flaky.enqueue(1)
    worker.expect("attempt 1: the job has failed")


@pytest.mark.parametrize("call", [threaded.nothing, threaded.step_in_executor.call], ids=["plain", "task"])
def test_direct_calls_and_other_backends_work_beside_a_worker_in_the_same_process(call):
    result = jobs.wait_for.enqueue("go")
    with ThreadPoolExecutor(2) as threads:
        worker = threads.submit(call_command, "sidelog_worker", until_empty=True)
        try:
            until(items)
            assert call() == threads.submit(call).result() == 0
            assert threaded.step_in_executor.using(backend="immediate").enqueue().return_value == 0
        finally:
            jobs.undeclared("go")
        worker.result()
    assert finished(result).status == "SUCCESSFUL"
