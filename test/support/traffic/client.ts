// Usage: node client.ts PLAN. Generates a steady load until SIGTERM, then prints the results as one line of JSON.
import { Resolver } from 'node:dns/promises';
import { Agent, get } from 'node:http';

export interface TrafficPlan {
  /** Addresses with ports. Each gets requests on a keep-alive connection and on new connections. */
  readonly targets: readonly string[];
  /** A server outside the cluster. Its latency shows how much delay the host itself causes. */
  readonly baseline?: string;
  /** A name to resolve repeatedly, and the DNS server to use. */
  readonly lookups?: { readonly name: string; readonly server: string };
  readonly everyMs: number;
}

export interface Calls {
  /** Start time and duration of each call, in milliseconds. */
  readonly all: Array<readonly [at: number, durationMs: number]>;
  /** Time and error of each failed call. */
  readonly failures: string[];
  /** Calls that took longer than a second. */
  readonly slow: string[];
}

/** Results for keep-alive connections, new connections, DNS lookups, and new connections to the baseline server. */
export type TrafficCalls = Readonly<Record<'keepAlive' | 'new' | 'lookups' | 'baseline', Calls>>;

/** A request fails if it gets no response within this time. */
const TIMEOUT_MS = 10_000;

const SLOW_MS = 1_000;

const noCalls = (): Calls => ({ all: [], failures: [], slow: [] });
const calls: TrafficCalls = { keepAlive: noCalls(), new: noCalls(), lookups: noCalls(), baseline: noCalls() };
// The parent process passes a serialized `TrafficPlan`.
const { targets, baseline, lookups, everyMs } = JSON.parse(process.argv[2] ?? '') as TrafficPlan;
let isStopping = false;

/**
 * Makes calls sequentially. Each starts `everyMs` after the previous one started, or when that one finishes if it takes
 * longer.
 */
async function runLoad(results: Calls, label: string, call: () => Promise<unknown>): Promise<void> {
  while (!isStopping) {
    const startedAt = performance.now();
    const interval = new Promise((resolve) => setTimeout(resolve, everyMs));
    const [outcome] = await Promise.allSettled([call()]);
    const durationMs = Math.round(performance.now() - startedAt);
    results.all.push([Date.now() - durationMs, durationMs]);
    const text = `${new Date().toISOString()} ${label} after ${durationMs} ms`;
    if (outcome.status === 'rejected') results.failures.push(`${text}: ${outcome.reason}`);
    else if (durationMs > SLOW_MS) results.slow.push(text);
    await interval;
  }
}

function request(target: string, agent: Agent): Promise<void> {
  return new Promise((resolve, reject) => {
    const clientRequest = get(`http://${target}/`, { agent, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
      if (response.statusCode !== 200) reject(new Error(`status ${response.statusCode}`));
      response.resume().on('end', resolve).on('error', reject);
    });
    clientRequest.on('error', reject);
  });
}

const loads = targets.flatMap((target) => {
  const [keepAlive, fresh] = [new Agent({ keepAlive: true, maxSockets: 1 }), new Agent({ keepAlive: false })];
  return [
    runLoad(calls.keepAlive, `keep-alive ${target}`, () => request(target, keepAlive)).finally(() =>
      keepAlive.destroy(),
    ),
    runLoad(calls.new, `new ${target}`, () => request(target, fresh)),
  ];
});
if (baseline !== undefined) {
  const fresh = new Agent({ keepAlive: false });
  loads.push(runLoad(calls.baseline, 'baseline server', () => request(baseline, fresh)));
}
if (lookups !== undefined) {
  const resolver = new Resolver({ timeout: 1_000, tries: 2 });
  resolver.setServers([lookups.server]);
  loads.push(runLoad(calls.lookups, `name ${lookups.name}`, () => resolver.resolve4(lookups.name)));
}
process.once('SIGTERM', () => {
  isStopping = true;
});
await Promise.all(loads);
process.stdout.write(`${JSON.stringify(calls)}\n`, () => process.exit());
