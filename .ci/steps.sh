# What `.ci/run` and `.ci/long` share: how a step is chosen, run, timed and counted.
#
#   step NAME COMMAND...      runs it now
#   beside NAME COMMAND...    runs it now, in the background
#   compute NAME COMMAND...   queues it in the background, where it gets the processor time that the others leave.
#                             For a command that takes one core and has no time limits.
#   fetch NAME...             runs fetch_NAME of .ci/fetch/ for each, side by side
#   finish                    waits for all, prints times, skips and counts, and ends the script
#
# A command that runs tests ends with a line `N passed, N failed` or `N passed, N failed, N skipped`.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
source .ci/fetch/common.sh
for file in .ci/fetch/*.sh; do [[ $file == */common.sh ]] || source "$file"; done

chosen=" $* "
names=$(sed -nE 's/^ *(step|beside|compute) ([a-z0-9-]+) .*/\2/p' "$script")
for name; do
  if ! grep -qxF -- "$name" <<< "$names"; then
    echo "usage: $script ${usage:-[STEP...]}"$'\n'"steps:" $names >&2
    exit 2
  fi
done

results=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; rm -rf "$results"' EXIT
trap 'exit 130' INT TERM
touch "$results/counts" "$results/skips"

# One line in this pipe for each core that no `compute` has taken.
mkfifo "$results/cores"
exec 3<> "$results/cores"
for ((core = $(getconf _NPROCESSORS_ONLN); core > 0; core--)); do echo >&3; done

is_chosen() {
  [[ -z ${chosen// /} || $chosen == *" $1 "* ]]
}

# Shows a command's output and time, and notes its counts. Returns its status.
record() {
  local name=$1 log=$results/$1.log began=$SECONDS passed=0 failed=0 skipped=0
  local counts='^([0-9]+) passed, ([0-9]+) failed(, ([0-9]+) skipped)?$'
  shift
  echo "== $name"
  "$@" 2>&1 3>&- | tee "$log"
  local status=${PIPESTATUS[0]}
  if [[ $(grep -aE "$counts" "$log" | tail -n 1) =~ $counts ]]; then
    passed=${BASH_REMATCH[1]} failed=${BASH_REMATCH[2]} skipped=${BASH_REMATCH[4]:-0}
  fi
  if grep -aq '^ *# skipped: ' "$log"; then
    sed -n "s/^ *# skipped: /  $name: /p" "$log" >> "$results/skips"
    ((skipped > 0)) || skipped=1
  fi
  ((status == 0 || failed > 0)) || failed=1
  echo "== $name: $((SECONDS - began)) s$( ((failed == 0)) || echo ", FAILED with status $status")"
  echo "$name $((SECONDS - began)) $passed $failed $skipped" >> "$results/counts"
  return "$status"
}

# The same beside other commands: its output comes in one piece, when it has ended.
record_quietly() {
  record "$@" > "$results/$1.out"
  cat "$results/$1.out"
}

step() {
  is_chosen "$1" || return 0
  record "$@"
}

beside() {
  is_chosen "$1" || return 0
  record_quietly "$@" &
}

compute() {
  is_chosen "$1" || return 0
  {
    read -r -u 3
    record_quietly "$1" nice -n 19 "${@:2}"
    echo >&3
  } &
}

# A judge that cannot be had fails the run, unless the caller has asked to do without.
fetch_or_skip() {
  "fetch_$1" && return
  [[ -n ${SIDELOG_CI_ALLOW_MISSING:-} && -z ${CI:-} ]] && echo "# skipped: it could not be fetched" && return
  echo "$1 could not be fetched. To run the rest on your own machine, set SIDELOG_CI_ALLOW_MISSING=1."
  return 1
}

fetch() {
  local name
  mkdir -p "$cache"
  for name; do record_quietly "fetch-$name" fetch_or_skip "$name" & done
  wait
}

finish() {
  wait
  echo
  awk '{ printf "%-24s %5d s %6d passed %4d failed %4d skipped\n", $1, $2, $3, $4, $5 }' "$results/counts"
  [[ ! -s $results/skips ]] || { echo $'\nSkipped:' && sort -u "$results/skips"; }
  echo $'\n'"$script took $((SECONDS / 60)) min $((SECONDS % 60)) s"
  awk '{ passed += $3; failed += $4; skipped += $5 }
    END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit failed > 0 }' "$results/counts"
  exit
}
