#!/usr/bin/env bash
# Builds one image with buildah. image.ts runs this script under a lock, in new network, mount and PID
# namespaces, so a build cannot reach any registry. Chroot isolation needs neither a daemon nor cgroups.
#
#   build-image.sh CACHE NODE KEY DOCKERFILE CONTEXT [NAME=IMAGE]...
#
# Each NAME=IMAGE makes the Dockerfile's base image NAME refer to IMAGE: `stand-in`, or the key of an earlier
# build. The result is CACHE/images/KEY.json (the image's configuration) and KEY.layers (its directories).
set -euo pipefail
cache=$1 node=$2 key=$3 dockerfile=$4 context=$5
store=$cache/store images=$cache/images
shift 5
[[ ! -e $images/$key.json ]] || exit 0

ip link set lo up
mount -t tmpfs tmpfs /var/lib
export BUILDAH_ISOLATION=chroot
buildah() {
  command buildah --root "$store" --runroot /var/lib/run --storage-driver overlay "$@" < /dev/null
}

# Debian with Node 26, npm, Python and pip. Both package managers install only from /packages.
make_stand_in() {
  local container root
  container=$(buildah from scratch)
  root=$(buildah mount "$container")
  cp -a "$cache/debian/." "$root"
  chroot "$root" /usr/sbin/useradd --create-home --uid 1000 node
  cp -a "$cache/python" "$root/opt/python"
  chroot "$root" /opt/python/bin/python3 -m venv /usr/local
  mkdir -p "$root"/usr/local/{etc,lib/node_modules}
  cp "$node" "$root/usr/local/bin/node"
  cp -r "$(npm root --global)/npm" "$root/usr/local/lib/node_modules"
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$root/usr/local/bin/npm"
  printf 'offline=true\ncache=/packages/npm\n' > "$root/usr/local/etc/npmrc"
  printf '[global]\nno-index = true\nfind-links = /packages/wheels\n' > "$root/etc/pip.conf"
  : > "$root/etc/resolv.conf"
  buildah config --env PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
  buildah commit --quiet --format docker --rm "$container" stand-in
}

remove_unused_images() {
  local file files
  mapfile -t files < <(find "$images" -name '*.json' -mmin +720)
  for file in "${files[@]}"; do
    buildah rmi --force "$(basename "$file" .json)" || true
    rm -f "$file" "${file%.json}.layers"
  done
}

# Containers are left over only if an earlier build was killed.
buildah rm --all
recipe=$(cat "$0" "$cache/python/fetched")
if [[ $(cat "$store/stand-in-recipe" 2> /dev/null) != "$recipe" ]]; then
  make_stand_in
  echo "$recipe" > "$store/stand-in-recipe"
fi
remove_unused_images
for base; do buildah tag "${base#*=}" "${base%%=*}"; done
buildah build --pull-never --format docker --volume "$cache/packages:/packages" \
  --tag "$key" --file "$dockerfile" "$context"

container=$(buildah from --pull-never "$key")
cp "$(dirname "$(buildah mount "$container")")/lower" "$images/$key.layers"
buildah rm "$container"
buildah inspect --type image "$key" > "$images/$key.partial"
mv "$images/$key.partial" "$images/$key.json"
