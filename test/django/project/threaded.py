"""Tasks that call `step` and `emit` in other threads and processes."""

import asyncio
import logging
import multiprocessing
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from functools import cache
from multiprocessing.pool import ThreadPool
from threading import Barrier, Thread

from django.db import connection
from django.tasks import task
from sidelog.django import emit, step

shared_executor = ThreadPoolExecutor(1)
pool_from_import = cache(lambda: ThreadPool(1))
pool_from_task = cache(lambda: ThreadPool(1))
both_running = Barrier(2)
if multiprocessing.parent_process() is None:
    pool_from_import()


def save(item):
    from shop.models import Order  # a spawned process imports this module without setting Django up

    emit(item)
    Order.objects.create(item=item)
    connection.close()
    return item


def charge(item):
    return step("charge", save, item)


def in_thread(item):
    thread = Thread(target=charge, args=[item])
    thread.start()
    thread.join()


def in_executor(item):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(charge, item).result()


def in_thread_pool(item):
    with ThreadPool(1) as pool:
        pool.map(charge, [item])


def in_nested_threads(item):
    shared_executor.submit(in_thread, item).result()


@task(takes_context=True)
def charge_in(context, place):
    globals()[f"in_{place}"](place)
    assert context.attempt == 2


@task(takes_context=True)
async def charge_in_loop_executor(context):
    await asyncio.get_running_loop().run_in_executor(None, charge, "loop")
    assert context.attempt == 2


@task(takes_context=True)
def charge_in_shared_executor(context, item):
    both_running.wait()
    value = shared_executor.submit(charge, item).result()
    both_running.wait()
    assert context.attempt == 2
    return value


class OutputHandler(logging.Handler):
    def emit(self, record):
        emit(record.getMessage())
        print(f"handled: {record.getMessage()}", flush=True)


@task
def log_to_output():
    logging.getLogger().addHandler(OutputHandler(logging.WARNING))
    logging.warning("from the task")


@task
def call_in_pool(pool, call):
    functions = {"step": charge, "emit": emit}
    return globals()[pool]().map(functions[call], ["item"])


def nothing():
    return step("nothing", int)


@task
def step_in_process(method):
    with ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
        return pool.submit(nothing).result()


@task
def step_in_executor():
    return shared_executor.submit(nothing).result()
