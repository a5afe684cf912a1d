import type { Host, Lab } from './lab.ts';
import { namespaceOf, tableOf } from './names.ts';
import type { Batch } from './network.ts';

/** The machine asks for names on its own loopback, which hosts do not have; who is asked there in truth. */
export interface Resolver {
  readonly loopback: string;
  readonly upstream: string;
}

/**
 * What hosts need to find names, from the machine's resolv.conf and from those that its own resolver goes by (systemd-resolved and others
 * write one). Nothing where resolv.conf names a server that they reach, or no other is known.
 */
export function resolverOf(resolvConf: string, upstreamConfs: readonly string[]): Resolver | undefined {
  const asked = serversIn(resolvConf);
  const [loopback] = asked;
  if (loopback === undefined || !asked.every(isLoopback)) return undefined;
  const upstream = upstreamConfs.flatMap(serversIn).find((server) => !isLoopback(server));
  return upstream === undefined ? undefined : { loopback, upstream };
}

const serversIn = (text: string): string[] =>
  [...text.matchAll(/^\s*nameserver\s+([0-9.]+)\s*$/gm)].map(([, server = '']) => server);

const isLoopback = (server: string): boolean => server.startsWith('127.');

/** Sends what a host asks on its loopback to the server behind it. */
export function resolverBatches(lab: Lab, host: Host, { loopback, upstream }: Resolver): readonly Batch[] {
  const namespace = namespaceOf(lab, host);
  const isAsked = `ip daddr ${loopback} meta l4proto { tcp, udp } th dport 53`;
  const table = `table ip ${tableOf(lab)} {
  chain ask_upstream {
    type nat hook output priority -100;
    ${isAsked} dnat to ${upstream}
  }
  chain as_host {
    type nat hook postrouting priority srcnat;
    ip saddr 127.0.0.0/8 oifname "eth0" masquerade
  }
}
`;
  return [
    { program: 'nft', namespace, text: table },
    // Answers come for an address of the loopback, by another interface.
    { program: 'sh', namespace, text: 'echo 1 > /proc/sys/net/ipv4/conf/eth0/route_localnet\n' },
  ];
}
