import { spawn } from 'node:child_process';
import { getServers } from 'node:dns';
import { writeFile } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { join } from 'node:path';
import { succeed } from '../command.ts';
import { NetworkNamespace } from '../network-namespace.ts';
import { CLIENT_ADDRESS } from '../routed-network.ts';

/** The address of the router on the client's subnet. */
export const ROUTER_ADDRESS = '192.0.2.100';

/** The host behind NAT. It cannot reach its own public address, as on many clouds. */
const NAT = { number: 3, inside: '172.31.5.1', outside: '203.0.113.3' };

export const ipv4Of = (number: number) => (number === NAT.number ? NAT.outside : `198.51.100.${16 * number + 1}`);
export const ipv6Of = (number: number) => `2001:db8:${number}::1`;

/**
 * Creates hosts that each have their own IPv4 and IPv6 subnets, a client, and the router between them. The queries of the
 * hosts' resolvers go to the client's address. The link of host N is `p(N-1)` on the router.
 *
 * @returns The hosts, then the client, and then the router.
 */
export async function createInternet(count: number): Promise<readonly NetworkNamespace[]> {
  const all = await NetworkNamespace.createBridged(count + 1);
  const shell = (number: number, lines: readonly string[]) =>
    succeed('env', [...(all[number - 1]?.nsenterPrefix ?? []), 'sh', '-e'], { input: lines.join('\n') });
  const router = count + 2;
  const connect = async (number: number, address: string, gateway: string, prefixLength: number) => {
    const [link, gateway6] = [`p${number - 1}`, `2001:db8:${number}::100`];
    await shell(router, [
      `ip link set ${link} nomaster`,
      `ip address add ${gateway}/${prefixLength} dev ${link}`,
      `ip address add ${gateway6}/64 dev ${link} nodad`,
    ]);
    await shell(number, [
      'ip -4 address flush dev eth0',
      `ip address add ${address}/${prefixLength} dev eth0`,
      `ip address add ${ipv6Of(number)}/64 dev eth0 nodad`,
      `ip route add default via ${gateway}`,
      `ip -6 route add default via ${gateway6}`,
    ]);
  };
  await shell(router, [
    'sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1',
    'ip -4 address flush dev br0',
    `nft 'table ip nat {
      chain inbound {
        type nat hook prerouting priority dstnat; ip daddr ${NAT.inside} drop;
        ip daddr ${NAT.outside} ip saddr != ${NAT.inside} dnat to ${NAT.inside};
      }
      chain outbound { type nat hook postrouting priority srcnat; ip saddr ${NAT.inside} snat to ${NAT.outside}; }
    }'`,
  ]);
  await connect(count + 1, CLIENT_ADDRESS, ROUTER_ADDRESS, 24);
  const resolvers = [...new Set(['127.0.0.1', ...getServers().filter(isIPv4)])];
  for (let number = 1; number <= count; number++) {
    if (number === NAT.number) await connect(number, NAT.inside, '172.31.5.100', 24);
    else await connect(number, ipv4Of(number), `198.51.100.${16 * number + 14}`, 28);
    await shell(number, [
      'sysctl -qw net.ipv4.conf.eth0.route_localnet=1',
      `nft 'table ip resolver {
        chain output { type nat hook output priority -100; ip daddr { ${resolvers} } udp dport 53 dnat to ${CLIENT_ADDRESS}; }
        chain source { type nat hook postrouting priority srcnat; ip saddr 127.0.0.0/8 oifname "eth0" masquerade; }
      }'`,
    ]);
  }
  return all.map((namespace, index) => {
    const number = index + 1;
    if (number > count) return namespace;
    return NetworkNamespace.fromExisting(
      namespace.name,
      ipv4Of(number),
      number === NAT.number ? NAT.inside : undefined,
    );
  });
}

/**
 * Starts the recursive resolver Unbound on the client. It knows only the server of one zone, and follows its delegations.
 *
 * @returns The function that stops it.
 */
export async function startUnbound(prefix: readonly string[], directory: string, zone: string, server: string) {
  const configuration = join(directory, 'unbound.conf');
  await writeFile(
    configuration,
    `server:
  interface: ${CLIENT_ADDRESS}
  access-control: 0.0.0.0/0 allow
  username: ""
  chroot: ""
  pidfile: ""
  directory: "${directory}"
  use-syslog: no
  verbosity: 0
  module-config: "iterator"
  local-zone: "." refuse
  local-zone: "test." transparent
stub-zone:
  name: "${zone}"
  stub-addr: ${server}
`,
  );
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...prefix, 'unbound', '-d', '-c', configuration], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  return () => void child.kill('SIGKILL');
}
