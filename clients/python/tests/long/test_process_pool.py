"""Tasks that use a process pool, whose processes import the worker's script again."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = """
import asyncio, multiprocessing, sys, sidelog
from concurrent.futures import ProcessPoolExecutor
queue = sidelog.{kind}(sys.argv[1], results=60, max_attempts=3, delay=0.001)
@queue.task
def square(number):
    with ProcessPoolExecutor(1, multiprocessing.get_context("{method}")) as pool:
        return pool.submit(pow, number, 2).result()
{work}
"""


@pytest.mark.parametrize(
    "kind, method, work",
    [
        ("Queue", "spawn", "queue.work(until_empty=True)"),
        ("AsyncQueue", "forkserver", "asyncio.run(queue.work(until_empty=True))"),
    ],
)
def test_a_process_of_a_pool_does_not_become_a_worker(queue, tmp_path, kind, method, work):
    (tmp_path / "worker.py").write_text(SCRIPT.format(kind=kind, method=method, work=work))
    job_id = queue.enqueue("square", 4).id
    command = [sys.executable, "-B", tmp_path / "worker.py", queue.name]
    env = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[2])}
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60)
    assert queue.result(job_id, timeout=1) == 16
    assert 'if __name__ == "__main__":' in done.stderr
