// node client.ts PLAN: a steady load until SIGTERM; then what came of it, as JSON on one line.
import { Resolver } from 'node:dns/promises';
import { Agent, get } from 'node:http';

export interface TrafficPlan {
  /** Addresses with port, each asked on a connection that stays and on new ones. */
  readonly targets: readonly string[];
  /** One that nothing befalls: what it takes the machine itself holds up. */
  readonly floor?: string;
  /** A name that is looked up again each time, and by whom it is known. */
  readonly lookups?: { readonly name: string; readonly server: string };
  readonly everyMs: number;
}

export interface Calls {
  /** When each began, and how long it took, ms. */
  readonly all: Array<readonly [at: number, tookMs: number]>;
  /** When, and what went wrong. */
  readonly failures: string[];
  /** Those that took longer than a second. */
  readonly slow: string[];
}

/** On connections that stay, on new ones, look-ups of the name, and new connections to a server beside the cluster. */
export type TrafficCalls = Readonly<Record<'kept' | 'new' | 'lookups' | 'floor', Calls>>;

/** A request without an answer for so long has failed. */
const TIMEOUT_MS = 10_000;

const SLOW_MS = 1_000;

const noCalls = (): Calls => ({ all: [], failures: [], slow: [] });
const calls: TrafficCalls = { kept: noCalls(), new: noCalls(), lookups: noCalls(), floor: noCalls() };
// Its type is that of whoever starts it.
const { targets, floor, lookups, everyMs } = JSON.parse(process.argv[2] ?? '') as TrafficPlan;
let isOver = false;

/** One after the other, each `everyMs` after the one before began, or at its end. */
async function load(into: Calls, what: string, ask: () => Promise<unknown>): Promise<void> {
  while (!isOver) {
    const begunAt = performance.now();
    const rest = new Promise((resolve) => setTimeout(resolve, everyMs));
    const [asked] = await Promise.allSettled([ask()]);
    const tookMs = Math.round(performance.now() - begunAt);
    into.all.push([Date.now() - tookMs, tookMs]);
    const text = `${new Date().toISOString()} ${what} after ${tookMs} ms`;
    if (asked.status === 'rejected') into.failures.push(`${text}: ${asked.reason}`);
    else if (tookMs > SLOW_MS) into.slow.push(text);
    await rest;
  }
}

function request(target: string, agent: Agent): Promise<void> {
  return new Promise((resolve, reject) => {
    const asked = get(`http://${target}/`, { agent, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
      response.resume().on('end', resolve).on('error', reject);
    });
    asked.on('error', reject);
  });
}

const loads = targets.flatMap((target) => {
  const [kept, fresh] = [new Agent({ keepAlive: true, maxSockets: 1 }), new Agent({ keepAlive: false })];
  return [
    load(calls.kept, `kept ${target}`, () => request(target, kept)).finally(() => kept.destroy()),
    load(calls.new, `new ${target}`, () => request(target, fresh)),
  ];
});
if (floor !== undefined) {
  const fresh = new Agent({ keepAlive: false });
  loads.push(load(calls.floor, 'beside the cluster', () => request(floor, fresh)));
}
if (lookups !== undefined) {
  const resolver = new Resolver({ timeout: 1_000, tries: 2 });
  resolver.setServers([lookups.server]);
  loads.push(load(calls.lookups, `name ${lookups.name}`, () => resolver.resolve4(lookups.name)));
}
process.once('SIGTERM', () => {
  isOver = true;
});
await Promise.all(loads);
process.stdout.write(`${JSON.stringify(calls)}\n`, () => process.exit());
