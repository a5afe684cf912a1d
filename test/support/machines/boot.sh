#!/bin/sh
# Usage: boot.sh DIRECTORY HOSTNAME KEY
#
# Boots this machine's systemd in new namespaces, as a server that runs only the journal and sshd. The server's root is
# an overlay of this machine's, and its changes go to DIRECTORY. The parent of DIRECTORY is shared with the server.
#
# systemd manages whatever it can reach, so the server gets a cgroup of its own with the name of DIRECTORY. It has no
# mounts or hardware devices of this machine, and the only kernel settings that it can write are those of its network.
set -eu
[ $$ -eq 1 ] || { echo "this script must be the first process of new namespaces" >&2; exit 1; }
directory=$1
name=$2
key=$3
root=$directory/root

mount_root() {
  mkdir -p "$root" "$directory/upper" "$directory/work"
  # A volatile overlay leaves a marker that prevents the next mount.
  rm -rf "$directory/work/work/incompat"
  mount -t overlay -o "volatile,lowerdir=/,upperdir=$directory/upper,workdir=$directory/work" overlay "$root"
  for path in run root home dev; do mount -t tmpfs -o mode=755 tmpfs "$root/$path"; done
  mount -t tmpfs tmpfs "$root/tmp"
  # The overlay omits the mount with the programs that --debian-13 selects.
  if [ -e /usr/local/sbin/haproxy ]; then cp -a /usr/local/sbin/. "$root/usr/local/sbin"; fi
  shared=$(dirname "$directory")
  mkdir -p "$root$shared"
  mount --bind "$shared" "$root$shared"
}

mount_devices() {
  mkdir "$root/dev/pts" "$root/dev/shm" "$root/dev/net"
  for device in null zero full random urandom tty net/tun; do cp -a "/dev/$device" "$root/dev/$device"; done
  mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts "$root/dev/pts"
  ln -s pts/ptmx "$root/dev/ptmx"
}

make_read_only() {
  mount --bind "$1" "$1"
  mount -o remount,bind,ro "$1"
}

mount_kernel_settings() {
  mount -t proc proc "$root/proc"
  for path in sys sysrq-trigger irq bus fs; do
    if [ -e "$root/proc/$path" ]; then make_read_only "$root/proc/$path"; fi
  done
  mount --bind /proc/sys/net "$root/proc/sys/net"
  mount -t sysfs sysfs "$root/sys"
  mount -o remount,bind,ro "$root/sys"
}

# Moves this process to a new cgroup in each hierarchy, and mounts only that cgroup in the server.
mount_cgroups() {
  if [ ! -e /sys/fs/cgroup/cgroup.procs ]; then mount -t tmpfs -o mode=755 tmpfs "$root/sys/fs/cgroup"; fi
  for hierarchy in $(findmnt -ln -t cgroup,cgroup2 -o TARGET | grep '^/sys/fs/cgroup' | sort -u); do
    cgroup=$hierarchy/$(basename "$directory")
    mkdir -p "$cgroup" "$root$hierarchy"
    # A cpuset of cgroup v1 accepts no process until it has CPUs and memory nodes.
    for file in cpuset.cpus cpuset.mems; do
      if [ -e "$hierarchy/$file" ]; then cat "$hierarchy/$file" >"$cgroup/$file"; fi
    done
    echo $$ >"$cgroup/cgroup.procs"
    mount --bind "$cgroup" "$root$hierarchy"
  done
}

# The server has Ruche's dependencies, but it has no Docker and no package sources.
configure_system() {
  rm -rf /usr/bin/docker /usr/local/bin/docker /usr/bin/dockerd /usr/sbin/dockerd /usr/local/bin/dockerd \
    /usr/sbin/policy-rc.d /etc/apt/sources.list /etc/apt/sources.list.d /var/lib/man-db/auto-update /etc/needrestart \
    /etc/apt/apt.conf.d/*needrestart /etc/dpkg/dpkg.cfg.d/*
  echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/test
  mkdir -p /etc/ruche /etc/sudoers.d
  # The root is an overlay, so it cannot hold the overlays of containers.
  echo "{\"stateDirectory\": \"$directory/state\", \"bootIdFile\": \"/run/boot-id\"}" >/etc/ruche/ruche.json
  rm -f /etc/hostname /etc/hosts /etc/machine-id
  echo "$name" >/etc/hostname
  printf '127.0.0.1 localhost %s\n' "$name" >/etc/hosts
  tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
  for user in deploy guest; do useradd --create-home --password '*' "$user"; done
  echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
  for user in root deploy guest; do install -m 644 "$key.pub" "/etc/ssh/keys.$user"; done
}

# Nothing that this machine starts at boot is enabled, including the units that set sysctls and load modules.
configure_units() {
  rm -rf /etc/systemd/system/* /etc/systemd/system-generators /lib/systemd/system-generators /lib/systemd/system/*.wants
  cat >/etc/systemd/system/ssh.service <<END
[Unit]
Wants=systemd-journald.service
[Service]
RuntimeDirectory=sshd
ExecStart=/usr/sbin/sshd -D -f /dev/null -h $key -o AuthorizedKeysFile=/etc/ssh/keys.%%u -o StrictModes=no
END
  mkdir /etc/systemd/system/multi-user.target.wants
  ln -s ../ssh.service /etc/systemd/system/multi-user.target.wants/
}

mount_root
mount_devices
mount_kernel_settings
mount_cgroups
cd "$root"
pivot_root . .
umount --lazy .
cd /
# A real server's mounts are shared. These have no peers outside the server.
mount --make-rshared /
if [ ! -e "$directory/configured" ]; then
  configure_system
  configure_units
  touch "$directory/configured"
fi
mkdir -p /run/lock /home/deploy
cat /proc/sys/kernel/random/uuid >/run/boot-id
# These capabilities act on the whole kernel.
dropped=-sys_module,-sys_time,-sys_boot,-sys_rawio,-syslog,-wake_alarm,-mac_admin,-audit_control,-audit_read
exec unshare --cgroup setpriv --bounding-set "$dropped" \
  env -i container=other /lib/systemd/systemd --unit=multi-user.target
