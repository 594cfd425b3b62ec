"""An event loop for programs in which gevent has replaced threads with greenlets.

asyncio stores the running loop per OS thread, so all greenlets would see the client's loop as their own.
Django would then refuse queries, and no second loop could start. This loop is visible only to its greenlet.
"""

from __future__ import annotations

import _thread
import asyncio
import contextlib
import inspect
import os
import queue
import selectors
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

_views: dict[object, _GreenletView] = {}  # by the greenlet that runs the loop
_traced_threads: set[int] = set()


def has_green_threads() -> bool:
    return "greenlet" in sys.modules and not inspect.isbuiltin(_thread.get_ident)


def has_plain_threads() -> bool:
    """Returns False if gevent or eventlet may have replaced threads, sockets or `select`."""
    return "gevent.monkey" not in sys.modules and not has_green_threads()


def new_thread_queue() -> Any:
    """With `patch_all(thread=False)`, gevent still installs its queue, which cannot wake an OS thread."""
    monkey = None if has_green_threads() else sys.modules.get("gevent.monkey")
    return queue.SimpleQueue() if monkey is None else monkey.get_original("queue", "SimpleQueue")()


def new_thread_loop(default: Callable[[], asyncio.AbstractEventLoop]) -> asyncio.AbstractEventLoop:
    if has_green_threads():
        return GreenLoop()
    monkey = sys.modules.get("gevent.monkey")
    if monkey is None or not monkey.is_object_patched("selectors", "DefaultSelector"):
        return default()
    # gevent's selector would run a hub in a daemon thread, which can crash the interpreter at exit.
    return asyncio.SelectorEventLoop(monkey.get_original("selectors", "DefaultSelector")())


class _AsyncioState(NamedTuple):
    """What asyncio stores per OS thread."""

    loop: Any = None
    task: Any = None
    generator_hooks: Any = (None, None)


def _swap_state(new: _AsyncioState) -> _AsyncioState:
    loop: Any = asyncio._get_running_loop()
    old = _AsyncioState(loop, loop and asyncio.current_task(loop), sys.get_asyncgen_hooks())
    if old.task is not None:
        asyncio._leave_task(old.loop, old.task)
    asyncio._set_running_loop(new.loop)
    if new.task is not None:
        asyncio._enter_task(new.loop, new.task)
    sys.set_asyncgen_hooks(*new.generator_hooks)
    return old


@contextlib.contextmanager
def hidden_event_loop() -> Iterator[None]:
    """Lets a finalizer run an event loop in a thread whose own loop it has interrupted."""
    hidden = _swap_state(_AsyncioState())
    try:
        yield
    finally:
        _swap_state(hidden)


class _GreenletView:
    """Holds the state that is not in effect: the program's while the loop runs, and otherwise the loop's."""

    def __init__(self) -> None:
        self._is_active, self._saved = False, _AsyncioState()

    def set_active(self, is_active: bool) -> None:
        if is_active != self._is_active:
            self._is_active, self._saved = is_active, _swap_state(self._saved)


def _trace_switches() -> None:
    """A loop's greenlet also yields inside callbacks, for example when it starts a thread."""

    def on_switch(event: str, greenlets: tuple[object, object]) -> None:
        origin, target = greenlets
        if origin in _views:
            _views[origin].set_active(False)
        if target in _views:
            _views[target].set_active(True)
        if previous is not None:
            previous(event, greenlets)

    greenlet = sys.modules["greenlet"]
    if greenlet.gettrace() is None or threading.get_native_id() not in _traced_threads:
        _traced_threads.add(threading.get_native_id())
        previous = greenlet.settrace(on_switch)


class GreenLoop(asyncio.SelectorEventLoop):
    """One greenlet must create, run and close this loop."""

    def __init__(self) -> None:
        view = self._view = _GreenletView()
        pid = os.getpid()

        # The base class is looked up here, because gevent may be applied after this module is imported.
        class Selector(selectors.DefaultSelector):
            def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
                view.set_active(False)  # keeps the loop working if a profiler has replaced the tracer
                try:
                    return super().select(timeout)
                finally:
                    if os.getpid() != pid:
                        # A greenlet survives fork(), and would take its parent's wakeups and jobs.
                        threading.Event().wait()
                    view.set_active(True)

        super().__init__(Selector())
        _trace_switches()
        _views[sys.modules["greenlet"].getcurrent()] = self._view
        self._view.set_active(True)

    def close(self) -> None:
        super().close()
        self._view.set_active(False)
        _views.pop(sys.modules["greenlet"].getcurrent(), None)
