#!/bin/sh
# Checks for the `wg` tool and for either kernel support or wireguard-go. The probe interface is created in a temporary
# network namespace and disappears with it. IPv6 is required because the tunnels use IPv6 addresses.
[ -e /proc/sys/net/ipv6 ] && command -v wg > /dev/null || exit 0
if unshare --net ip link add probe type wireguard 2> /dev/null; then echo yes; exit; fi
if [ -e /dev/net/tun ] && command -v wireguard-go > /dev/null; then echo yes; fi
