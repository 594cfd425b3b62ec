"""A Celery app that knows nothing of sidelog. Its tasks note each run in the file NOTES.

Run as a program, it sends the tasks that the lines of its input name, and prints what became of each.
"""

import json
import os
import sys
import time

from celery import Celery

app = Celery("shop", broker=os.environ["BROKER_URL"])
app.conf.task_acks_late = True
app.conf.broker_transport_options = {"visibility_timeout": 10}


def note(**fields):
    with open(os.environ["NOTES"], "a") as notes:
        notes.write(json.dumps({**fields, "at": time.time()}) + "\n")


@app.task(name="ship")
def ship(order, seconds=0):
    note(order=order, event="began")
    time.sleep(seconds)
    note(order=order, event="done")


@app.task(name="charge", bind=True)
def charge(self, order):
    if self.request.retries < 2:
        note(order=order, event="failed")
        raise self.retry(countdown=1)
    note(order=order, event="done")


@app.task(name="import", acks_on_failure_or_timeout=False)
def import_file(order, path):
    """Fails until the file exists. Its message then stays in the queue, until the redrive policy moves it."""
    os.stat(path)
    note(order=order, event="done")


if __name__ == "__main__":
    for line in sys.stdin:
        call = json.loads(line)
        at = time.time()
        try:
            app.send_task(call["task"], call["args"], countdown=call.get("countdown"))
            print(json.dumps({"order": call["args"][0], "at": at}))
        except Exception as error:
            print(json.dumps({"order": call["args"][0], "error": repr(error)}))
