import asyncio
import decimal
import os
import time

from asgiref.sync import sync_to_async
from django.core.cache import caches
from django.db import connection, transaction
from django.dispatch import receiver
from django.tasks import task
from django.tasks.signals import task_finished, task_started
from django.urls import get_script_prefix, get_urlconf, set_script_prefix, set_urlconf
from django.utils import timezone, translation
from shop.models import Order, items
from sidelog import Snooze
from sidelog.django import aemit, astep, current_job, step


class Declined(Exception):
    pass


@receiver([task_started, task_finished])
def report(task_result, **kwargs):
    os.write(1, f"signal {task_result.id} {task_result.status}\n".encode())
    if task_result.args == ["break the receiver"]:
        raise Declined


def undeclared(item):
    Order.objects.create(item=item)
    return connection.connection.info.backend_pid


@task
def save(item):
    return undeclared(item)


@task
async def save_async(item):
    return await sync_to_async(undeclared)(item)


@task(backend="immediate")
def declared_elsewhere():
    return "found"


@task
def echo(*args, **kwargs):
    return args, kwargs


@task
def parse_price(order, fails):
    order["price"] = decimal.Decimal(order["price"])
    if fails:
        raise Declined
    return str(order["price"] * 2)


@task(takes_context=True)
def flaky(context, failures):
    step("save", undeclared, "step")
    if context.attempt <= failures:
        raise Declined(f"attempt {context.attempt}")
    return [context.task_result.id, context.attempt, len(context.task_result.errors)]


@task(takes_context=True)
async def async_steps(context):
    barrier = asyncio.Barrier(2)

    async def create(item):
        await barrier.wait()
        await aemit(item)
        return (await Order.objects.acreate(item=item)).item

    values = await asyncio.gather(astep("a", create, "a"), astep("b", create, "b"))
    if current_job() and context.attempt == 1:
        raise Declined
    return values


@task
def wait_for(item):
    pid = undeclared("waiting")
    while item not in items():
        time.sleep(0.05)
    return pid


@task
async def wait_for_async(item):
    return await wait_for.acall(item)


@task
async def sleep_forever():
    await astep("sleep", asyncio.Event().wait)


@task
def snooze_once():
    if not items():
        undeclared("snoozed")
        raise Snooze(0.01)


@task
def leak_transaction():
    transaction.atomic().__enter__()
    undeclared("uncommitted")


@task
def bad_value(kind):
    return {"object": object(), "large": "x" * 3_000_000}[kind]


@task
def own_tenant():
    return current_job().key


@task
def enqueue_child():
    return own_tenant.enqueue().id


@task
def hang():
    time.sleep(3600)


@task
def return_after_loss(looks=True):
    undeclared("waiting")
    (current_job().lost if looks else current_job()._lost).wait()


@task
def wait_and_then(action):
    wait_for.call("go")
    if action != "return":
        raise Declined if action == "raise" else Snooze(0.01)


@task
def catch_invalid_step():
    try:
        step("invalid", object)
    except Exception:
        return "caught"


@task
def change_state():
    """Returns the state that it has found."""
    found = [translation.get_language(), timezone.get_current_timezone_name(), get_script_prefix()]
    found += [get_urlconf(), decimal.getcontext().prec]
    translation.activate("fr")
    timezone.activate("Asia/Tokyo")
    set_script_prefix("/other/")
    set_urlconf("other.urls")
    decimal.getcontext().prec = 3
    return found


@task
async def change_state_async():
    return change_state.func()


@task
def count_cache_uses():
    caches["default"].uses = getattr(caches["default"], "uses", 0) + 1
    return caches["default"].uses


@task(max_attempts=1, job_timeout=0.2)
async def time_out_once():
    await asyncio.sleep(3600)
