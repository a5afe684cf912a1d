import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFailed, test, vi } from 'vitest';
import { hostPaths, labHostAddress } from '../../../src/lab/index.ts';
import { hostNamespace } from '../../../src/lab/plan/names.ts';
import { ownerName } from '../../../src/node/runtime/owner-name.ts';
import { dumpKernelState } from '../../support/actual-kernel.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { importBusybox } from '../../support/busybox.ts';
import {
  type ApiNetwork,
  type ApiService,
  type ApiTask,
  expectedKernelState,
  predictableLines,
} from '../../support/expected-kernel.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { labMarkers } from '../../support/lab.ts';
import { expectNoLabLeftovers } from '../../support/lab-leftovers.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { IMAGE, RandomSwarm } from '../../support/random-swarm.ts';
import { repetitions } from '../../support/tier.ts';

/** Set `CHANGES=100 SEED=7` to choose the number of changes and the random seed. */
const CHANGES = Number(process.env.CHANGES ?? repetitions(500));
const SEED = Number(process.env.SEED ?? Date.now() % 100_000);
/** The number of changes between checks of all hosts. Each check waits for the swarm to converge. */
const CHANGES_PER_CHECK = 125;
const CHANGES_PER_KILL = 30;
/**
 * The maximum pause between changes, in milliseconds. Without a pause, most changes would be undone before any node
 * received them.
 */
const MAX_PAUSE_MS = 100;
/** The time allowed for the swarm and the hosts' kernel state to converge, in milliseconds. */
const CONVERGENCE_TIMEOUT_MS = 60_000;

let swarm: LabSwarm;
let isUp = false;
beforeAll(async () => {
  swarm = await LabSwarm.up(`random-${process.pid}`, { managers: 3, workers: 2 });
  isUp = true;
  await importBusybox({ socket: swarm.socketOf('node1') }, IMAGE);
});
afterAll(() => (isUp ? swarm.down() : undefined));

const get = async <T>(path: string, host = 'node1') => (await apiCallOk(swarm.socketOf(host), 'GET', path)) as T;
const readKernelState = (name: string) =>
  dumpKernelState(hostNamespace(swarm.lab, { name }), ownerName(hostPaths(swarm.lab, { name }).state));

interface Progress {
  readonly ServiceStatus: { readonly RunningTasks: number; readonly DesiredTasks: number };
  readonly UpdateStatus?: { readonly State: string };
}
type Task = ApiTask & { readonly DesiredState: string; readonly Status: { readonly State: string } };
const TERMINAL_STATES = ['complete', 'shutdown', 'failed', 'rejected', 'orphaned'];

/** Returns the services, tasks and networks from the API. Rejects if the swarm has not converged. */
async function readConvergedState() {
  const nodes = await get<ReadonlyArray<{ readonly Status: { readonly State: string } }>>('/nodes');
  expect(nodes.filter(({ Status }) => Status.State !== 'ready')).toEqual([]);
  const services = await get<ReadonlyArray<ApiService & Progress>>('/services?status=true');
  const isBusy = ({ ServiceStatus, UpdateStatus }: Progress) =>
    ServiceStatus.RunningTasks !== ServiceStatus.DesiredTasks || UpdateStatus?.State === 'updating';
  const tasks = (await get<readonly Task[]>('/tasks')).filter(({ Status }) => !TERMINAL_STATES.includes(Status.State));
  expect(tasks.filter(({ DesiredState, Status }) => DesiredState !== 'running' || Status.State !== 'running')).toEqual(
    [],
  );
  expect(services.filter(isBusy)).toEqual([]);
  return { services, tasks, networks: await get<readonly ApiNetwork[]>('/networks?filters={"driver":["overlay"]}') };
}

/** Asserts that the kernel state of these hosts matches the API state, and returns the kernel state by host. */
async function expectHostsMatchApi(names: readonly string[]): Promise<Readonly<Record<string, readonly string[]>>> {
  const apiState = await readConvergedState();
  const hosts = await Promise.all(
    names.map(async (name) => {
      const { Swarm } = await get<{ readonly Swarm: { readonly NodeID: string } }>('/info', name);
      return {
        name,
        nodeId: Swarm.NodeID,
        address: labHostAddress(swarm.lab, { name }),
        kernelState: await readKernelState(name),
      };
    }),
  );
  for (const host of hosts)
    expect(predictableLines(host.kernelState), host.name).toEqual(expectedKernelState({ ...apiState, hosts }, host));
  return Object.fromEntries(hosts.map((host) => [host.name, host.kernelState]));
}

/** Matches the nftables table handle, which changes when the table is rewritten. */
const isHandle = (line: string) => / handle \w+ ruche_networks \d+$/.test(line);

const withoutHandles = (lines: readonly string[]) => lines.filter((line) => !isHandle(line));

const isFirewallLine = (line: string) => /^host (table|handle|chain|rule|element) /.test(line);
const isIsolatedLink = (line: string) => /^host element inet (isolated_links6?|same_link) /.test(line);
const isIsolationRule = (line: string) =>
  /^host (table inet ruche_networks$|(chain|rule) inet (by_ruche|drop_routed|forward_filter)\b)/.test(line);

/**
 * Asserts that a daemon restart has kept a host's kernel state. An idle host has most of its rules only in preparation
 * for its next task, and a new daemon recreates just those that prevent routing between the host's own links.
 */
function expectKeptByRestart(host: string, before: readonly string[], after: readonly string[]): void {
  const isIdle = before.every((line) => line.startsWith('host '));
  if (!isIdle) {
    expect(after, host).toEqual(before);
    return;
  }
  const kept = before.filter((line) => !isFirewallLine(line) || isIsolatedLink(line));
  const withoutIsolationRules = after.filter((line) => !isIsolationRule(line));
  expect(withoutIsolationRules, host).toEqual(kept);
  expect(after.some(isIsolationRule), `${host} has isolation rules`).toBe(kept.some(isIsolatedLink));
}

const eventually = <T>(check: () => Promise<T>) =>
  vi.waitFor(check, { timeout: CONVERGENCE_TIMEOUT_MS, interval: 1_000 });

test(
  `every host matches the API after ${CHANGES} random changes with daemon kills, and is clean after teardown (seed ${SEED})`,
  async () => {
    const history: string[] = [];
    onTestFailed(() => void process.stderr.write(`seed ${SEED}:\n${history.join('\n')}\n`));
    const untouched = new Map(
      await Promise.all(swarm.hosts.map(async (host) => [host, await readKernelState(host)] as const)),
    );
    const expectUntouched = async (host: string) =>
      expect(await readKernelState(host), host).toEqual(untouched.get(host));
    const random = new SeededRandom(SEED);
    const changes = new RandomSwarm(swarm, random, expectUntouched);
    for (let step = 1; step <= CHANGES; step++) {
      history.push(`${step} ${await changes.change()}`);
      await delay(random.below(MAX_PAUSE_MS));
      if (random.below(CHANGES_PER_KILL) === 0) history.push(`${step} ${await changes.kill()}`);
      if (step % CHANGES_PER_CHECK > 0 && step < CHANGES) continue;
      await changes.revive();
      await eventually(() => expectHostsMatchApi(changes.members));
    }

    // A restarted daemon reads the existing state and rewrites all rules. Lengthen the heartbeat so that its node is
    // not marked down meanwhile.
    await setHeartbeat(swarm.socketOf('node1'), 'long');
    const before = await eventually(() => expectHostsMatchApi(changes.members));
    await swarm.restart();
    for (const host of changes.members) {
      const old = before[host] ?? [];
      await eventually(async () =>
        expect((await readKernelState(host)).filter((line) => isHandle(line) && old.includes(line))).toEqual([]),
      );
      // Until the daemon has probed for a host firewall, it installs the rules for a host that has one.
      await eventually(async () =>
        expectKeptByRestart(host, withoutHandles(old), withoutHandles(await readKernelState(host))),
      );
    }

    // The first host keeps its tasks until the lab is torn down.
    for (const host of changes.members.slice(1).reverse()) {
      await swarm.leave(host);
      await expectUntouched(host);
    }
    const tunnels = Object.values(before).flatMap(
      (lines) => /net-tunnels link (\S+)/.exec(lines.join('\n'))?.[1] ?? [],
    );
    const marks = await labMarkers(swarm.lab.name);
    await swarm.down();
    isUp = false;
    await expectNoLabLeftovers([...marks, ...tunnels]);
  },
  Math.max(600_000, CHANGES * 3_000),
);
