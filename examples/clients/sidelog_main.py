"""Is installed as sidelog/__main__.py, for `python -m sidelog`."""

from sidelog import run

run()
