#!/bin/sh
# Prints the facts that decide whether and how Ruche can be installed on a machine, as lines of NAME=VALUE.
echo "system=$(uname -s)"; echo "arch=$(uname -m)"
grep -E '^(ID|ID_LIKE|VERSION_ID)=' /etc/os-release || true
echo "glibc=$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)"
[ ! -d /run/systemd/system ] || echo init=systemd
df -Pk /usr /var/lib /var/tmp | sed 1d | sort -nk 4 | awk 'NR == 1 { print "freeKiB=" $4; print "fullest=" $6 }'
if command -v apt-get >/dev/null && [ ! -e /usr/local/lib/ruche/uninstall.sh ]; then
  echo format=deb
  if dpkg-query -s ruche | grep -q 'ok installed'; then echo "installed=$(ruche --version)"; fi
else
  echo format=tar.gz; echo "installed=$(ruche --version)"
fi
command -v nft >/dev/null || echo nft=missing
if [ -S /run/docker.sock ] && [ ! -L /run/docker.sock ] && command -v docker >/dev/null; then
  echo "swarm=$(timeout 20 docker -H unix:///run/docker.sock info --format '{{.Swarm.LocalNodeState}}')"
fi
if command -v dockerd >/dev/null && [ -e /var/lib/docker/swarm/docker-state.json ]; then echo swarmState=saved; fi
echo "time=$(date +%s)"
