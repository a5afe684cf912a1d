import { access, mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { waitFor } from '../../support/command.ts';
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
const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    () => false,
  );
const membership = (): Promise<string> => daemon.dockerOk(['info', '--format', '{{.Swarm.LocalNodeState}}']);

/** Creates a swarm with containers that take a second to stop. Returns their task IDs. */
async function deploy(): Promise<string[]> {
  await daemon.initSwarm();
  const command = ['sh', '-c', 'trap "sleep 1; exit 0" TERM; sleep 9999 & wait'];
  const flags = ['-q', '--detach', '--name', 'slow', '--replicas', String(REPLICAS)];
  await daemon.dockerOk(['service', 'create', ...flags, 'busybox', ...command]);
  const running = async () => (await daemon.dockerOk(['ps', '-q'])).split('\n').filter((id) => id !== '').length;
  await waitFor('all tasks are running', async () => (await running()) === REPLICAS);
  const { body } = await daemon.get('/tasks');
  return (body as { ID: string }[]).map(({ ID }) => ID);
}

async function expectNothingLeft(taskIds: readonly string[]): Promise<void> {
  expect(await daemon.dockerOk(['ps', '-aq'])).toBe('');
  const namespaces = await readdir('/run/netns');
  expect(taskIds.filter((id) => namespaces.includes(`ruche-${id}`))).toEqual([]);
  expect((await readdir(state())).filter((name) => name.startsWith('swarm'))).toEqual([]);
}

test('a daemon killed during a leave finishes leaving after a restart', async () => {
  const taskIds = await deploy();
  expect(taskIds).toHaveLength(REPLICAS);
  const leaving = daemon.docker(['swarm', 'leave', '--force']);
  await waitFor('the leave has started', () => exists(join(state(), 'swarm', 'leaving.json')));
  await daemon.kill();
  expect((await leaving).status).not.toBe(0);
  await daemon.launch();
  await waitFor('the node has left the swarm', async () => (await membership()) === 'inactive');
  await expectNothingLeft(taskIds);
});

test('rejects leave and init while a leave is in progress, and accepts init afterward', async () => {
  const taskIds = await deploy();
  const leaving = daemon.dockerOk(['swarm', 'leave', '--force']);
  await waitFor('the leave has started', () => exists(join(state(), 'swarm', 'leaving.json')));
  for (const command of [['leave', '--force'], ['init']])
    expect((await daemon.docker(['swarm', ...command])).stderr).toContain('this node is busy with "swarm leave"');
  await leaving;
  await expectNothingLeft(taskIds);
  await daemon.initSwarm();
  expect(await daemon.dockerOk(['service', 'ls', '-q'])).toBe('');
  await daemon.dockerOk(['swarm', 'leave', '--force']);
});

test("waits for a task whose shutdown takes longer than the API's request timeout", async () => {
  await daemon.initSwarm();
  const script = 'trap "sleep 21; touch /out/finished; exit 0" TERM; touch /out/started; sleep 9999 & wait';
  const out = join(daemon.directory, 'out');
  await mkdir(out);
  const flags = ['-qd', '--stop-grace-period', '2m', '--mount', `type=bind,src=${out},dst=/out`];
  await daemon.dockerOk(['service', 'create', ...flags, 'busybox', 'sh', '-c', script]);
  await waitFor('the task has started', () => exists(join(out, 'started')));
  await daemon.dockerOk(['swarm', 'leave', '--force']);
  expect(await exists(join(out, 'finished'))).toBe(true);
});
