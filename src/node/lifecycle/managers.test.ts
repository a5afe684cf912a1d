import { once } from 'node:events';
import { cp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { change, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.make();
});
afterEach(() => nodes.dispose());

function idOf(node: SwarmNode): NodeId {
  const membership = node.membership();
  return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
}

const statusOf = (seenBy: SwarmNode, id: NodeId) => seenBy.manager()?.view().get('node', id)?.ManagerStatus;

async function give(by: SwarmNode, id: NodeId, Role: NodeRole): Promise<void> {
  await change(by, (view) => {
    const node = view.get('node', id) ?? expect.unreachable('no such node');
    return [put('node', { ...node, Spec: { ...node.Spec, Role } })];
  });
}

async function create(by: SwarmNode, name: string): Promise<void> {
  const object = serviceObject({ id: name, name, replicas: 0 });
  await change(by, () => [put('service', object)]);
}

const has = (node: SwarmNode, name: string) => node.manager()?.view().get('service', name) !== undefined;

async function threeManagers() {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const [second, third] = [await nodes.open('node2'), await nodes.open('node3')];
  await joinAs('manager', second, first, place.address);
  await joinAs('manager', third, first, place.address);
  const all = [first, second, third] as const;
  const reachable = () => all.map((node) => statusOf(first, idOf(node))?.Reachability);
  await expect.poll(reachable).toEqual(['reachable', 'reachable', 'reachable']);
  return { first, second, third, place };
}

test('managers join, take changes, and go on without their leader, which finds them again', async () => {
  const { first, second, third } = await threeManagers();
  expect(second.membership()).toMatchObject({ kind: 'active', role: 'manager' });
  await create(third, 'early');
  await expect.poll(() => [first, second, third].map((node) => has(node, 'early'))).toEqual([true, true, true]);
  const id = idOf(first);
  const { role, term = 0 } = first.manager()?.leadership() ?? {};
  const told = vi.spyOn(nodes.logs.get('node1') ?? expect.unreachable('no log'), 'info');
  await first.stop();
  // It was still there when the next term began: nobody had to miss it first.
  expect(role).toBe('leader');
  expect(told).toHaveBeenCalledWith({ role: 'follower', term: term + 1 }, 'leadership changed');
  await expect.poll(() => second.manager()?.leader()).not.toBe(id);
  await expect.poll(() => second.manager()?.leader()).toBeDefined();
  await create(second, 'late');
  const again = await nodes.open('node1');
  await expect.poll(() => has(again, 'late')).toBe(true);
  await expect.poll(() => statusOf(second, id)?.Reachability).toBe('reachable');
});

test('as many older snapshots are kept as the settings say', async () => {
  const node = await nodes.open('node1');
  await node.init(initAt(ownPlace()), signal);
  await change(node, (view) => {
    const cluster = view.cluster() ?? expect.unreachable('no cluster');
    const Raft = { ...cluster.Spec.Raft, SnapshotInterval: 2, KeepOldSnapshots: 2 };
    return [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec: { ...cluster.Spec, Raft } } }];
  });
  const seen = new Set<string>();
  const snapshots = async () =>
    (await readdir(join(nodes.directory, 'node1', 'swarm', 'log'))).filter((name) => name.startsWith('snapshot-'));
  const writeOn = async () => {
    await create(node, 'web');
    for (const name of await snapshots()) seen.add(name);
    return seen.size;
  };
  await expect.poll(writeOn).toBeGreaterThan(4);
  await node.stop();
  expect(await snapshots()).toHaveLength(3);
});

test('who joined as a manager has a say among the others when that is answered', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const second = await nodes.open('node2');
  await joinAs('manager', second, first, place.address);
  expect(statusOf(second, idOf(second))?.Reachability).toBe('reachable');
});

test('a worker that is promoted becomes a manager while it runs, and a worker again when it is demoted', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const second = await nodes.open('node2');
  await joinAs('worker', second, first, place.address);
  const id = idOf(second);
  await give(first, id, 'manager');
  await expect.poll(() => statusOf(first, id)?.Reachability).toBe('reachable');
  await expect.poll(() => second.membership()).toMatchObject({ kind: 'active', role: 'manager' });
  await create(second, 'web');
  await expect.poll(() => has(first, 'web')).toBe(true);

  await give(second, id, 'worker');
  await expect.poll(() => second.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  expect(second.manager()).toBeUndefined();
  const log = join(nodes.directory, 'node2', 'swarm', 'log');
  await expect.poll(() => readdir(log)).toEqual([]);
  await create(first, 'alone');
  await expect.poll(() => first.manager()?.view().get('node', id)?.Status.State).toBe('ready');

  await give(first, id, 'manager');
  await expect.poll(() => has(second, 'alone')).toBe(true);
});

test('a manager that was demoted while it was off comes back as a worker, also where its part as a manager can not start', async () => {
  const [place, own] = [ownPlace(), ownPlace()];
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const [second, third] = [await nodes.open('node2'), await nodes.open('node3')];
  await joinAs('manager', second, first, place.address, own);
  await joinAs('manager', third, first, place.address);
  const id = idOf(second);
  await expect.poll(() => statusOf(first, idOf(third))?.Reachability).toBe('reachable');
  await second.stop();
  await give(first, id, 'worker');
  await expect.poll(() => first.manager()?.view().get('node', id)?.Internal.Role).toBe('worker');
  // So it hears nothing of the log, and has to ask.
  const taken = createServer().listen(own.port, own.host);
  onTestFinished(() => void taken.close());
  await once(taken, 'listening');
  const again = await nodes.open('node2');
  await expect.poll(() => again.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  await expect.poll(() => readdir(join(nodes.directory, 'node2', 'swarm', 'log'))).toEqual([]);
});

test('a manager that leaves is none for the others either, also one that could not start: they go on', async () => {
  const { first, second, third } = await threeManagers();
  const unusable = idOf(third);
  await third.stop();
  await writeFile(join(nodes.directory, 'node3', 'swarm', 'agent'), 'not a record of an agent');
  const again = await nodes.open('node3');
  expect(again.membership()).toMatchObject({ kind: 'error', isManager: true });
  await again.leave(signal);
  expect(statusOf(second, unusable)).toBeUndefined();

  const id = idOf(first);
  await first.leave(signal);
  expect(first.membership()).toEqual({ kind: 'inactive' });
  await create(second, 'later');
  await expect.poll(() => statusOf(second, id)).toBeUndefined();
  expect(second.manager()?.view().get('node', id)?.Spec.Role).toBe('worker');
});

test('a new root reaches every node, and the tokens name it', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const second = await nodes.open('node2');
  await joinAs('worker', second, first, place.address);
  const cluster = () => first.manager()?.view().cluster() ?? expect.unreachable('no cluster');
  const before = cluster();
  const rotating = await first.changeRoot(before, { ForceRotate: 1 });
  await first.manager()?.update(() => ({
    preconditions: [],
    changes: [{ kind: 'put', table: 'cluster', object: rotating, newVersion: true }],
  }));
  await expect.poll(() => cluster().RootRotationInProgress).toBe(false);
  const { TLSInfo, Internal } = cluster();
  expect(TLSInfo.TrustRoot).not.toBe(before.TLSInfo.TrustRoot);
  const issuers = [first, second].map(
    (node) => first.manager()?.view().get('node', idOf(node))?.Description?.TLSInfo?.CertIssuerPublicKey,
  );
  expect(issuers).toEqual([TLSInfo.CertIssuerPublicKey, TLSInfo.CertIssuerPublicKey]);
  expect(Internal.WorkerJoinToken).not.toBe(before.Internal.WorkerJoinToken);
  const third = await nodes.open('node3');
  await joinAs('worker', third, first, place.address);
  expect(third.membership()).toMatchObject({ kind: 'active', role: 'worker' });
});

test('a manager that was off for longer than its certificate lives comes back by itself, and lets others in', async () => {
  const place = ownPlace();
  const longAgo = { now: () => wallClock.now() - 100 * 24 * 3_600_000 };
  const before = await nodes.open('node1', longAgo);
  await before.init(initAt(place), signal);
  await before.stop();
  const first = await nodes.open('node1');
  const until = () => first.manager()?.view().get('node', idOf(first))?.Internal.Certificates?.at(-1)?.ValidUntil ?? 0;
  await expect.poll(until).toBeGreaterThan(wallClock.now());
  const second = await nodes.open('node2');
  await expect.poll(() => joinAs('worker', second, first, place.address).then(() => 'in', String)).toBe('in');
});

test('a manager whose clock ran ahead, so that its certificate is from the future, comes back once the clock is set', async () => {
  const { first, third } = await threeManagers();
  const id = idOf(third);
  const begins = () => first.manager()?.view().get('node', id)?.Internal.Certificates?.at(-1)?.ValidFrom;
  await third.stop();
  const ahead = await nodes.open('node3', { now: () => wallClock.now() + 80 * 24 * 3_600_000 });
  await expect.poll(() => ahead.report()?.certificateUntil).toBeGreaterThan(wallClock.now() + 120 * 24 * 3_600_000);
  await ahead.stop();
  expect(begins()).toBeGreaterThan(wallClock.now());
  const again = await nodes.open('node3');
  await create(first, 'later');
  await expect.poll(() => has(again, 'later')).toBe(true);
  await expect.poll(begins).toBeLessThan(wallClock.now());
});

test('a manager that finds its port taken runs on with the others, and manages again when it is free', async () => {
  const [place, own] = [ownPlace(), ownPlace()];
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const second = await nodes.open('node2');
  await joinAs('manager', second, first, place.address, own);
  const third = await nodes.open('node3');
  await joinAs('manager', third, first, place.address);
  const id = idOf(second);
  const state = () => first.manager()?.view().get('node', id)?.Status.State;
  await expect.poll(() => statusOf(first, id)?.Reachability).toBe('reachable');
  await expect.poll(() => statusOf(first, idOf(third))?.Reachability).toBe('reachable');
  await second.stop();
  const taken = createServer().listen(own.port, own.host);
  await once(taken, 'listening');
  await expect.poll(state).not.toBe('ready');
  const again = await nodes.open('node2');
  await expect.poll(state).toBe('ready');
  expect(again.membership()).toMatchObject({ kind: 'pending', isManager: true });
  taken.close();
  await expect.poll(() => again.manager()?.leader()).toBeDefined();
  await create(again, 'web');

  // One that manages nothing leaves the others all the same.
  await again.stop();
  taken.listen(own.port, own.host);
  await once(taken, 'listening');
  const leaving = await nodes.open('node2');
  await leaving.leave(signal);
  expect(statusOf(first, id)).toBeUndefined();
  taken.close();
});

test('a machine that can not serve others joins as a worker, and not as a manager', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const second = await nodes.open('node2');
  await expect(joinAs('manager', second, first, place.address, place)).rejects.toThrow(
    `it has to serve other nodes, and can't: listen EADDRINUSE: address already in use ${place.address}`,
  );
  expect(first.manager()?.view().count('node')).toBe(1);
  await joinAs('worker', second, first, place.address, place);
  expect(second.membership()).toMatchObject({ kind: 'active', role: 'worker' });
});

test('a manager whose log is gone helps nobody to lead who lacks what it had acknowledged, and becomes a worker', async () => {
  const { first, second, third } = await threeManagers();
  const id = idOf(third);
  await second.stop();
  await create(third, 'acknowledged');
  await third.stop();
  await first.stop();
  await rm(join(nodes.directory, 'node3', 'swarm', 'log'), { recursive: true });
  const [behind, forgetful] = [await nodes.open('node2'), await nodes.open('node3')];
  await expect(behind.manager()?.readBarrier()).rejects.toMatchObject({ code: 'no-leader' });

  await nodes.open('node1');
  await expect.poll(() => forgetful.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  await give(behind, id, 'manager');
  await expect.poll(() => has(forgetful, 'acknowledged')).toBe(true);
});

test('of two machines that are one node the second is refused, and both are told', async () => {
  const place = ownPlace();
  const [first, worker] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(place), signal);
  await joinAs('worker', worker, first, place.address);
  const errors = vi.spyOn(nodes.logs.get('node2') ?? expect.unreachable('no log'), 'error');
  for (const file of ['member.json', 'node.key'])
    await cp(join(nodes.directory, 'node2', 'swarm', file), join(nodes.directory, 'copy', 'swarm', file));
  const copy = await nodes.open('copy');
  await expect.poll(() => copy.report()?.sessionProblem).toContain('one of them is a copy');
  await expect.poll(() => JSON.stringify(errors.mock.calls)).toContain('one of them is a copy');
  expect(worker.report()?.sessionProblem).toBeUndefined();
});
