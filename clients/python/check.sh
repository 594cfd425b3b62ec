#!/usr/bin/env bash
# Checks the Python library with ruff, mypy and its tests. The tests need dist/sidelog.cjs (node build.mjs).
# Usage: check.sh [FOLDER [--long]], where FOLDER contains the three tools. By default they come from PATH.
# The environment of pytest also needs gevent, Django and hatchling.
# With --long, the script runs only tests/long, which also needs pydantic.
set -uo pipefail
tools=${1:+$(realpath "$1")/}
cd "$(dirname "$0")" || exit 1
export PYTHONDONTWRITEBYTECODE=1
passed=0 failed=0

check() { if "$@"; then passed=$((passed + 1)); else failed=$((failed + 1)); fi; }

if [[ ${2:-} == --long ]]; then
  tests=tests/long
else
  tests=--ignore=tests/long
  check "${tools}ruff" format --no-cache --diff sidelog tests bundle.py
  check "${tools}ruff" check --no-cache sidelog tests bundle.py
  check python3 bundle.py --check
  check "${tools}mypy" --strict --cache-dir=/dev/null
  check "${tools}mypy" --strict --cache-dir=/dev/null ../../examples/clients/sidelog.py
fi
output=$(timeout 600 "${tools}pytest" -q -rpfEs "$tests" 2>&1)
status=$?
echo "$output"
failures=$(grep -cE '^(FAILED|ERROR) tests/' <<< "$output")
((status == 0 || failures > 0)) || failures=1
passed=$((passed + $(grep -c '^PASSED ' <<< "$output"))) failed=$((failed + failures))
# pytest groups its skips as `SKIPPED [COUNT] PLACE: REASON`.
sed -nE 's/^SKIPPED \[[0-9]+\] /# skipped: /p' <<< "$output"
skipped=$(awk -F '[][]' '/^SKIPPED \[/ { sum += $2 } END { print sum + 0 }' <<< "$output")
echo "$passed passed, $failed failed, $skipped skipped"
((failed == 0))
