# Fetches what test/support/containers/ needs to build and run images without a registry: buildah, a Debian root
# file system and Python for the stand-in base image, the npm packages of our Dockerfile, and Compose's own parser.
containers=$cache/containers

fetch_containers() {
  [[ $EUID -eq 0 ]] || { echo "# skipped: building container images needs root" && return; }
  if ! has buildah || ! has debootstrap; then
    timeout 60 apt-get update -qq
    DEBIAN_FRONTEND=noninteractive timeout 600 \
      apt-get install -qq -y --no-install-recommends buildah debootstrap > /dev/null || return
  fi
  mkdir -p "$containers/packages/wheels"
  fetch_node26 && fetch_debian_root && fetch_image_python && fetch_image_packages && fetch_compose_parser
}

fetch_compose_parser() {
  [[ -x $containers/compose/bin/docker-compose ]] && return
  has micromamba || { echo "docker-compose needs micromamba" && return 1; }
  timeout -k 10 300 micromamba create -y -q -p "$containers/compose" --override-channels -c conda-forge \
    docker-compose=5.5.1
}

fetch_debian_root() {
  [[ -d $containers/debian ]] && return
  rm -rf "$containers/debian.partial"
  # The private mount namespace removes debootstrap's mounts even if it is killed.
  timeout 900 nice unshare --mount debootstrap --variant=minbase --include=libatomic1 \
    bookworm "$containers/debian.partial" > "$containers/debootstrap.log" || return
  rm -f "$containers"/debian.partial/var/cache/apt/archives/*.deb
  mv "$containers/debian.partial" "$containers/debian"
}

# Debian's Python is older than the client library requires.
fetch_image_python() {
  local folder=$containers/python
  is_fetched "$folder" "$python_version" && return
  has micromamba || { echo "the base image's Python needs micromamba" && return 1; }
  rm -rf "$folder"
  timeout -k 10 300 micromamba create -y -q -p "$folder" --override-channels -c conda-forge "python=$python_version" &&
    echo "$python_version" > "$folder/fetched"
}

# Fills the npm cache from which the image build runs `npm ci` offline.
fetch_image_packages() {
  local project=$containers/npm-project
  cmp -s package-lock.json "$project/fetched-lock.json" && return
  mkdir -p "$project" && cp package.json package-lock.json "$project" &&
    timeout 300 npm ci --prefix "$project" --cache "$containers/packages/npm" \
      --ignore-scripts --no-audit --no-fund &&
    rm -rf "$project/node_modules" && cp package-lock.json "$project/fetched-lock.json"
}

# Fetches the dependencies of the apps in examples/apps/ that run as images, for their offline builds.
fetch_app_dependencies() {
  [[ -d $containers/debian ]] || { echo "# skipped: the example apps need the base image" && return; }
  fetch_app_wheels && fetch_app_modules bucket-service && fetch_app_modules shared-queue
}

# The wheels are for the base image's Python. hatchling builds our client library.
fetch_app_wheels() {
  local folder=$containers/packages/wheels wheels=("hatchling==$hatchling_version")
  mapfile -t -O 1 wheels < <(cat examples/apps/fastapi-jobs/requirements.txt test/apps/fastapi-guide/requirements.txt)
  is_fetched "$folder" "$python_version" "${wheels[@]}" && return
  fetch_pythontools &&
    timeout 300 "$python_tools/bin/pip" download -q --python-version "$python_version" --only-binary :all: \
      --dest "$folder" "${wheels[@]}" &&
    echo "$python_version ${wheels[*]}" > "$folder/fetched"
}

# fetch_app_modules APP
fetch_app_modules() {
  local manifest=examples/apps/$1/package.json project=$containers/npm-$1
  cmp -s "$manifest" "$project/fetched.json" && return
  mkdir -p "$project" && cp "$manifest" "$project" &&
    npm pkg delete dependencies.sidelog --prefix "$project" &&
    npm_into "$project" --cache "$containers/packages/npm" --ignore-scripts &&
    rm -rf "$project/node_modules" && cp "$manifest" "$project/fetched.json"
}
