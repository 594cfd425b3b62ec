# A worker over HTTP: python3 worker.py LOG GROUP. Put your own code in handle().
import http.client
import json
import os
import signal
import socket
import sys
import threading
import urllib.request

SERVER = os.environ.get("SIDELOG_TO", "127.0.0.1:8400")
GROUP = f"http://{SERVER}/v1/logs/{sys.argv[1]}/groups/{sys.argv[2]}"
NAME = f"{socket.gethostname()}:{os.getpid()}"
stop = threading.Event()


def handle(record):  # Must finish within the group's lease (30 s by default), or the job runs again.
    print("sent", json.loads(record["value"])["to"], flush=True)


def post(path, body):  # Retries while the server is unreachable. Both requests are safe to repeat.
    while True:
        try:
            with urllib.request.urlopen(GROUP + path, json.dumps(body).encode(), timeout=40) as answer:
                return json.load(answer)
        except (OSError, http.client.HTTPException) as error:
            if getattr(error, "code", 503) < 500:
                sys.exit(error.read().decode())
            if stop.wait(0.5):
                sys.exit("stopped while the server was unreachable")


if __name__ == "__main__":  # The processes of a process pool import this file too.
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    while not stop.is_set():
        for record in post("/claim?wait=2s&worker=" + NAME, {})["records"]:
            result = {"action": "release" if stop.is_set() else "done"}
            try:
                if result["action"] == "done":
                    handle(record)
            except Exception as error:
                result = {"action": "again", "error": repr(error)}
            [outcome] = post("/settle", [{"token": record["token"], **result}])["outcomes"]
            if outcome != "ok":
                print(f"offset {record['offset']}: {outcome}; is the lease too short?", file=sys.stderr)
