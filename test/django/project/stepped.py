"""Tasks for the rules of steps, each in a sync and an async form."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from threading import Event

from django.db import connection
from django.dispatch import receiver
from django.tasks import task
from django.tasks.signals import task_finished
from jobs import Declined, undeclared, wait_for
from shop.models import Order
from sidelog import Snooze, StepFailed
from sidelog.django import aemit, astep, current_job, emit, step

executor = ThreadPoolExecutor(2)
failed_before = set()


async def save(item):
    return (await Order.objects.acreate(item=item)).item


def fail_once(item):
    """Raises an exception or a snooze in the first call for an item."""
    if item not in failed_before:
        failed_before.add(item)
        raise Snooze(0.01) if "snooze" in item else Declined


@task
def slow_sibling(item):
    started = Event()

    def charge():
        started.set()
        time.sleep(0.5)
        emit(item)
        step("nested", undeclared, item)
        connection.close()

    def charge_and_mail():
        step("charge", charge)
        step("mail", undeclared, f"{item} mail {current_job().fence}")

    sibling = executor.submit(charge_and_mail)
    if item not in failed_before:
        started.wait()
    fail_once(item)
    sibling.result()
    return current_job().fence


@task
async def slow_sibling_async(item):
    started = asyncio.Event()

    async def charge():
        await save(item)
        started.set()
        await asyncio.sleep(0.5)
        await aemit(item)
        await astep("nested", asyncio.sleep, 0)

    async def charge_and_mail():
        await astep("charge", charge)
        await astep("mail", save, f"{item} mail {current_job().fence}")

    async def fail():
        if item not in failed_before:
            await started.wait()
        fail_once(item)

    await asyncio.gather(charge_and_mail(), fail())
    return current_job().fence


@task
def pay_after_go():
    step("wait", wait_for.call, "go")
    step("pay", undeclared, "pay")


@task
async def pay_after_go_async():
    await astep("wait", wait_for.acall, "go")
    await astep("pay", save, "pay")


@task(takes_context=True)
def cut_short(context):
    def reply():
        return "cut" if current_job().lost.wait(60 if context.attempt == 1 else 0) else "complete"

    return step("reply", reply)


@task(takes_context=True)
async def cut_short_async(context):
    async def reply():
        try:
            await asyncio.sleep(60 if context.attempt == 1 else 0)
        except asyncio.CancelledError:
            return "cut"
        return "complete"

    return await astep("reply", reply)


@task(takes_context=True)
def outlast_timeout(context):
    step("charge", lambda: [undeclared("charge"), time.sleep(3)])
    assert context.attempt > 1


@task(takes_context=True)
def stop_early(context):
    return "cut" if current_job().lost.wait(60 if context.attempt == 1 else 0) else "complete"


@task(takes_context=True)
async def stop_early_async(context):
    with suppress(asyncio.CancelledError):
        await asyncio.sleep(60 if context.attempt == 1 else 0)
        return "complete"
    return "cut"


@task
def fall_back():
    try:
        outcome = step("charge", fail_once, current_job().id)
    except Declined, StepFailed:
        outcome = step("invoice", str, "invoiced")
    fail_once(f"snooze {current_job().id}")
    return outcome


@task
async def fall_back_async():
    try:
        outcome = await astep("charge", fail_once, current_job().id)
    except Declined, StepFailed:
        outcome = await astep("invoice", str, "invoiced")
    fail_once(f"snooze {current_job().id}")
    return outcome


@task
def look_up(prices, returns=False):
    prices = prices or step("prices", dict, {7: 100})
    return prices if returns else prices.get(7, 0)


@task
def emit_and_snooze():
    step("reply", emit, "word")
    fail_once(f"snooze {current_job().id}")


@task
async def emit_and_snooze_async():
    await astep("reply", aemit, "word")
    fail_once(f"snooze {current_job().id}")


@task
async def emit_without_await(fails):
    aemit("task").close()
    assert not fails


@receiver(task_finished)
def emit_status(task_result, **kwargs):
    if task_result.task.func is emit_without_await.func:
        emit(task_result.status)


@task
def set_value():
    return step("set", set, "a")


@task
async def set_value_async():
    return await astep("set", asyncio.sleep, 0, {"a"})
