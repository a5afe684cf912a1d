import { access, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

const REPLICAS = 3;

let daemon: Daemon;
beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  await importBusybox(daemon);
});
afterAll(async () => {
  await daemon?.clean();
  await daemon?.stop();
  await daemon?.dispose();
});

const state = (): string => join(daemon.directory, 'state');
const isThere = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    () => false,
  );
const membership = (): Promise<string> => daemon.dockerOk(['info', '--format', '{{.Swarm.LocalNodeState}}']);

/** A swarm with containers that take a second to stop; gives the ids of their tasks. */
async function deploy(): Promise<string[]> {
  await daemon.initSwarm();
  const command = ['sh', '-c', 'trap "sleep 1; exit 0" TERM; sleep 9999 & wait'];
  const flags = ['-q', '--detach', '--name', 'slow', '--replicas', String(REPLICAS)];
  await daemon.dockerOk(['service', 'create', ...flags, 'busybox', ...command]);
  const running = async () => (await daemon.dockerOk(['ps', '-q'])).split('\n').filter((id) => id !== '').length;
  await until('all tasks run', async () => (await running()) === REPLICAS);
  const { body } = await daemon.get('/tasks');
  return (body as { ID: string }[]).map(({ ID }) => ID);
}

async function expectNothingLeft(taskIds: readonly string[]): Promise<void> {
  expect(await daemon.dockerOk(['ps', '-aq'])).toBe('');
  const namespaces = await readdir('/run/netns');
  expect(taskIds.filter((id) => namespaces.includes(`ruche-${id}`))).toEqual([]);
  expect((await readdir(state())).filter((name) => name.startsWith('swarm'))).toEqual([]);
}

test('a daemon that is killed while it leaves goes on leaving when it starts again', async () => {
  const taskIds = await deploy();
  expect(taskIds).toHaveLength(REPLICAS);
  const leaving = daemon.docker(['swarm', 'leave', '--force']);
  await until('the leave has begun', () => isThere(join(state(), 'swarm', 'leaving.json')));
  await daemon.kill();
  expect((await leaving).status).not.toBe(0);
  await daemon.launch();
  await until('the swarm is left', async () => (await membership()) === 'inactive', 40_000);
  await expectNothingLeft(taskIds);
});

test('a second leave and an init during a leave are told what the node is busy with, and an init after it works', async () => {
  const taskIds = await deploy();
  const leaving = daemon.dockerOk(['swarm', 'leave', '--force']);
  await until('the leave has begun', () => isThere(join(state(), 'swarm', 'leaving.json')));
  for (const command of [['leave', '--force'], ['init']])
    expect((await daemon.docker(['swarm', ...command])).stderr).toContain('this node is busy with "swarm leave"');
  await leaving;
  await expectNothingLeft(taskIds);
  await daemon.initSwarm();
  expect(await daemon.dockerOk(['service', 'ls', '-q'])).toBe('');
  await daemon.dockerOk(['swarm', 'leave', '--force']);
});
