#!/usr/bin/env bash
# Builds the disk, kernel and initrd of a Debian 13 guest with systemd and Docker. It starts no service on the host.
#
#   build-guest.sh DIRECTORY
set -euo pipefail
directory=${1:?} root=$1/root
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
rm -rf "$directory"
mkdir -p "$root"
# Packages install faster in memory. The caller's mount namespace frees it.
mount -t tmpfs -o size=3G,mode=755 tmpfs "$root"
debootstrap --variant=minbase --include=libatomic1 trixie "$root"

cp /etc/hosts "$root/etc"
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
mkdir -p "$root/etc/initramfs-tools/conf.d" "$root/files"
echo MODULES=list > "$root/etc/initramfs-tools/conf.d/small"
printf '%s\n' virtio_pci virtio_blk virtio_console ext4 crc32c > "$root/etc/initramfs-tools/modules"
chroot "$root" apt-get install -qy --no-install-recommends linux-image-cloud-amd64 initramfs-tools zstd \
  systemd-sysv dbus udev procps iproute2 curl kcat jq e2fsprogs \
  docker.io docker-cli docker-compose containernetworking-plugins

echo edge > "$root/etc/hostname"
printf '127.0.0.1 localhost\n127.0.1.1 edge\n::1 localhost\n' > "$root/etc/hosts"
: > "$root/etc/resolv.conf"
echo '/dev/vdb /files ext4 ro 0 0' > "$root/etc/fstab"

# The guest reads one script per line from its control port, in base64, and sends back the output and exit status.
cat > "$root/usr/local/bin/control" << 'END'
until [ -e /dev/virtio-ports/control ]; do sleep 1; done
exec <> /dev/virtio-ports/control >&0
echo EXIT 0
while read -r script; do
  bash -c "$(base64 -d <<< "$script")" < /dev/null 2>&1 | cat
  printf '\nEXIT %s\n' "${PIPESTATUS[0]}"
done
END
cat > "$root/etc/systemd/system/control.service" << 'END'
[Service]
ExecStart=/bin/bash /usr/local/bin/control
Environment=HOME=/srv
WorkingDirectory=/srv
IgnoreSIGPIPE=no
END
rm -rf "$root"/etc/systemd/system/{multi-user,sockets,timers,getty}.target.wants/* "$root"/var/cache/apt/archives/*.deb
ln -s ../control.service "$root/etc/systemd/system/multi-user.target.wants"

cp -L "$root/vmlinuz" "$root/initrd.img" "$directory"
mke2fs -qF -t ext4 -d "$root" "$directory/root.img" 8G
cp "$0" "$directory/built-by"
