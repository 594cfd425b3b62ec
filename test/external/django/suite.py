"""Runs the package `tasks` of Django's tests, unchanged, against the server in SIDELOG_TO.

Django has no suite for other backends, so sidelog's backend replaces each of the classes that its tests use.
"""

import logging
import sys
import unittest

import django
from django.conf import settings

PRIORITIES = "sidelog has no priorities"
NO_RESULTS = "it expects a backend that cannot retrieve results"
DUMMY_STATE = "it changes an object in DummyBackend's memory, and expects the stored result to change"

# These tests still run. One that passes fails the suite, so that the list stays accurate.
NOT_APPLICABLE = {
    "test_custom_backend.CustomBackendTestCase.test_no_enqueue": "it expects an abstract base class",
    "test_custom_backend.CustomTaskTestCase.test_custom_task_with_standard_and_custom_values": PRIORITIES,
    "test_dummy_backend.DummyBackendTestCase.test_refresh_result": DUMMY_STATE,
    "test_dummy_backend.DummyBackendTestCase.test_refresh_result_async": DUMMY_STATE,
    "test_immediate_backend.ImmediateBackendTestCase.test_cannot_get_result": NO_RESULTS,
    "test_immediate_backend.ImmediateBackendTestCase.test_cannot_refresh_result": NO_RESULTS,
    "test_immediate_backend.ImmediateBackendTestCase.test_cannot_pass_run_after": (
        "it expects a backend that cannot delay tasks"
    ),
    "test_immediate_backend.ImmediateBackendTestCase.test_throws_keyboard_interrupt": (
        "it expects the task to run in the caller's thread"
    ),
    "test_immediate_backend.ImmediateBackendTransactionTestCase"
    ".test_doesnt_wait_until_transaction_commit_by_default": "it expects the task to run before the commit",
    "test_tasks.TaskTestCase.test_chained_using": PRIORITIES,
    "test_tasks.TaskTestCase.test_invalid_priority": PRIORITIES,
    "test_tasks.TaskTestCase.test_using_priority": PRIORITIES,
}


def install_backends():
    settings.configure(
        INSTALLED_APPS=["sidelog.django"],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
        TASKS={"default": {"BACKEND": "backends.WithoutWorker"}},
    )
    django.setup()
    logging.getLogger("sidelog").setLevel(logging.ERROR)  # many tasks fail on purpose
    import backends
    from django.tasks.backends import base, dummy, immediate

    base.BaseTaskBackend = backends.TestBackend
    dummy.DummyBackend = backends.WithoutWorker
    immediate.ImmediateBackend = backends.WithWorker


def all_tests(suite):
    for each in suite:
        yield from all_tests(each) if isinstance(each, unittest.TestSuite) else [each]


def main():
    install_backends()
    import tasks

    folder = tasks.__path__[0]
    tests = list(all_tests(unittest.defaultTestLoader.discover(folder, top_level_dir=f"{folder}/..")))
    names = {test.id().removeprefix("tasks.") for test in tests}
    result = unittest.TestResult()
    unittest.TestSuite(tests).run(result)
    failures = {
        getattr(test, "test_case", test).id().removeprefix("tasks."): text
        for test, text in result.errors + result.failures
    }
    unsupported = failures.keys() & NOT_APPLICABLE.keys()
    for name in NOT_APPLICABLE.keys() - unsupported:
        failures[name] = "it is listed as not applicable, but it passes or does not exist"
    for name, text in sorted(failures.items()):
        print(
            f"not applicable: {name}: {NOT_APPLICABLE[name]}"
            if name in unsupported
            else f"FAILED {name}\n{text}"
        )
    passed, failed = len(names - failures.keys()) - len(result.skipped), len(failures) - len(unsupported)
    print(f"# unsupported: {len(unsupported)} tests that do not apply to this backend")
    print(f"{passed} passed, {failed} failed, {len(result.skipped)} skipped")
    return 0 if passed and not failed else 1


if __name__ == "__main__":
    sys.exit(main())
