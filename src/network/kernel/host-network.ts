import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import type { NodeRange } from '../../model/index.ts';
import { parseRanges } from './ranges.ts';

/**
 * The limit for reading a routing table, enough for a few thousand routes. Larger tables belong to internet routers,
 * and their other routes are irrelevant to cluster addresses.
 */
const MAX_TABLE_BYTES = 256 * 1024;

/** Returns the host's own addresses and routed ranges. Reads two /proc files, which takes about 0.2 ms. */
export function hostRanges(): readonly NodeRange[] {
  const addresses = Object.entries(networkInterfaces()).flatMap(([name, all = []]) =>
    all.map(({ address }) => ({ name, address })),
  );
  return parseRanges({ addresses, routes4: readHead('/proc/net/route'), routes6: readHead('/proc/net/ipv6_route') });
}

/**
 * Returns the first complete lines of a file, or an empty string if it does not exist, for example when IPv6 is
 * disabled.
 */
function readHead(path: string): string {
  let file: number;
  try {
    file = openSync(path, 'r');
  } catch (cause) {
    if (cause instanceof Error && 'code' in cause && cause.code === 'ENOENT') return '';
    throw cause;
  }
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

/** Returns the MTU of the device that has this address, or `undefined` if it cannot be determined. */
export function mtuAt(address: string): number | undefined {
  const [name] =
    Object.entries(networkInterfaces()).find(([, all = []]) => all.some((entry) => entry.address === address)) ?? [];
  if (name === undefined) return undefined;
  try {
    // This is the only way to read the MTU in the current network namespace without starting a process.
    return Number(readFileSync(`/proc/sys/net/ipv6/conf/${name}/mtu`, 'latin1'));
  } catch (cause) {
    // The file does not exist if IPv6 is disabled.
    if (cause instanceof Error && 'code' in cause && cause.code === 'ENOENT') return undefined;
    throw cause;
  }
}
