"""Crons."""

from datetime import timedelta

import pytest

import sidelog


def test_a_cron_is_set_listed_run_and_deleted(client, log):
    cron = client.set_cron(log, "nightly", "0 3 * * *", {"task": "report"}, zone="Asia/Tokyo", skip_while="g")
    assert (cron.schedule, cron.next_due.hour, cron.skip_while, cron.last_due) == ("0 3 * * *", 18, "g", None)
    assert client.list_crons(log) == [cron]
    assert client.run_cron(log, "nightly") == 0
    [listed] = client.list_crons(log, records=True)
    assert (listed.record.json(), listed.last_offset) == ({"task": "report"}, 0)
    assert [client.delete_cron(log, "nightly") for _ in range(2)] == [True, False]
    with pytest.raises(sidelog.Refused) as raised:
        client.run_cron(log, "nightly")
    assert raised.value.name == "CRON_NOT_FOUND"


def test_a_list_has_all_pages(client, log):
    names = [f"cron-{n:02}" for n in range(30)]
    for name in names:
        client.set_cron(log, name, "@yearly", bytes(30_000))
    assert [cron.name for cron in client.list_crons(log, records=True)] == names


def test_an_invalid_expression_is_refused(client, log):
    with pytest.raises(sidelog.Refused, match="minute"):
        client.set_cron(log, "bad", "61 * * * *")


async def test_an_interval_appends_records(log):
    async with sidelog.AsyncClient() as client:
        assert (await client.set_cron(log, "tick", 1, "now")).schedule == timedelta(seconds=1)
        record = await client.consume(log, follow=True).__anext__()
        assert (record.value, dict(record.headers)["sidelog-cron"]) == (b"now", b"tick")
        assert await client.delete_cron(log, "tick")


def test_the_default_zone_is_that_of_the_expression_or_utc(client, log):
    assert client.set_cron(log, "pasted", "CRON_TZ=Europe/Berlin 0 9 * * *").zone == "Europe/Berlin"
    assert client.set_cron(log, "plain", "0 9 * * *").zone == "UTC"
