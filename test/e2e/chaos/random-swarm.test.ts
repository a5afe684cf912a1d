import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFailed, test, vi } from 'vitest';
import { addressOf, pathsOf } from '../../../src/lab/index.ts';
import { namespaceOf } from '../../../src/lab/plan/names.ts';
import { ownerOf } from '../../../src/node/runtime/embedded/embedded.ts';
import { heldBy } from '../../support/actual-kernel.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import {
  expectedOf,
  foretold,
  type ShownNetwork,
  type ShownService,
  type ShownTask,
} from '../../support/expected-kernel.ts';
import { marksOf } from '../../support/lab.ts';
import { expectNothingOf } from '../../support/lab-leftovers.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { IMAGE, RandomSwarm } from '../../support/random-swarm.ts';

/** `CHANGES=100 SEED=7` plays as many, from that seed. */
const CHANGES = Number(process.env.CHANGES ?? 500);
const SEED = Number(process.env.SEED ?? Date.now() % 100_000);
/** Between two looks at all hosts, for which the swarm has to come to rest. */
const CHANGES_PER_LOOK = 125;
const CHANGES_PER_KILL = 30;
/** Between two changes, ms: without any most would be undone before a node has heard of them. */
const MOST_PAUSE_MS = 100;
/** For a swarm to come to rest, and for its kernels to follow, ms. */
const WAIT_MS = 60_000;

let swarm: LabSwarm;
let isUp = false;
beforeAll(async () => {
  swarm = await LabSwarm.up(`random-${process.pid}`, { managers: 3, workers: 2 });
  isUp = true;
  await importBusybox({ socket: swarm.socketOf('node1') }, IMAGE);
}, 180_000);
afterAll(() => (isUp ? swarm.down() : undefined), 120_000);

const get = async <T>(path: string, host = 'node1') => (await apiCallOk(swarm.socketOf(host), 'GET', path)) as T;
const held = (name: string) => heldBy(namespaceOf(swarm.lab, { name }), ownerOf(pathsOf(swarm.lab, { name }).state));

interface Progress {
  readonly ServiceStatus: { readonly RunningTasks: number; readonly DesiredTasks: number };
  readonly UpdateStatus?: { readonly State: string };
}
type Task = ShownTask & { readonly DesiredState: string; readonly Status: { readonly State: string } };
const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'orphaned'];

/** What the API shows; rejects while anything is under way. */
async function atRest() {
  const nodes = await get<ReadonlyArray<{ readonly Status: { readonly State: string } }>>('/nodes');
  expect(nodes.filter(({ Status }) => Status.State !== 'ready')).toEqual([]);
  const services = await get<ReadonlyArray<ShownService & Progress>>('/services?status=true');
  const isBusy = ({ ServiceStatus, UpdateStatus }: Progress) =>
    ServiceStatus.RunningTasks !== ServiceStatus.DesiredTasks || UpdateStatus?.State === 'updating';
  const tasks = (await get<readonly Task[]>('/tasks')).filter(({ Status }) => !ENDED.includes(Status.State));
  expect(tasks.filter(({ DesiredState, Status }) => DesiredState !== 'running' || Status.State !== 'running')).toEqual(
    [],
  );
  expect(services.filter(isBusy)).toEqual([]);
  return { services, tasks, networks: await get<readonly ShownNetwork[]>('/networks?filters={"driver":["overlay"]}') };
}

/** All that these hosts hold, if that is what follows from the API's answers. */
async function asExpected(names: readonly string[]): Promise<Readonly<Record<string, readonly string[]>>> {
  const shown = await atRest();
  const hosts = await Promise.all(
    names.map(async (name) => {
      const { Swarm } = await get<{ readonly Swarm: { readonly NodeID: string } }>('/info', name);
      return { name, nodeId: Swarm.NodeID, address: addressOf(swarm.lab, { name }), held: await held(name) };
    }),
  );
  for (const host of hosts) expect(foretold(host.held), host.name).toEqual(expectedOf({ ...shown, hosts }, host));
  return Object.fromEntries(hosts.map((host) => [host.name, host.held]));
}

/** A table that is written anew has another. */
const isHandle = (line: string) => / handle \w+ ruche_networks \d+$/.test(line);

const content = (lines: readonly string[]) => lines.filter((line) => !isHandle(line));

/** A host with neither tasks nor networks has rules only for a next task, for which a new daemon is not ready. */
function afterRestart(lines: readonly string[]): readonly string[] {
  const isIdle = lines.every((line) => line.startsWith('machine '));
  return isIdle ? lines.filter((line) => !/^machine (table|handle|chain|rule|element) /.test(line)) : content(lines);
}

const eventually = <T>(look: () => Promise<T>) => vi.waitFor(look, { timeout: WAIT_MS, interval: 1_000 });

test(
  `${CHANGES} random changes, with daemons killed in between, leave what the API says on every host, and in the end nothing (seed ${SEED})`,
  async () => {
    const story: string[] = [];
    onTestFailed(() => void process.stderr.write(`seed ${SEED}:\n${story.join('\n')}\n`));
    const untouched = new Map(await Promise.all(swarm.hosts.map(async (host) => [host, await held(host)] as const)));
    const expectUntouched = async (host: string) => expect(await held(host), host).toEqual(untouched.get(host));
    const random = new SeededRandom(SEED);
    const changes = new RandomSwarm(swarm, random, expectUntouched);
    for (let step = 1; step <= CHANGES; step++) {
      story.push(`${step} ${await changes.change()}`);
      await delay(random.below(MOST_PAUSE_MS));
      if (random.below(CHANGES_PER_KILL) === 0) story.push(`${step} ${await changes.kill()}`);
      if (step % CHANGES_PER_LOOK > 0 && step < CHANGES) continue;
      await changes.revive();
      await eventually(() => asExpected(changes.members));
    }

    // A new daemon reads all that is there, and writes all rules anew. Its node is not to be called down meanwhile.
    await succeed('docker', [
      '-H',
      `unix://${swarm.socketOf('node1')}`,
      'swarm',
      'update',
      '--dispatcher-heartbeat',
      '20s',
    ]);
    const before = await eventually(() => asExpected(changes.members));
    await swarm.restart();
    for (const host of changes.members) {
      const old = before[host] ?? [];
      await eventually(async () =>
        expect((await held(host)).filter((line) => isHandle(line) && old.includes(line))).toEqual([]),
      );
      // Until it has looked for a firewall, its rules are those for a machine that has one.
      await eventually(async () => expect(content(await held(host)), host).toEqual(afterRestart(old)));
    }

    // The first host keeps its tasks until the lab goes.
    for (const host of changes.members.slice(1).reverse()) {
      await swarm.leave(host);
      await expectUntouched(host);
    }
    const tunnels = Object.values(before).flatMap(
      (lines) => /net-tunnels link (\S+)/.exec(lines.join('\n'))?.[1] ?? [],
    );
    const marks = await marksOf(swarm.lab.name);
    await swarm.down();
    isUp = false;
    await expectNothingOf([...marks, ...tunnels]);
  },
  Math.max(600_000, CHANGES * 3_000),
);
