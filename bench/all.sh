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

run rivals --rounds 3 --redis "$redis" --nats "$nats"
run busy-logs --rounds 3 --redis "$redis" --nats "$nats"
run ordinary --redis "$redis" --nats "$nats"
run groups --rounds 3 --redis "$redis" --nats "$nats" --case one,three
run builds --rounds 3
run apps --rounds 3 --redis "$redis"
run fair --rounds 3 --redis "$redis"
run push --rounds 3
run keys --rounds 3 --nats "$nats" --postgres "$postgres"
run compaction --rounds 3 --nats "$nats"
run ordered-compaction
run streams --rounds 3 --redis "$redis"
run key-streams --rounds 3
run forwards --rounds 3 --case http,memory,idle
run mirrors --rounds 3 --nats "$nats"
run schedules --rounds 3
run sqs --rounds 3 --elasticmq "$elasticmq"
run sqs-in-flight
run kafka --rounds 3
run kafka-recovery --rounds 1
run bucket --rounds 1
run memory
run scrub
run cluster --rounds 3 --case hung,cut
exit $status
