#!/usr/bin/env bash
# Writes sidelog.tar, and pause.tar for the sandboxes of pods. files.ts runs this in new network and mount namespaces.
#
#   export-images.sh CACHE IMAGE DIRECTORY
set -euo pipefail
store=$1/store image=$2 directory=$3
mount -t tmpfs tmpfs /var/lib
buildah() {
  command buildah --root "$store" --runroot /var/lib/run --storage-driver overlay "$@" < /dev/null
}

# An emulated CPU needs minutes to unpack the stand-in base image, so its Python, npm and documentation are removed.
container=$(buildah from --pull-never --format docker "$image")
root=$(buildah mount "$container")
rm -rf "${root:?}"/var/{cache/apt,lib/apt,lib/dpkg} "${root:?}"/usr/share/{doc,locale,man,info} \
  "${root:?}"/opt/python "${root:?}"/usr/lib/*/{gconv,perl-base} "${root:?}"/usr/local/lib/{node_modules,python*}
buildah commit --quiet --rm --squash --format docker "$container" "docker-archive:$directory/sidelog.tar:sidelog:latest"

container=$(buildah from scratch)
cc -static -include signal.h -include unistd.h -xc -o "$(buildah mount "$container")/pause" - \
  <<< 'int main() { signal(SIGTERM, _exit); for (;;) pause(); }'
buildah config --entrypoint '["/pause"]' "$container"
buildah commit --quiet --rm "$container" "docker-archive:$directory/pause.tar:pause:1"
