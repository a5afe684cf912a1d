import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Node } from '../../../src/model/index.ts';
import { apiCall } from '../../support/api-call.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { inSoakTier } from '../../support/tier.ts';

const POLL = { interval: 200 };
/** Well past the heartbeat timeout, after which a silent host is down. */
const OUTAGE_MS = 5_000;

let swarm: LabSwarm;

const docker = (host: string, command: string) =>
  succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...command.split(' ')]);
const tasks = (via: string) => docker(via, 'service ps --format {{.ID}}:{{.DesiredState}} resident');
const otherManager = (host: string) => swarm.managers.find((manager) => manager !== host) ?? '';

async function statusOf(host: string): Promise<Node['Status'] | undefined> {
  const { status, body } = await apiCall(swarm.socketOf(otherManager(host)), 'GET', `/nodes/${host}`);
  return status === 200 ? (body as Node).Status : undefined;
}

beforeAll(async () => {
  swarm = await LabSwarm.up(`crash-${process.pid}`, { managers: 3, workers: 1 });
  await docker('node1', 'service create -q --no-resolve-image --name resident --mode global busybox sleep 9999');
});

afterAll(() => swarm.down());

test.each([
  { role: 'a worker', pick: async () => 'node4' },
  ...inSoakTier([{ role: 'a follower', pick: async () => otherManager(await swarm.leader()) }]),
  { role: 'the leader', pick: () => swarm.leader() },
])('keeps the tasks of $role whose daemon crashes', async ({ pick }) => {
  const host = await pick();
  const before = await tasks(otherManager(host));
  await swarm.kill(host);
  const killedAt = performance.now();
  await waitFor('the cluster has noticed the crash and the outage is over', async () => {
    const state = (await statusOf(host))?.State ?? 'ready';
    return state !== 'ready' && performance.now() - killedAt > OUTAGE_MS;
  });
  expect((await statusOf(host))?.State).not.toBe('down');
  await swarm.start(host);
  await expect.poll(() => statusOf(host), POLL).toMatchObject({ State: 'ready' });
  expect(await tasks(otherManager(host))).toBe(before);
});

test('gives a dead worker no grace period', async () => {
  await labOk(['kill', '--lab', swarm.lab.name, 'node4']);
  const states = new Set<string | undefined>();
  await waitFor('the node is down', async () => states.add((await statusOf('node4'))?.State).has('down'));
  expect(states).not.toContain('disconnected');
});
