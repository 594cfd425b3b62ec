# The `eventsourcing` package, whose recorder tests test/external/eventsourcing/run.mjs runs.
fetch_eventsourcing() {
  "$cache/eventsourcing/bin/python" -c 'import eventsourcing.tests.persistence' 2> /dev/null && return
  python3 -m venv "$cache/eventsourcing" &&
    timeout 300 "$cache/eventsourcing/bin/pip" install -q eventsourcing==9.5.6 pycryptodome==4.8.1
}

# The npm packages of examples/apps/http-push and event-sourcing, for test/apps/. The tests check that these
# versions match the apps' package.json files.
fetch_apps() {
  local packages=(express@5.3.0 standardwebhooks@1.4.2 tsx@4.23.16 @types/express@5.0.6)
  [[ $(cat "$cache/node-apps/fetched" 2> /dev/null) == "${packages[*]}" ]] && return
  npm_into "$cache/node-apps" --ignore-scripts "${packages[@]}" &&
    echo "${packages[*]}" > "$cache/node-apps/fetched"
}
