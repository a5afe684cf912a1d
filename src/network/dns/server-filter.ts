import { readFile } from 'node:fs/promises';
import type { Clock } from '../../base/index.ts';
import { isLoopbackAddress, unicastAddress } from '../../model/index.ts';
import { isRoutedToContainer, readRoutes } from '../../os/index.ts';

/** Reading the routes for every query would cost more than forwarding it. */
const CACHE_MS = 1_000;

/**
 * Returns a function that reports whether the node may query a DNS server that a task has chosen. The node has routes into
 * all of its container networks and to its own loopback address, which the task must not reach through it.
 */
export function serverFilter(clock: Clock, routes = readRoutes): (address: string) => Promise<boolean> {
  const results = new Map<string, Promise<boolean>>();
  const check = async (text: string) => {
    const address = unicastAddress(text);
    if (address === undefined || isLoopbackAddress(address)) return false;
    // A resolver on the host often listens on the address of Docker's bridge.
    return !isRoutedToContainer(address, await routes()) || isOwnAddress(address);
  };
  return (address) => {
    if (results.size === 0) clock.after(CACHE_MS, () => results.clear());
    // If the routes are unreadable, the client gets a server failure.
    const result = results.get(address) ?? check(address).catch(() => false);
    results.set(address, result);
    return result;
  };
}

/** `os.networkInterfaces` omits a bridge that has no containers. */
async function isOwnAddress(address: string): Promise<boolean> {
  const table = await readFile('/proc/self/net/fib_trie', 'latin1');
  return [...table.matchAll(/-- (\S+)\n\s+\/32 host LOCAL/g)].some(([, local]) => local === address);
}
