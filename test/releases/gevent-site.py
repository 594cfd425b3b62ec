"""Is installed as sitecustomize.py, so that a release's Python tests run under gevent.

The test programs make two system calls that gevent does not support. The library's clients make neither.
"""

# ruff: noqa: E402
from gevent import monkey

monkey.patch_all()

import os
import select
import subprocess

plain_read, gevent_waitpid = os.read, os.waitpid


def read(descriptor, size):
    """A plain read of stdin would block all greenlets."""
    if descriptor == 0:
        select.select([0], [], [])
    return plain_read(descriptor, size)


def waitpid(pid, options):
    """gevent does not report that a child has stopped."""
    if options != os.WUNTRACED:
        return gevent_waitpid(pid, options)
    while b"T" not in subprocess.check_output(["ps", "-o", "stat=", "-p", str(pid)]):
        pass
    return pid, 0


os.read, os.waitpid = read, waitpid
