"""Programs that use gevent. Each runs in its own process, because patching cannot be undone."""

import pytest
from programs import run_program

PATCH = "from gevent import monkey; monkey.patch_all()"
SETUP = """
import asyncio, os, sys, time, gevent, sidelog
from django.conf import settings
from django.db import connection
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
def query(job=None):
    return connection.cursor().execute("select 7").fetchone()[0]
client, log = sidelog.connect(), sys.argv[1]
client.ensure_group(log, "g", results=60, max_attempts=1)
"""


def output_of(program, log, patch=PATCH):
    done = run_program(patch, SETUP, program, arguments=[log])
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@pytest.mark.parametrize("patch", [PATCH, f"import sidelog; {PATCH}", PATCH.replace("()", "(thread=False)")])
def test_django_can_query_after_an_append_and_in_a_handler(log, patch):
    program = """
        client.append(log, "job")
        print(query())
        client.work(log, "g", query, until_empty=True)
        print(sidelog.connect().job_result(log, "g", 0))
    """
    assert output_of(program, log, patch) == "7\n7"


def test_other_greenlets_see_no_loop_while_an_async_handler_yields_to_gevent(log):
    program = """
        async def handle(job):
            task = asyncio.current_task()
            client.describe_job(log, "g", 0)
            return [gevent.spawn(query).get(), task is asyncio.current_task()]
        async def main():
            client.append(log, "job")
            await asyncio.sleep(0.001)
        asyncio.run(main())
        client.work(log, "g", handle, until_empty=True)
        print(client.job_result(log, "g", 0))
    """
    assert output_of(program, log) == "[7, True]"


def test_the_client_works_after_a_profiler_has_replaced_the_tracer(log):
    program = """
        sys.modules["greenlet"].settrace(None)
        print(client.append(log, "job").offset, query())
    """
    assert output_of(program, log) == "0 7"


def test_a_child_of_fork_does_not_run_its_parents_worker(log):
    program = """
        worker = sidelog.Worker(client, log, "g", lambda job: os.getpid()).start()
        client.job_result(log, "g", client.append(log, "job").offset)
        child = os.fork()
        if child == 0:
            pids = {client.job_result(log, "g", client.append(log, "job").offset) for _ in range(20)}
            os._exit(pids != {os.getppid()})
        print(os.waitpid(child, 0)[1])
    """
    assert output_of(program, log) == "0"
