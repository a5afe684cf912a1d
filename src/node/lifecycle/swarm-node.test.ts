import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { SimulatedEngine } from '../../../test/support/engine/simulated/index.ts';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { noNetwork, type TaskNetwork } from '../../agent/index.ts';
import { apiError, type ResolvedInit } from '../../api/index.ts';
import type { Clock } from '../../base/index.ts';
import { parseConfiguration } from '../../daemon/configuration.ts';
import { createLog } from '../../daemon/log.ts';
import { Measures } from '../../daemon/metrics/measures.ts';
import { systemClock, systemEnvironment } from '../../daemon/system.ts';
import type { TaskId } from '../../model/index.ts';
import type { NodeEngine } from '../runtime/node-engine.ts';
import { readMember, writeMember } from './member-file.ts';
import { SwarmNode } from './swarm-node.ts';

const place = ownPlace();
const init: ResolvedInit = { request: { ListenAddr: place.address }, listen: place, advertise: place };
const { signal } = new AbortController();

let stateDirectory = '';
/** The machine that daemons come and go on. */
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
    measures: new Measures(),
    fatal: (error) => expect.unreachable(String(error)),
  });
}

const REPLICAS = 3;

/** A service whose containers run. */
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

/** Nothing of a swarm is on the machine any more. */
async function expectNothingLeft(node: SwarmNode): Promise<void> {
  expect(node.membership()).toEqual({ kind: 'inactive' });
  expect(node.manager()).toBeUndefined();
  expect(engine.containers()).toEqual([]);
  expect([...namespaces]).toEqual([]);
  expect(await readdir(stateDirectory)).toEqual([]);
}

test('a node becomes a member, is one again after a restart, and leaves without a trace', async () => {
  const first = await open();
  const nodeId = await first.init(init, signal);
  await first.stop();
  const second = await open();
  expect(second.membership()).toMatchObject({ kind: 'active', nodeId });
  await second.leave(signal);
  expect(second.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(stateDirectory)).toEqual([]);
});

test('a swarm whose port is taken does not begin, and says so; one that there is starts when the port is free', async () => {
  const taken = createServer().listen(place.port, place.host);
  await once(taken, 'listening');
  const first = await open();
  await expect(first.init(init, signal)).rejects.toThrow(`can't be served at ${place.address}: listen EADDRINUSE`);
  await expectNothingLeft(first);
  taken.close();
  await once(taken, 'close');
  await first.init(init, signal);
  await first.stop();
  taken.listen(place.port, place.host);
  await once(taken, 'listening');
  const second = await open();
  expect(second.membership()).toMatchObject({ kind: 'error', error: expect.stringContaining('starts by itself') });
  taken.close();
  await expect.poll(() => second.membership().kind).toBe('active');
  await second.leave(signal);
});

test('a member keeps its engine, also one of a version that kept none', async () => {
  const memberFile = join(stateDirectory, 'swarm', 'member.json');
  const first = await open();
  await first.init(init, signal);
  await first.stop();
  const { engine: kept, ...others } = (await readMember(memberFile)) ?? expect.unreachable('no member');
  expect(kept).toBe('embedded');
  await writeMember(memberFile, others);
  const second = await open();
  await second.stop();
  expect(await readMember(memberFile)).toEqual({ ...others, engine: 'embedded' });
});

test('an init that fails leaves nothing, and the next one begins from the start', async () => {
  const node = await open();
  await mkdir(join(stateDirectory, 'swarm'));
  await writeFile(join(stateDirectory, 'swarm', 'agent'), 'not a record of an agent');
  await expect(node.init(init, signal)).rejects.toMatchObject({ code: 'agent-state-damaged' });
  expect(node.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(stateDirectory)).toEqual([]);
  await node.init(init, signal);
  expect(node.membership().kind).toBe('active');
  await node.stop();
});

test('an init that fails last, when the swarm already runs, ends it', async () => {
  const node = await open();
  // A directory in the place of the draft can't be written.
  await mkdir(join(stateDirectory, 'swarm', '.member.json.new'), { recursive: true });
  await expect(node.init(init, signal)).rejects.toMatchObject({ code: 'EISDIR' });
  expect(node.membership()).toEqual({ kind: 'inactive' });
  expect(node.manager()).toBeUndefined();
  expect(await readdir(stateDirectory)).toEqual([]);
});

test('state that can not be used is neither overwritten by an init nor in the way of a leave', async () => {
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

test('a node that leaves takes containers, namespaces and files with it', async () => {
  const node = await open();
  await node.init(init, signal);
  await deploy(node);
  await node.leave(signal);
  await expectNothingLeft(node);
});

test('a leave that a crash cut short is brought to its end by the next start, and cannot be undone', async () => {
  const first = await open();
  await first.init(init, signal);
  await deploy(first);
  await first.stop();
  const swarm = join(stateDirectory, 'swarm');
  // What a daemon leaves that was killed after it began to leave.
  await rename(join(swarm, 'member.json'), join(swarm, 'leaving.json'));
  const second = await open();
  expect(second.membership()).toEqual({ kind: 'pending' });
  await expect(second.init(init, signal)).rejects.toThrow('busy with "swarm leave"');
  await expect.poll(() => second.membership().kind).toBe('inactive');
  await expectNothingLeft(second);
});

test.each(['member.json', 'agent'])('tasks of a swarm whose %s can not be read go with a leave', async (file) => {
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

test('of two leaves at once one is told to wait, and an init right after the other begins from the start', async () => {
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

test('a leave that can not remove its files says so, lets no init begin, and can be made again', async () => {
  const fixed = { ...systemClock(), now: () => 1_700_000_000_000 };
  const node = await open(fixed);
  await node.init(init, signal);
  const inTheWay = join(stateDirectory, `swarm.left-${fixed.now()}`);
  await mkdir(join(inTheWay, 'full'), { recursive: true });
  await expect(node.leave(signal)).rejects.toMatchObject({ code: 'ENOTEMPTY' });
  expect(node.membership()).toMatchObject({ kind: 'error', error: expect.stringContaining('leave --force" again') });
  await expect(node.init(init, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await rm(inTheWay, { recursive: true });
  await node.leave(signal);
  await expectNothingLeft(node);
});
