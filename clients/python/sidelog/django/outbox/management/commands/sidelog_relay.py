# mypy: ignore-errors
"""The relay command."""

from __future__ import annotations

import time
from typing import Any

from django.core.management import BaseCommand, CommandError, CommandParser
from django.db import Error, ProgrammingError, connections

from sidelog._io.process import stop_on_signal
from sidelog.django._command import backend_named
from sidelog.django.outbox import OutboxBackend
from sidelog.django.outbox._relay import RETRY_SECONDS, Relay, logger

_POLL_SECONDS = 0.2


class Command(BaseCommand):
    help = "Enqueues the committed tasks in the outbox until SIGTERM or Ctrl-C."
    _is_stopping = False

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--backend", default="default", help="The alias in TASKS.")
        parser.add_argument("--until-empty", action="store_true", help="Exit when no row is pending.")
        parser.add_argument(
            "--retry-rejected", action="store_true", help="Mark the rejected rows as pending, and exit."
        )

    def handle(self, **options: Any) -> None:
        backend = backend_named(options["backend"], OutboxBackend)
        try:
            if options["retry_rejected"]:
                count = backend.entries().exclude(error="").update(error="")
                self.stdout.write(f"Rows marked as pending: {count}")
                return
            with stop_on_signal(self._stop):
                self.stdout.write(f"Relay started for the backend: {backend.alias}")
                self.stdout.flush()
                self._run(backend, options["until_empty"])
        except ProgrammingError as error:
            raise CommandError(f"could not use the outbox; check that migrate has run: {error}") from error

    def _stop(self) -> None:
        self._is_stopping = True

    def _run(self, backend: OutboxBackend, until_empty: bool) -> None:
        relay = Relay(backend)
        while not self._is_stopping:
            try:
                if relay.run_batch():
                    continue
                if until_empty and not backend.entries().filter(error="").exists():
                    return
                time.sleep(_POLL_SECONDS)
            except ProgrammingError:
                raise
            except Error as error:
                logger.warning("could not use the outbox; the relay will reconnect: %s", error)
                connections[backend.database].close()
                time.sleep(RETRY_SECONDS)
