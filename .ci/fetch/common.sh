# Fetches what the checks need. Programs that only judge the project go into a cache folder outside the tree (the
# same as in cache.mjs). Each fetch_NAME does nothing if the thing is there, and fails if it is not there afterwards.
cache=${SIDELOG_CI_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/sidelog-ci}
node20=$cache/node20/node_modules/node/bin/node
node26=$cache/node_modules/node/bin/node
schemathesis_version=4.32.5
ruff_version=0.17.9
python_version=3.15
hatchling_version=1.33.0
python_tools=$cache/python-tools
schemathesis=$cache/schemathesis-$schemathesis_version/bin/schemathesis
PATH=$PATH:$cache/helm/bin:$cache/promtool/usr/bin

has() {
  type -P "$1" > /dev/null
}

# npm_into FOLDER ARGUMENT...
npm_into() {
  mkdir -p "$1" && timeout 300 npm install --no-save --no-audit --no-fund --prefix "$@"
}

# is_fetched FOLDER WORD... succeeds if the last complete fetch into the folder had the same words.
is_fetched() {
  [[ $(cat "$1/fetched" 2> /dev/null) == "${*:2}" ]]
}

# npm_packages FOLDER PACKAGE... installs the packages, unless the folder has these versions.
npm_packages() {
  is_fetched "$@" && return
  rm -f "$1/fetched"
  npm_into "$1" --ignore-scripts "${@:2}" && echo "${*:2}" > "$1/fetched"
}

# python_packages FOLDER PIP-ARGUMENT... creates a virtual environment, unless the folder has one with these packages
# and this version of Python.
python_packages() {
  local found
  found=$(python3 -c 'import platform; print(platform.python_version())') || return
  if ! printf '%s\n' "$python_version" "$found" | sort -C -V; then
    echo "python3 must be version $python_version or newer, not $found"
    return 1
  fi
  is_fetched "$1" "$found" "${@:2}" && return
  python3 -m venv --clear "$1" && timeout 300 "$1/bin/pip" install -q "${@:2}" && echo "$found ${*:2}" > "$1/fetched"
}

# The project's own packages.
install_packages() {
  [[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts --no-audit --no-fund
}

# PROGRAM:PACKAGE. A browser for the dashboard, a FUSE file system for the lock, shells for their completions,
# the compilers of the clients in other languages, a Kafka client, the linter of shell scripts, and Alpine's
# commands.
debian_programs=(chromium:chromium bindfs:bindfs zsh:zsh fish:fish curl:curl openssl:openssl ip:iproute2
  script:bsdutils python3:python3-venv cc:gcc go:golang-go javac:default-jdk-headless rustc:rustc mvn:maven
  kcat:kcat shellcheck:shellcheck git:git busybox:busybox)

# What most tests expect of a developer's machine.
basics=(curl git openssl ip script python3 cc)

# `fetch` runs these one at a time, because they use apt or others build on them. The rest run side by side.
fetched_first=(postgresql promtool webservers codegen debezium recipes node26 containers guest runtimes)
# These build on the rest.
fetched_last=(django_tests app_dependencies)

# absent_packages PROGRAM...
absent_packages() {
  local pair
  for pair in "${debian_programs[@]}"; do
    [[ " $* " != *" ${pair%:*} "* ]] || has "${pair%:*}" || echo "${pair#*:}"
  done
}

# fetch_programs PROGRAM... comes before the other fetches, which may need Python or Go.
fetch_programs() {
  local absent
  mapfile -t absent < <(absent_packages "$@")
  if [[ $EUID -eq 0 ]] && has apt-get; then
    timeout 60 apt-get update -qq
    DEBIAN_FRONTEND=noninteractive timeout 600 \
      apt-get install -qq -y --no-install-recommends "${absent[@]}" > /dev/null
    mapfile -t absent < <(absent_packages "$@")
  fi
  ((${#absent[@]} == 0)) || { echo "missing packages: ${absent[*]}" && return 1; }
}

# Go compiles its standard library at first use. That is better done now than within a test's time limit.
fetch_gocache() {
  local packages=(compress/gzip crypto/tls encoding/json net/http log/slog os/signal)
  timeout 300 go build "${packages[@]}" && timeout 300 go build -race "${packages[@]}"
}

# What builds the Python library for `pip install`, and its type checker, linter and test runner.
fetch_pythontools() {
  python_packages "$python_tools" "hatchling==$hatchling_version" mypy==2.5.0 pytest==9.2.0 "ruff==$ruff_version" \
    django==6.1.4 gevent==26.9.0 greenlet==3.5.6
}

# An independent implementation of Debian's cron, for test/features/cron/cronsim.test.ts.
fetch_cronsim() {
  python_packages "$cache/cronsim" cronsim==2.9 tzdata==2026.6
}

# Prometheus' own judge of /metrics and of the alerts, from Debian's package.
fetch_promtool() {
  has promtool && return
  mkdir -p "$cache/promtool" && (
    cd "$cache/promtool" || exit
    apt-get download -qq prometheus || { timeout 60 apt-get update -qq && apt-get download -qq prometheus; } || exit
    dpkg --fsys-tarfile prometheus_*.deb | tar -x ./usr/bin/promtool
    rm -f ./*.deb
  )
  promtool --version > /dev/null 2>&1
}

# Helm renders the chart: conda-forge's build, else one made by Go.
fetch_helm() {
  if ! has helm && has micromamba; then
    timeout -k 10 120 micromamba create -y -q -p "$cache/helm" --override-channels -c conda-forge kubernetes-helm=4.2.0
  fi
  has helm || GOBIN=$cache/helm/bin timeout -k 10 420 nice go install helm.sh/helm/v4/cmd/helm@v4.3.2
  helm version > /dev/null 2>&1 || { rm -rf "$cache/helm" && return 1; }
}

# Real S3 stores, from conda-forge. test/support/real-stores.ts starts them.
fetch_stores() {
  [[ -x $cache/stores/bin/minio && -x $cache/stores/bin/weed && -x $cache/stores/bin/rclone ]] && return
  has micromamba || { echo "the stores need micromamba" && return 1; }
  timeout -k 10 420 micromamba create -y -q -p "$cache/stores" --override-channels -c conda-forge \
    minio-server=2025.01.20.14.49.07 seaweedfs=4.18 rclone=1.73.3
}

# Emulators of Google Cloud Storage and Azure Blob Storage, for the long checks. Azurite runs on Node 26.
fetch_emulators() {
  local folder=$cache/emulators
  [[ -d $folder/node_modules/azurite ]] || npm_into "$folder" --ignore-scripts azurite@3.37.0 || return
  [[ -x $folder/bin/fake-gcs-server ]] ||
    GOBIN=$folder/bin timeout -k 10 1500 nice go install github.com/fsouza/fake-gcs-server@v1.56.1
}

# The oldest version that package.json allows.
fetch_node20() {
  [[ -x $node20 ]] || npm_into "$cache/node20" node@20.19.0
}

fetch_node26() {
  [[ -x $node26 && $("$node26" --version) == v26.* ]] || npm_into "$cache" node@26
}

# The server test suite of the protocol that docs/reference/streams.md is about.
fetch_streams() {
  local suite=@durable-streams/server-conformance-tests
  [[ -d $cache/streams/node_modules/$suite ]] || npm_into "$cache/streams" "$suite@0.3.6"
}

# Exporters of OpenTelemetry and the verifier of Standard Webhooks, for the spool and for forwards.
# The latest exporters no longer include the protobuf decoder that the test uses.
fetch_exporters() {
  npm_packages "$cache/forward-judges" standardwebhooks@1.4.2 @opentelemetry/api@1.9.1 \
    @opentelemetry/sdk-trace-base@2.2.0 @opentelemetry/exporter-trace-otlp-{proto,http}@0.208.0
}

# The real programs that the recipes of the spool are run with.
fetch_recipes() {
  test/external/forwards/fetch-recipes.sh "$cache/recipes"
}

# The PostgreSQL client with which the database recipes run.
fetch_pg_client() {
  [[ -d $cache/pg-client/node_modules/pg ]] ||
    timeout 300 npm install --prefix "$cache/pg-client" --no-save --no-audit --no-fund --ignore-scripts pg@8.23.1
}

# Clients of Amazon SQS: its SDKs, Celery and sqs-consumer. For the long checks, moto's tests and Spring Cloud AWS.
fetch_sqs() {
  test/external/sqs/fetch.sh "$cache/sqs" sdks
}

fetch_sqs_long() {
  test/external/sqs/fetch.sh "$cache/sqs" sdks older-celery moto spring
}

# Generates requests from the OpenAPI document, and holds the answers against it.
fetch_schemathesis() {
  python_packages "${schemathesis%/bin/*}" "schemathesis==$schemathesis_version"
}

# The supported releases, built from the git history.
fetch_releases() {
  local said
  said=$(node test/releases/prebuild.mjs) || return
  [[ $said != *'# skipped: '* ]] || { echo "${said#*'# skipped: '}" && return 1; }
}
