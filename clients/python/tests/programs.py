"""Runs a program in its own process, for tests of code that could hang or that changes the interpreter."""

import subprocess
import sys
import textwrap
from pathlib import Path


def run_program(*parts, arguments=()):
    """Returns the finished process, whose source is the given parts."""
    command = [sys.executable, "-B", "-c", "\n".join(map(textwrap.dedent, parts)), *arguments]
    return subprocess.run(command, cwd=Path(__file__).parents[1], capture_output=True, text=True, timeout=60)
