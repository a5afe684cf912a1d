import type { RunOnText } from '../kernel/kernel.ts';

/**
 * Whether WireGuard is here: its tool, and a kernel that has it or a process that does the same. What is tried goes with the namespace in which
 * it is tried. Tunnels lead to addresses of IPv6.
 */
const SCRIPT = `[ -e /proc/sys/net/ipv6 ] && command -v wg > /dev/null || exit 0
if unshare --net ip link add probe type wireguard 2> /dev/null; then echo yes; exit; fi
if [ -e /dev/net/tun ] && command -v wireguard-go > /dev/null; then echo yes; fi
`;

/** Whether this machine can take part in encrypted networks. */
export async function canEncrypt(run: RunOnText): Promise<boolean> {
  return (await run(['sh', '-s'], SCRIPT)).trim() === 'yes';
}
