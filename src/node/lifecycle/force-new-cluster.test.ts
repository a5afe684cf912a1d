// @slow

import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { commitChange, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import type { NodeId } from '../../model/index.ts';
import { type MemberFile, readMember, writeMember } from './member-file.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.create();
});
afterEach(() => nodes.dispose());

const service = (name: string) => put('service', serviceObject({ id: name, name, replicas: 0 }));

function idOf(node: SwarmNode): NodeId {
  const membership = node.membership();
  return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
}

test('one of three managers forces a new cluster; workers reconnect, and former managers return as workers', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const [second, third, worker] = [await nodes.open('node2'), await nodes.open('node3'), await nodes.open('node4')];
  await joinAs('manager', second, first, listen.address);
  await joinAs('manager', third, first, listen.address);
  await joinAs('worker', worker, first, listen.address);
  const storedNode = (id: NodeId) => first.manager()?.view().get('node', id);
  const ids = [second, third, worker].map(idOf);
  const reachability = () => ids.map((id) => storedNode(id)?.ManagerStatus?.Reachability);
  await expect.poll(reachability).toEqual(['reachable', 'reachable', undefined]);
  const web = put('service', serviceObject({ id: 'web', replicas: 0 }));
  await commitChange(first, () => [web]);
  await Promise.all([second.stop(), third.stop()]);
  await expect.poll(() => first.manager()?.leader()).toBeUndefined();

  const recovered = idOf(first);
  expect(await first.forceNewCluster(initAt(listen), signal)).toBe(recovered);
  expect(first.manager()?.leader()).toBe(recovered);
  expect(first.manager()?.view().get('service', 'web')).toBeDefined();
  const states = () => ids.map((id) => storedNode(id)?.Status.State);
  await expect.poll(states).toEqual(['down', 'down', 'ready']);
  expect(reachability()).toEqual([undefined, undefined, undefined]);
  const epoch = first.manager()?.view().cluster()?.Internal.Epoch;
  expect(epoch).toBeGreaterThan(1);

  const restartedNodes = await nodes.open('node2');
  await expect.poll(() => restartedNodes.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  await expect.poll(states).toEqual(['ready', 'down', 'ready']);

  // The new cluster is forced only once. A later restart keeps the epoch.
  await first.stop();
  const restarted = await nodes.open('node1');
  expect(restarted.manager()?.view().cluster()?.Internal.Epoch).toBe(epoch);
});

test('former managers that regained quorum discard their Raft logs when they reach the new cluster, even one that was promoted again', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const others = [await nodes.open('node2'), await nodes.open('node3')];
  for (const other of others) await joinAs('manager', other, first, listen.address);
  const ids = others.map(idOf);
  const reachability = () => ids.map((id) => first.manager()?.view().get('node', id)?.ManagerStatus?.Reachability);
  await expect.poll(reachability).toEqual(['reachable', 'reachable']);
  await Promise.all(others.map((other) => other.stop()));
  await expect.poll(() => first.manager()?.leader()).toBeUndefined();
  await first.forceNewCluster(initAt(listen), signal);
  await commitChange(first, (view) => {
    const node = view.get('node', ids[1] ?? '') ?? expect.unreachable('no such node');
    return [put('node', { ...node, Spec: { ...node.Spec, Role: 'manager' } }), service('kept')];
  });
  await expect.poll(reachability).toEqual([undefined, 'unknown']);
  await first.stop();

  const restartedNodes = [await nodes.open('node2'), await nodes.open('node3')];
  await expect.poll(() => restartedNodes.map((other) => other.manager()?.leader() !== undefined)).toEqual([true, true]);
  for (const other of restartedNodes.slice(1)) await commitChange(other, () => [service('lost')]);
  const recovered = await nodes.open('node1');
  const roles = () =>
    restartedNodes
      .map((other) => other.membership())
      .map((membership) => membership.kind === 'active' && membership.role);
  await expect.poll(roles).toEqual(['worker', 'manager']);
  const services = () =>
    [recovered, restartedNodes[1]].map((node) =>
      [...(node?.manager()?.view().list('service') ?? [])].map(({ ID }) => ID),
    );
  await expect.poll(services).toEqual([['kept'], ['kept']]);
  const states = () => ids.map((id) => recovered.manager()?.view().get('node', id)?.Status.State);
  await expect.poll(states).toEqual(['ready', 'ready']);
});

test('a worker whose only manager has moved rejoins with its node ID when given the new address', async () => {
  const [before, after, foreign] = [uniqueListenAddress(), uniqueListenAddress(), uniqueListenAddress()];
  const [first, worker, foreignManager] = [
    await nodes.open('node1'),
    await nodes.open('node2'),
    await nodes.open('other'),
  ];
  await first.init(initAt(before), signal);
  await foreignManager.init(initAt(foreign), signal);
  await joinAs('worker', worker, first, before.address);
  const id = idOf(worker);
  await expect(joinAs('worker', worker, first, before.address)).rejects.toMatchObject({ code: 'already-in-swarm' });

  await first.forceNewCluster(initAt(after), signal);
  expect(first.manager()?.view().get('node', idOf(first))?.ManagerStatus?.Addr).toBe(after.address);
  await expect(joinAs('worker', worker, foreignManager, foreign.address)).rejects.toMatchObject({
    code: 'already-in-swarm',
  });
  await expect(joinAs('worker', worker, first, foreign.address)).rejects.toMatchObject({ code: 'join-unreachable' });
  await joinAs('manager', worker, first, after.address);
  expect(worker.membership()).toMatchObject({ nodeId: id, role: 'worker', remoteManagers: [{ Addr: after.address }] });
  await expect.poll(() => first.manager()?.view().get('node', id)?.Status.State).toBe('ready');
  expect(first.manager()?.view().count('node')).toBe(2);
});

async function changeMember(hostname: string, change: Partial<MemberFile>): Promise<void> {
  const file = join(nodes.directory, hostname, 'swarm', 'member.json');
  await writeMember(file, { ...((await readMember(file)) ?? expect.unreachable('no member')), ...change });
}

test('a worker that has missed the removal of a manager does not follow it into a new cluster', async () => {
  const [listen, thirdListen] = [uniqueListenAddress(), uniqueListenAddress()];
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const [second, third, worker] = [await nodes.open('node2'), await nodes.open('node3'), await nodes.open('node4')];
  await joinAs('manager', second, first, listen.address);
  await joinAs('manager', third, first, listen.address);
  await joinAs('worker', worker, first, listen.address);
  const [secondId, thirdId, workerId] = [idOf(second), idOf(third), idOf(worker)];
  const storedNode = (on: SwarmNode, id: NodeId) => on.manager()?.view().get('node', id);
  await expect.poll(() => storedNode(third, workerId)?.Status.State).toBe('ready');
  await expect.poll(() => worker.membership()).toMatchObject({ remoteManagers: { length: 3 } });
  await Promise.all([third.stop(), worker.stop()]);
  await first.manager()?.demote(thirdId, signal);
  await expect.poll(() => storedNode(second, thirdId)?.Internal.Role).toBe('worker');

  // The former manager starts out of the others' reach, at another address.
  await Promise.all([first.stop(), second.stop()]);
  const former = await nodes.open('node3');
  await former.forceNewCluster(initAt(thirdListen), signal);
  const [one, two] = [await nodes.open('node1'), await nodes.open('node2')];
  await expect.poll(() => [one, two].every((node) => node.manager()?.leader() !== undefined)).toBe(true);
  const managers = [
    { nodeId: idOf(one), address: listen.address },
    { nodeId: secondId, address: storedNode(one, secondId)?.ManagerStatus?.Addr ?? '' },
    { nodeId: thirdId, address: thirdListen.address },
  ];

  // The worker starts at a random position, so each manager is put at each position once.
  for (const first of managers.keys()) {
    await changeMember('node4', { managers: [...managers.slice(first), ...managers.slice(0, first)] });
    const restarted = await nodes.open('node4');
    await expect.poll(() => restarted.membership()).toMatchObject({ remoteManagers: { length: 2 } });
    await restarted.stop();
  }
});

test("managers that have all changed address reconnect once one is given another's address", async () => {
  const [listen, ...later] = [uniqueListenAddress(), uniqueListenAddress(), uniqueListenAddress()];
  const [first, second] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(listen), signal);
  await joinAs('manager', second, first, listen.address);
  await Promise.all([first.stop(), second.stop()]);
  for (const [index, { host }] of later.entries())
    await changeMember(`node${index + 1}`, { advertiseHost: host, listenHost: host });
  const [one, other] = [await nodes.open('node1'), await nodes.open('node2')];
  await joinAs('manager', other, one, later[0].address);
  const addresses = () =>
    [one, other].map((node) => one.manager()?.view().get('node', idOf(node))?.ManagerStatus?.Addr);
  await expect.poll(addresses).toEqual(later.map(({ address: listen }) => listen));
});

test('the only manager keeps its Raft log regardless of the epoch in its member file, and reports a missing log', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  await first.forceNewCluster(initAt(listen), signal);
  await first.stop();
  await changeMember('node1', { epoch: 1 });
  const restartedNodes = await nodes.open('node1');
  await expect
    .poll(() => restartedNodes.manager()?.view().get('node', idOf(restartedNodes))?.Status.State)
    .toBe('ready');
  await restartedNodes.stop();
  const swarm = join(nodes.directory, 'node1', 'swarm');
  expect(await readMember(join(swarm, 'member.json'))).toMatchObject({
    role: 'manager',
    epoch: expect.toSatisfy((epoch) => epoch > 1),
  });

  await rm(join(swarm, 'log'), { recursive: true });
  expect((await nodes.open('node1')).membership()).toMatchObject({
    error: expect.stringContaining('the Raft log is missing'),
  });
});

test('a manager is unchanged if force-new-cluster cannot write the member file', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  await commitChange(first, () => [service('kept')]);
  const obstacle = join(nodes.directory, 'node1', 'swarm', '.member.json.new');
  await expect.poll(() => mkdir(obstacle).then(() => 'made', String)).toBe('made');
  await expect(first.forceNewCluster(initAt(listen), signal)).rejects.toThrow(/directory/);
  await expect(first.init(initAt(listen), signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await rm(obstacle, { recursive: true });
  await first.forceNewCluster(initAt(listen), signal);
  expect(first.manager()?.view().get('service', 'kept')).toBeDefined();
});
