"""Permissions, and a restore from a backup."""

import subprocess
from datetime import timedelta

import jobs
import pytest
from django.db import transaction
from django.tasks import default_task_backend as backend

from support import ROOT, Sidelog, finished


@pytest.fixture
def own_server(tmp_path, monkeypatch):
    (tmp_path / "policy.csv").write_text("p, local, *, admin\np, local, *, produce\np, local, *, consume\n")
    server = Sidelog(tmp_path, "--policy", "policy.csv")
    server.start()
    monkeypatch.setenv("SIDELOG_TO", server.address)
    yield server
    server.stop()


def test_produce_and_consume_are_enough_after_the_setup(own_server, tmp_path, configure, manage):
    configure(namespace="shop")
    manage("sidelog_worker", "--setup").exits()
    with own_server.stopped():
        (tmp_path / "policy.csv").write_text("p, local, shop*, produce\np, local, shop*, consume\n")
    manage("sidelog_worker")
    assert finished(jobs.flaky.enqueue(1)).status == "SUCCESSFUL"
    with transaction.atomic():
        committed = jobs.echo.enqueue()
        with transaction.atomic():
            canceled = jobs.echo.enqueue()
            transaction.set_rollback(True)
    assert [finished(result).status for result in (committed, canceled)] == ["SUCCESSFUL", "FAILED"]
    configure("sidelog.django.outbox.OutboxBackend", namespace="shop")
    result = jobs.echo.enqueue()
    manage("sidelog_relay").expect("may enqueue a task twice")
    assert finished(result).status == "SUCCESSFUL"


def test_the_app_the_relay_and_the_worker_continue_after_a_restore(own_server, tmp_path, configure, manage):
    def run(*arguments):
        subprocess.run(["node", ROOT / "dist/sidelog.cjs", *arguments], cwd=tmp_path, check=True)

    configure("sidelog.django.outbox.OutboxBackend")
    manage("sidelog_worker")
    manage("sidelog_relay")
    finished(jobs.echo.enqueue("before"))
    with own_server.stopped():
        run("backup", "backup")
        (tmp_path / "data").rename(tmp_path / "old")
        run("restore", "backup")
    assert finished(jobs.echo.using(queue_name="mail").enqueue("after")).return_value == [["after"], {}]
    assert backend.queue().client.describe_log(backend.queue().log).idempotency_window == timedelta(days=1)
