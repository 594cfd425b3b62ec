"""A plugin of pytest that fits moto's tests to another server, and prints each outcome as JSON."""

import json

import boto3
import moto.core
import pytest

# The tests compare URLs and ARNs with it.
moto.core.DEFAULT_ACCOUNT_ID = "000000000000"

sqs = boto3.Session().client("sqs")


@pytest.fixture
def account_id():
    """moto's own asks STS."""
    return moto.core.DEFAULT_ACCOUNT_ID


@pytest.fixture(autouse=True)
def without_queues():
    """In place of moto's own route for a reset."""
    yield
    for url in sqs.list_queues().get("QueueUrls", []):
        sqs.delete_queue(QueueUrl=url)


def pytest_runtest_logreport(report):
    if report.when == "call" or not report.passed:
        crash = getattr(report.longrepr, "reprcrash", None)
        detail = f"line {crash.lineno}: {crash.message}" if crash else str(report.longrepr or "")
        name = report.nodeid.split("::")[-1]
        print("\nOUTCOME", json.dumps({"name": name, "outcome": report.outcome, "detail": detail}))
