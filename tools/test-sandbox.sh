#!/bin/sh
# Usage: test-sandbox.sh RUN_DIRECTORY COMMAND...
#
# Prepares the new mount and network namespaces of a test step, and runs the step's command. Afterward, it lists the
# kernel objects that the command left behind in RUN_DIRECTORY/leaked. See `sandboxed` in test-run.ts.
set -eu
run=$1
shift

# These directories have fixed paths, so each run gets its own.
for directory in /run/netns /run/docker/plugins /run/ruche-fixture; do
  mkdir -p "$directory"
  while mountpoint -q "$directory"; do umount --lazy "$directory"; done
  mount -t tmpfs -o mode=755 tmpfs "$directory"
done

# With --packaged-runc or --debian-13, those programs come first in the search path.
if [ -d "$run/sbin" ]; then
  mount --bind "$run/sbin" /usr/local/sbin
  echo "Programs that replace this machine's:" $(ls /usr/local/sbin)
fi

# A sysfs mount shows the links of the network namespace in which it was mounted.
mkdir -p "$run/sys"
mount -t sysfs sysfs "$run/sys"
for directory in fs/cgroup kernel/security; do
  if mountpoint -q "/sys/$directory"; then mount --rbind "/sys/$directory" "$run/sys/$directory"; fi
done
umount --lazy /sys
mount --move "$run/sys" /sys

# crun refuses a host that has controllers in both versions of cgroups.
controllers=/sys/fs/cgroup/unified/cgroup.controllers
if [ -e "$run/sbin/crun" ] && [ -e "$controllers" ]; then
  : >"$run/no-controllers"
  mount --bind "$run/no-controllers" "$controllers"
fi

# The sandbox has an address and a default route, as a real host does. Connections to the outside fail immediately.
ip -batch - <<END
link set lo up
link add uplink type veth peer name outside
address add 198.19.255.2/30 dev uplink
link set outside up
link set uplink up
route add default via 198.19.255.1
END
echo 0 >/proc/sys/net/ipv4/icmp_ratemask
nft -f - <<END
table ip sandbox {
  chain forward { type filter hook forward priority 0; oifname "uplink" reject; }
  chain output { type filter hook output priority 0; oifname "uplink" reject; }
}
END

status=0
"$@" || status=$?

{
  ip netns list | awk '{ print "namespace " $1 }'
  ip -brief link | awk '/ruche/ { print "link " $1 }'
  nft list tables | awk '/ruche/'
  findmnt --list --output TARGET | awk -v prefix="$run/" 'index($0, prefix) == 1 { print "mount " $0 }'
} >>"$run/leaked"
exit "$status"
