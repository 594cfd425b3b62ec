#!/usr/bin/env bash
# Usage: ./start.sh [n1 | n2 | n3 | logs | service | audit | cache]. Without an argument, the script runs them all.
set -euo pipefail
cd "$(dirname "$0")"
export PATH=$PWD/node_modules/.bin:$PATH
export SIDELOG_TO=${NODES:-127.0.0.1:8401,127.0.0.1:8402,127.0.0.1:8403}
export SERVICE_PORT=${SERVICE_PORT:-3000} CACHE_PORT=${CACHE_PORT:-3001}
retention=${RETENTION:-7d}

mkdir -p data
if [[ ! -f data/secret ]]; then
  # If several nodes start at once, only the first link succeeds, so they all read the same secret.
  secret=$(mktemp data/secret.XXXXXX)
  head -c 32 /dev/urandom | base64 > "$secret"
  ln "$secret" data/secret 2> /dev/null || true
  rm "$secret"
fi

case ${1:-all} in
  n[123])
    exec sidelog serve --node-name "$1" --data-dir "data/$1" --listen "$(cut -d, -f"${1#n}" <<< "$SIDELOG_TO")" \
      --join "$SIDELOG_TO" --bootstrap-expect 3 --cluster-secret-file data/secret \
      --forward orders=local://customers
    ;;
  logs)
    sidelog status --wait 2m > /dev/null
    sidelog log describe customers 2> /dev/null || sidelog log create customers --retain-time "$retention" --compact
    sidelog log describe orders 2> /dev/null || sidelog log create orders --retain-time "$retention"
    ;;
  service)
    go build -o bin/ ./service
    exec bin/service
    ;;
  audit)
    PYTHONPATH=../../clients exec python3 audit.py
    ;;
  cache)
    exec node --import tsx cache.ts
    ;;
  all)
    trap 'kill $(jobs -p) 2> /dev/null || true; wait' EXIT
    for name in n1 n2 n3; do
      ./start.sh "$name" >> "data/$name.log" 2>&1 &
    done
    ./start.sh logs > /dev/null
    for name in service audit cache; do
      ./start.sh "$name" &
    done
    wait
    ;;
  *)
    echo "usage: $0 [n1 | n2 | n3 | logs | service | audit | cache]" >&2
    exit 2
    ;;
esac
