"""The servers, the project and the processes that the tests share."""

import glob
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import zipfile
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GUIDE = (ROOT / "docs/guides/django.md").read_text()
PATIENCE = 90


def guide_code(comment):
    """Returns the guide's code block that starts with this comment."""
    return re.search(rf"```python\n# {re.escape(comment)}\n(.*?)```", GUIDE, re.S)[1]


def guide_command(name):
    return re.search(rf"^python manage.py ({name}.*)$", GUIDE, re.M)[1].split()


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition was not met in time"
        time.sleep(0.05)
    return value


def finished(result):
    until(lambda: result.refresh() or result.is_finished)
    return result


def output_of(result):
    """Returns the values that a finished task has emitted since the last reset."""
    values = []
    for event in result.task.get_backend().queue(result.task.queue_name).output(result.job_id):
        values = [] if event.type == "reset" else values + [event.value] * (event.type == "value")
    return values


def finish_signals(result_id, *processes):
    """Returns the status of each `task_finished` that the processes have sent for a task."""
    output = "".join(process.output for process in processes)
    return re.findall(rf"signal {result_id} (SUCCESSFUL|FAILED)", output)


def create_project(folder):
    """Combines the test project with the guide's code and the contents of the wheel."""
    shutil.copytree(Path(__file__).parent / "project", folder)
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder]
    subprocess.run(build, cwd=ROOT / "clients/python", check=True, capture_output=True)
    zipfile.ZipFile(next(folder.glob("*.whl"))).extractall(folder)
    (folder / "shop/tasks.py").write_text(
        guide_code("shop/tasks.py") + guide_code("shop/tasks.py, with steps")
    )
    settings = "from base_settings import *\n" + guide_code("settings.py")
    (folder / "guide_plain.py").write_text(settings)
    (folder / "guide_options.py").write_text(settings + guide_code("settings.py, with options"))
    (folder / "guide_outbox.py").write_text(settings + guide_code("settings.py, with the outbox"))


class Process(subprocess.Popen):
    def __init__(self, command, **options):
        self._log = tempfile.NamedTemporaryFile()  # noqa: SIM115
        super().__init__(command, stdout=self._log, stderr=self._log, **options)

    @property
    def output(self):
        return Path(self._log.name).read_text()

    def expect(self, text):
        until(lambda: text in self.output or self.poll() is not None)
        assert text in self.output
        return self

    def exits(self, status=0):
        assert self.wait(PATIENCE) == status, self.output
        return self.output


class Service:
    @contextmanager
    def stopped(self):
        self.stop()
        try:
            yield
        finally:
            self.start()


class Sidelog(Service):
    def __init__(self, folder, *flags):
        self._folder, self._flags = folder, flags
        # On Linux, a socket that is bound but not listening reserves the port across restarts.
        self._reservation = socket.socket()
        self._reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reservation.bind(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._reservation.getsockname()[1]}"
        if sys.platform != "linux":
            self._reservation.close()

    def start(self):
        command = ["node", ROOT / "dist/sidelog.cjs", "serve", "--listen", self.address, *self._flags]
        log = Path(self._folder, "server.log")
        with log.open("a") as stderr:
            self._process = subprocess.Popen(command, cwd=self._folder, stdout=subprocess.PIPE, stderr=stderr)
        assert self._process.stdout.readline(), log.read_text()

    def stop(self):
        self._process.kill()
        self._process.communicate()


class Postgres(Service):
    """Listens only on a Unix socket in its own folder."""

    def __init__(self, folder):
        self._folder = folder
        self._bin = Path(shutil.which("initdb") or max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).parent
        self._user = "nobody" if os.geteuid() == 0 else None
        if self._user:
            shutil.chown(folder, self._user)
        self._run("initdb", "--no-sync", "--auth=trust", "--username=postgres", "-E", "UTF8", "--no-locale")

    def start(self):
        self._run("pg_ctl", "start", "-l", "log", "-o", f"-F -h '' -k {self._folder}")

    def stop(self):
        self._run("pg_ctl", "stop", "-m", "fast")

    def _run(self, program, *arguments):
        command = [self._bin / program, "-D", "data", *arguments]
        subprocess.run(command, cwd=self._folder, user=self._user, check=True, stdout=subprocess.DEVNULL)
