#!/bin/sh
# Usage: boot.sh DIRECTORY HOSTNAME KEY
#
# Turns new namespaces into a server that runs only sshd. Changes to its system directories go to DIRECTORY.
set -eu
[ $$ -eq 1 ] || { echo "this script must be the first process of new namespaces" >&2; exit 1; }
directory=$1
key=$3
hostname "$2"
for name in usr etc var; do
  mkdir -p "$directory/upper/$name" "$directory/work/$name"
  mount -t overlay -o "volatile,lowerdir=/$name,upperdir=$directory/upper/$name,workdir=$directory/work/$name" overlay "/$name"
done
install "$(dirname "$0")/systemctl" /usr/bin/systemctl
# A covered mount would stay in the mount table, and the daemon would take it for its own.
while mountpoint -q /run/netns; do umount --lazy /run/netns; done
for name in run root home; do mount -t tmpfs -o mode=755 tmpfs "/$name"; done
mkdir -p /run/sshd /run/systemd/system /run/lock /etc/ruche /etc/sudoers.d

# The server has Ruche's dependencies, but it has no Docker and no package sources.
rm -rf /usr/bin/docker /usr/local/bin/docker /usr/bin/dockerd /usr/sbin/dockerd /usr/local/bin/dockerd \
  /usr/sbin/policy-rc.d /etc/apt/sources.list /etc/apt/sources.list.d /var/lib/man-db/auto-update /etc/needrestart \
  /etc/apt/apt.conf.d/*needrestart /etc/dpkg/dpkg.cfg.d/*
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/test
# The servers share the cgroup tree, in which a daemon's name depends on its state directory.
echo "{\"stateDirectory\": \"$directory/state\"}" >/etc/ruche/ruche.json
printf '127.0.0.1 localhost %s\n' "$2" >/etc/hosts
tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
for user in deploy guest; do useradd --create-home --password '*' "$user"; done
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
for user in root deploy guest; do install -m 644 "$key.pub" "/etc/ssh/keys.$user"; done

/usr/sbin/sshd -D -f /dev/null -h "$key" -o AuthorizedKeysFile=/etc/ssh/keys.%u -o StrictModes=no &
wait
