import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Random } from '../../../src/base/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { waitFor } from '../../support/command.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { Registers } from '../../support/registers.ts';
import { repetitions } from '../../support/tier.ts';

/** The test duration. Every fault is injected at least once. */
const SECONDS = Number(process.env.CHAOS_SECONDS ?? repetitions(300));
const CLIENTS = 4;

let swarm: LabSwarm;
beforeAll(async () => {
  swarm = await LabSwarm.up(`chaos-${process.pid}`, { managers: 3, workers: 2 });
});
afterAll(() => swarm?.down());

interface Fault {
  readonly description: string;
  /** The minimum and maximum duration in milliseconds. A partitioned leader is replaced after 2 s. */
  readonly durationMs: readonly [number, number];
  /** Injects the fault and returns a function that reverts it. */
  readonly inject: (random: Random) => Promise<() => Promise<void>>;
}

const pick = (random: Random, names: readonly string[]) => names[random.below(names.length)] ?? '';

async function followers(): Promise<readonly string[]> {
  const leader = await swarm.leader();
  return swarm.managers.filter((host) => host !== leader);
}

async function kill(host: string): Promise<() => Promise<void>> {
  await swarm.kill(host);
  return () => swarm.start(host);
}

async function isolate(host: string): Promise<() => Promise<void>> {
  await swarm.isolate(host);
  return () => swarm.heal();
}

const faults: readonly Fault[] = [
  { description: 'leader killed', durationMs: [0, 1_500], inject: async () => kill(await swarm.leader()) },
  {
    description: 'follower killed',
    durationMs: [0, 1_500],
    inject: async (random) => kill(pick(random, await followers())),
  },
  { description: 'worker killed', durationMs: [0, 1_500], inject: async (random) => kill(pick(random, swarm.workers)) },
  { description: 'leader partitioned', durationMs: [2_000, 4_000], inject: async () => isolate(await swarm.leader()) },
  {
    description: 'follower partitioned',
    durationMs: [1_000, 4_000],
    inject: async (random) => isolate(pick(random, await followers())),
  },
  {
    description: 'worker partitioned',
    durationMs: [500, 2_000],
    inject: async (random) => isolate(pick(random, swarm.workers)),
  },
  {
    description: 'leader partitioned, follower killed',
    durationMs: [500, 2_000],
    inject: async (random) => {
      const start = await kill(pick(random, await followers()));
      const heal = await isolate(await swarm.leader());
      return async () => {
        await start();
        await heal();
      };
    },
  },
];

/**
 * Injects all faults in rounds, each in a new random order, until the time is up. Returns the descriptions of the
 * injected faults.
 */
async function injectFaults(random: Random): Promise<readonly string[]> {
  const deadline = performance.now() + SECONDS * 1_000;
  const injected: string[] = [];
  const shouldContinue = () => injected.length < faults.length || performance.now() < deadline;
  do {
    const remaining = [...faults];
    while (remaining.length > 0 && shouldContinue())
      for (const { description, durationMs, inject } of remaining.splice(random.below(remaining.length), 1)) {
        injected.push(description);
        const revert = await inject(random);
        await delay(durationMs[0] + random.below(durationMs[1] - durationMs[0]));
        await revert();
        await delay(random.below(1_000));
      }
  } while (shouldContinue());
  return injected;
}

/** Returns the container IDs on each host, or `undefined` if some host has no container yet. */
async function containers(): Promise<readonly string[] | undefined> {
  const listed = await Promise.all(
    swarm.hosts.map((host) => apiCallOk(swarm.socketOf(host), 'GET', '/containers/json')),
  );
  const running = (listed as { readonly Id: string }[][]).map((hostContainers) =>
    hostContainers.map(({ Id }) => Id).join(),
  );
  return running.every((ids) => ids !== '') ? running : undefined;
}

test('killing and partitioning managers causes no lost writes or stale reads', async () => {
  const seed = Number(process.env.SEED ?? Date.now() % 100_000);
  const request = (method: string, path: string, body?: unknown) =>
    apiCallOk(swarm.socketOf('node1'), method, path, body);
  const TaskTemplate = { ContainerSpec: { Image: 'busybox', Command: ['sleep', '86400'] } };
  await request('POST', '/services/create', { Name: 'steady', Mode: { Global: {} }, TaskTemplate });
  // Use a long heartbeat period so that no node is marked down, which would reschedule its tasks.
  await setHeartbeat(swarm.socketOf('node1'), 'long');
  const before = await waitFor('tasks run on all hosts', containers);

  const registers = new Registers(new Map(swarm.managers.map((host) => [host, swarm.socketOf(host)])), seed);
  const stop = new AbortController();
  const clients = Array.from({ length: CLIENTS }, () => registers.runClient(stop.signal));
  const injected = await injectFaults(new SeededRandom(seed));
  stop.abort();
  await Promise.all(clients);
  await registers.readAll();
  const summary = `seed ${seed}: ${injected.join('; ')}: ${registers.summary()}`;
  console.log(summary);
  expect(registers.managersWithoutWrites(), summary).toEqual([]);
  expect(registers.history.violations(), summary).toEqual([]);
  expect(await containers(), summary).toEqual(before);

  await Promise.all(swarm.hosts.map((host) => swarm.kill(host)));
  await swarm.start(...swarm.hosts);
  await registers.readAll();
  expect(registers.history.violations(), `${summary}; after killing all hosts simultaneously`).toEqual([]);
  expect(await containers(), summary).toEqual(before);
}, 900_000);
