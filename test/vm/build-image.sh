#!/bin/sh
# Builds a minimal Debian server for QEMU: disk.img, vmlinuz and initrd.img.
#
# Usage: build-image.sh SUITE DIRECTORY PACKAGES
#
# PACKAGES is a comma-separated list to install in addition. The kernel command line supplies each
# guest's host name, address and SSH key, so all guests share one image.
set -eu

suite=$1
directory=$2
root=$directory/root
mkdir -p "$directory"

mmdebstrap --variant=apt \
  --include=linux-image-cloud-amd64,initramfs-tools,zstd,systemd-sysv,udev,dbus,procps \
  --include="apparmor,openssh-server,nfs-kernel-server,$3" \
  --dpkgopt=force-unsafe-io \
  --setup-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"' \
  --setup-hook='printf "MODULES=list\nCOMPRESSLEVEL=1\n" >"$1/etc/initramfs-tools/conf.d/guest"' \
  --setup-hook='printf "virtio_pci\nvirtio_blk\nvirtio_net\next4\n" >"$1/usr/share/initramfs-tools/modules.d/guest"' \
  "$suite" "$root"

: >"$root/etc/resolv.conf"
rm -f "$root/etc/hostname"
chroot "$root" systemctl enable systemd-networkd systemd-network-generator
chroot "$root" systemctl disable nfs-server
chroot "$root" systemctl mask apt-daily.timer apt-daily-upgrade.timer serial-getty@ttyS0.service

cp -L "$root/vmlinuz" "$root/initrd.img" "$directory"
mke2fs -q -t ext4 -d "$root" "$directory/disk.partial" 8G
rm -rf --one-file-system "$root"
mv "$directory/disk.partial" "$directory/disk.img"
