"""The setting `compact`, and tombstones. test_table.py covers what readers see after a pass."""

import uuid
from datetime import timedelta

import pytest

import sidelog
from sidelog import Record
from sidelog._core import logs, wire
from sidelog._core.identity import KnownLogs


@pytest.fixture
def name():
    return f"table-{uuid.uuid4().hex}"


async def test_a_log_is_compacted_permanently(server, name):
    async with sidelog.AsyncClient() as client:
        assert await client.ensure_log(name, compact=True, retain=3600, budget_bytes=1 << 30)
        assert not await client.ensure_log(name, compact=True, retain=7200)
        await client.alter_log(name, compact=True)
        for change in (client.ensure_log, client.alter_log):
            with pytest.raises(sidelog.Refused, match="INVALID_ARGUMENT.*is compacted"):
                await change(name, compact=False, retain=1)
        info = await client.describe_log(name)
        assert (info.compact, info.key_index, info.budget_bytes) == (True, True, 1 << 30)
        assert info.retain == timedelta(hours=2)
        status = await client.describe_compaction(name)
        assert (status.enabled, status.overdue_nodes, status.failure) == (True, [], "")


def test_compacting_a_log_with_positions_causes_one_warning(client, name, caplog):
    assert client.ensure_log(name, compact=False)
    assert (client.describe_log(name).compact, client.describe_compaction(name).enabled) == (False, False)
    client.position(name, "audit").store(0)
    for _ in range(2):
        client.ensure_log(name, compact=True, retain=3600)
    assert caplog.text.count("its named position will get unchanged values again") == 1


@pytest.mark.parametrize(
    "setting",
    [
        {"retain": None},
        {"retain": timedelta(0)},
        {"retain": "7d"},
        {"retain_bytes": 1 << 30},
        {"drop_read": True},
        {"key_index": False},
        {"compressions": ["none", "gzip"]},
        {"budget_bytes": 5},
        {"compact": "yes"},
    ],
)
def test_a_conflicting_setting_creates_no_log(client, name, setting):
    with pytest.raises(ValueError, match=next(iter(setting))):
        client.ensure_log(name, **{"compact": True, "retain": 3600, **setting})
    assert client.list_logs(name) == []


def test_a_log_gets_no_retention_time_before_it_is_compacted(client, name):
    operation = logs.ensure_log(KnownLogs(), name, {"compact": True, "retain": 3600})
    request = next(operation)
    while request.op != wire.ENABLE_COMPACTION:
        try:
            response = client._call(request)
        except sidelog.Error as error:
            request = operation.throw(error)
        else:
            request = operation.send(response)
    assert client.describe_log(name).retain == timedelta(0)


def test_a_log_that_cannot_be_compacted_keeps_its_retention_time(client, log):
    with pytest.raises(sidelog.Refused, match="INVALID_ARGUMENT.*has groups"):
        client.alter_log(log, compact=True, retain=1, compressions=["none"])
    assert client.describe_log(log).retain == timedelta(0)


@pytest.mark.parametrize("value", [None, b""])
async def test_every_append_keeps_a_tombstone_apart_from_an_empty_value(client, name, value):
    client.ensure_log(name, compact=True, retain=3600)
    record = Record(value, b"k")
    client.append_if(name, [record], {"k": 0})
    client.append(name, value, key="k")
    client.append(name, value, key="k", idempotency_key="once", headers={"traceparent": "1"})
    sidelog.Producer(client, name).append([record])
    client.set_cron(name, "cron", 3600, value, key="k")
    client.run_cron(name, "cron")
    async with sidelog.AsyncClient() as awaited:
        await (await awaited.producer(name)).append([record])
        await awaited.append(name, value, key="k", after=0)
    follower = client.follow_key(name, "k", timeout=30)
    for records in ([next(follower) for _ in range(7)], client.consume(name)):
        assert [(each.value, each.copy) for each in records] == [(value, False)] * 7
