"""Tasks that run steps inside a transaction, and roll it back in their first attempt."""

from collections import Counter
from contextlib import suppress

from asgiref.sync import async_to_sync
from django.db import connections, transaction
from django.tasks import task
from jobs import Declined
from shop.models import Order
from sidelog.django import astep, current_job, step

calls = Counter()


def count(name):
    calls[current_job().id, name] += 1
    return calls[current_job().id, name]


def create(database, item):
    Order.objects.using(database).create(item=item)
    return count(item)


def read(database):
    Order.objects.using(database).count()
    return count("read")


def fail_once():
    if count("fail") == 1:
        raise Declined


@task
def save_in(database, item):
    Order.objects.using(database).create(item=item)


@task
def rollback(database):
    with transaction.atomic(database):
        counts = [step("write", create, database, "rollback"), step("read", read, database)]
        fail_once()
    return counts


@task
def rollback_async(database):
    async def write():
        return (await Order.objects.using(database).acreate(item="async")).item

    with transaction.atomic(database):
        async_to_sync(astep)("write", write)
        fail_once()


@task
def commit(database):
    """The callback that raises fails the first attempt after its commit."""
    with transaction.atomic(database):
        transaction.on_commit(fail_once, database)
        return step("write", create, database, "commit")


@task
def own_transaction(database):
    other = "sqlite" if database == "default" else "default"
    with transaction.atomic(other):
        value = step("write", transaction.atomic(database)(create), database, "own")
        fail_once()
    return value


@task
def savepoint(database):
    with transaction.atomic(database):
        step("kept", create, database, "kept")
        with suppress(Declined), transaction.atomic(database):
            step("undone", create, database, "undone")
            if current_job().attempt == 1:
                raise Declined
    fail_once()


@task
def loop(database):
    def outer():
        return [step("read", read, database), step("write", create, database, "loop")]

    for _ in range(2):
        with suppress(Declined), transaction.atomic(database):
            counts = step("outer", outer)
            fail_once()
    return counts


@task
def follow_up(database):
    def enqueue_at_commit():
        transaction.on_commit(lambda: save_in.enqueue(database, "callback"), database)

    with transaction.atomic(database):
        step("enqueue", lambda: save_in.enqueue(database, "enqueued").id)
        step("callback", enqueue_at_commit)
        fail_once()


@task
def raw_write(kind):
    def write():
        with connections["default"].cursor() as cursor:
            if kind == "copy":
                with cursor.copy("COPY shop_order (item) FROM STDIN") as copy:
                    copy.write_row([kind])
            else:
                insert = "INSERT INTO shop_order (item) VALUES (%s) RETURNING id"
                cursor.execute(f"/* select */ WITH new AS ({insert}) SELECT * FROM new", [kind])

    with transaction.atomic():
        step("write", write)
        fail_once()
