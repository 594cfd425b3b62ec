"""Tasks with fork, gevent, the single-file build, mypy and pydantic."""

import subprocess
import sys
from datetime import date
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[4]
LIBRARIES = ["clients/python", "examples/clients"]
FORKING = """
import os, sys, sidelog
queue = sidelog.Queue(sys.argv[1], results=600)
@queue.task
def plain(value, job):
    job.step("s", job.emit, value)
    return os.getpid()
@queue.task
async def awaiting(value, job):
    await job.step("s", job.emit, value)
    return os.getpid()
def check():
    for task in (plain, awaiting):
        job_id = task.enqueue(os.getpid()).id
        assert [each.value for each in queue.output(job_id)] == [os.getpid(), None]
        assert task.result(job_id) == parent
parent, worker = os.getpid(), queue.worker(parallel=4).start()
check()
child = os.fork()
check()
if child == 0:
    os._exit(0)
assert os.waitpid(child, 0)[1] == 0
worker.stop()
worker.join()
"""
# With --strict, mypy reports an ignore comment whose error does not occur.
TYPED = """
from typing import assert_type
from sidelog import AsyncQueue, AsyncTask, AsyncTaskJob, Queue, Task, TaskJob
queue, async_queue = Queue("a"), AsyncQueue("b")
def length(text: str) -> int: return len(text)
async def fetch(text: str) -> int: return len(text)
def nothing() -> str: return ""
async def async_nothing() -> str: return ""
@queue.task(name="n", schema=str)
def plain(text: str, job: TaskJob) -> int:
    job.step("s", length, 1)  # type: ignore[arg-type]
    return job.step("s", length, text)
@async_queue.task
async def awaiting(text: str, job: AsyncTaskJob) -> int:
    assert_type(await job.step("s", lambda: fetch(text)), int)
    return await job.step("s", fetch, text) + await job.step("s", length, text)
assert_type(queue.task(length), Task[str, int])
assert_type(queue.task(fetch), Task[str, int])
assert_type(queue.task(nothing), Task[None, str])
assert_type(async_queue.task(async_nothing), AsyncTask[None, str])
assert_type(awaiting, AsyncTask[str, int])
assert_type(plain.result(plain.enqueue("a", after=1).id), int)
plain.enqueue(1)  # type: ignore[arg-type]
plain.enqueue("a", delay=1)  # type: ignore[call-arg]
"""


def python(library, *arguments):
    command = [sys.executable, "-B", *arguments]
    done = subprocess.run(command, cwd=ROOT / library, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize("patch", ["", "from gevent import monkey; monkey.patch_all()"])
def test_a_parent_and_its_child_share_a_queue(queue, library, patch):
    python(library, "-c", patch + FORKING, queue.name)


@pytest.mark.parametrize("library", LIBRARIES)
def test_mypy_infers_inputs_results_and_steps(library):
    python(library, "-m", "mypy", "--config-file=", "--strict", "--cache-dir=/dev/null", "-c", TYPED)


def test_annotated_pydantic_models_convert_the_input_and_the_result(queue, client):
    pydantic = pytest.importorskip("pydantic")

    class Order(pydantic.BaseModel, strict=True):
        due_on: date = pydantic.Field(alias="dueOn")

    @queue.task
    def postpone(order: Order) -> Order:
        return Order(dueOn=order.due_on.replace(day=2))

    @queue.task
    def postpone_all(orders: list[Order]) -> list[Order] | None:
        return list(map(postpone.function, orders))

    first, second = (Order(dueOn=date(2030, 1, day)) for day in (1, 2))
    with pytest.raises(pydantic.ValidationError):
        postpone.enqueue({"dueOn": "soon"})
    one, many = postpone.enqueue(first).id, postpone_all.enqueue([first]).id
    client.append(queue.log, {"dueOn": 1}, headers={"task": "postpone"})
    queue.work(until_empty=True)
    assert (postpone.result(one), postpone_all.result(many)) == (second, [second])
    assert queue.result(one) == {"dueOn": "2030-01-02"}
    assert [job.attempts for job in client.list_jobs(queue.log, "tasks", "dead", error="dueOn")] == [1]
