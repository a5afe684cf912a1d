import { readdir, readFile, readlink } from 'node:fs/promises';
import { BlockList } from 'node:net';
import { readIfExists, undefinedIfNotFound } from './processes.ts';

/** The value of the column `st` in /proc/net/tcp for a listening socket. */
const LISTEN_STATE = '0A';

/** Reports whether any thread of this process listens on a TCP port, at any address. See proc_net(5). */
export async function isListeningOn(port: number): Promise<boolean> {
  const sockets = new Set<string>();
  for (const table of ['tcp', 'tcp6']) {
    for (const line of (await readIfExists(`/proc/self/net/${table}`))?.split('\n') ?? []) {
      if (!line.includes(` ${LISTEN_STATE} `)) continue;
      const columns = line.trim().split(/ +/);
      const [address, state, inode] = [columns[1] ?? '', columns[3], columns[9]];
      const localPort = Number.parseInt(address.slice(address.indexOf(':') + 1), 16);
      if (state === LISTEN_STATE && localPort === port) sockets.add(`socket:[${inode}]`);
    }
  }
  if (sockets.size === 0) return false;
  // A descriptor may be closed between the listing and its lookup.
  const descriptors = await readdir('/proc/self/fd');
  const targets = await Promise.all(
    descriptors.map((fd) => readlink(`/proc/self/fd/${fd}`).catch(undefinedIfNotFound)),
  );
  return targets.some((target) => target !== undefined && sockets.has(target));
}

interface HostRoute {
  readonly device: string;
  /** The destination, such as `10.0.0.0/24`. */
  readonly cidr: string;
  /** The next hop of an IPv4 route, if it has one. */
  readonly gateway?: string;
}

/** Returns the IPv4 routes of the main table, and the IPv6 routes except for default routes. */
export async function readRoutes(): Promise<HostRoute[]> {
  return [...(await readIpv4Routes()), ...(await readIpv6Routes())];
}

async function readIpv6Routes(): Promise<HostRoute[]> {
  const text = (await readIfExists('/proc/self/net/ipv6_route')) ?? '';
  return [...text.matchAll(/^([\da-f]{32}) (?!00)([\da-f]{2}) .* (\S+)$/gm)].map(
    ([, hex = '', length = '', device = '']) => ({
      device,
      cidr: `${hex.replace(/.{4}(?!$)/g, '$&:')}/${Number.parseInt(length, 16)}`,
    }),
  );
}

async function readIpv4Routes(): Promise<HostRoute[]> {
  const [, ...lines] = (await readFile('/proc/self/net/route', 'utf8')).trim().split('\n');
  return lines.map((line) => {
    const columns = line.split('\t');
    const [device = '', destination = '', nextHop = '', mask = ''] = [columns[0], columns[1], columns[2], columns[7]];
    // The kernel prints addresses in the host's byte order, which is little-endian on both supported architectures.
    const toAddress = (hex: string) => Buffer.from(hex, 'hex').reverse().join('.');
    const gateway = toAddress(nextHop);
    const length = Number.parseInt(mask, 16).toString(2).replaceAll('0', '').length;
    return { device, cidr: `${toAddress(destination)}/${length}`, ...(gateway !== '0.0.0.0' && { gateway }) };
  });
}

/** The links through which the host reaches its containers, including the ports that they do not publish. */
const CONTAINER_LINK = /^(docker0|docker_gwbridge|br-[0-9a-f]{12}|ruche\..+)$/;

/** The most specific route decides, as in the kernel, because a container network can overlap the node's own. */
export function isRoutedToContainer(address: string, routes: readonly HostRoute[]): boolean {
  const familyOf = (text: string) => (text.includes(':') ? 'ipv6' : 'ipv4');
  const matching = routes.flatMap(({ cidr, device }) => {
    const [base = '', length] = cidr.split('/');
    // An IPv4 range in this list also covers its IPv4-mapped IPv6 form.
    const range = new BlockList();
    range.addSubnet(base, Number(length), familyOf(base));
    return range.check(address, familyOf(address)) ? { device, length: Number(length) } : [];
  });
  const [route] = matching.sort((a, b) => b.length - a.length);
  return route !== undefined && CONTAINER_LINK.test(route.device);
}
