"""Finalizers that use the client: at the program's exit, and in a garbage collection in a library thread."""

import pytest
from programs import run_program

SETUP = """
    import gc, sys, threading, sidelog
    log = sys.argv[1]
    client = sidelog.connect()
"""
GEVENT = "from gevent import monkey; monkey.patch_all()"
# Python closes the generator after the daemon threads have stopped.
AT_EXIT = """
    def unfinished():
        try:
            yield
        finally:
            clean_up()
            print("cleaned up", flush=True)
    def main():
        generator = unfinished()
        next(generator)
        raise SystemError("the program fails")
    main()
"""
COLLECTED = """
    gc.disable()
    collected = threading.Event()
    class Garbage:
        def __del__(self):
            clean_up()
            print("cleaned up", flush=True)
            collected.set()
    garbage = Garbage()
    garbage.cycle = garbage
    del garbage
"""
IN_IO_THREAD = """
    async def collect(session):
        gc.collect()
    client._wait(collect)
    collected.wait()
"""
CLEANUPS = {
    "close": ("", "client.close()", []),
    "append": ("", "client.append(log, 'last'); client.close()", [b"last"]),
    "connect by name": (
        "import os; address = os.environ['SIDELOG_TO'].replace('127.0.0.1', 'localhost'); 'a'.encode('idna')",
        "sidelog.connect(address).append(log, 'last')",
        [b"last"],
    ),
    "producer": ("writer = sidelog.Producer(client, log)", "writer.append([sidelog.Record(b'p')])", [b"p"]),
    "position": ("position = client.position(log, 'p')", "position.store(0); position.store(0)", []),
    "queue": (
        "queue = sidelog.Queue('q' + log); queue.setup()",
        "client.append(log, queue.status(queue.enqueue('t').id).state); queue.close()",
        [b"waiting"],
    ),
    "worker": ("worker = sidelog.Worker(client, log, 'g', id).start()", "worker.stop(); worker.join()", []),
}


def check(client, log, name, *triggers, patch=""):
    prepare, clean_up, values = CLEANUPS[name]
    done = run_program(patch, SETUP, prepare, f"def clean_up(): {clean_up}", *triggers, arguments=[log])
    assert done.stdout == "cleaned up\n" and "Exception ignored" not in done.stderr, done.stderr
    assert [record.value for record in client.consume(log)] == values


@pytest.mark.parametrize("name", CLEANUPS)
def test_a_generator_cleans_up_while_the_interpreter_shuts_down(client, log, name):
    check(client, log, name, AT_EXIT)


@pytest.mark.parametrize("name", CLEANUPS)
def test_a_finalizer_cleans_up_in_the_io_thread(client, log, name):
    check(client, log, name, COLLECTED, IN_IO_THREAD)


def test_a_generator_closes_its_client_at_exit_under_gevent(client, log):
    check(client, log, "close", AT_EXIT, patch=GEVENT)


def test_a_finalizer_appends_in_the_io_greenlet_under_gevent(client, log):
    check(client, log, "append", COLLECTED, IN_IO_THREAD, patch=GEVENT)


def test_a_global_object_appends_in_its_del_method_at_exit(client, log):
    program = """
        class Owner:
            def __del__(self):
                clean_up()
                print("cleaned up", flush=True)
        owner = Owner()
    """
    check(client, log, "append", program)


def test_a_finalizer_joins_the_worker_in_whose_thread_it_runs(log):
    program = """
        def clean_up():
            worker.stop()
            worker.join()
        client.append(log, "job")
        worker = sidelog.Worker(client, log, "g", lambda job: gc.collect())
        worker.run()
        print(client.describe_job(log, "g", 0).outcome)
    """
    done = run_program(SETUP, COLLECTED, program, arguments=[log])
    assert done.stdout == "cleaned up\ndone\n", done.stderr


def test_a_finalizer_does_not_wait_for_a_producer_that_a_stopped_thread_holds(log):
    program = """
        producer, has_begun = sidelog.Producer(client, log), threading.Event()
        def endless():
            has_begun.set()
            yield threading.Event().wait()
        threading.Thread(target=producer.append, args=[endless()], daemon=True).start()
        has_begun.wait()
        def clean_up():
            try:
                producer.append([sidelog.Record(b"last")])
            except sidelog.Error as error:
                print(error.code == sidelog.Code.TIMED_OUT)
    """
    done = run_program(SETUP, program, AT_EXIT, arguments=[log])
    assert done.stdout == "True\ncleaned up\n", done.stderr
