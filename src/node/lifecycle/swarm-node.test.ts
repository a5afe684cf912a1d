// @slow

import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { SimulatedEngine } from '../../../test/support/engine/simulated/index.ts';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { noNetwork, type TaskNetwork } from '../../agent/index.ts';
import { apiError, type ResolvedInit } from '../../api/index.ts';
import type { Clock } from '../../base/index.ts';
import { parseConfiguration } from '../../daemon/configuration.ts';
import { createLog } from '../../daemon/log.ts';
import { Metrics } from '../../daemon/metrics/metrics.ts';
import { systemEnvironment } from '../../daemon/system.ts';
import type { TaskId } from '../../model/index.ts';
import { systemClock } from '../../os/index.ts';
import type { NodeEngine } from '../runtime/node-engine.ts';
import { readMember, writeMember } from './member-file.ts';
import { requireSameEngine, requireSupportedLevel } from './preflight.ts';
import { SwarmNode } from './swarm-node.ts';

const listen = uniqueListenAddress();
const init: ResolvedInit = { request: { ListenAddr: listen.address }, listen, advertise: listen };
const { signal } = new AbortController();

let stateDirectory = '';
/** The simulated engine, which outlives daemon restarts. */
let engine: SimulatedEngine;
let namespaces: Set<TaskId>;
beforeEach(async () => {
  stateDirectory = await mkdtemp(join(tmpdir(), 'ruche-swarm-node-'));
  engine = new SimulatedEngine({ clock: systemClock() });
  engine.addImage('busybox:latest');
  namespaces = new Set();
});
afterEach(() => rm(stateDirectory, { recursive: true, force: true }));

function open(clock: Clock = systemClock()): Promise<SwarmNode> {
  const tasks: TaskNetwork = {
    ...noNetwork.tasks,
    prepare: async (taskId) => {
      namespaces.add(taskId);
      return { path: `/run/netns/${taskId}`, ports: [] };
    },
    release: async (taskId) => {
      namespaces.delete(taskId);
    },
  };
  const node: NodeEngine = {
    engine,
    archives: engine,
    imageLookup: engine,
    network: { ...noNetwork, tasks },
    apiBackend: { handlersFor: () => undefined },
    info: { info: () => Promise.reject(apiError('page-not-found')) },
    components: [],
    close: () => Promise.resolve(),
  };
  return SwarmNode.open({
    configuration: { ...parseConfiguration('{}', 'test'), stateDirectory, runDirectory: stateDirectory },
    ...systemEnvironment(),
    clock,
    log: createLog('silent'),
    version: '0.0.0',
    node,
    metrics: new Metrics(),
    fatal: (error) => expect.unreachable(String(error)),
  });
}

const REPLICAS = 3;

/** Creates a service and waits until its containers are running. */
async function deploy(node: SwarmNode): Promise<void> {
  const manager = node.manager();
  if (manager === undefined) throw new Error('no manager');
  const running = new Promise<void>((resolve) => {
    node.watchCommits(() => {
      const tasks = [...manager.view().list('task')];
      if (tasks.filter(({ Status }) => Status.State === 'running').length === REPLICAS) resolve();
    });
  });
  const spec = { TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } } };
  await manager.update(() => ({
    preconditions: [],
    changes: [put('service', serviceObject({ id: 'web', replicas: REPLICAS, spec }))],
  }));
  await running;
  expect([engine.containers().length, namespaces.size]).toEqual([REPLICAS, REPLICAS]);
}

/** Asserts that no swarm state is left on the host. */
async function expectNothingLeft(node: SwarmNode): Promise<void> {
  expect(node.membership()).toEqual({ kind: 'inactive' });
  expect(node.manager()).toBeUndefined();
  expect(engine.containers()).toEqual([]);
  expect([...namespaces]).toEqual([]);
  expect(await readdir(stateDirectory)).toEqual([]);
}

test('a node creates a swarm, is still a member after a restart, and leaves no state behind', async () => {
  const first = await open();
  const nodeId = await first.init(init, signal);
  await first.stop();
  const second = await open();
  expect(second.membership()).toMatchObject({ kind: 'active', nodeId });
  await second.leave(signal);
  expect(second.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(stateDirectory)).toEqual([]);
});

test('init fails if the port is in use, and an existing swarm starts once the port is free', async () => {
  const blocker = createServer().listen(listen.port, listen.host);
  await once(blocker, 'listening');
  const first = await open();
  await expect(first.init(init, signal)).rejects.toThrow(
    `failed to listen for other nodes on ${listen.address}: listen EADDRINUSE`,
  );
  await expectNothingLeft(first);
  blocker.close();
  await once(blocker, 'close');
  await first.init(init, signal);
  await first.stop();
  blocker.listen(listen.port, listen.host);
  await once(blocker, 'listening');
  const second = await open();
  expect(second.membership()).toMatchObject({
    kind: 'error',
    error: expect.stringContaining('will start automatically'),
  });
  blocker.close();
  await expect.poll(() => second.membership().kind).toBe('active');
  await second.leave(signal);
});

test('records the engine in the member file, including a file from a version that did not', async () => {
  const memberFile = join(stateDirectory, 'swarm', 'member.json');
  const first = await open();
  await first.init(init, signal);
  await first.stop();
  const { engine: recorded, ...others } = (await readMember(memberFile)) ?? expect.unreachable('no member');
  expect(recorded).toBe('embedded');
  await writeMember(memberFile, others);
  const second = await open();
  await second.stop();
  expect(await readMember(memberFile)).toEqual({ ...others, engine: 'embedded' });
});

test('a failed init leaves no state, and the next init succeeds', async () => {
  const node = await open();
  await mkdir(join(stateDirectory, 'swarm'));
  await writeFile(join(stateDirectory, 'swarm', 'agent'), 'not a record of an agent');
  await expect(node.init(init, signal)).rejects.toMatchObject({ code: 'agent-state-corrupt' });
  expect(node.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(stateDirectory)).toEqual([]);
  await node.init(init, signal);
  expect(node.membership().kind).toBe('active');
  await node.stop();
});

test('an init that fails at its last step stops the running swarm', async () => {
  const node = await open();
  // A directory at the temporary file's path makes the write fail.
  await mkdir(join(stateDirectory, 'swarm', '.member.json.new'), { recursive: true });
  await expect(node.init(init, signal)).rejects.toMatchObject({ code: 'EISDIR' });
  expect(node.membership()).toEqual({ kind: 'inactive' });
  expect(node.manager()).toBeUndefined();
  expect(await readdir(stateDirectory)).toEqual([]);
});

test('unusable state blocks an init but not a leave', async () => {
  const first = await open();
  await first.init(init, signal);
  await first.stop();
  await writeFile(join(stateDirectory, 'swarm', 'member.json'), 'cut');
  const second = await open();
  expect(second.membership().kind).toBe('error');
  await expect(second.init(init, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  expect(await readdir(join(stateDirectory, 'swarm'))).toContain('node.key');
  await second.leave(signal);
  expect(second.membership()).toEqual({ kind: 'inactive' });
});

test('leave removes containers, namespaces and files', async () => {
  const node = await open();
  await node.init(init, signal);
  await deploy(node);
  await node.leave(signal);
  await expectNothingLeft(node);
});

test('the next start finishes a leave that a crash interrupted, and rejects an init meanwhile', async () => {
  const first = await open();
  await first.init(init, signal);
  await deploy(first);
  await first.stop();
  const swarm = join(stateDirectory, 'swarm');
  // Simulate a daemon that was killed after it started to leave.
  await rename(join(swarm, 'member.json'), join(swarm, 'leaving.json'));
  const second = await open();
  expect(second.membership()).toEqual({ kind: 'pending' });
  await expect(second.init(init, signal)).rejects.toThrow('busy with "swarm leave"');
  await expect.poll(() => second.membership().kind).toBe('inactive');
  await expectNothingLeft(second);
});

test.each(['member.json', 'agent'])('leave removes the tasks even if %s is unreadable', async (file) => {
  const first = await open();
  await first.init(init, signal);
  await deploy(first);
  await first.stop();
  await writeFile(join(stateDirectory, 'swarm', file), 'cut');
  const second = await open();
  expect(second.membership().kind).toBe('error');
  await second.leave(signal);
  await expectNothingLeft(second);
});

test('rejects the state of an earlier format without changing it, and leave still removes the tasks', async () => {
  const first = await open();
  await first.init(init, signal);
  await deploy(first);
  await first.stop();
  const swarm = join(stateDirectory, 'swarm');
  for (const [name, version] of Object.entries({ 'member.json': 1, 'node.key': 2 })) {
    const fields: object = JSON.parse(await readFile(join(swarm, name), 'utf8'));
    await writeFile(join(swarm, name), JSON.stringify({ ...fields, version }));
  }
  // The agent state's format version is the byte at offset 4.
  await writeFile(join(swarm, 'agent'), (await readFile(join(swarm, 'agent'))).fill(2, 4, 5));
  const readState = async () => {
    const entries = await readdir(swarm, { recursive: true, withFileTypes: true });
    const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
    return Promise.all(paths.sort().map(async (path) => [path, await readFile(path, 'base64')]));
  };
  const before = await readState();

  await requireSameEngine({ stateDirectory, engine: 'embedded' });
  await requireSupportedLevel(stateDirectory, '0.1.0');
  const second = await open();
  const error = expect.stringMatching(/format version 1.*ruche leave --force/);
  expect(second.membership()).toMatchObject({ kind: 'error', error });
  await expect(second.init(init, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  expect(await readState()).toEqual(before);
  await second.leave(signal);
  await expectNothingLeft(second);
});

test('rejects a second leave or an init during a leave, and a later init creates a new swarm', async () => {
  const node = await open();
  const before = await node.init(init, signal);
  await deploy(node);
  const leaving = node.leave(signal);
  await expect(node.leave(signal)).rejects.toThrow('busy with "swarm leave"');
  await expect(node.init(init, signal)).rejects.toThrow('busy with "swarm leave"');
  await leaving;
  const after = await node.init(init, signal);
  expect(after).not.toBe(before);
  expect(node.manager()?.view().count('service')).toBe(0);
  await node.leave(signal);
  await expectNothingLeft(node);
});

test('a leave that cannot remove its files reports the error, blocks init, and can be retried', async () => {
  const fixed = { ...systemClock(), now: () => 1_700_000_000_000 };
  const node = await open(fixed);
  await node.init(init, signal);
  const obstacle = join(stateDirectory, `swarm.left-${fixed.now()}`);
  await mkdir(join(obstacle, 'full'), { recursive: true });
  await expect(node.leave(signal)).rejects.toMatchObject({ code: 'ENOTEMPTY' });
  expect(node.membership()).toMatchObject({ kind: 'error', error: expect.stringContaining('leave --force" again') });
  await expect(node.init(init, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await rm(obstacle, { recursive: true });
  await node.leave(signal);
  await expectNothingLeft(node);
});
