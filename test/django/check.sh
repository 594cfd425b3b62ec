#!/usr/bin/env bash
# Tests the Django backend from its wheel, against sidelog (node build.mjs) and PostgreSQL.
# Usage: check.sh PYTHON [PYTEST-ARGUMENT...], where PYTHON has the packages of .ci/fetch/django.sh.
set -uo pipefail
cd "$(dirname "$0")" || exit 1
output=$(PYTHONDONTWRITEBYTECODE=1 timeout 1200 "$1" -m pytest -q -rpfE -p no:cacheprovider "${@:2}" 2>&1)
status=$?
echo "$output"
failed=$(grep -cE '^(FAILED|ERROR) test_' <<< "$output")
((status == 0 || failed > 0)) || failed=1
echo "$(grep -c '^PASSED ' <<< "$output") passed, $failed failed"
((failed == 0))
