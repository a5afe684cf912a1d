import { succeed } from './command.ts';
import { NetworkNamespace } from './network-namespace.ts';

/** The address of the outside client. It also owns all of 10.0.0.0/8, the range that overlay networks come from. */
export const CLIENT_ADDRESS = '192.0.2.9';

/**
 * Creates hosts in two subnets, an outside client, and the router between them. The router has no other links, so no
 * packet can leave these namespaces. The hosts use strict reverse path filtering.
 *
 *   client 192.0.2.9 ── router ─┬─ public subnet:  host N has 198.51.100.N
 *                               └─ private subnet: host N has 172.31.5.N, which the router maps to 203.0.113.N
 *
 * A host cannot reach its own mapped address through the router, as on many clouds.
 *
 * @param behindNat The numbers of the hosts in the private subnet, starting at 1.
 * @returns The hosts, then the client, and then the router.
 */
export async function createRoutedNetwork(
  count: number,
  behindNat: readonly number[],
): Promise<readonly NetworkNamespace[]> {
  const all = await NetworkNamespace.createBridged(count + 1);
  const nameOf = (number: number) => all[number - 1]?.name ?? '';
  const shell = (number: number, lines: readonly string[]) =>
    succeed('nsenter', [`--net=/run/netns/${nameOf(number)}`, 'sh', '-e'], { input: lines.join('\n') });
  const moveTo = (subnet: string, last: number) => [
    'ip -4 address flush dev eth0',
    `ip address add ${subnet}.${last}/24 dev eth0`,
    `ip route add default via ${subnet}.100`,
  ];
  const forEachMapping = (rule: (inside: string, outside: string) => string) =>
    behindNat.map((number) => `${rule(`172.31.5.${number}`, `203.0.113.${number}`)};`).join(' ');
  await shell(count + 2, [
    'sysctl -qw net.ipv4.ip_forward=1',
    'sysctl -qew net.bridge.bridge-nf-call-iptables=0',
    'ip link add br1 type bridge',
    ...behindNat.map((number) => `ip link set p${number - 1} master br1`),
    'ip address add 172.31.5.100/24 dev br1',
    'ip link set br1 up',
    `ip link set p${count} nomaster`,
    `ip address add 192.0.2.100/24 dev p${count}`,
    `ip route add 10.0.0.0/8 via ${CLIENT_ADDRESS}`,
    `nft 'table ip nat {
      chain inbound {
        type nat hook prerouting priority dstnat; iifname != "br1" ip daddr 172.31.5.0/24 drop;
        ${forEachMapping((inside, outside) => `ip daddr ${outside} ip saddr != ${inside} dnat to ${inside}`)}
      }
      chain outbound {
        type nat hook postrouting priority srcnat;
        ${forEachMapping((inside, outside) => `ip saddr ${inside} snat to ${outside}`)}
      }
    }'`,
  ]);
  await shell(count + 1, [...moveTo('192.0.2', 9), 'ip route add local 10.0.0.0/8 dev lo']);
  for (let number = 1; number <= count; number++) {
    const subnet = behindNat.includes(number) ? '172.31.5' : '198.51.100';
    await shell(number, [
      ...moveTo(subnet, number),
      'sysctl -qw net.ipv4.conf.all.rp_filter=1',
      // Unlike a real link, a veth pair leaves checksums unfinished. On Linux 6.18, such VXLAN packets are corrupt after the router's NAT.
      'ethtool -K eth0 tx off',
    ]);
  }
  return all.map((namespace, index) =>
    behindNat.includes(index + 1)
      ? NetworkNamespace.fromExisting(namespace.name, `203.0.113.${index + 1}`, `172.31.5.${index + 1}`)
      : namespace,
  );
}
