"""The blocking client's shortcuts: a lone caller uses the socket itself, and a first attempt has no task."""

import asyncio
import contextlib
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from programs import run_program

import sidelog
from sidelog import Code
from sidelog._core.request import Request
from sidelog._io.attempt import FirstAttempt


def borrow(client, log):
    """Makes calls until the client lends its socket, and returns the loan."""
    for _ in range(100):
        client.describe_log(log)
        if (loan := client._state.background.session.loan) is not None:
            return loan
    raise AssertionError("the client does not lend its socket")


def values_in(client, log):
    return [record.value for record in client.consume(log)]


def wait_until(holds):
    deadline = time.monotonic() + 30
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.001)


class Proxy:
    """Passes each piece of the server's output to `deliver`, which writes it to the client."""

    def __init__(self, server, deliver=socket.socket.sendall):
        self.deliver, self.connections = deliver, 0
        self._listener, self._server = socket.create_server(("127.0.0.1", 0)), server
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self.connections += 1
                threading.Thread(target=self._forward, args=[client], daemon=True).start()

    def _forward(self, client):
        with client, socket.create_connection(self._server.address.split(":")) as server:
            for each in (client, server):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            requests = threading.Thread(target=self._pump, args=[client, server, socket.socket.sendall])
            requests.start()
            self._pump(server, client, lambda *arguments: self.deliver(*arguments))
            requests.join()

    def _pump(self, source, target, write):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                write(target, data)
        for each in (source, target):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def proxy(server):
    with contextlib.closing(Proxy(server)) as proxy:
        yield proxy


def test_lone_and_concurrent_calls_share_one_connection(proxy, log):
    with sidelog.connect(proxy.address) as client, ThreadPoolExecutor(4) as pool:
        for _ in range(3):
            borrow(client, log)
            client.append(log, "lone")
            list(pool.map(lambda _: client.append(log, "concurrent"), range(8)))
        assert values_in(client, log) == ([b"lone"] + [b"concurrent"] * 8) * 3
    assert proxy.connections == 1


@pytest.mark.parametrize("width", [1, 8])
def test_each_thread_stores_its_records_once_and_in_order_through_faults(proxy, log, width):
    faults, cuts = random.Random(width), []

    def deliver(client, data):
        if faults.random() < 0.25:  # the response arrives in two pieces, or only its first piece does
            size = faults.randrange(len(data))
            client.sendall(data[:size])
            if faults.random() < 0.15:
                cuts.append(size)
                raise ConnectionAbortedError
            time.sleep(0.001)
            data = data[size:]
        client.sendall(data)

    def write(name):
        return [client.append(log, f"{name} {number}").offset for number in range(100 + 200 // width)]

    with sidelog.connect(proxy.address) as client, ThreadPoolExecutor(width) as pool:
        proxy.deliver = deliver
        offsets = list(pool.map(write, range(width)))
        proxy.deliver = socket.socket.sendall
        stored = values_in(client, log)
    assert cuts and len(stored) == sum(map(len, offsets))
    for name, own in enumerate(offsets):
        assert own == sorted(own)
        assert [stored[offset] for offset in own] == [b"%d %d" % (name, n) for n in range(len(own))]


def test_a_borrowers_lost_response_leaves_its_later_error_in_doubt(proxy, client, log):
    def replace_log(sock, data):
        proxy.deliver = socket.socket.sendall
        client.delete_log(log)
        client.create_log(log)
        raise ConnectionAbortedError

    with sidelog.connect(proxy.address) as lossy:
        lossy.append(log, "first")
        borrow(lossy, log)
        proxy.deliver = replace_log
        with pytest.raises(sidelog.Error) as raised:
            lossy.append(log, "lost")
    assert (raised.value.code, raised.value.outcome_unknown) == (Code.LOG_CHANGED, True)
    assert values_in(client, log) == []


def test_a_borrower_gets_the_servers_error(client, log):
    borrow(client, log)
    with pytest.raises(sidelog.Error) as raised:
        client.describe_log("missing")
    assert (raised.value.code, raised.value.outcome_unknown) == (Code.LOG_NOT_FOUND, False)


def test_a_call_that_has_its_outcome_leaves_the_loan_to_another_thread(client, log):
    loan = borrow(client, log)
    connection, attempt = loan._connection, FirstAttempt(Request(0, b"", lambda _: "parsed"))
    attempt.set_result(b"")
    loan._holder[None] = "another thread"
    resuming = connection.resume(attempt.request, attempt, 1)
    assert asyncio.run_coroutine_threadsafe(resuming, connection._loop).result(30) == "parsed"
    del loan._holder[None]
    assert connection.ended_at is None


def test_a_borrower_times_out_and_its_late_response_reaches_no_other_call(server, client, log):
    client.append(log, "first")
    borrow(client, log)
    with server.frozen(), pytest.raises(TimeoutError) as raised:
        client.append(log, "late", timeout=0.02)
    assert raised.value.outcome_unknown
    assert client.append(log, "last").offset == 2


def test_close_in_another_thread_ends_a_borrowers_call(server, client, log):
    client.append(log, "first")
    loan = borrow(client, log)
    with server.frozen(), ThreadPoolExecutor(1) as pool:
        call = pool.submit(client.append, log, "second")
        wait_until(lambda: (loan.attempt is not None and not loan._holder) or loan.recalled_at)
        client.close()
        error = call.exception(30)
    assert error.code == Code.CLIENT_CLOSED and (error.outcome_unknown or loan.attempt is None)
    assert loan.sock.fileno() == -1 and client._state.background.session is None


def test_the_connection_sends_the_rest_of_a_request_that_exceeds_the_socket_buffer(client, log):
    value = random.Random(1).randbytes(900_000)
    client.append(log, "first")
    borrow(client, log).sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 16)
    client.append(log, value)
    assert values_in(client, log) == [b"first", value]


@pytest.mark.parametrize("call", ["append", "enqueue"])
def test_a_connection_that_has_ended_during_a_loan_gets_no_request(own_server, call):
    with sidelog.connect(patience=0) as client:
        queue = sidelog.Queue("q", client=client)
        write = {"append": lambda: client.append("default", "x"), "enqueue": lambda: queue.enqueue("t")}[call]
        write()
        borrow(client, "default")
        own_server.kill()
        with pytest.raises(sidelog.Error) as raised:
            write()
    assert (raised.value.code, raised.value.outcome_unknown) == (Code.CONNECT_FAILED, False)


def test_direct_and_shared_enqueues_of_many_threads_get_their_own_ids(server, queue):
    queue.task(lambda number: number, name="echo")
    queue.enqueue("echo", -1)
    with ThreadPoolExecutor(40) as pool:
        with server.frozen():
            calls = [pool.submit(queue.enqueue, "echo", number) for number in range(40)]
            wait_until(lambda: all(call.running() for call in calls))
        jobs = [call.result(30) for call in calls]
    queue.work(parallel=20, until_empty=True)
    assert [queue.result(job.id) for job in jobs] == list(range(40))
    assert queue.client.describe_log(queue.log).committed_end == 41


def test_a_direct_enqueue_creates_a_deleted_queue_again(queue):
    queue.enqueue("task", "old")
    queue.client.delete_log(queue.log)
    queue.enqueue("task", "new")
    assert values_in(queue.client, queue.log) == [b'"new"']


def test_a_connection_that_has_claimed_jobs_is_not_lent(client, log):
    def handle(job):
        for _ in range(30):
            client.describe_log(log)
            loans.append(client._state.background.session.loan)

    loans = []
    client.append(log, "job")
    client.work(log, "g", handle, until_empty=True)
    assert loans == [None] * 30


SETUP = """
    import itertools, os, signal, sys, sidelog
    log, client = sys.argv[1], sidelog.connect()
    numbers, acknowledged = itertools.count(), {}

    def append():
        number = next(numbers)
        acknowledged[client.append(log, str(number)).offset] = number

    def borrow():
        append()
        while client._state.background.session.loan is None:
            client.describe_log(log)

    def interrupt_each_line(interrupt, prepare, files):
        for target in itertools.count():
            lines = itertools.count()
            def trace(frame, event, argument):
                if event == "line" and frame.f_code.co_filename.endswith(files) and next(lines) == target:
                    interrupt()
                return trace
            prepare()
            sys.settrace(trace)
            try:
                append()
            except KeyboardInterrupt:
                pass
            finally:
                sys.settrace(None)
            if next(lines) <= target:
                assert target > 20
                return

    def raise_interrupt():
        raise KeyboardInterrupt

    IO = ("background.py", "loan.py", "attempt.py", "handoff.py")
"""
CHECK = """
    stored = [int(record.value) for record in client.consume(log)]
    assert len(set(stored)) == len(stored) and all(stored[at] == n for at, n in acknowledged.items())
"""
PROGRAMS = {
    "KeyboardInterrupt in a borrower": """
        interrupt_each_line(raise_interrupt, borrow, IO)
    """,
    "KeyboardInterrupt in a queued call": """
        interrupt_each_line(raise_interrupt, lambda: (append(), list(client.consume(log))), IO)
    """,
    "a signal handler's append": """
        signal.signal(signal.SIGUSR1, lambda *_: append())
        interrupt_each_line(lambda: signal.raise_signal(signal.SIGUSR1), borrow, ("loan.py",))
        assert len(acknowledged) == next(numbers)
    """,
    "a signal handler's close": """
        def close():
            client.close()
        def append(append=append):
            try:
                append()
            except sidelog.Error as error:
                assert error.code == sidelog.Code.CLIENT_CLOSED
                if not error.outcome_unknown:
                    assert client.describe_log(log).committed_end == end
        def prepare():
            global end
            borrow()
            end = client.describe_log(log).committed_end
        interrupt_each_line(close, prepare, ("loan.py",))
    """,
    "a signal handler's TimeoutError": """
        def raise_timeout():
            raised.append(True)
            raise TimeoutError
        def append(append=append):
            try:
                append()
            except TimeoutError:
                raised.pop()
        raised = []
        interrupt_each_line(raise_timeout, borrow, ("loan.py",))
        assert not raised
    """,
    "fork": """
        borrow()
        child = os.fork()
        numbers = itertools.count(1000 if child else 2000)
        for _ in range(30):
            append()
        if child == 0:
            client.close()
            os._exit(0)
        assert os.waitpid(child, 0)[1] == 0
        append()
        assert client.describe_log(log).committed_end == 62
    """,
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_no_append_is_lost_or_duplicated_by(log, name):
    done = run_program(SETUP, PROGRAMS[name], CHECK, arguments=[log])
    assert done.returncode == 0, done.stderr
