import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';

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
