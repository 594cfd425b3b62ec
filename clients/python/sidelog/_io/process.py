"""Signal handlers, and what a child of fork() must not inherit."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any

_STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
_previous_handlers: dict[int, Any] = {}
_forking = threading.local()


def close_in_children(sock: socket.socket) -> None:
    """A child that held the socket would keep the connection and its leases alive after the parent died."""
    _sockets.add(sock)


def is_importing_main_module() -> bool:
    """Returns True while a child of `multiprocessing` imports its parent's script."""
    process = sys.modules.get("multiprocessing.process")
    return process is not None and getattr(process.current_process(), "_inheriting", False)


@contextlib.contextmanager
def stop_on_signal(stop: Callable[[], object]) -> Iterator[None]:
    """Calls `stop` at the first SIGTERM or SIGINT. Outside the main thread it does nothing."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def on_signal(*_: object) -> None:
        _restore_handlers()
        stop()

    for number in _STOP_SIGNALS:
        _previous_handlers.setdefault(number, signal.getsignal(number))
        signal.signal(number, on_signal)
    try:
        yield
    finally:
        _restore_handlers()


def _restore_handlers() -> None:
    while _previous_handlers:
        number, handler = _previous_handlers.popitem()
        signal.signal(number, signal.SIG_DFL if handler is None else handler)


def _block_signals() -> None:
    """Without this, the child would lose a signal that arrives before it has restored its handlers."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS) if _previous_handlers else None


def _unblock_signals() -> None:
    if getattr(_forking, "mask", None) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _reset_child() -> None:
    _restore_handlers()
    _unblock_signals()
    descriptors = [sock.fileno() for sock in _sockets if sock.fileno() >= 0]
    if descriptors:
        # The inherited socket objects close their descriptors later, so the numbers must stay in use.
        with socket.socket(socket.AF_UNIX) as placeholder:
            for descriptor in descriptors:
                os.dup2(placeholder.fileno(), descriptor, inheritable=False)
    _sockets.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block_signals, after_in_parent=_unblock_signals, after_in_child=_reset_child)
