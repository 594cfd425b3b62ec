"""The test process acts as the web app. Workers and relays are separate processes."""

import json
import os
import sys
import tempfile
import uuid
from contextlib import ExitStack
from pathlib import Path

import django
import pytest
from django.core.management import call_command
from django.db import connection
from django.tasks import task_backends
from django.test import override_settings

from support import Postgres, Process, Sidelog, create_project


def pytest_configure(config):
    cleanup = ExitStack()
    config.add_cleanup(cleanup.close)
    for name in [name for name in os.environ if name.startswith(("SIDELOG_", "PG"))]:
        del os.environ[name]
    folder, database = (cleanup.enter_context(tempfile.TemporaryDirectory()) for _ in range(2))
    project = Path(folder, "project")
    create_project(project)
    config.server, config.postgres = Sidelog(folder), Postgres(database)
    for service in (config.server, config.postgres):
        service.start()
        cleanup.callback(service.stop)
    os.environ.update(
        SIDELOG_TO=config.server.address,
        PGHOST=database,
        PYTHONPATH=str(project),
        DJANGO_SETTINGS_MODULE="settings",
    )
    sys.path.insert(0, str(project))
    django.setup()
    for alias in ("default", "sqlite"):
        call_command("migrate", database=alias, run_syncdb=True, verbosity=0)


@pytest.fixture
def server(pytestconfig):
    return pytestconfig.server


@pytest.fixture
def postgres(pytestconfig):
    return pytestconfig.postgres


@pytest.fixture(params=["default", "sqlite"], ids=["postgresql", "sqlite"])
def database(request):
    """Returns the alias of an empty database."""
    call_command("flush", database="sqlite", interactive=False)
    return request.param


@pytest.fixture(autouse=True)
def configure(monkeypatch):
    """Gives each test empty tables and its own namespace. Call it to change the backend or its options."""
    defaults = {
        "namespace": uuid.uuid4().hex,
        "imports": ["jobs", "threaded", "stepped", "atomic"],
        "max_attempts": 2,
        "delay": 0.01,
        "timeout": 60,
    }

    def configure(backend="sidelog.django.Backend", **options):
        tasks = {
            "default": {"BACKEND": backend, "QUEUES": ["default", "mail"], "OPTIONS": defaults | options},
            "immediate": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"},
        }
        monkeypatch.setenv("TEST_TASKS", json.dumps(tasks))
        overrides.enter_context(override_settings(TASKS=tasks))
        return task_backends["default"]

    connection.close()
    call_command("flush", interactive=False)
    with ExitStack() as overrides:
        configure()
        yield configure


@pytest.fixture
def manage():
    """Starts a management command."""
    processes = []

    def manage(*arguments):
        processes.append(Process([sys.executable, "-m", "django", *arguments]))
        return processes[-1]

    yield manage
    for process in processes:
        process.kill()
        process.wait()
        print(process.args, process.output[-5000:])
