import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import type { NodeRange } from '../../model/index.ts';
import { ifExists } from '../../os/index.ts';
import { findExternalLinks, findPrivateAddress, type HostNetwork, parseRanges } from './ranges.ts';

/**
 * The limit for reading a routing table, enough for a few thousand routes. Larger tables belong to internet routers,
 * and their other routes are irrelevant to cluster addresses.
 */
const MAX_TABLE_BYTES = 256 * 1024;

/** Returns the host's own addresses and routed ranges. Reads two /proc files, which takes about 0.2 ms. */
export function hostRanges(): readonly NodeRange[] {
  return parseRanges(readHostNetwork());
}

/** Returns the host's address that NAT maps to an advertised IPv4 address, or `undefined` if the host has that one. */
export function privateAddressFor(advertised: string): string | undefined {
  return findPrivateAddress(advertised, readHostNetwork());
}

/** Returns the host's links that have an IPv4 default route or the given address. */
export function externalLinks(dataPathAddress: string): readonly string[] {
  return findExternalLinks(dataPathAddress, readHostNetwork());
}

/** Returns the bridges of a Docker Engine's user-defined networks. nft cannot tell their names from one such as `br-lan`. */
export function dockerBridges(): readonly string[] {
  return [...new Set(readHead('/proc/net/route').match(/^br-[0-9a-f]{12}(?=\t)/gm))].sort();
}

function readHostNetwork(): HostNetwork {
  const addresses = Object.entries(networkInterfaces()).flatMap(([name, all = []]) =>
    all.map(({ address }) => ({ name, address })),
  );
  return { addresses, routes4: readHead('/proc/net/route'), routes6: readHead('/proc/net/ipv6_route') };
}

/** Returns the first complete lines of a file, or an empty string if it does not exist (IPv6 may be disabled). */
function readHead(path: string): string {
  const file = ifExists(() => openSync(path, 'r'));
  if (file === undefined) return '';
  try {
    const buffer = Buffer.allocUnsafe(MAX_TABLE_BYTES);
    let length = 0;
    // The kernel returns about one page per read.
    for (let read = -1; read !== 0 && length < buffer.length; length += read)
      read = readSync(file, buffer, length, buffer.length - length, null);
    const text = buffer.toString('latin1', 0, length);
    return text.slice(0, text.lastIndexOf('\n') + 1);
  } finally {
    closeSync(file);
  }
}

/** Returns the MTU of the device behind an advertised address, or `undefined` if it cannot be determined. */
export function mtuAt(advertised: string): number | undefined {
  const address = privateAddressFor(advertised) ?? advertised;
  const [name] =
    Object.entries(networkInterfaces()).find(([, all = []]) => all.some((entry) => entry.address === address)) ?? [];
  if (name === undefined) return undefined;
  // This is the only way to read the MTU in the current network namespace without starting a process. The file does not
  // exist if IPv6 is disabled.
  return ifExists(() => Number(readFileSync(`/proc/sys/net/ipv6/conf/${name}/mtu`, 'latin1')));
}
