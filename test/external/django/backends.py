"""Sidelog's backend in the roles of the backends that Django's tests name."""

import io
import uuid
from functools import cached_property

from django.core.management import call_command
from sidelog.django import Backend
from sidelog.django._options import parse_options
from sidelog.django._store import store_for
from sidelog.django.management.commands.sidelog_worker import Command


class TestBackend(Backend):
    """Keeps its options out of `options`, which the tests expect to be empty."""

    namespace = "suite"

    @cached_property
    def store(self):
        options = {"namespace": TestBackend.namespace, "max_attempts": 1, "timeout": 60}
        return store_for(self.alias, parse_options(self.alias, options))


class WithoutWorker(TestBackend):
    """Replaces DummyBackend, whose tasks never run. `results` reads them back from the server."""

    result_ids = []

    def enqueue(self, task, args, kwargs):
        result = super().enqueue(task, args, kwargs)
        self.result_ids.append(result.id)
        return result

    @property
    def results(self):
        return [self.get_result(each) for each in self.result_ids]

    def clear(self):
        TestBackend.namespace = uuid.uuid4().hex
        self.result_ids.clear()
        vars(self).pop("store", None)


class WithWorker(TestBackend):
    """Replaces ImmediateBackend. It runs a real worker, and then reads the result from the server."""

    def enqueue(self, task, args, kwargs):
        result = super().enqueue(task, args, kwargs)
        options = {"backend": self.alias, "queue": [task.queue_name], "stdout": io.StringIO()}
        call_command(Command(), until_empty=True, **options)
        result.refresh()
        return result
