#!/usr/bin/env bash
# Runs the benchmarks of docs/reference/benchmarks.md one after the other, with the `node` on PATH. Keep the machine
# otherwise idle. A benchmark that fails does not stop the others, and the script then exits with 1.
set -u
if [[ $# -ne 4 ]]; then
  echo "usage: bench/all.sh REDIS_SERVER NATS_SERVER POSTGRES ELASTICMQ_FOLDER" >&2
  exit 2
fi
redis=$(realpath -s "$1") nats=$(realpath -s "$2") postgres=$(realpath -s "$3") elasticmq=$(realpath -s "$4")
cd "$(dirname "$0")/.." && node build.mjs --all || exit
status=0

run() {
  local began=$SECONDS
  echo "=== $*"
  node "bench/$1.mjs" "${@:2}" || { echo "=== $1 failed" && status=1; }
  echo "=== $1 took $((SECONDS - began)) s"
}

run rivals --rounds 7 --redis "$redis" --nats "$nats"
run interfaces --redis "$redis" --seconds 0.5
run interfaces --redis "$redis" --seconds 0.4 --volume \
  --filter '^(ts (append|enqueue|work)|python append|go append) 1.5KB x(1|16)$'
run disks --redis "$redis"
run busy-logs --redis "$redis" --nats "$nats"
run ordinary --seconds 5 --redis "$redis" --nats "$nats"
run groups --rounds 7 --redis "$redis" --nats "$nats" --case one,three
run builds --rounds 7 --case start,version,idle,logs dist/sidelog.cjs
run apps --rounds 5 --redis "$redis"
run fair --redis "$redis"
run push
run keys --nats "$nats" --postgres "$postgres"
run compaction --nats "$nats"
run ordered-compaction
run streams --redis "$redis"
run key-streams
run forwards --case http,memory,idle
run mirrors --records 10000 --nats "$nats"
run schedules
run sqs --rounds 7 --elasticmq "$elasticmq"
# docs/limits.md recommends this flag for so many messages in a small heap.
NODE_OPTIONS=--max-semi-space-size=4 run sqs-in-flight
run kafka --rounds 7
run kafka-groups
run kafka-search
run kafka-forward --rounds 3
run kafka-recovery --rounds 1 --case kill-coordinator
run bucket
run memory
run disk-writes --redis "$redis" --nats "$nats"
run scrub --rounds 7
run cluster --case hung,cut
exit $status
