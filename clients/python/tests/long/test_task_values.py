"""Values from which pydantic would remove something."""

import dataclasses
from typing import Any, Dict, List, Optional

import pytest

pydantic = pytest.importorskip("pydantic")


class Account(pydantic.BaseModel):
    password: Optional[pydantic.SecretStr] = None
    keys: Dict[str, List[pydantic.SecretBytes]] = {}
    note: str = ""
    dry_run: bool = pydantic.Field(False, exclude=True)


class RevealedAccount(pydantic.BaseModel):
    password: pydantic.SecretStr

    @pydantic.field_serializer("password", when_used="json")
    def reveal(self, password):
        return password.get_secret_value()


@dataclasses.dataclass
class Login:
    account: Account


@pytest.fixture(params=["server", "test mode"])
def tasks(request, queue):
    if request.param == "server":
        yield queue
        return
    with queue.testing():
        yield queue


def test_enqueue_refuses_a_secret_that_would_arrive_masked(tasks):
    task = tasks.task(lambda account: None, name="t", schema=Account)
    for call, field in [
        (lambda: task.enqueue(Account(password="hunter2")), "password"),
        (lambda: task.enqueue_many([Account(), Account(keys={"a": [b"hunter2"]})]), "keys"),
        (lambda: task.cron(60, Account(password="hunter2")), "password"),
        (lambda: tasks.enqueue("other", {"login": Login(Account(password="hunter2"))}), "password"),
    ]:
        with pytest.raises(TypeError, match=f"the secret field {field}") as caught:
            call()
        assert "hunter2" not in str(caught.value)


def test_a_secret_that_arrives_intact_is_accepted(tasks):
    def reveal(account):
        return account.password.get_secret_value()

    plain = tasks.task(reveal, name="plain", schema=Account)
    revealed = tasks.task(reveal, name="revealed", schema=RevealedAccount)
    jobs = [
        revealed.enqueue(RevealedAccount(password="hunter2")),
        plain.enqueue({"password": "hunter2"}),
        plain.enqueue(Account(password="", note="*" * 10)),
    ]
    tasks.work(until_empty=True)
    assert [tasks.result(job.id) for job in jobs] == ["hunter2", "hunter2", ""]


def test_a_result_with_a_masked_secret_is_reported_as_missing(tasks):
    @tasks.task
    def annotated() -> List[Account]:
        return [Account(password="hunter2")]

    jobs = [annotated.enqueue(), tasks.task(lambda: Account(password="hunter2"), name="bare").enqueue()]
    tasks.work(until_empty=True)
    for status in (tasks.status(job.id) for job in jobs):
        assert (status.state, status.result) == ("done", None)
        assert "the secret field password" in status.result_error


def test_an_excluded_field_causes_one_warning_if_it_differs_from_its_default(tasks, caplog):
    task = tasks.task(lambda account: Account(dry_run=account.note == "dry"), name="t", schema=Account)
    task.enqueue(Account())
    tasks.work(until_empty=True)
    assert caplog.text == ""
    task.enqueue_many([Account(dry_run=True, note="dry")] * 2)
    tasks.work(until_empty=True)
    assert len(caplog.messages) == 2
    for what, message in zip(["input", "result"], caplog.messages):
        assert f"the {what} of the task t contains the excluded field dry_run" in message


def test_nan_in_a_model_is_refused_or_reported(tasks, caplog):
    class Reading(pydantic.BaseModel):
        mean: float = 0
        details: Any = None

    task = tasks.task(lambda reading: None, name="t", schema=Reading)
    with pytest.raises(ValueError, match="must be JSON"):
        task.enqueue(Reading(mean=float("nan")))
    task.enqueue(Reading(details={"max": float("inf")}))
    assert "contains inf in the field details" in caplog.text
