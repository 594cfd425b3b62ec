"""Offsets and ids after their log was replaced, and repeated requests."""

import json
import pickle
import random

import pytest

import sidelog
from sidelog._core.identity import _NumberSet


def replace(log):
    with sidelog.connect() as other:
        other.delete_log(log)
        other.create_log(log)
        other.ensure_group(log, "g")
        other.cancel_job(log, "g", other.append(log, "another job").offset)


@pytest.mark.parametrize("call", ["describe_job", "wait_for_job", "job_result", "cancel_job", "retry_job"])
def test_an_old_offset_does_not_name_a_job_of_the_new_log(log, call):
    with sidelog.connect() as client:
        offset = client.append(log, "job").offset
        assert type(offset) is int
        replace(log)
        client.append(log, "a later job")
        with pytest.raises(sidelog.Refused, match="LOG_CHANGED: .*forget"):
            getattr(client, call)(log, "g", offset)
        client.forget(log)
        assert client.describe_job(log, "g", offset).outcome == "canceled"


@pytest.mark.parametrize("call", ["describe_scheduled", "cancel_scheduled", "run_scheduled", "trim_log"])
def test_an_old_id_is_refused(client, log, call):
    scheduled_id = client.append(log, "job", after=3600).scheduled_id
    replace(log)
    with pytest.raises(sidelog.Refused, match="LOG_CHANGED"):
        getattr(client, call)(log, scheduled_id)


def test_receipts_from_the_new_log_work_without_forget(client, log):
    replace(log)
    client.set_cron(log, "yearly", "@yearly")
    receipt = pickle.loads(pickle.dumps(client.append(log, "job")))
    offsets = [
        receipt.offset,
        client.append(log, "job", idempotency_key="k").offset,
        client.run_cron(log, "yearly"),
    ]
    assert json.dumps(offsets) == "[1, 2, 3]"
    assert [client.describe_job(log, "g", offset).outcome for offset in offsets] == [None] * 3
    assert client.cancel_scheduled(log, client.append(log, "job", after=3600).scheduled_id)


def test_only_the_numbers_that_the_new_log_returned_work_as_plain_integers(client, log):
    for _ in range(4):
        client.append(log, "old")
    replace(log)
    first = int(client.append(log, "job").offset)
    with sidelog.connect() as other:
        other.append(log, "another job")
    second = int(client.append(log, "job", idempotency_key="k").offset)
    scheduled_id = int(client.append(log, "job", after=3600).scheduled_id)
    assert [client.describe_job(log, "g", offset).outcome for offset in (first, second)] == [None, None]
    assert client.cancel_scheduled(log, scheduled_id)
    for offset in (0, 2, 4):
        with pytest.raises(sidelog.Refused, match="LOG_CHANGED"):
            client.cancel_job(log, "g", offset)
    with pytest.raises(sidelog.Refused, match="LOG_CHANGED"):
        client.trim_log(log, second)
    replace(log)
    assert client.describe_job(log, "g", int(client.append(log, "job").offset)).outcome is None
    with pytest.raises(sidelog.Refused, match="LOG_CHANGED"):
        client.describe_job(log, "g", second)


def test_a_set_of_numbers_is_exact_up_to_its_limit_and_then_loses_none():
    numbers, added = _NumberSet(), set()
    for number in random.Random(1).choices(range(300), k=400):
        numbers.add(number)
        added.add(number)
        assert {each for each in range(302) if each in numbers} == added
    for number in range(1_000, 9_000, 2):
        numbers.add(number)
    assert all(number in numbers for number in [*added, *range(1_000, 9_000, 2)])
    assert len(numbers._bounds) == 2_000 and 8_997 not in numbers


@pytest.mark.parametrize("after", [None, 3600])
def test_trace_headers_do_not_count_in_the_fingerprint(client, log, after):
    def is_duplicate(**headers):
        return client.append(log, "tea", headers=headers, after=after, idempotency_key="k").duplicate

    assert not is_duplicate(shop="a", traceparent="1")
    assert is_duplicate(TraceParent="2", shop="a", baggage="x")
    assert is_duplicate(shop="a")
    with pytest.raises(sidelog.Refused, match="IDEMPOTENCY_KEY_REUSED"):
        is_duplicate(shop="b", traceparent="1")


def test_forget_accepts_a_server_whose_data_was_replaced(server, tmp_path):
    own = type(server)(tmp_path)
    own.start()
    try:
        with sidelog.connect(own.address) as client:
            client.append("default", "job")
            own.kill()
            (tmp_path / "data").rename(tmp_path / "old")
            own.start()
            with sidelog.connect(own.address) as other:
                other.ensure_group("default", "g")
                other.cancel_job("default", "g", other.append("default", "another job").offset)
            with pytest.raises(sidelog.Refused, match="WRONG_CLUSTER") as refusal:
                client.describe_job("default", "g", 0)
            client.forget("default")
            assert client.describe_job("default", "g", 0).outcome == "canceled"
            assert "client.forget" in str(refusal.value)
    finally:
        own.kill()


def test_a_client_reads_at_any_offset_of_a_log_that_it_has_recreated(client, log):
    for _ in range(2):
        client.append(log, "first")
        client.append(log, "second")
        assert list(client.consume(log, 2)) == []
        assert [record.value for record in client.consume(log, 1)] == [b"second"]
        client.delete_log(log)
        client.create_log(log)
