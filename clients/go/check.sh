#!/usr/bin/env bash
# Checks the Go library with gofmt, go vet and its tests. The tests need dist/sidelog.cjs (node build.mjs).
set -uo pipefail
cd "$(dirname "$0")" || exit 1
library=../../examples/clients/go
passed=0 failed=0

check() { if "$@"; then passed=$((passed + 1)); else failed=$((failed + 1)); fi; }
is_formatted() {
  local diff
  diff=$(gofmt -d "$@") && [[ -z $diff ]] && return
  echo "$diff"
  return 1
}

check is_formatted . "$library"
check go vet . sidelog
output=$(go test -race -count=1 -parallel=4 -timeout=3m -v . 2>&1)
status=$?
grep -v '^=== ' <<< "$output"
failures=$(grep -c '^--- FAIL' <<< "$output")
((status == 0 || failures > 0)) || failures=1
passed=$((passed + $(grep -c '^--- PASS' <<< "$output"))) failed=$((failed + failures))
echo "$passed passed, $failed failed"
((failed == 0))
