#!/bin/sh
# Precedes `MOUNT_AND_MONITOR` for a container with shared bind mounts. Its arguments are pairs of a name and a source,
# followed by `--`.
#
# The namespace starts with the host's propagation. The mount that holds the bundle must become a slave, or the root
# file system would appear on the host. That mount may hold a source too, so the script first binds each source on a
# tmpfs, where it remains a peer of the host's mount. The tmpfs starts out below /proc, which can be made private
# without affecting a source, and then moves into the bundle.
set -e
mount --make-private /proc
mount -t tmpfs --make-unbindable shared /proc/fs
while [ "$1" != -- ]; do
  if [ -d "$2" ]; then mkdir "/proc/fs/$1"; else touch "/proc/fs/$1"; fi
  mount --rbind "$2" "/proc/fs/$1"
  shift 2
done
shift
mount --make-slave "$(findmnt --noheadings --first-only --output TARGET --target .)"
mkdir -p shared
mount --no-mtab --move /proc/fs shared
