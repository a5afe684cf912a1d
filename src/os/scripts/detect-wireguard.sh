#!/bin/sh
# Checks for the `wg` tool and for either kernel support or wireguard-go. The probe interface is created in a temporary
# network namespace and disappears with it. IPv6 is required because the tunnels use IPv6 addresses.
[ -e /proc/sys/net/ipv6 ] && command -v wg > /dev/null || exit 0
if unshare --net ip link add probe type wireguard 2> /dev/null; then
  # A security profile can keep wg from reading a key, so this sets one as the daemon does.
  set_key='ip link add probe type wireguard && wg genkey | wg set probe private-key /dev/stdin'
  if unshare --net sh -c "$set_key" > /dev/null 2>&1; then echo yes; fi
  exit
fi
if [ -e /dev/net/tun ] && command -v wireguard-go > /dev/null; then echo yes; fi
