"""Type-checks the backend against Django's stubs.

The backend's modules disable mypy, so that the package also passes where Django is not installed, such as in
a project that vendors it. This test checks a copy without that directive.
"""

import shutil
import subprocess
import sys
from pathlib import Path

PACKAGE = Path(__file__).parents[2] / "clients/python/sidelog"


def test_the_backend_passes_strict_mypy(tmp_path):
    copy = shutil.copytree(PACKAGE, tmp_path / "sidelog")
    for path in copy.rglob("*.py"):
        path.write_text(path.read_text().replace("# mypy: ignore-errors", ""))
    command = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "sidelog/django"]
    checked = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert checked.returncode == 0, checked.stdout + checked.stderr
