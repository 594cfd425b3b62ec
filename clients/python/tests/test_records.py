"""The encoder refuses every record that a reader would report as corrupt."""

import pytest

import sidelog
from sidelog import Record

LONGEST = "x" * 65535
UNREADABLE = {
    "time of 2^53": Record(b"", time=2**53),
    "negative time": Record(b"", time=-1),
    "fractional time": Record(b"", time=1.5),
    "long key": Record(b"", LONGEST.encode() + b"x"),
    "surrogate in a name": Record(b"", headers={"\ud800": ""}),
    "long name": Record(b"", headers={LONGEST + "x": ""}),
    "long header": Record(b"", headers={"h": LONGEST + "x"}),
    "many headers": Record(b"", headers=[("", "")] * 65536),
}


@pytest.mark.parametrize("name", UNREADABLE)
def test_an_unreadable_record_is_refused(client, log, name):
    with pytest.raises(ValueError):
        sidelog.Producer(client, log).append([UNREADABLE[name]])


def test_records_at_the_limits_are_readable(client, log):
    records = [
        Record(None, time=2**53 - 1),
        Record(b"", LONGEST.encode()),
        Record(b"", headers={LONGEST: LONGEST, "größe": b"\xff"}),
        Record(b"", headers=[("", "")] * 65535),
    ]
    sidelog.Producer(client, log).append(records)
    assert [(*each[:3], each.headers) for each in client.consume(log)] == [
        (*each[:3], each.headers) for each in records
    ]
