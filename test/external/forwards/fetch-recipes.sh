#!/usr/bin/env bash
# Fetches the programs of docs/reference/spool.md into a folder, for recipes.mjs. It installs nothing else,
# and does nothing if they are there.
set -euo pipefail
folder=${1:?usage: test/external/forwards/fetch-recipes.sh FOLDER}
mkdir -p "$folder" && cd "$folder"

# from_debian PACKAGE PROGRAM
from_debian() {
  [[ -x usr/bin/$2 ]] && return
  apt-get download -qq "$1" || { timeout 60 apt-get update -qq && apt-get download -qq "$1"; }
  dpkg --fsys-tarfile "$1"_*.deb | tar -x "./usr/bin/$2"
  rm "$1"_*.deb
}

from_debian prometheus prometheus
from_debian influxdb influxd
if ! python/bin/python -c 'import influxdb' 2> /dev/null; then
  python3 -m venv python && timeout 300 python/bin/pip install -q influxdb==5.3.2
fi
[[ -d node_modules/stripe ]] ||
  timeout 300 npm install --prefix . --no-save --no-audit --no-fund --ignore-scripts \
    @octokit/webhooks-methods@6.0.0 standardwebhooks@1.4.2 stripe@23.2.0 \
    @opentelemetry/api@1.9.0 @opentelemetry/sdk-trace-base@2.2.0 \
    @opentelemetry/exporter-trace-otlp-proto@0.208.0 @opentelemetry/exporter-trace-otlp-http@0.208.0
