# shellcheck shell=bash
# What `.ci/run` and `.ci/long` share: how a command is run, timed and counted.
#
#   record NAME COMMAND...          runs it now
#   record_quietly NAME COMMAND...  the same, but prints its output in one piece when it has ended
#   on_spare_core COMMAND...        queues it in the background until a core has no other such command
#   fetch NAME...                   installs what is missing, with the functions of .ci/fetch/
#   build, build_simulator          build once, and end the script if that fails
#   finish                          waits for all, prints times, skips and counts, and ends the script
#
# A command that runs tests ends with a line `N passed, N failed` or `N passed, N failed, N skipped`. A line
# `# unsupported: N TEXT` reports the cases of an external suite that do not apply to sidelog. They are not skips.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
source .ci/fetch/common.sh
# shellcheck source=/dev/null
for file in .ci/fetch/*.sh; do [[ $file == */common.sh ]] || source "$file"; done

# A command in the background ignores Ctrl-C, and would outlive the script.
kill_trees() {
  local pid children
  for pid; do
    mapfile -t children < <(pgrep -P "$pid")
    kill "$pid" 2> /dev/null
    kill_trees "${children[@]}"
  done
}

results=$(mktemp -d)
trap 'kill_trees $(jobs -p); rm -rf "$results"' EXIT
trap 'exit 130' INT TERM
touch "$results/counts" "$results/skips" "$results/unsupported"

# One line in this pipe for each core that `on_spare_core` has not taken.
mkfifo "$results/cores"
exec 3<> "$results/cores"
for ((core = $(getconf _NPROCESSORS_ONLN); core > 0; core--)); do echo >&3; done

# Runs a command, and writes the processor time of its processes to the file $1. It must run in a subshell.
with_processor_time() {
  "${@:2}"
  local status=$?
  times > "$1"
  return "$status"
}

# Shows a command's output and time, and notes its counts. Returns its status.
record() {
  local name=$1 log=$results/$1.log began=$SECONDS passed=0 failed=0 skipped=0 processor
  local counts='^([0-9]+) passed, ([0-9]+) failed(, ([0-9]+) skipped)?$'
  shift
  echo "== $name"
  with_processor_time "$results/$name.times" "$@" 2>&1 3>&- 4>&- | tee "$log"
  local status=${PIPESTATUS[0]}
  processor=$(awk -F '[ms ]+' 'END { printf "%d", 60 * ($1 + $3) + $2 + $4 }' "$results/$name.times")
  if [[ $(grep -aE "$counts" "$log" | tail -n 1) =~ $counts ]]; then
    passed=${BASH_REMATCH[1]} failed=${BASH_REMATCH[2]} skipped=${BASH_REMATCH[4]:-0}
  fi
  if grep -aq '^ *# skipped: ' "$log"; then
    sed -n "s/^ *# skipped: /  $name: /p" "$log" >> "$results/skips"
    ((skipped > 0)) || skipped=1
  fi
  sed -n "s/^ *# unsupported: /  $name: /p" "$log" >> "$results/unsupported"
  ((status == 0 || failed > 0)) || failed=1
  echo "== $name: $((SECONDS - began)) s$( ((failed == 0)) || echo ", FAILED with status $status")"
  echo "$name $((SECONDS - began)) ${processor:-0} $passed $failed $skipped" >> "$results/counts"
  return "$status"
}

record_quietly() {
  record "$@" > "$results/$1.out"
  local status=$?
  cat "$results/$1.out"
  return "$status"
}

on_spare_core() {
  {
    read -r -u 3
    "$@"
    echo >&3
  } &
}

has_run() {
  awk -v name="$1" '$1 == name { found = 1 } END { exit !found }' "$results/counts"
}

has_failed() {
  awk -v name="$1" '$1 == name && $5 > 0 { found = 1 } END { exit !found }' "$results/counts"
}

# A program that cannot be fetched fails the run, unless the caller has asked to do without.
fetch_or_skip() {
  "$@" && return
  [[ -n ${SIDELOG_CI_ALLOW_MISSING:-} && -z ${CI:-} ]] && echo "# skipped: it could not be fetched" && return
  echo "${*#fetch_} could not be fetched. To run the rest on your own machine, set SIDELOG_CI_ALLOW_MISSING=1."
  return 1
}

fetch_once() {
  has_run "fetch-$1" || record_quietly "fetch-$1" fetch_or_skip "fetch_$1"
}

# A name is a program in `debian_programs`, or has a function fetch_NAME. Fails if one of them is missing afterwards.
fetch() {
  local name wanted=" $* " programs=() pids=() status=0
  mkdir -p "$cache"
  for name in "${debian_programs[@]%:*}"; do
    [[ $wanted != *" $name "* ]] || has "$name" || programs+=("$name")
  done
  ((${#programs[@]} == 0)) || record_quietly fetch-programs fetch_or_skip fetch_programs "${programs[@]}" || status=1
  for name in "${fetched_first[@]}"; do [[ $wanted != *" $name "* ]] || fetch_once "$name"; done
  for name in $(printf '%s\n' "$@" | sort -u); do
    [[ " ${debian_programs[*]%:*} ${fetched_last[*]} " != *" $name "* ]] || continue
    fetch_once "$name" &
    pids+=($!)
  done
  ((${#pids[@]} == 0)) || wait "${pids[@]}"
  for name in "${fetched_last[@]}"; do [[ $wanted != *" $name "* ]] || fetch_once "$name"; done
  for name; do ! has_failed "fetch-$name" || status=1; done
  return "$status"
}

# The steps after the build start the program with the runner's code cache.
build() {
  has_run build && return
  record build node test/run.mjs --build-only || finish
  eval "$(node test/runner/code-cache.mjs)"
}

build_simulator() {
  has_run build-simulator || record build-simulator node test/sim/run.mjs --build-only || finish
}

# For a command that downloads nothing. Node would read the host's extra authorities at each start.
offline() {
  env -u NODE_EXTRA_CA_CERTS "$@"
}

# Runs a command whose processes cannot use Kafka's WebAssembly kernels.
without_kernels() {
  NODE_OPTIONS="${NODE_OPTIONS:-} --require \"$PWD/test/kafka/support/without-kernels.cjs\"" "$@"
}

# finish [NOTE]
# shellcheck disable=SC2120 # .ci/long passes the note.
finish() {
  wait
  echo
  awk '{ printf "%-28s %5d s %5d s processor %6d passed %4d failed %4d skipped\n", $1, $2, $3, $4, $5, $6 }' \
    "$results/counts"
  [[ ! -s $results/skips ]] || { echo $'\nSkipped:' && sort -u "$results/skips"; }
  [[ ! -s $results/unsupported ]] || { echo $'\nUnsupported, in external suites:' && sort "$results/unsupported"; }
  [[ -z ${1:-} ]] || echo $'\n'"$1"
  local processor
  processor=$(awk '{ sum += $3 } END { print sum + 0 }' "$results/counts")
  echo $'\n'"${script:?} took $((SECONDS / 60)) min $((SECONDS % 60)) s, and $processor s of processor time"
  awk '{ passed += $4; failed += $5; skipped += $6 }
    END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit failed > 0 }' "$results/counts"
  exit
}
