"""Every documented way to copy or install the library works outside the repository."""

import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]


def python(folder, *arguments):
    done = subprocess.run([sys.executable, "-B", *arguments], cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def check_library(folder, log):
    python(folder, "-c", f"import sidelog; sidelog.connect().append({log!r}, 'hello')")
    assert python(folder, "-m", "sidelog", "consume", log) == "hello\n"


@pytest.mark.parametrize("path", ["examples/clients/sidelog.py", "clients/python/sidelog"])
def test_a_vendored_copy_works(path, tmp_path, log):
    source = ROOT / path
    (shutil.copytree if source.is_dir() else shutil.copy)(source, tmp_path / source.name)
    check_library(tmp_path, log)


@pytest.mark.parametrize("path", ["examples/clients", "clients/python"])
def test_a_copy_of_the_folder_builds_a_typed_package(path, tmp_path, log):
    copy = shutil.copytree(ROOT / path, tmp_path / "copy")
    python(copy, "-m", "hatchling", "build", "-t", "wheel")
    with zipfile.ZipFile(next(copy.glob("dist/*.whl"))) as wheel:
        wheel.extractall(tmp_path / "site")
    assert (tmp_path / "site/sidelog/py.typed").exists()
    check_library(tmp_path / "site", log)
