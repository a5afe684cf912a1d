import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import type { NodeRange } from '../../model/index.ts';
import { rangesOf } from './ranges.ts';

/** As much of a table of routes is read: some thousand. What a router of the internet has beyond is of no cluster's addresses. */
const MAX_TABLE_BYTES = 256 * 1024;

/** What this machine has and reaches by itself. Reads two files of the kernel, 0.2 ms. */
export function machineRanges(): readonly NodeRange[] {
  const addresses = Object.entries(networkInterfaces()).flatMap(([name, all = []]) =>
    all.map(({ address }) => ({ name, address })),
  );
  return rangesOf({ addresses, routes4: head('/proc/net/route'), routes6: head('/proc/net/ipv6_route') });
}

/** The first whole lines of a file; nothing of one that is not there, as without IPv6. */
function head(path: string): string {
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
    // The kernel gives a page or so at a time.
    for (let read = -1; read !== 0 && length < buffer.length; length += read)
      read = readSync(file, buffer, length, buffer.length - length, null);
    const text = buffer.toString('latin1', 0, length);
    return text.slice(0, text.lastIndexOf('\n') + 1);
  } finally {
    closeSync(file);
  }
}

/** Bytes that a packet may have on the device with this address; nothing where there is none. Reads one file of the kernel. */
export function mtuAt(address: string): number | undefined {
  const [name] =
    Object.entries(networkInterfaces()).find(([, all = []]) => all.some((one) => one.address === address)) ?? [];
  if (name === undefined) return undefined;
  try {
    // The only place that tells it to a process in its own namespace without a program.
    return Number(readFileSync(`/proc/sys/net/ipv6/conf/${name}/mtu`, 'latin1'));
  } catch (cause) {
    // Without IPv6.
    if (cause instanceof Error && 'code' in cause && cause.code === 'ENOENT') return undefined;
    throw cause;
  }
}
