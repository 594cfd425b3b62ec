# A worker of the proof in Python, over HTTP: python3 worker.py ADDRESSES FILE. history.ts has the events.
import http.client
import json
import os
import signal
import sys
import time

addresses = sys.argv[1].split(",")
history = os.open(sys.argv[2], os.O_WRONLY | os.O_APPEND | os.O_CREAT)


def now():
    return time.monotonic_ns() / 1e6


def note(event, facts):
    os.write(history, "".join(json.dumps({"event": event, **one}) + "\n" for one in facts).encode())


def post(path, body):
    while True:
        connection = http.client.HTTPConnection(addresses[0], timeout=5)
        try:
            connection.request("POST", "/v1/logs/jobs/groups/g/" + path, json.dumps(body))
            answer = connection.getresponse()
            text = answer.read()
            if answer.status == 200:
                return json.loads(text)
            if answer.status not in (503, 504):
                sys.exit(f"{answer.status} {text}")
        except OSError, http.client.HTTPException:
            pass
        finally:
            connection.close()
        addresses.append(addresses.pop(0))
        time.sleep(0.05)


def work(record):
    if record["value"] == "kills":
        os.kill(os.getpid(), signal.SIGKILL)
    if record["value"] == "fails once" and record["attempt"] == 1:
        return "again"
    time.sleep(0.0005)
    note("worked", [{"fence": record["fence"], "at": now()}])
    return "done"


while True:
    sent_at = now()
    records = post("claim?wait=1s&limit=32", {})["records"]
    times = {"sentAt": sent_at, "at": now()}
    note(
        "claimed",
        [{"fence": r["fence"], "offset": r["offset"], "attempt": r["attempt"], **times} for r in records],
    )
    results = [(record, work(record)) for record in records]
    note("settling", [{"fence": r["fence"], "action": action, "at": now()} for r, action in results])
    outcomes = post("settle", [{"token": r["token"], "action": action} for r, action in results])["outcomes"]
    note(
        "settled",
        [
            {"fence": r["fence"], "outcome": outcome, "at": now()}
            for r, outcome in zip(records, outcomes, strict=True)
        ],
    )
