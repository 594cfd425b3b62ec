"""Signal handlers that use the client while the main thread is in one of its calls."""

import pytest
from programs import run_program

# A tracer raises the signal before one line of a call, including the lines of the standard library. The
# call is repeated until each of its lines has been interrupted.
SETUP = """
    import itertools, signal, sys, threading, sidelog
    log = sys.argv[1]
    client = sidelog.connect()
    numbers = itertools.count()

    def interrupt_each_line(call, handler=None, prepare=lambda: None):
        signal.signal(signal.SIGUSR1, lambda *_: (handler or call)())
        for target in itertools.count():
            lines = itertools.count()
            def trace(frame, event, argument):
                if event == "line" and next(lines) == target:
                    signal.raise_signal(signal.SIGUSR1)
                return trace
            prepare()
            sys.settrace(trace)
            try:
                call()
            finally:
                sys.settrace(None)
            if next(lines) <= target:
                assert target > 20
                return

    def assert_each_number_once(values):
        assert sorted(map(int, values)) == list(range(next(numbers)))

    def append():
        client.append(log, str(next(numbers)))

    def stored():
        return [record.value for record in client.consume(log)]
"""
PROGRAMS = {
    "append": """
        interrupt_each_line(append)
        assert_each_number_once(stored())
    """,
    "append during the first call": """
        interrupt_each_line(client.connect, append, prepare=client.close)
        assert_each_number_once(stored())
    """,
    "append during close": """
        interrupt_each_line(client.close, append, prepare=client.connect)
        assert_each_number_once(stored())
    """,
    "close": """
        def describe():
            try:
                client.describe_log(log)
            except sidelog.Error as error:
                assert error.code == sidelog.Code.CLIENT_CLOSED
        interrupt_each_line(describe, client.close, prepare=client.connect)
    """,
    "producer": """
        producer = sidelog.Producer(client, log)
        interrupt_each_line(lambda: producer.append([sidelog.Record(b"%d" % next(numbers))]))
        assert_each_number_once(stored())
    """,
    "position": """
        position = client.position(log, "p")
        sidelog.Producer(client, log).append([sidelog.Record(b"")] * 2000)
        interrupt_each_line(lambda: position.store(next(numbers)))
        assert position.offset == position.stored()
    """,
    "enqueue": """
        queue = sidelog.Queue("q" + log, client=client)
        interrupt_each_line(lambda: queue.enqueue("task", next(numbers)))
        assert_each_number_once(record.value for record in client.consume(queue.log))
    """,
    "enqueue in the test mode": """
        queue, inputs = sidelog.Queue("q"), {}
        def enqueue():
            number = next(numbers)
            inputs[queue.enqueue("task", number).id] = number
        with queue.testing() as tester:
            interrupt_each_line(enqueue)
        assert {job.id: job.input for job in tester.jobs} == inputs
        assert_each_number_once(inputs.values())
    """,
    "join": """
        worker = sidelog.Worker(client, log, "g", id).start()
        signal.signal(signal.SIGUSR1, lambda *_: (worker.stop(), worker.join()))
        def trace(frame, event, argument):
            if frame.f_code.co_name == "wait":
                signal.raise_signal(signal.SIGUSR1)
        sys.settrace(trace)
        worker.join()
    """,
    "append to a log that was replaced": """
        append()
        client.delete_log(log)
        client.create_log(log)
        offsets = []
        interrupt_each_line(lambda: offsets.append(int(client.append(log, "").offset)))
        client.ensure_group(log, "g")
        assert all(client.describe_job(log, "g", offset).outcome is None for offset in offsets)
    """,
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_call_of_a_signal_handler_works(log, name):
    done = run_program(SETUP, PROGRAMS[name], arguments=[log])
    assert done.returncode == 0, done.stderr
