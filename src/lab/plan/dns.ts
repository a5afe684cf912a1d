import type { Batch } from './batch.ts';
import type { Host, Lab } from './lab.ts';
import { hostNamespace, labTable } from './names.ts';

/** A stub resolver on the machine's loopback address, which lab hosts cannot reach, and its upstream server. */
export interface Resolver {
  readonly loopback: string;
  readonly upstream: string;
}

/**
 * Detects a stub resolver from the machine's resolv.conf and from the upstream files written by resolvers such as
 * systemd-resolved. Returns `undefined` if resolv.conf lists a server that lab hosts can reach, or if no upstream
 * server is known.
 */
export function findStubResolver(resolvConf: string, upstreamConfs: readonly string[]): Resolver | undefined {
  const servers = parseNameservers(resolvConf);
  const [loopback] = servers;
  if (loopback === undefined || !servers.every(isLoopback)) return undefined;
  const upstream = upstreamConfs.flatMap(parseNameservers).find((server) => !isLoopback(server));
  return upstream === undefined ? undefined : { loopback, upstream };
}

const parseNameservers = (text: string): string[] =>
  [...text.matchAll(/^\s*nameserver\s+([0-9.]+)\s*$/gm)].map(([, server = '']) => server);

const isLoopback = (server: string): boolean => server.startsWith('127.');

/** Redirects DNS queries that a host sends to the loopback address to the upstream server. */
export function resolverBatches(lab: Lab, host: Host, { loopback, upstream }: Resolver): readonly Batch[] {
  const namespace = hostNamespace(lab, host);
  const dnsQueryMatch = `ip daddr ${loopback} meta l4proto { tcp, udp } th dport 53`;
  const table = `table ip ${labTable(lab)} {
  chain dns_redirect {
    type nat hook output priority -100;
    ${dnsQueryMatch} dnat to ${upstream}
  }
  chain snat_to_host {
    type nat hook postrouting priority srcnat;
    ip saddr 127.0.0.0/8 oifname "eth0" masquerade
  }
}
`;
  return [
    { program: 'nft', namespace, text: table },
    // Replies are addressed to a loopback address but arrive on eth0.
    { program: 'sh', namespace, text: 'echo 1 > /proc/sys/net/ipv4/conf/eth0/route_localnet\n' },
  ];
}
