#!/bin/sh
# Builds the new root on a tmpfs and executes the command in it. The arguments are four for each mount, then `--`, then the command.
#
# The tmpfs covers /proc/fs, which exists on every host and hides no source. The script writes an fstab, because one run of `mount`
# is much faster than one for each file system. Setting options on a bind mount clears its read-only flag, so the script restores
# that flag. Linux supports `subset=pid` since version 5.8.
set -e
root=/proc/fs
mount -n -t tmpfs -o mode=755,nosuid,nodev --make-unbindable jail $root
while [ "$1" != -- ]; do
  kind=$1 source=$2 target=$root$3 entry=$4
  shift 4
  if [ "$kind" = optional ] && [ ! -e "$source" ]; then continue; fi
  if [ "$kind" = overlay ] || [ -d "$source" ]; then entry=$entry,X-mount.mkdir; else : >"$target"; fi
  if [ "$kind" != overlay ] && [ ! -w "$source" ]; then entry=$entry,ro; fi
  printf '%s\n' "$entry" >>$root/fstab
done
shift
mount -n --no-canonicalize --internal-only --all --fstab $root/fstab
options=X-mount.mkdir,ro,nosuid,nodev,noexec
mount -n -t proc -o $options,subset=pid proc $root/proc 2>/dev/null || mount -n -t proc -o $options proc $root/proc
: >$root/fstab
umask 022
exec chroot $root "$@"
