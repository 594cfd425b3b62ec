# mypy: ignore-errors
"""The worker command. It runs one of the library's workers for each queue."""

from __future__ import annotations

import os
import socket
from typing import Any

from django.core.management import BaseCommand, CommandError, CommandParser
from django.db import connections
from django.db.backends.signals import connection_created

from sidelog import Error
from sidelog._io.process import stop_on_signal
from sidelog.django._attempt import WorkerProcess
from sidelog.django._backend import Backend
from sidelog.django._checkpoints import watch_writes
from sidelog.django._command import backend_named
from sidelog.django._context import refusing_unknown_callers
from sidelog.django._runner import WorkerQueue
from sidelog.django._supervisor import Supervisor
from sidelog.django._threads import pass_jobs_to_threads
from sidelog.django._watcher import FailureWatcher


class Command(BaseCommand):
    help = "Runs tasks until SIGTERM or Ctrl-C, and then waits for the running tasks."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--backend", default="default", help="The alias in TASKS.")
        parser.add_argument(
            "--queue", action="append", help="A queue to run; repeatable. Default: all QUEUES."
        )
        parser.add_argument("--parallel", type=int, default=1, help="Threads for each queue. Default: 1.")
        parser.add_argument("--setup", action="store_true", help="Create the logs and crons, and exit.")
        parser.add_argument("--until-empty", action="store_true", help="Exit when the queues are empty.")
        parser.add_argument(
            "--shutdown-timeout",
            type=float,
            default=20,
            metavar="SECONDS",
            help="How long a shutdown waits before it interrupts running tasks. Default: 20.",
        )

    def handle(self, **options: Any) -> None:
        backend = backend_named(options["backend"], Backend)
        names = sorted(set(options["queue"] or backend.queues))
        if not names:
            raise CommandError("--queue is required, because QUEUES is empty")
        if backend.queues and (unknown := set(names) - backend.queues):
            raise CommandError(
                f"--queue must be one of {', '.join(sorted(backend.queues))}, not {min(unknown)!r}"
            )
        try:
            watcher = FailureWatcher(backend, names)
            process = WorkerProcess(f"{socket.gethostname()[:50]}:{os.getpid()}", watcher)
            queues = {name: WorkerQueue(backend, name, process) for name in names}
            if options["setup"]:
                for queue in queues.values():
                    queue.setup(timeout=backend.store.options.timeout)
                backend.store.history.prepare()
            else:
                self._work(process, queues, options)
        except (Error, TypeError, ValueError) as error:
            raise CommandError(str(error)) from error

    def _work(self, process: WorkerProcess, queues: dict[str, WorkerQueue], options: dict[str, Any]) -> None:
        settings = {name: options[name] for name in ("parallel", "until_empty", "shutdown_timeout")}
        workers = [queue.worker(name=process.id, **settings) for queue in queues.values()]
        supervisor = Supervisor(workers, options["shutdown_timeout"])
        for connection in connections.all(initialized_only=True):
            if not connection.in_atomic_block:  # the main thread makes no more queries
                connection.close()
        pass_jobs_to_threads()
        connection_created.connect(watch_writes)
        with stop_on_signal(supervisor.stop), refusing_unknown_callers(), process.watcher:
            self.stdout.write(f"Worker {process.id} started for the queues: {', '.join(queues)}")
            self.stdout.flush()
            if not supervisor.run():
                self._abort()
            if not supervisor.is_stopping:  # the queues are empty
                process.watcher.drain()

    def _abort(self) -> None:
        self.stderr.write("Some tasks did not end within --shutdown-timeout, so their attempts have failed.")
        self.stdout.flush()
        self.stderr.flush()
        os._exit(1)  # a normal exit would wait for the threads of async tasks
