"""Settings of logs and groups, lists, and dead jobs."""

import inspect
import struct
import time
from datetime import timedelta

import pytest

import sidelog
from sidelog._core import logs, protocol, wire
from sidelog._core.request import Request, raw


def die(job):
    raise sidelog.Dead("no such address")


def settings_in(info, names):
    return {name: getattr(info, name) for name in names}


def test_both_clients_have_the_same_calls():
    def calls(kind):
        found = inspect.getmembers(kind, inspect.isfunction)
        return {name: inspect.signature(call).parameters for name, call in found if not name.startswith("_")}

    blocking, awaited = calls(sidelog.Client), calls(sidelog.AsyncClient)
    different = {name for name in {*blocking, *awaited} if blocking.get(name) != awaited.get(name)}
    assert different == {"work", "worker", "producer"}


async def test_log_settings_change_only_when_they_are_given(log):
    settings = {
        "retain": timedelta(days=2),
        "retain_bytes": 1 << 33,
        "budget_bytes": 1 << 34,
        "drop_read": True,
        "key_index": True,
        "idempotency_window": timedelta(hours=1),
        "replication": 1,
    }
    name = f"{log}-2"
    async with sidelog.AsyncClient() as client:
        assert await client.ensure_log(name, **settings)
        assert settings_in(await client.describe_log(name), settings) == settings
        assert not await client.ensure_log(name, retain_bytes=0)
        await client.alter_log(name, drop_read=False)
        settings.update(retain_bytes=0, drop_read=False)
        assert settings_in(await client.describe_log(name), settings) == settings
        assert [each.name for each in await client.list_logs(log)] == [log, name, f"{log}.g.dead"]


@pytest.mark.parametrize(
    "setting", [{"retain_ms": 1}, {"budget_bytes": 5}, {"drop_read": "no"}, {"retain": "1d"}]
)
def test_an_invalid_setting_creates_no_log(client, setting):
    with pytest.raises((TypeError, ValueError), match=next(iter(setting))):
        client.ensure_log("invalid", **setting)
    assert client.list_logs("invalid") == []


def test_a_list_of_logs_can_have_several_frames(client, log):
    request = next(logs.list_logs(log))
    page = client._call(Request(request.op, request.payload, raw))
    state = protocol.Protocol(lambda data: None, 0)
    request_id = state.send(request.op, request.payload)
    frames = [wire.frame(request.op, request_id, page, wire.RESPONSE | more) for more in (wire.MORE, 0)]
    _, (_, response) = state.receive(protocol.PREFACE[:6] + struct.pack(">H", 0) + b"".join(frames), 0)
    assert [each.name for each in request.parse(wire.Fields(response))] == [log, f"{log}.g.dead"] * 2


def test_a_group_reports_every_setting(client, log):
    durations = ["lease", "delay", "max_delay", "rate_per", "job_timeout", "results"]
    settings = {name: timedelta(seconds=10 + n) for n, name in enumerate(durations)}
    settings.update(by_key=True, max_attempts=3, max_held=4, rate_limit=5, isolation=False, paused=True)
    settings.update(dead_log=f"{log}-dead", shares_dead_log=True, labels={"team": "mail", "tier": "1"})
    client.append(log, "job")
    client.ensure_group(log, "h", start="latest", **settings)
    assert settings_in(client.describe_group(log, "h"), settings) == settings
    client.alter_group(log, "h", paused=False, labels={"tier": None})
    settings.update(paused=False, labels={"team": "mail"})
    assert settings_in(client.describe_group(log, "h"), settings) == settings
    listed = [(each.name, each.backlog, each.results.seconds) for each in client.list_groups(log)]
    assert listed == [("g", 1, 0), ("h", 0, 15)]


def test_dead_jobs_can_be_listed_retried_and_discarded(client, log):
    sidelog.Producer(client, log).append([sidelog.Record(b"job")] * 6)
    client.work(log, "g", die, until_empty=True)
    assert [(job.offset, job.outcome) for job in client.list_jobs(log, "g", "dead", limit=2)] == [
        (0, "dead"),
        (1, "dead"),
    ]
    client.retry_job(log, "g", 5)
    client.discard_job(log, "g", 0)
    assert (client.discard_dead(log, "g", limit=1), client.retry_dead(log, "g")) == (1, 3)
    client.work(log, "g", lambda job: None, until_empty=True)
    assert [client.describe_job(log, "g", n).outcome for n in range(6)] == ["discarded"] * 2 + ["done"] * 4


def test_a_list_of_scheduled_records_continues_after_a_page(client, log, monkeypatch):
    monkeypatch.setattr("sidelog._core.scheduled._PAGE_SIZE", 2)
    ids = [client.append(log, [n], after=3600 + n).scheduled_id for n in range(5)]
    pending = client.list_scheduled(log)
    assert [(each.scheduled_id, *each.record.json()) for each in pending] == list(
        zip(ids, range(5), strict=True)
    )
    assert client.list_scheduled(log, limit=3) == pending[:3]
    assert client.run_scheduled(log, ids[3])
    assert next(client.consume(log, follow=True)).json() == [3]


def test_every_read_has_the_append_time(client, log):
    client.ensure_log(log, key_index=True)
    client.append(log, "job", key="a")
    records = [*client.consume(log), *client.fetch_key(log, "a").records]
    client.work(log, "g", lambda job: records.append(job.record), until_empty=True)
    assert [record.append_time / 1000 for record in records] == [pytest.approx(time.time(), abs=300)] * 3


def test_a_key_can_be_read_from_the_earliest_kept_record(client, log):
    client.alter_log(log, key_index=True, compressions=["none"])
    for value in "xyz":
        client.append(log, value, key="a")
    assert client.trim_log(log, 1) == 1
    with pytest.raises(sidelog.Refused, match="OFFSET_OUT_OF_RANGE: "):
        client.fetch_key(log, "a")
    assert [record.value for record in client.fetch_key(log, "a", start="earliest").records] == [b"y", b"z"]


def test_an_ignored_argument_causes_one_warning(client, log, caplog):
    client.alter_log(log, key_index=True, compressions=["none"])
    for _ in range(2):
        client.fetch_key(log, "a", last=True, limit=5)
    assert caplog.text.count("limit is ignored") == 1


@pytest.mark.parametrize("only", [{}, {"error": "Dead"}])
def test_listed_jobs_have_their_keys_and_tasks(client, log, only):
    client.append(log, "job", key="café", headers={"task": "mail"})
    client.append(log, "job")
    client.work(log, "g", die, until_empty=True)
    jobs = client.list_jobs(log, "g", "dead", **only)
    assert [(job.key, job.task) for job in jobs] == [("café", "mail"), (None, None)]


def test_a_group_that_is_created_again_skips_finished_jobs_unless_it_names_a_start(client, log):
    client.append(log, b"finished")
    client.purge_group(log, "g")
    for create, backlog in [
        (client.create_group, 0),
        (client.ensure_group, 0),
        (lambda *names: client.ensure_group(*names, start="earliest"), 1),
    ]:
        client.delete_group(log, "g")
        create(log, "g")
        assert client.describe_group(log, "g").backlog == backlog
