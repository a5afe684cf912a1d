// @slow

import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { commitChange, initAt, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import type { ResolvedJoin } from '../../api/index.ts';
import { nodeRemoval } from '../../control/index.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId, ServiceId } from '../../model/index.ts';
import { featureLevels } from '../../model/index.ts';
import { readMember } from './member-file.ts';
import { SwarmDirectory } from './swarm-directory.ts';
import type { SwarmNode } from './swarm-node.ts';

const listen = uniqueListenAddress();
const init = initAt(listen);
const { signal } = new AbortController();

let nodes: TestNodes;
let directory = '';
beforeEach(async () => {
  nodes = await TestNodes.create();
  directory = nodes.directory;
});
afterEach(() => nodes.dispose());

const open = (hostname: string, wall = wallClock): Promise<SwarmNode> => nodes.open(hostname, wall);

const stateOf = (manager: SwarmNode, id: NodeId) => manager.manager()?.view().get('node', id)?.Status.State;

/** Starts a manager and returns it with a join request. */
async function swarm(wall = wallClock) {
  const manager = await open('node1', wall);
  await manager.init(init, signal);
  const JoinToken = manager.manager()?.view().cluster()?.Internal.WorkerJoinToken ?? '';
  const request = { RemoteAddrs: [listen.address], JoinToken, Availability: 'active' } as const;
  const joinRequest: ResolvedJoin = { request, listen: { host: '0.0.0.0', port: 2377 } };
  return { manager, joinRequest };
}

/** Starts a manager and joins a worker to it. */
async function cluster() {
  const { manager, joinRequest } = await swarm();
  const worker = await open('node2');
  await worker.join(joinRequest, signal);
  const membership = worker.membership();
  if (membership.kind !== 'active') throw new Error(membership.kind);
  return { manager, worker, joinRequest, id: membership.nodeId };
}

test('a worker knows its managers, restarts without them, and leaves no state behind', async () => {
  const { manager, worker, joinRequest, id } = await cluster();
  const workerMembership = {
    kind: 'active',
    role: 'worker',
    nodeId: id,
    nodeAddr: '127.0.0.1',
    remoteManagers: [{ Addr: listen.address }],
  };
  expect(worker.membership()).toMatchObject(workerMembership);
  expect(worker.manager()).toBeUndefined();
  await expect.poll(() => stateOf(manager, id)).toBe('ready');
  expect(manager.manager()?.view().get('node', id)?.Description).toMatchObject({
    Hostname: 'node2',
    TLSInfo: { TrustRoot: expect.stringContaining('CERTIFICATE') },
  });
  await expect(worker.join(joinRequest, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await expect(worker.init(init, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });

  await manager.stop();
  await worker.stop();
  const restarted = await open('node2');
  expect(restarted.membership()).toEqual({
    kind: 'pending',
    nodeId: id,
    nodeAddr: '127.0.0.1',
    isManager: false,
    error: expect.stringContaining('not connected to a manager'),
  });
  const managerAgain = await open('node1');
  await expect.poll(() => restarted.membership()).toMatchObject(workerMembership);
  await expect.poll(() => stateOf(managerAgain, id)).toBe('ready');

  await restarted.leave(signal);
  expect(restarted.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node2'))).toEqual([]);
});

test('a worker gets locally built images from a manager, but not images pulled from a registry', async () => {
  const { manager, id } = await cluster();
  const [managerEngine, workerEngine] = ['node1', 'node2'].map(
    (name) => nodes.engines.get(name) ?? expect.unreachable(name),
  );
  managerEngine?.addImage('made-here:1');
  managerEngine?.addImage('pulled:1', { fromRegistry: true });
  const Placement = { Constraints: [`node.id==${id}`] };
  await commitChange(manager, () =>
    ['made-here:1', 'pulled:1', 'nowhere:1'].map((Image, at) => {
      const TaskTemplate = { ContainerSpec: { Image }, Placement, RestartPolicy: { Condition: 'none' } } as const;
      return put('service', serviceObject({ id: `s${at}`, spec: { TaskTemplate } }));
    }),
  );
  const tasks = () =>
    ['s0', 's1', 's2'].flatMap((service) => [
      ...(manager
        .manager()
        ?.view()
        .tasksOfService(service as ServiceId) ?? []),
    ]);
  await expect
    .poll(() => tasks().map(({ Status: { State, Err } }) => [State, Err]))
    .toEqual([
      ['running', undefined],
      ['rejected', expect.stringContaining('No such image: pulled:1')],
      ['rejected', expect.stringContaining('No such image: nowhere:1')],
    ]);
  expect(workerEngine?.containers().map(({ create }) => create.Image)).toEqual(['made-here:1']);
});

test('a rejected join leaves no state', async () => {
  const { manager, joinRequest } = await cluster();
  const third = await open('node3');
  const wrong = {
    ...joinRequest,
    request: { ...joinRequest.request, JoinToken: `${joinRequest.request.JoinToken?.slice(0, -3)}abc` },
  };
  await expect(third.join(wrong, signal)).rejects.toMatchObject({ code: 'join-token-invalid' });
  expect(third.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
  expect(manager.manager()?.view().count('node')).toBe(2);
});

test('a host that cannot write its state does not register with the swarm', async () => {
  const { manager, joinRequest } = await cluster();
  const third = await open('node3');
  await mkdir(join(directory, 'node3', 'swarm', '.space-check.new', 'in the way'), { recursive: true });
  await expect(third.join(joinRequest, signal)).rejects.toThrow();
  expect(third.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
  expect(manager.manager()?.view().count('node')).toBe(2);
});

test('reports the address and the cause if no Ruche manager responds there', async () => {
  const { joinRequest } = await cluster();
  const other = createServer((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n').on('error', () => undefined));
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
  const { port } = other.address() as AddressInfo; // A TCP server always has an `AddressInfo`.
  const third = await open('node3');
  const at = (remote: string) => ({ ...joinRequest, request: { ...joinRequest.request, RemoteAddrs: [remote] } });
  await expect(third.join(at(`127.0.0.1:${port}`), signal)).rejects.toThrow(
    new RegExp(`failed to connect to a manager at 127.0.0.1:${port} .*wrong version number`),
  );
  other.close();
  await expect(third.join(at('127.0.0.1:9'), signal)).rejects.toThrow(/at 127.0.0.1:9 .*ECONNREFUSED/);
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
});

test.each([
  ['two hours ahead', 2],
  ['a year behind', -24 * 365],
])('rejects joining a manager whose clock is %s, and reports both times', async (_name, hours) => {
  const { joinRequest } = await swarm({ now: () => wallClock.now() + hours * 3_600_000 });
  const second = await open('node2');
  await expect(second.join(joinRequest, signal)).rejects.toThrow(
    /the certificate (expired|was issued) at \d{4}-.*Z.*; the local time is \d{4}-.*Z/,
  );
});

test('a join that fails after registration leaves no local state', async () => {
  const { joinRequest } = await cluster();
  const third = await open('node3');
  await mkdir(join(directory, 'node3', 'swarm'));
  await writeFile(join(directory, 'node3', 'swarm', 'agent'), 'not a record of an agent');
  await expect(third.join(joinRequest, signal)).rejects.toThrow();
  expect(third.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
});

test('a removed worker reports its removal, also after a restart, and can leave and join again', async () => {
  const { manager, worker, joinRequest, id } = await cluster();
  await manager.manager()?.update(() => ({ preconditions: [], changes: [{ kind: 'remove', table: 'node', id }] }));
  const removed = { kind: 'error', error: expect.stringContaining('this node was removed from the swarm') };
  await expect.poll(() => worker.membership()).toMatchObject(removed);
  await worker.stop();
  const restarted = await open('node2');
  await expect.poll(() => restarted.membership()).toMatchObject(removed);
  await expect(restarted.join(joinRequest, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await restarted.leave(signal);
  await restarted.join(joinRequest, signal);
  expect(restarted.membership()).toMatchObject({ kind: 'active', role: 'worker' });
});

test("a worker records the swarm's feature level in its member file", async () => {
  await cluster();
  const { memberFile } = new SwarmDirectory(join(directory, 'node2'));
  await expect
    .poll(() => readMember(memberFile))
    .toMatchObject({ role: 'worker', featureLevel: featureLevels.NewestLevel });
});

test('a worker that has left can be removed immediately', async () => {
  const { manager, worker, id } = await cluster();
  await expect.poll(() => stateOf(manager, id)).toBe('ready');
  await worker.leave(signal);
  await commitChange(
    manager,
    (view) => nodeRemoval(view, view.get('node', id) ?? expect.unreachable(), false, 0).changes,
  );
  expect(stateOf(manager, id)).toBeUndefined();
});

test('a worker with a replaced certificate says so, and joins as a new node only with a valid token', async () => {
  const { manager, worker, joinRequest, id } = await cluster();
  await worker.stop();
  await commitChange(manager, (view) => {
    const node = view.get('node', id) ?? expect.unreachable();
    const Certificates = (node.Internal.Certificates ?? []).map((listed) => ({ ...listed, Fingerprint: 'newer' }));
    return [put('node', { ...node, Internal: { ...node.Internal, Certificates } })];
  });
  const restored = await open('node2');
  const pending = { kind: 'pending', nodeId: id, error: expect.stringContaining('old snapshot') };
  await expect.poll(() => restored.membership()).toMatchObject(pending);

  const request = { ...joinRequest.request, JoinToken: manager.newJoinToken() };
  await expect(restored.join({ ...joinRequest, request }, signal)).rejects.toMatchObject({
    code: 'join-token-invalid',
  });
  expect(restored.membership()).toMatchObject({ kind: 'pending', nodeId: id });

  await restored.join(joinRequest, signal);
  expect(restored.membership().kind).toBe('active');
  expect(restored.report()?.nodeId).not.toBe(id);
});
