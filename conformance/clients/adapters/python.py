"""The adapter of the Python library for the conformance suite: see docs/conformance-clients.md."""

import itertools
import json
import os
import queue
import sys
import threading
from datetime import UTC, datetime, timedelta

import sidelog

printing = threading.Lock()


def say(message):
    with printing:
        print(json.dumps(message), flush=True)


def text(data):
    return None if data is None else data.decode()


def arguments_of(fields):
    """Translates the suite's names and milliseconds into the library's names and durations."""
    names = {"from": "start", "timeout_ms": "job_timeout"}
    return {
        names.get(name, name.replace("_ms", "")): timedelta(milliseconds=value)
        if name.endswith("_ms")
        else value
        for name, value in fields.items()
    }


def settings_of(info, kind):
    settings = {}
    for name in kind.__annotations__.keys() & vars(info).keys():
        value = getattr(info, name)
        if isinstance(value, timedelta):
            name, value = name.replace("job_", "") + "_ms", value // timedelta(milliseconds=1)
        settings[name] = value
    return settings


def record_of(record):
    return {
        "offset": record.offset,
        "value": text(record.value),
        "key": text(record.key),
        "headers": [(name, text(value)) for name, value in record.headers],
        "append_time": record.append_time,
        "copy": record.copy,
    }


def status_of(job):
    result = json.dumps(job.result, separators=(",", ":"), ensure_ascii=False)
    return {
        "outcome": job.outcome,
        "attempts": job.attempts,
        "result_state": job.result_state,
        "result_json": result if job.result_state == "present" else None,
    }


def range_of(error):
    offsets = getattr(error, "range", None)
    return None if offsets is None else [offsets.start, offsets.stop]


def names_of(items):
    return {"names": [item.name for item in items]}


def call(method, response_of=lambda result: None):
    """A command whose fields and settings are the arguments of one method of the client."""

    def command(self, settings=None, **fields):
        return response_of(getattr(self.client, method)(**arguments_of({**fields, **(settings or {})})))

    return command


class Capabilities:
    """The commands that run against a real server."""

    ensure_log = call("ensure_log")
    alter_log = call("alter_log")
    describe_log = call(
        "describe_log",
        lambda log: {
            "log_start": log.log_start,
            "committed_end": log.committed_end,
            "settings": settings_of(log, sidelog.LogSettings),
        },
    )
    describe_compaction = call(
        "describe_compaction",
        lambda status: {
            "enabled": status.enabled,
            "live_keys": status.live_keys,
            "table_start": status.table_start,
            "keyless_retained": status.keyless_retained,
        },
    )
    list_logs = call("list_logs", names_of)
    trim_log = call("trim_log")
    delete_log = call("delete_log")
    forget_log = call("forget")
    define_group = call("ensure_group")
    alter_group = call("alter_group")
    describe_group = call(
        "describe_group",
        lambda group: {
            "backlog": group.backlog,
            "settings": settings_of(group, sidelog.GroupSettings),
            "lane_count": group.lane_count,
            "lanes": [{**vars(lane), "key": text(lane.key)} for lane in group.lanes],
        },
    )
    list_groups = call("list_groups", names_of)
    delete_group = call("delete_group")
    purge_group = call("purge_group", lambda count: {"count": count})
    retry_dead = call("retry_dead", lambda count: {"count": count})
    discard_dead = call("discard_dead", lambda count: {"count": count})
    list_jobs = find_jobs = call("list_jobs", lambda jobs: {"offsets": [job.offset for job in jobs]})
    describe_job = call("describe_job", status_of)
    wait_job = call("wait_for_job", status_of)
    cancel_job = call("cancel_job")
    run_job = call("run_job")
    retry_job = call("retry_job")
    discard_job = call("discard_job")
    list_scheduled = call("list_scheduled", lambda pending: {"ids": [each.scheduled_id for each in pending]})
    list_crons = call("list_crons", names_of)
    run_cron = call("run_cron", lambda offset: {"offset": offset})
    delete_cron = call("delete_cron")
    read_key = call(
        "fetch_key",
        lambda history: {
            "records": list(map(record_of, history.records)),
            "next_offset": history.next_offset,
        },
    )

    def enqueue(self, at=None, **fields):
        due = None if at is None else datetime.fromtimestamp(at / 1000, UTC)
        receipt = self.client.append(at=due, **arguments_of(fields))
        return {"offset": receipt.offset, "id": receipt.scheduled_id, "duplicate": receipt.duplicate}

    def work_results(self, log, group):
        def handle(job):
            return object() if job.value == b"unserializable" else job.json()

        self.client.work(log, group, handle, parallel=16, until_empty=True)

    def describe_scheduled(self, log, id):
        return vars(self.client.describe_scheduled(log, id))

    def cancel_scheduled(self, log, id=None, idempotency_key=None):
        if id is None:
            return {"ok": self.client.cancel_scheduled_by_key(log, idempotency_key)}
        return {"ok": self.client.cancel_scheduled(log, id)}

    def run_scheduled(self, log, id):
        return {"ok": self.client.run_scheduled(log, id)}

    def set_cron(self, expression=None, every_ms=None, **fields):
        self.client.set_cron(schedule=expression or every_ms / 1000, **fields)

    def follow_key(self, count, **fields):
        records = itertools.islice(self.client.follow_key(**arguments_of(fields)), count)
        return {"records": list(map(record_of, records))}

    def read_table(self, log, checkpoint=None):
        events = []
        for event in self.client.read_table(log, checkpoint):
            record = {"key": text(event.key), "value": text(event.value)} if event.type == "record" else {}
            events.append({"type": event.type, "checkpoint": event.checkpoint, **record})
            if event.type == "caught_up":
                return {"events": events}

    def append_if(self, log, key, value, unchanged_since):
        record = sidelog.Record(value.encode(), key.encode())
        return {"offset": self.client.append_if(log, [record], {key: unchanged_since}).offset}


class Commands(Capabilities):
    def __init__(self):
        self.producers, self.outcomes = {}, {}

    def connect(self, addresses, token=None, ca=None):
        self.client = sidelog.connect(addresses, token=token, tls=ca and sidelog.load_tls(ca=ca))

    def connect_from_environment(self, variables):
        os.environ.update(variables)
        self.client = sidelog.connect()

    def ensure_group(self, log, group, lease_ms=None, **settings):
        if lease_ms is not None:
            settings["lease"] = lease_ms / 1000
        self.client.ensure_group(log, group, **settings)

    def append(self, log, value, **options):
        return {"offset": self.client.append(log, value, **options).offset}

    def schedule(self, log, value, after_ms):
        self.client.append(log, value, after=after_ms / 1000)

    def produce(self, log, name, values):
        if name not in self.producers:
            self.producers[name] = sidelog.Producer(self.client, log, name)
        for value in values:
            self.producers[name].append([sidelog.Record(value.encode())])

    def read(self, log, position=None, count=None, **start):
        damage = []
        options = {"follow": count is not None, "on_damage": lambda error: damage.append(error.name)}
        place = position and self.client.position(log, position)
        found = place.consume(**options) if place else self.client.consume(log, start["from"], **options)
        records = list(itertools.islice(found, count))
        if place:
            place.store(records[-1].offset + 1)
        return {"damage": damage, "records": list(map(record_of, records))}

    def consume(self, log, position):
        place = self.client.position(log, position)
        for record in place.consume():
            self.outcomes[record.offset] = queue.SimpleQueue()
            say({"event": "job", "offset": record.offset, "value": text(record.value)})
            error = self.outcomes[record.offset].get()
            if error is not None:
                raise RuntimeError(error)
            place.store(record.offset + 1)

    def work(self, log, group, parallel, **options):
        self.worker = sidelog.Worker(self.client, log, group, self._handle, parallel=parallel, **options)
        self.worker.run()

    def work_with_grace(self, log, group, parallel, grace_ms):
        self.work(log, group, parallel, shutdown_timeout=grace_ms / 1000)

    def finish(self, offset, error=None):
        self.outcomes[offset].put(error)

    def stop(self):
        self.worker.stop()

    def _handle(self, job):
        offset = job.record.offset
        self.outcomes[offset] = queue.SimpleQueue()
        say({"event": "job", "offset": offset, "value": text(job.value), "attempt": job.attempt})
        threading.Thread(
            target=lambda: job.lost.wait() and say({"event": "lost", "offset": offset}), daemon=True
        ).start()
        error = self.outcomes[offset].get()
        if error is not None:
            raise RuntimeError(error)


def answer(commands, n, do, **fields):
    try:
        result = getattr(commands, do)(**fields) if hasattr(commands, do) else {"skip": f"no command {do}"}
    except sidelog.Error as error:
        result = {
            "error": {
                "code": error.name,
                "message": str(error),
                "retriable": error.retriable,
                "outcome_unknown": error.outcome_unknown,
                "text": str(error),
                "range": range_of(error),
            }
        }
    except Exception as error:
        result = {"error": {"message": repr(error)}}
    say({"n": n, **(result or {})})


if __name__ == "__main__":
    commands = Commands()
    for line in sys.stdin.buffer:
        threading.Thread(target=answer, args=(commands,), kwargs=json.loads(line), daemon=True).start()
