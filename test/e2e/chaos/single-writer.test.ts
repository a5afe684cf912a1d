// Tasks on different hosts append to one file, as they would on shared storage. The tests build on each other.

import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TASK_LEASE_MS } from '../../../src/model/index.ts';
import { run, succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const slow = { timeout: TEST_TIMEOUT_MS };
const patiently = { timeout: 240_000, interval: 500 };

let swarm: LabSwarm;
let directory: string;
/** A manager that is not cut off. */
let manager = 'node1';

const address = () => ['-H', `unix://${swarm.socketOf(manager)}`];
const docker = (...args: string[]) => succeed('docker', [...address(), ...args]);
const hostOf = (service: string) =>
  docker('service', 'ps', service, '-f', 'desired-state=running', '--format', '{{.Node}}');

/** Returns the writers in the order of their lines. A writer appears again if another one wrote in between. */
async function turns(service: string): Promise<string[]> {
  const lines = (await readFile(join(directory, service, 'turns'), 'utf8')).trim().split('\n');
  return lines.filter((line, index) => line !== lines[index - 1]);
}

/** The writer ignores its stop signal, and its grace period is longer than any lease. */
async function createWriter(name: string, host: string, ...flags: string[]): Promise<void> {
  // A task would wait for the writer of a removed service if they had the same host path.
  const source = join(directory, name);
  await mkdir(source);
  const script = "trap '' TERM; while :; do echo $HOSTNAME >> /shared/turns; sleep 0.2; done";
  const options = ['--mount', `type=bind,src=${source},dst=/shared`, '--stop-grace-period', '10m', ...flags];
  await docker(
    'service',
    'create',
    '-q',
    '--no-resolve-image',
    '--name',
    name,
    '--constraint',
    `node.hostname==${host}`,
    ...options,
    'busybox',
    'sh',
    '-c',
    script,
  );
  await docker(
    'service',
    'update',
    '-q',
    '--detach',
    '--no-resolve-image',
    '--constraint-rm',
    `node.hostname==${host}`,
    name,
  );
}

beforeAll(async () => {
  directory = await mkdtemp('/var/tmp/ruche-shared-');
  swarm = await LabSwarm.up(`writer-${process.pid}`, { managers: 3, workers: 1 });
  await createWriter('exclusive', 'node4', '--label', 'ruche.unreachable.action=stop');
}, slow.timeout);
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
}, slow.timeout);

test('the task outlives the loss of the leader', slow, async () => {
  const leader = await swarm.leader();
  await swarm.kill(leader);
  const killedAt = Date.now();
  await swarm.start(leader);
  await expect.poll(() => Date.now() - killedAt, patiently).toBeGreaterThan(TASK_LEASE_MS + 5_000);
  expect([await hostOf('exclusive'), (await turns('exclusive')).length]).toEqual(['node4', 1]);
});

test(
  'a worker that is cut off stops before its replacement starts, which the default does not ensure',
  slow,
  async () => {
    await createWriter('default', 'node4');
    await swarm.isolate('node4');
    const explain = async () =>
      (await run(process.execPath, ['dist/ruche.mjs', 'explain', 'exclusive', ...address()])).stdout;
    await expect.poll(explain, patiently).toContain('node4 must have stopped');
    await expect.poll(async () => (await turns('exclusive')).length, patiently).toBeGreaterThan(1);
    expect((await turns('default')).length).toBeGreaterThan(2);
    await docker('service', 'rm', 'default');
    await swarm.heal();
    await expect
      .poll(() => docker('service', 'ps', '--no-trunc', 'exclusive'), patiently)
      .not.toMatch(/Shutdown +Running/);
    expect(await turns('exclusive')).toHaveLength(2);
  },
);

test('so does a manager that is cut off, although it has a session with itself', slow, async () => {
  const host = await hostOf('exclusive');
  expect(swarm.managers).toContain(host);
  manager = swarm.managers.find((other) => other !== host) ?? '';
  await swarm.isolate(host);
  await expect.poll(async () => (await turns('exclusive')).length, patiently).toBeGreaterThan(2);
  const startedAt = Date.now();
  await expect.poll(() => Date.now() - startedAt, patiently).toBeGreaterThan(3_000);
  expect(await turns('exclusive')).toHaveLength(3);
});

test('a task whose daemon dies while no manager runs is not replaced', slow, async () => {
  await swarm.heal();
  await docker('service', 'rm', 'exclusive');
  await createWriter('unseen', 'node4', '--label', 'ruche.unreachable.action=stop');
  for (const host of [...swarm.managers, 'node4']) await swarm.kill(host);
  await swarm.start(...swarm.managers);
  const explain = async () =>
    (await run(process.execPath, ['dist/ruche.mjs', 'explain', 'unseen', ...address()])).stdout;
  await expect.poll(explain, patiently).toContain('the previous task may still run on node4');
  await expect(docker('node', 'rm', 'node4')).rejects.toThrow('must never run twice');
  expect(await turns('unseen')).toHaveLength(1);
});
