import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Random } from '../../../src/base/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { until } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { Registers } from '../../support/registers.ts';

/** Every trouble comes at least once; with CHAOS_SECONDS=600 they go on for as long as was promised. */
const SECONDS = Number(process.env.CHAOS_SECONDS ?? 60);
const CLIENTS = 4;

let swarm: LabSwarm;
beforeAll(async () => {
  swarm = await LabSwarm.up(`chaos-${process.pid}`, { managers: 3, workers: 2 });
}, 120_000);
afterAll(() => swarm?.down(), 60_000);

interface Trouble {
  readonly what: string;
  /** How long it lasts at least and at most, ms. A leader that is cut off has a successor after 2 s. */
  readonly lasts: readonly [number, number];
  /** Breaks something; gives what mends it. */
  readonly begin: (random: Random) => Promise<() => Promise<void>>;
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

async function cutOff(host: string): Promise<() => Promise<void>> {
  await swarm.cutOff(host);
  return () => swarm.heal();
}

const troubles: readonly Trouble[] = [
  { what: 'leader killed', lasts: [0, 1_500], begin: async () => kill(await swarm.leader()) },
  { what: 'follower killed', lasts: [0, 1_500], begin: async (random) => kill(pick(random, await followers())) },
  { what: 'worker killed', lasts: [0, 1_500], begin: async (random) => kill(pick(random, swarm.workers)) },
  { what: 'leader cut off', lasts: [2_000, 4_000], begin: async () => cutOff(await swarm.leader()) },
  { what: 'follower cut off', lasts: [1_000, 4_000], begin: async (random) => cutOff(pick(random, await followers())) },
  { what: 'worker cut off', lasts: [500, 2_000], begin: async (random) => cutOff(pick(random, swarm.workers)) },
  {
    what: 'leader cut off, follower killed',
    lasts: [500, 2_000],
    begin: async (random) => {
      const start = await kill(pick(random, await followers()));
      const heal = await cutOff(await swarm.leader());
      return async () => {
        await start();
        await heal();
      };
    },
  },
];

/** Brings all troubles in turn, each time in another order, until the time is over; gives what came. */
async function trouble(random: Random): Promise<readonly string[]> {
  const end = performance.now() + SECONDS * 1_000;
  const told: string[] = [];
  const goesOn = () => told.length < troubles.length || performance.now() < end;
  do {
    const left = [...troubles];
    while (left.length > 0 && goesOn())
      for (const { what, lasts, begin } of left.splice(random.below(left.length), 1)) {
        told.push(what);
        const mend = await begin(random);
        await delay(lasts[0] + random.below(lasts[1] - lasts[0]));
        await mend();
        await delay(random.below(1_000));
      }
  } while (goesOn());
  return told;
}

/** What runs on each host, once there is something on each. */
async function containers(): Promise<readonly string[] | undefined> {
  const listed = await Promise.all(
    swarm.hosts.map((host) => apiCallOk(swarm.socketOf(host), 'GET', '/containers/json')),
  );
  const running = (listed as { readonly Id: string }[][]).map((ones) => ones.map(({ Id }) => Id).join());
  return running.every((ids) => ids !== '') ? running : undefined;
}

test('managers that are killed and cut off lose no acknowledged write and show nothing old', async () => {
  const seed = Number(process.env.SEED ?? Date.now() % 100_000);
  const ask = (method: string, path: string, body?: unknown) => apiCallOk(swarm.socketOf('node1'), method, path, body);
  const TaskTemplate = { ContainerSpec: { Image: 'busybox', Command: ['sleep', '86400'] } };
  await ask('POST', '/services/create', { Name: 'steady', Mode: { Global: {} }, TaskTemplate });
  // Nobody is away for long enough to be called down: its tasks would move.
  const { Version, Spec } = (await ask('GET', '/swarm')) as { Version: { Index: number }; Spec: object };
  const patient = { ...Spec, Dispatcher: { HeartbeatPeriod: 10_000_000_000 } };
  await ask('POST', `/swarm/update?version=${Version.Index}`, patient);
  const before = await until('tasks run on all hosts', containers);

  const registers = new Registers(new Map(swarm.managers.map((host) => [host, swarm.socketOf(host)])), seed);
  const stop = new AbortController();
  const clients = Array.from({ length: CLIENTS }, () => registers.work(stop.signal));
  const told = await trouble(new SeededRandom(seed));
  stop.abort();
  await Promise.all(clients);
  await registers.readAll();
  const story = `seed ${seed}: ${told.join('; ')}: ${registers.counted()}`;
  console.log(story);
  expect(registers.withoutWrites(), story).toEqual([]);
  expect(registers.history.violations(), story).toEqual([]);
  expect(await containers(), story).toEqual(before);

  await Promise.all(swarm.hosts.map((host) => swarm.kill(host)));
  await swarm.start(...swarm.hosts);
  await registers.readAll();
  expect(registers.history.violations(), `${story}; then all killed at once`).toEqual([]);
  expect(await containers(), story).toEqual(before);
}, 900_000);
