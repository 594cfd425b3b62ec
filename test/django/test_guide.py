"""Runs the code and the commands of docs/guides/django.md."""

import pytest
import sidelog
from shop.models import items

from support import PATIENCE, Sidelog, guide_code, guide_command, until


@pytest.fixture(autouse=True)
def new_server(tmp_path, monkeypatch):
    """The guide uses the default namespace, so its tests cannot share a server."""
    server = Sidelog(tmp_path)
    server.start()
    monkeypatch.setenv("SIDELOG_TO", server.address)
    yield
    server.stop()


def test_the_examples_without_the_outbox(manage, monkeypatch):
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "guide_plain")
    manage(*guide_command("sidelog_worker"))
    script = (
        guide_code("Enqueue a task, and read its result in any process.")
        + "print(greet.get_backend().queue().result(result.job_id))\n"
        + guide_code("Enqueue inside a transaction.")
        + guide_code("Enqueue for a tenant, and follow the output.")
    )
    assert "Hello, world\nvalue {'percent': 50}\n" in manage("shell", "--no-imports", "-c", script).exits()
    until(lambda: items() == ["shipped paid tea", "shipped paid tea", "tea"])


def test_the_outbox_example(manage, monkeypatch):
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "guide_outbox")
    manage(*guide_command("migrate")).exits()
    imports = guide_code("Enqueue inside a transaction.").split("\n\n")[0]
    manage("shell", "-c", f"{imports}\n{guide_code('Enqueue in the transaction.')}").exits()
    manage(*guide_command("sidelog_relay"))
    manage(*guide_command("sidelog_worker"))
    until(lambda: items() == ["shipped paid tea", "tea"])
    script = guide_code("Enqueue inside a transaction.") + guide_code(
        "Enqueue for a tenant, and follow the output."
    )
    assert "value {'percent': 50}\nend None\n" in manage("shell", "--no-imports", "-c", script).exits()


def test_the_options_example(manage, monkeypatch):
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "guide_options")
    manage(*guide_command("sidelog_worker"))
    with sidelog.connect() as client:
        [cron] = until(lambda: client.list_logs("django.default") and client.list_crons("django.default"))
        assert cron.zone == "Europe/Berlin"
        offset = client.run_cron("django.default", "morning")
        assert client.job_result("django.default", "tasks", offset, timeout=PATIENCE) == "Hello, team"
