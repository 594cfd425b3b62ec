"""One real server for all tests, and a new log for each test."""

import asyncio
import inspect
import os
import signal
import socket
import subprocess
import uuid
from contextlib import contextmanager
from pathlib import Path

import pytest

import sidelog

PROGRAM = Path(__file__).resolve().parents[3] / "dist" / "sidelog.cjs"
TEST_TIMEOUT = 90


class Server:
    def __init__(self, folder):
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind(("127.0.0.1", int(os.environ.get("TEST_PORT", 0))))
            self.address = f"127.0.0.1:{probe.getsockname()[1]}"
        self._folder = folder

    def start(self, *arguments):
        command = ["node", str(PROGRAM), "serve", "--listen", self.address, *arguments]
        self._process = subprocess.Popen(command, cwd=self._folder, stdout=subprocess.PIPE)
        assert self._process.stdout.readline(), "the server exited before it was ready"

    def run_command(self, *arguments):
        subprocess.run(["node", str(PROGRAM), *arguments], cwd=self._folder, check=True)

    def kill(self):
        self._process.kill()
        self._process.wait()
        self._process.stdout.close()

    @contextmanager
    def frozen(self):
        self._process.send_signal(signal.SIGSTOP)
        os.waitpid(self._process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    """Runs each `async def` test on a new event loop."""
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(pyfuncitem.obj).parameters}
    asyncio.run(asyncio.wait_for(pyfuncitem.obj(**arguments), TEST_TIMEOUT))
    return True


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    assert PROGRAM.exists(), "run `node build.mjs` first"
    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith("SIDELOG_")]:
            patch.delenv(name)
        server = Server(tmp_path_factory.mktemp("server"))
        server.start()
        patch.setenv("SIDELOG_TO", server.address)
        yield server
        server.kill()


@pytest.fixture
def own_server(server, tmp_path, monkeypatch):
    """A running server for one test, with its data in `tmp_path`."""
    own = Server(tmp_path)
    own.start()
    monkeypatch.setenv("SIDELOG_TO", own.address)
    yield own
    own.kill()


@pytest.fixture
def client(server):
    with sidelog.connect() as client:
        yield client


@pytest.fixture
def log(client):
    """A new log with the group "g"."""
    name = f"log-{uuid.uuid4().hex}"
    client.create_log(name)
    client.ensure_group(name, "g")
    return name


@pytest.fixture
def queue(client):
    """A new queue that keeps results and retries at once."""
    return sidelog.Queue(f"queue-{uuid.uuid4().hex}", client=client, results=60, max_attempts=3, delay=0.001)
