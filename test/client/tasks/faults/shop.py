"""The Python twin of shop.mjs. Usage: shop.py EVENTS_FILE worker | editor"""

import itertools
import json
import os
import signal
import sys
import threading
import time
from pathlib import Path

import sidelog

file, role = Path(sys.argv[1]), sys.argv[2]
queue = sidelog.Queue("shop", max_attempts=8, delay=0.05, max_delay=0.2, job_timeout=6, lease=2)


def note(**event):
    with file.open("a") as events:
        events.write(json.dumps(event, separators=(",", ":")) + "\n")


def on_dead(value, job):
    note(type="dead", id=job.id, input=value, error=job.error)


@queue.task(max_attempts=2, delay=0.01, job_timeout=0.2, on_dead=on_dead)
def mail(fault, job):
    if fault == "crash":
        os.kill(os.getpid(), signal.SIGKILL)
    if fault == "hang":
        job.lost.wait()
    if fault == "error":
        raise ValueError("no such address")


@queue.task(on_dead=on_dead)
def export():
    time.sleep(1.5)


@queue.task
def report():
    time.sleep(5)


@queue.task
def index(value):
    note(
        type="indexed",
        doc=value["doc"],
        edits=file.read_text().count(f'"type":"edit","doc":"{value["doc"]}"'),
    )


if role == "editor":
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    for count in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count()):
        doc = f"doc-{int(time.time() / 0.4) - count % 2}"
        note(type="edit", doc=doc)
        index.enqueue({"doc": doc}, debounce=sidelog.Debounce(doc, 0.15, 0.5))
        time.sleep(0.015)
else:
    queue.work(parallel=4)
