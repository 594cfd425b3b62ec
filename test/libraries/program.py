# The Python library as an app uses it. program.go does the same, and scenarios.ts says what must come of it.
import asyncio
import datetime
import json
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import sidelog

go_on = threading.Event()  # at the end of stdin
snoozed = set()


def say(*words):
    os.write(1, f"{' '.join(map(str, words))}\n".encode())


def hold(job):
    while not go_on.wait(0.01):
        if job.lost.is_set():
            say("lost", job.record.offset)
            raise RuntimeError("given up")


def handle(job):
    """The first word of a job says what to do."""
    offset, order = job.record.offset, job.value.decode().split()[0]
    say("begin", offset, job.attempt)
    if order == "hold":
        hold(job)
    elif order == "hang":
        threading.Event().wait()
    elif order == "exit":
        os._exit(9)
    elif order in ("fail", "long"):
        raise RuntimeError("no mail" + "ä" * 5000 * (order == "long")) from OSError("the root")
    elif order == "crash":
        sys.exit("crashed")
    elif order == "retry":
        raise sidelog.Retry("later", 3600)
    elif order == "dead":
        raise sidelog.Dead("hopeless")
    elif order == "snooze" and offset not in snoozed:
        snoozed.add(offset)
        raise sidelog.Snooze(0.01)
    say("end", offset)


def work(client, log, parallel, until_empty=""):
    threading.Thread(target=lambda: (os.read(0, 1), go_on.set()), daemon=True).start()
    client.work(log, "g", handle, parallel=int(parallel), name="tested", until_empty=bool(until_empty))


def flood(client, log, threads):
    """Each thread appends until the end of stdin, every other time with an idempotency key."""

    def append_all(thread):
        n = 0
        while not go_on.is_set():
            value = f"ok {thread}-{n}"
            say(client.append(log, value, idempotency_key=value if n % 2 else None).offset, value)
            n += 1

    with ThreadPoolExecutor(int(threads)) as pool:
        results = pool.map(append_all, range(int(threads)))
        os.read(0, 1)
        go_on.set()
        list(results)


def append(client, log, value, options="{}"):
    options = json.loads(options)
    if "at" in options:
        options["at"] = datetime.datetime.fromtimestamp(options["at"], datetime.UTC)
    receipt = client.append(log, value, **options)
    place = ["offset", receipt.offset] if receipt.due is None else ["id", receipt.scheduled_id]
    say(*place, "duplicate" if receipt.duplicate else "new")


def bulk(client, log, count):
    client.patience = 2
    try:
        sidelog.Producer(client, log).append([sidelog.Record(bytes(600_000))] * int(count))
    except sidelog.Error as error:
        say(error.name, "retriable" if error.retriable else "final", "after", error.stored)


def cancel(client, log, scheduled_id):
    say("canceled" if client.cancel_scheduled(log, int(scheduled_id)) else "not pending")


def follow(client, log, name):
    position = client.position(log, name)
    for record in position.consume(follow=True):
        position.store(record.offset + 1)
        headers = (f"{name}={value.decode()}" for name, value in record.headers)
        say(record.offset, record.value.decode(), *headers)


def read(client, log, start):
    for record in client.consume(log, int(start), follow=True):
        say(record.value.decode())


def read_async(_, log, start):
    async def run():
        async with sidelog.AsyncClient() as client:
            async for record in client.consume(log, int(start), follow=True):
                say(record.value.decode())

    asyncio.run(run())


def poll(client, log, start):
    start = int(start)
    while True:
        for record in client.consume(log, start):
            say(record.value.decode())
            start = record.offset + 1
        time.sleep(0.05)


def store_later(client, log, name):
    position = client.position(log, name)
    *_, last = position.consume()
    say(last.value.decode())
    sys.stdin.read()
    position.store(last.offset + 1)


def last_checkpoint(client, log, _):
    say(next(event.checkpoint for event in client.read_table(log) if event.type == "caught_up"))


def follow_key(client, log, key):
    for record in client.follow_key(log, key):
        say(record.value.decode())


def follow_key_async(_, log, key):
    async def run():
        async with sidelog.AsyncClient() as client:
            async for record in client.follow_key(log, key):
                say(record.value.decode())

    asyncio.run(run())


def read_table(client, log, checkpoint):
    for event in client.read_table(log, checkpoint or None, wait_for_load="WAIT_FOR_LOAD" in os.environ):
        if event.type == "reset":
            say("reset", event.checkpoint.split(":")[1])
        elif event.type == "caught_up":
            say("caught up while loading" if event.loading else "caught up")
        else:
            say((event.key if event.value is None else event.key + b"=" + event.value).decode())


def limit_per_key(client, log, limit):
    client.ensure_group(log, "g", max_held_per_key=int(limit))


try:
    with sidelog.connect() as connected:
        globals()[sys.argv[1]](connected, *sys.argv[2:])
except sidelog.Error as error:
    sys.exit(f"failed with {error.name}: {error}")
