"""Values from which pydantic would remove something."""

import contextlib
import dataclasses
from typing import Any

import pytest

import sidelog

pydantic = pytest.importorskip("pydantic")


class Account(pydantic.BaseModel):
    password: pydantic.SecretStr | None = None
    keys: dict[str, list[pydantic.SecretBytes]] = {}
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
    def annotated() -> list[Account]:
        return [Account(password="hunter2")]

    jobs = [annotated.enqueue(), tasks.task(lambda: Account(password="hunter2"), name="bare").enqueue()]
    tasks.work(until_empty=True)
    for status in (tasks.status(job.id) for job in jobs):
        assert (status.state, status.result) == ("done", None)
        assert "the secret field password" in status.result_error


def outcome_of(tasks, job):
    with contextlib.suppress(sidelog.Dead):  # the test mode raises it
        tasks.work(until_empty=True)
    status = tasks.status(job.id)
    return status.result if status.state == "done" else status.error


def test_a_task_fails_only_if_it_uses_an_excluded_field_that_has_lost_its_value(tasks):
    task = tasks.task(lambda account: account.note or bool(account.dry_run), name="t", schema=Account)
    assert outcome_of(tasks, task.enqueue(Account())) is False
    assert outcome_of(tasks, task.enqueue(Account(dry_run=True, note="ignored"))) == "ignored"
    assert "the field 'dry_run' of its input" in outcome_of(tasks, task.enqueue(Account(dry_run=True)))


def test_an_excluded_field_of_a_result_causes_a_warning(tasks, caplog):
    outcome_of(tasks, tasks.task(lambda: Account(dry_run=True), name="t").enqueue())
    assert "the result of the task t contains the excluded field dry_run" in caplog.text


def test_a_typed_result_never_gets_a_default_in_place_of_an_excluded_value(tasks):
    def create(dry_run: bool) -> Account:
        return Account(dry_run=dry_run)

    task = tasks.task(create)
    kept, lost = task.enqueue(False), task.enqueue(True)
    outcome_of(tasks, kept)
    assert task.result(kept.id) == Account() and tasks.status(lost.id).state == "done"
    with pytest.raises(sidelog.NoResult, match="the field 'dry_run' of the result"):
        task.result(lost.id)


def test_what_a_model_converts_back_is_no_loss(tasks):
    class Cart(pydantic.BaseModel):
        prices: dict[int, int]
        untyped: dict = {}
        total: int = pydantic.Field(0, exclude=True)

        def model_post_init(self, _):
            self.total = sum(self.prices.values())

    task = tasks.task(lambda cart: [cart.prices[7], cart.total, cart.untyped.get(7)], name="t", schema=Cart)
    assert outcome_of(tasks, task.enqueue(Cart(prices={7: 100, 8: 250}))) == [100, 350, None]
    assert "'untyped.7'" in outcome_of(tasks, task.enqueue(Cart(prices={7: 100}, untyped={7: 1})))


def test_nan_in_a_model_is_refused_or_guarded(tasks):
    class Reading(pydantic.BaseModel):
        mean: float = 0
        details: Any = None

    task = tasks.task(lambda reading: reading.details["max"] > 1, name="t", schema=Reading)
    with pytest.raises(ValueError, match="must be JSON"):
        task.enqueue(Reading(mean=float("nan")))
    assert "'details.max'" in outcome_of(tasks, task.enqueue(Reading(details={"max": float("inf")})))


def test_an_unquoted_annotation_may_name_a_model_that_is_defined_after_the_task(tasks):
    @tasks.task
    def double(orders: list[Order]) -> Order | None:
        return Order(count=2 * orders[0].count)

    class Order(pydantic.BaseModel):
        count: int

    job = double.enqueue([Order(count=2)])
    tasks.work(until_empty=True)
    assert double.result(job.id, timeout=5) == Order(count=4)
