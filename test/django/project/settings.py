# ruff: noqa: F403, F405
import json
import os

from base_settings import *

INSTALLED_APPS += ["sidelog.django", "sidelog.django.outbox"]
DATABASES["default"].update(json.loads(os.environ.get("TEST_DATABASE", "{}")))
DATABASES["sqlite"] = {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{os.path.dirname(__file__)}/db"}
TASKS = json.loads(os.environ.get("TEST_TASKS", "{}")) or {
    "default": {"BACKEND": "sidelog.django.Backend"},
    "immediate": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"},
}
