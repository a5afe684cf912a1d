// @slow

import { once } from 'node:events';
import { cp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { commitChange, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.create();
});
afterEach(() => nodes.dispose());

function idOf(node: SwarmNode): NodeId {
  const membership = node.membership();
  return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
}

const statusOf = (seenBy: SwarmNode, id: NodeId) => seenBy.manager()?.view().get('node', id)?.ManagerStatus;

async function setRole(manager: SwarmNode, id: NodeId, Role: NodeRole): Promise<void> {
  await commitChange(manager, (view) => {
    const node = view.get('node', id) ?? expect.unreachable('no such node');
    return [put('node', { ...node, Spec: { ...node.Spec, Role } })];
  });
}

async function create(manager: SwarmNode, name: string): Promise<void> {
  const object = serviceObject({ id: name, name, replicas: 0 });
  await commitChange(manager, () => [put('service', object)]);
}

const hasService = (node: SwarmNode, name: string) => node.manager()?.view().get('service', name) !== undefined;

async function threeManagers() {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const [second, third] = [await nodes.open('node2'), await nodes.open('node3')];
  await joinAs('manager', second, first, listen.address);
  await joinAs('manager', third, first, listen.address);
  const all = [first, second, third] as const;
  const reachable = () => all.map((node) => statusOf(first, idOf(node))?.Reachability);
  await expect.poll(reachable).toEqual(['reachable', 'reachable', 'reachable']);
  return { first, second, third, address: listen };
}

test('managers join, accept writes, and continue without their leader, which later rejoins', async () => {
  const { first, second, third } = await threeManagers();
  expect(second.membership()).toMatchObject({ kind: 'active', role: 'manager' });
  await create(third, 'early');
  await expect.poll(() => [first, second, third].map((node) => hasService(node, 'early'))).toEqual([true, true, true]);
  const id = idOf(first);
  const { role, term = 0 } = first.manager()?.leadership() ?? {};
  const logInfo = vi.spyOn(nodes.logs.get('node1') ?? expect.unreachable('no log'), 'info');
  await first.stop();
  // The leader was still running when the next term began, so it transferred leadership without an election timeout.
  expect(role).toBe('leader');
  expect(logInfo).toHaveBeenCalledWith({ role: 'follower', term: term + 1 }, 'leadership changed');
  await expect.poll(() => second.manager()?.leader()).not.toBe(id);
  await expect.poll(() => second.manager()?.leader()).toBeDefined();
  await create(second, 'late');
  const restarted = await nodes.open('node1');
  await expect.poll(() => hasService(restarted, 'late')).toBe(true);
  await expect.poll(() => statusOf(second, id)?.Reachability).toBe('reachable');
});

test('retains the configured number of old snapshots', async () => {
  const node = await nodes.open('node1');
  await node.init(initAt(uniqueListenAddress()), signal);
  await commitChange(node, (view) => {
    const cluster = view.cluster() ?? expect.unreachable('no cluster');
    const Raft = { ...cluster.Spec.Raft, SnapshotInterval: 2, KeepOldSnapshots: 2 };
    return [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec: { ...cluster.Spec, Raft } } }];
  });
  const seen = new Set<string>();
  const snapshots = async () =>
    (await readdir(join(nodes.directory, 'node1', 'swarm', 'log'))).filter((name) => name.startsWith('snapshot-'));
  const writeAndCountSnapshots = async () => {
    await create(node, 'web');
    for (const name of await snapshots()) seen.add(name);
    return seen.size;
  };
  await expect.poll(writeAndCountSnapshots).toBeGreaterThan(4);
  await node.stop();
  expect(await snapshots()).toHaveLength(3);
});

test('a node that joins as a manager is a voter when the join returns', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const second = await nodes.open('node2');
  await joinAs('manager', second, first, listen.address);
  expect(statusOf(second, idOf(second))?.Reachability).toBe('reachable');
});

test('promotes a running worker to manager and demotes it again, and the node stays active throughout', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const second = await nodes.open('node2');
  await joinAs('worker', second, first, listen.address);
  const id = idOf(second);
  const states = new Set<string>();
  const sampler = setInterval(() => states.add(second.membership().kind), 1);
  onTestFinished(() => clearInterval(sampler));
  await setRole(first, id, 'manager');
  await expect.poll(() => statusOf(first, id)?.Reachability).toBe('reachable');
  await expect.poll(() => second.membership()).toMatchObject({ kind: 'active', role: 'manager' });
  await create(second, 'web');
  await expect.poll(() => hasService(first, 'web')).toBe(true);

  await setRole(second, id, 'worker');
  await expect.poll(() => second.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  expect(second.manager()).toBeUndefined();
  const log = join(nodes.directory, 'node2', 'swarm', 'log');
  await expect.poll(() => readdir(log)).toEqual([]);
  await create(first, 'alone');
  await expect.poll(() => first.manager()?.view().get('node', id)?.Status.State).toBe('ready');

  await setRole(first, id, 'manager');
  await expect.poll(() => hasService(second, 'alone')).toBe(true);
  expect([...states]).toEqual(['active']);
});

test('a manager that was demoted while offline returns as a worker, even if its manager component cannot start', async () => {
  const [listen, secondListen] = [uniqueListenAddress(), uniqueListenAddress()];
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const [second, third] = [await nodes.open('node2'), await nodes.open('node3')];
  await joinAs('manager', second, first, listen.address, secondListen);
  await joinAs('manager', third, first, listen.address);
  const id = idOf(second);
  await expect.poll(() => statusOf(first, idOf(third))?.Reachability).toBe('reachable');
  await second.stop();
  await setRole(first, id, 'worker');
  await expect.poll(() => first.manager()?.view().get('node', id)?.Internal.Role).toBe('worker');
  // With its port taken, the node receives no Raft messages and must query the other managers.
  const blocker = createServer().listen(secondListen.port, secondListen.host);
  onTestFinished(() => void blocker.close());
  await once(blocker, 'listening');
  const restarted = await nodes.open('node2');
  await expect.poll(() => restarted.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  await expect.poll(() => readdir(join(nodes.directory, 'node2', 'swarm', 'log'))).toEqual([]);
});

test('a manager that leaves is removed from Raft, even if it failed to start', async () => {
  const { first, second, third } = await threeManagers();
  const unusable = idOf(third);
  await third.stop();
  await writeFile(join(nodes.directory, 'node3', 'swarm', 'agent'), 'not a record of an agent');
  const restarted = await nodes.open('node3');
  expect(restarted.membership()).toMatchObject({ kind: 'error', isManager: true });
  await restarted.leave(signal);
  expect(statusOf(second, unusable)).toBeUndefined();

  const id = idOf(first);
  await first.leave(signal);
  expect(first.membership()).toEqual({ kind: 'inactive' });
  await create(second, 'later');
  await expect.poll(() => statusOf(second, id)).toBeUndefined();
  expect(second.manager()?.view().get('node', id)?.Spec.Role).toBe('worker');
});

test('a root CA rotation reaches every node and changes the join tokens', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const second = await nodes.open('node2');
  await joinAs('worker', second, first, listen.address);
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
  await joinAs('worker', third, first, listen.address);
  expect(third.membership()).toMatchObject({ kind: 'active', role: 'worker' });
});

test('a manager that was offline for longer than its certificate lifetime recovers and accepts joins', async () => {
  const listen = uniqueListenAddress();
  const longAgo = { now: () => wallClock.now() - 100 * 24 * 3_600_000 };
  const before = await nodes.open('node1', longAgo);
  await before.init(initAt(listen), signal);
  await before.stop();
  const first = await nodes.open('node1');
  const certificateExpiry = () =>
    first.manager()?.view().get('node', idOf(first))?.Internal.Certificates?.at(-1)?.ValidUntil ?? 0;
  await expect.poll(certificateExpiry).toBeGreaterThan(wallClock.now());
  const second = await nodes.open('node2');
  await expect.poll(() => joinAs('worker', second, first, listen.address).then(() => 'in', String)).toBe('in');
});

test('a manager with a certificate from the future recovers once its clock is corrected', async () => {
  const { first, third } = await threeManagers();
  const id = idOf(third);
  const validFrom = () => first.manager()?.view().get('node', id)?.Internal.Certificates?.at(-1)?.ValidFrom;
  await third.stop();
  const ahead = await nodes.open('node3', { now: () => wallClock.now() + 80 * 24 * 3_600_000 });
  await expect.poll(() => ahead.report()?.certificateExpiry).toBeGreaterThan(wallClock.now() + 120 * 24 * 3_600_000);
  await ahead.stop();
  expect(validFrom()).toBeGreaterThan(wallClock.now());
  const restarted = await nodes.open('node3');
  await create(first, 'later');
  await expect.poll(() => hasService(restarted, 'later')).toBe(true);
  await expect.poll(validFrom).toBeLessThan(wallClock.now());
});

test('a manager whose port is in use keeps its agent running, and resumes managing when the port is free', async () => {
  const [listen, secondListen] = [uniqueListenAddress(), uniqueListenAddress()];
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const second = await nodes.open('node2');
  await joinAs('manager', second, first, listen.address, secondListen);
  const third = await nodes.open('node3');
  await joinAs('manager', third, first, listen.address);
  const id = idOf(second);
  const state = () => first.manager()?.view().get('node', id)?.Status.State;
  await expect.poll(() => statusOf(first, id)?.Reachability).toBe('reachable');
  await expect.poll(() => statusOf(first, idOf(third))?.Reachability).toBe('reachable');
  await second.stop();
  const blocker = createServer().listen(secondListen.port, secondListen.host);
  await once(blocker, 'listening');
  await expect.poll(state).not.toBe('ready');
  const restarted = await nodes.open('node2');
  await expect.poll(state).toBe('ready');
  expect(restarted.membership()).toMatchObject({ kind: 'pending', isManager: true });
  blocker.close();
  await expect.poll(() => restarted.manager()?.leader()).toBeDefined();
  await create(restarted, 'web');

  // It also resigns from Raft on leave while its manager component is not running.
  await restarted.stop();
  blocker.listen(secondListen.port, secondListen.host);
  await once(blocker, 'listening');
  const leaving = await nodes.open('node2');
  await leaving.leave(signal);
  expect(statusOf(first, id)).toBeUndefined();
  blocker.close();
});

test('a host that cannot listen can join as a worker but not as a manager', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const second = await nodes.open('node2');
  await expect(joinAs('manager', second, first, listen.address, listen)).rejects.toThrow(
    `cannot accept connections from other nodes: listen EADDRINUSE: address already in use ${listen.address}`,
  );
  expect(first.manager()?.view().count('node')).toBe(1);
  await joinAs('worker', second, first, listen.address, listen);
  expect(second.membership()).toMatchObject({ kind: 'active', role: 'worker' });
});

test('a manager that lost its Raft log does not help elect a leader that lacks acknowledged writes, and becomes a worker', async () => {
  const { first, second, third } = await threeManagers();
  const id = idOf(third);
  await second.stop();
  await create(third, 'acknowledged');
  await third.stop();
  await first.stop();
  await rm(join(nodes.directory, 'node3', 'swarm', 'log'), { recursive: true });
  const [behind, withoutLog] = [await nodes.open('node2'), await nodes.open('node3')];
  await expect(behind.manager()?.readBarrier()).rejects.toMatchObject({ code: 'no-leader' });

  await nodes.open('node1');
  await expect.poll(() => withoutLog.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  await setRole(behind, id, 'manager');
  await expect.poll(() => hasService(withoutLog, 'acknowledged')).toBe(true);
});

test('rejects a second host with the same node identity and notifies both', async () => {
  const listen = uniqueListenAddress();
  const [first, worker] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(listen), signal);
  await joinAs('worker', worker, first, listen.address);
  const errors = vi.spyOn(nodes.logs.get('node2') ?? expect.unreachable('no log'), 'error');
  for (const file of ['member.json', 'node.key'])
    await cp(join(nodes.directory, 'node2', 'swarm', file), join(nodes.directory, 'copy', 'swarm', file));
  const copy = await nodes.open('copy');
  await expect.poll(() => copy.report()?.sessionProblem).toContain('one of them is a clone');
  await expect.poll(() => JSON.stringify(errors.mock.calls)).toContain('one of them is a clone');
  expect(worker.report()?.sessionProblem).toBeUndefined();
});
