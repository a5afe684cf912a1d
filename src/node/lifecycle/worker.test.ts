import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { change, initAt, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import type { ResolvedJoin } from '../../api/index.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId, ServiceId } from '../../model/index.ts';
import { readMember } from './member-file.ts';
import { SwarmDirectory } from './swarm-directory.ts';
import type { SwarmNode } from './swarm-node.ts';

const place = ownPlace();
const init = initAt(place);
const { signal } = new AbortController();

let nodes: TestNodes;
let directory = '';
beforeEach(async () => {
  nodes = await TestNodes.make();
  directory = nodes.directory;
});
afterEach(() => nodes.dispose());

const open = (hostname: string, wall = wallClock): Promise<SwarmNode> => nodes.open(hostname, wall);

const stateOf = (manager: SwarmNode, id: NodeId) => manager.manager()?.view().get('node', id)?.Status.State;

/** A manager, and how to join it. */
async function swarm(wall = wallClock) {
  const manager = await open('node1', wall);
  await manager.init(init, signal);
  const JoinToken = manager.manager()?.view().cluster()?.Internal.WorkerJoinToken ?? '';
  const request = { RemoteAddrs: [place.address], JoinToken, Availability: 'active' } as const;
  const joining: ResolvedJoin = { request, listen: { host: '0.0.0.0', port: 2377 } };
  return { manager, joining };
}

/** A manager, and a worker that has joined it. */
async function cluster() {
  const { manager, joining } = await swarm();
  const worker = await open('node2');
  await worker.join(joining, signal);
  const membership = worker.membership();
  if (membership.kind !== 'active') throw new Error(membership.kind);
  return { manager, worker, joining, id: membership.nodeId };
}

test('a worker knows its managers, is one again after a restart, also without them, and leaves without a trace', async () => {
  const { manager, worker, joining, id } = await cluster();
  const isWorker = {
    kind: 'active',
    role: 'worker',
    nodeId: id,
    nodeAddr: '127.0.0.1',
    remoteManagers: [{ Addr: place.address }],
  };
  expect(worker.membership()).toMatchObject(isWorker);
  expect(worker.manager()).toBeUndefined();
  await expect.poll(() => stateOf(manager, id)).toBe('ready');
  expect(manager.manager()?.view().get('node', id)?.Description).toMatchObject({
    Hostname: 'node2',
    TLSInfo: { TrustRoot: expect.stringContaining('CERTIFICATE') },
  });
  await expect(worker.join(joining, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await expect(worker.init(init, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });

  await manager.stop();
  await worker.stop();
  const again = await open('node2');
  expect(again.membership()).toEqual({ kind: 'pending', nodeId: id, nodeAddr: '127.0.0.1', isManager: false });
  const managerAgain = await open('node1');
  await expect.poll(() => again.membership()).toMatchObject(isWorker);
  await expect.poll(() => stateOf(managerAgain, id)).toBe('ready');

  await again.leave(signal);
  expect(again.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node2'))).toEqual([]);
});

test('what a manager has and no registry runs on its workers; all else of its images they do not get', async () => {
  const { manager, id } = await cluster();
  const [has, lacks] = ['node1', 'node2'].map((name) => nodes.engines.get(name) ?? expect.unreachable(name));
  has?.addImage('made-here:1');
  has?.addImage('pulled:1', { fromRegistry: true });
  const Placement = { Constraints: [`node.id==${id}`] };
  await change(manager, () =>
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
  expect(lacks?.containers().map(({ create }) => create.Image)).toEqual(['made-here:1']);
});

test('a join that is refused leaves nothing', async () => {
  const { manager, joining } = await cluster();
  const third = await open('node3');
  const wrong = {
    ...joining,
    request: { ...joining.request, JoinToken: `${joining.request.JoinToken?.slice(0, -3)}abc` },
  };
  await expect(third.join(wrong, signal)).rejects.toMatchObject({ code: 'join-token-wrong' });
  expect(third.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
  expect(manager.manager()?.view().count('node')).toBe(2);
});

test('a machine that can not keep what it would be asks for nothing: no node is left in the list', async () => {
  const { manager, joining } = await cluster();
  const third = await open('node3');
  await mkdir(join(directory, 'node3', 'swarm', '.room.new', 'in the way'), { recursive: true });
  await expect(third.join(joining, signal)).rejects.toThrow();
  expect(third.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
  expect(manager.manager()?.view().count('node')).toBe(2);
});

test('where no manager of Ruche answers the address is told, and what answers there', async () => {
  const { joining } = await cluster();
  const other = createServer((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n').on('error', () => undefined));
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
  const { port } = other.address() as AddressInfo; // a server that listens on a port has one
  const third = await open('node3');
  const at = (address: string) => ({ ...joining, request: { ...joining.request, RemoteAddrs: [address] } });
  await expect(third.join(at(`127.0.0.1:${port}`), signal)).rejects.toThrow(
    new RegExp(`no manager answers at 127.0.0.1:${port} .*wrong version number`),
  );
  other.close();
  await expect(third.join(at('127.0.0.1:9'), signal)).rejects.toThrow(/at 127.0.0.1:9 .*ECONNREFUSED/);
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
});

test.each([
  ['two hours ahead', 2],
  ['a year behind', -24 * 365],
])('a manager whose clock is %s is not joined, and both times are told', async (_name, hours) => {
  const { joining } = await swarm({ now: () => wallClock.now() + hours * 3_600_000 });
  const second = await open('node2');
  await expect(second.join(joining, signal)).rejects.toThrow(
    /its certificate (ended|was issued) at \d{4}-.*Z.*; the clock here says \d{4}-.*Z/,
  );
});

test('a join that fails once the cluster has the node leaves nothing here', async () => {
  const { joining } = await cluster();
  const third = await open('node3');
  await mkdir(join(directory, 'node3', 'swarm'));
  await writeFile(join(directory, 'node3', 'swarm', 'agent'), 'not a record of an agent');
  await expect(third.join(joining, signal)).rejects.toThrow();
  expect(third.membership()).toEqual({ kind: 'inactive' });
  expect(await readdir(join(directory, 'node3'))).toEqual([]);
});

test('a worker that the swarm has removed says so, stays so over a restart, and can leave and join again', async () => {
  const { manager, worker, joining, id } = await cluster();
  await manager.manager()?.update(() => ({ preconditions: [], changes: [{ kind: 'remove', table: 'node', id }] }));
  const removed = { kind: 'error', error: expect.stringContaining('this node was removed from the swarm') };
  await expect.poll(() => worker.membership()).toMatchObject(removed);
  await worker.stop();
  const again = await open('node2');
  await expect.poll(() => again.membership()).toMatchObject(removed);
  await expect(again.join(joining, signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await again.leave(signal);
  await again.join(joining, signal);
  expect(again.membership()).toMatchObject({ kind: 'active', role: 'worker' });
});

test('a worker writes down the feature level of its swarm, by which a version that does not know it refuses to start', async () => {
  await cluster();
  const { memberFile } = new SwarmDirectory(join(directory, 'node2'));
  await expect.poll(() => readMember(memberFile)).toMatchObject({ role: 'worker', featureLevel: 1 });
});
