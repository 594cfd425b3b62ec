"""An application that a test controls with JSON lines on stdin and stdout (app.ts). app.mjs is its twin."""

import json
import sys
import threading
from concurrent.futures import Future
from contextlib import suppress
from uuid import uuid4

import sidelog

DURATIONS = {
    "leaseMs": "lease",
    "delayMs": "delay",
    "timeoutMs": "job_timeout",
    "resultsMs": "results",
    "checkpointsMs": "checkpoints",
}
paused = {}
output_lock = threading.Lock()


def send(**message):
    with output_lock:
        print(json.dumps(message), flush=True)


def reach(point, order, value=None):
    """Reports that the handler has reached a point, and does what the test responds."""
    pause = str(uuid4())
    paused[pause] = Future()
    send(pause=pause, point=point, order=order, value=value)
    action = paused[pause].result()
    if action != "continue":
        raise (sidelog.Dead if action == "dead" else RuntimeError)("requested by the test")


def process_order(given, job):
    order = given["order"]

    def charge():
        created = str(uuid4())
        job.emit(created)
        reach("in charge", order, job.step_key("charge"))
        if given.get("timesOut") and job.attempt == 1:
            job.lost.wait()
        with suppress(Exception):  # applications often ignore the errors of progress reports
            job.emit("charged")
        return {"receipt": created, "padding": given.get("padding")}

    def send_mail():
        reach("in mail", order, job.step_key("mail"))
        return str(uuid4())

    try:
        reach("start", order, job.id)
        job.emit("start")
        receipt = job.step("charge", charge)["receipt"]
        reach("after charge", order, receipt)
        mail = job.step("mail", send_mail)
        reach("after mail", order, mail)
        job.emit(mail)
        return [receipt, mail]
    finally:
        reach("exit", order)


class Commands:
    """The names of the methods and arguments are those of app.mjs."""

    def define(self, address, name, tasks, crons, maxAttempts, **durations):
        settings = {DURATIONS[option]: ms / 1000 for option, ms in durations.items()}
        self.queue = sidelog.Queue(name, client=sidelog.Client(address), max_attempts=maxAttempts, **settings)
        for task in tasks:
            self.task = self.queue.task(process_order, name=task)
        for cron in crons:
            self.task.cron("0 3 29 2 *", {"order": cron}, name=cron)

    def enqueue(self, input, afterMs=None):
        return self.task.enqueue(input, after=afterMs and afterMs / 1000).id

    def work(self, parallel=1, untilEmpty=False):
        self.queue.work(parallel=parallel, until_empty=untilEmpty)

    def isKnown(self, id):
        try:
            return self.queue.status(id) is not None
        except LookupError:
            return False

    def result(self, id):
        return self.queue.result(id, timeout=120)

    def cancel(self, id):
        try:
            return self.queue.cancel(id)
        except LookupError:
            return False

    def output(self, id):
        values = []
        for event in self.queue.output(id):
            if event.type == "reset":
                values = []
            if event.type == "value":
                values.append(event.value)
        return values


def execute(call, command, options):
    try:
        send(call=call, value=getattr(commands, command)(**options))
    except Exception as error:
        send(call=call, error=f"{type(error).__name__}: {error}")


commands = Commands()
for line in sys.stdin:
    message = json.loads(line)
    if "pause" in message:
        paused[message["pause"]].set_result(message["action"])
    else:
        threading.Thread(target=execute, kwargs=message, daemon=True).start()
