// Resolves a host name and requests it over HTTPS, until it is killed. It prints one `Visit` in JSON for each attempt.
// Usage: node visitor.ts RESOLVER HOST CA
import { Resolver } from 'node:dns/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { statusOf } from './client.ts';

export interface Visit {
  /** The time of day at which the lookup has ended. */
  readonly at: number;
  readonly lookupMs: number;
  /** The IPv4 and IPv6 addresses. */
  readonly addresses: readonly string[];
  readonly lookupError?: string;
  /** The status of one request to each address. It is 0 for a failed connection. */
  readonly statuses: readonly number[];
}

const PAUSE_MS = 300;
const REQUEST_TIMEOUT_MS = 5_000;

const [server = '', name = '', ca = ''] = process.argv.slice(2);

async function visit(): Promise<Visit> {
  // These are the limits of glibc's resolver.
  const resolver = new Resolver({ timeout: 5_000, tries: 2 });
  resolver.setServers([server]);
  const startedAt = Date.now();
  const lookups = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
  const at = Date.now();
  const addresses = lookups.flatMap((lookup) => (lookup.status === 'fulfilled' ? lookup.value : []));
  const failure = lookups.find((lookup) => lookup.status === 'rejected');
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const statuses = await Promise.all(addresses.map((host) => statusOf({ name, host, port: 443, ca, signal })));
  return { at, lookupMs: at - startedAt, addresses, statuses, ...(failure && { lookupError: String(failure.reason) }) };
}

for (;;) {
  void visit().then((result) => console.log(JSON.stringify(result)));
  await delay(PAUSE_MS);
}
