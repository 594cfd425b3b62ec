# The `eventsourcing` package, whose recorder tests test/external/eventsourcing/run.mjs runs.
fetch_eventsourcing() {
  python_packages "$cache/eventsourcing" eventsourcing==9.5.11 pycryptodome==4.8.1
}

# The npm packages of examples/apps/http-push and event-sourcing, for test/apps/. The tests check that these
# versions match the apps' package.json files.
fetch_apps() {
  npm_packages "$cache/node-apps" express@5.3.0 standardwebhooks@1.4.2 tsx@4.23.18 @types/express@5.0.6
}
