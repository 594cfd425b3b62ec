"""Reads requests from stdin, and runs each in its own thread. README.md describes the operations."""

import json
import sys
import threading
from types import SimpleNamespace

_lock = threading.Lock()
_signals = {}


def signal(name):
    return _signals.setdefault(name, threading.Event())


def encode(text):
    return None if text is None else text.encode()


def record_of(topic, offset, key, value, headers, time):
    def decode(data):
        return None if data is None else data.decode()

    pairs = [[name, decode(data)] for name, data in headers or []]
    return {
        "topic": topic,
        "offset": offset,
        "key": decode(key),
        "value": decode(value),
        "headers": pairs,
        "time": time,
    }


def serve(operations, code_of):
    """`code_of` returns Kafka's error code for an exception, or None."""

    def run(request):
        def send(**fields):
            with _lock:
                print(json.dumps({"id": request.id, **fields}), flush=True)

        request.emit = lambda **event: send(event=event)
        try:
            send(
                result=signal(request.name).set()
                if request.op == "signal"
                else operations[request.op](request)
            )
        except Exception as error:
            send(error={"code": code_of(error), "message": repr(error)})

    for line in sys.stdin:
        threading.Thread(target=run, args=[SimpleNamespace(**json.loads(line))], daemon=True).start()
