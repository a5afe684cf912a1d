import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { change, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import type { NodeId } from '../../model/index.ts';
import { type Member, readMember, writeMember } from './member-file.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.make();
});
afterEach(() => nodes.dispose());

const service = (name: string) => put('service', serviceObject({ id: name, name, replicas: 0 }));

function idOf(node: SwarmNode): NodeId {
  const membership = node.membership();
  return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
}

test('one manager of three goes on alone; its workers come back by themselves, and former managers as workers', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const [second, third, worker] = [await nodes.open('node2'), await nodes.open('node3'), await nodes.open('node4')];
  await joinAs('manager', second, first, place.address);
  await joinAs('manager', third, first, place.address);
  await joinAs('worker', worker, first, place.address);
  const seen = (id: NodeId) => first.manager()?.view().get('node', id);
  const ids = [second, third, worker].map(idOf);
  const reaches = () => ids.map((id) => seen(id)?.ManagerStatus?.Reachability);
  await expect.poll(reaches).toEqual(['reachable', 'reachable', undefined]);
  const web = put('service', serviceObject({ id: 'web', replicas: 0 }));
  await change(first, () => [web]);
  await Promise.all([second.stop(), third.stop()]);
  await expect.poll(() => first.manager()?.leader()).toBeUndefined();

  const survivor = idOf(first);
  expect(await first.forceNewCluster(initAt(place), signal)).toBe(survivor);
  expect(first.manager()?.leader()).toBe(survivor);
  expect(first.manager()?.view().get('service', 'web')).toBeDefined();
  const states = () => ids.map((id) => seen(id)?.Status.State);
  await expect.poll(states).toEqual(['down', 'down', 'ready']);
  expect(reaches()).toEqual([undefined, undefined, undefined]);
  const epoch = first.manager()?.view().cluster()?.Internal.Epoch;
  expect(epoch).toBeGreaterThan(1);

  const again = await nodes.open('node2');
  await expect.poll(() => again.membership()).toMatchObject({ kind: 'active', role: 'worker' });
  await expect.poll(states).toEqual(['ready', 'down', 'ready']);

  // It is done once: a restart is like any other.
  await first.stop();
  const restarted = await nodes.open('node1');
  expect(restarted.manager()?.view().cluster()?.Internal.Epoch).toBe(epoch);
});

test('former managers that found each other again give up their logs as soon as they reach the survivor, also one that is promoted by then', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const others = [await nodes.open('node2'), await nodes.open('node3')];
  for (const other of others) await joinAs('manager', other, first, place.address);
  const ids = others.map(idOf);
  const reaches = () => ids.map((id) => first.manager()?.view().get('node', id)?.ManagerStatus?.Reachability);
  await expect.poll(reaches).toEqual(['reachable', 'reachable']);
  await Promise.all(others.map((other) => other.stop()));
  await expect.poll(() => first.manager()?.leader()).toBeUndefined();
  await first.forceNewCluster(initAt(place), signal);
  await change(first, (view) => {
    const node = view.get('node', ids[1] ?? '') ?? expect.unreachable('no such node');
    return [put('node', { ...node, Spec: { ...node.Spec, Role: 'manager' } }), service('kept')];
  });
  await expect.poll(reaches).toEqual([undefined, 'unknown']);
  await first.stop();

  const again = [await nodes.open('node2'), await nodes.open('node3')];
  await expect.poll(() => again.map((other) => other.manager()?.leader() !== undefined)).toEqual([true, true]);
  for (const other of again.slice(1)) await change(other, () => [service('lost')]);
  const survivor = await nodes.open('node1');
  const roles = () => again.map((other) => other.membership()).map((is) => is.kind === 'active' && is.role);
  await expect.poll(roles).toEqual(['worker', 'manager']);
  const services = () =>
    [survivor, again[1]].map((node) => [...(node?.manager()?.view().list('service') ?? [])].map(({ ID }) => ID));
  await expect.poll(services).toEqual([['kept'], ['kept']]);
  const states = () => ids.map((id) => survivor.manager()?.view().get('node', id)?.Status.State);
  await expect.poll(states).toEqual(['ready', 'ready']);
});

test('a worker whose only manager has moved returns as the node that it is, once it is told where to', async () => {
  const [before, after, foreign] = [ownPlace(), ownPlace(), ownPlace()];
  const [first, worker, stranger] = [await nodes.open('node1'), await nodes.open('node2'), await nodes.open('other')];
  await first.init(initAt(before), signal);
  await stranger.init(initAt(foreign), signal);
  await joinAs('worker', worker, first, before.address);
  const id = idOf(worker);
  await expect(joinAs('worker', worker, first, before.address)).rejects.toMatchObject({ code: 'already-in-swarm' });

  await first.forceNewCluster(initAt(after), signal);
  expect(first.manager()?.view().get('node', idOf(first))?.ManagerStatus?.Addr).toBe(after.address);
  await expect(joinAs('worker', worker, stranger, foreign.address)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await expect(joinAs('worker', worker, first, foreign.address)).rejects.toMatchObject({ code: 'join-unreachable' });
  await joinAs('manager', worker, first, after.address);
  expect(worker.membership()).toMatchObject({ nodeId: id, role: 'worker', remoteManagers: [{ Addr: after.address }] });
  await expect.poll(() => first.manager()?.view().get('node', id)?.Status.State).toBe('ready');
  expect(first.manager()?.view().count('node')).toBe(2);
});

async function changeMember(hostname: string, change: Partial<Member>): Promise<void> {
  const file = join(nodes.directory, hostname, 'swarm', 'member.json');
  await writeMember(file, { ...((await readMember(file)) ?? expect.unreachable('no member')), ...change });
}

test('managers that have all moved find each other once one is told where another is', async () => {
  const [place, ...later] = [ownPlace(), ownPlace(), ownPlace()];
  const [first, second] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(place), signal);
  await joinAs('manager', second, first, place.address);
  await Promise.all([first.stop(), second.stop()]);
  for (const [at, { host }] of later.entries())
    await changeMember(`node${at + 1}`, { advertiseHost: host, listenHost: host });
  const [one, other] = [await nodes.open('node1'), await nodes.open('node2')];
  await joinAs('manager', other, one, later[0].address);
  const addresses = () =>
    [one, other].map((node) => one.manager()?.view().get('node', idOf(node))?.ManagerStatus?.Addr);
  await expect.poll(addresses).toEqual(later.map(({ address }) => address));
});

test('the only manager keeps its log whatever epoch its member file names, and says so when the log is gone', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  await first.forceNewCluster(initAt(place), signal);
  await first.stop();
  await changeMember('node1', { epoch: 1 });
  const again = await nodes.open('node1');
  await expect.poll(() => again.manager()?.view().get('node', idOf(again))?.Status.State).toBe('ready');
  await again.stop();
  const swarm = join(nodes.directory, 'node1', 'swarm');
  expect(await readMember(join(swarm, 'member.json'))).toMatchObject({
    role: 'manager',
    epoch: expect.toSatisfy((epoch) => epoch > 1),
  });

  await rm(join(swarm, 'log'), { recursive: true });
  expect((await nodes.open('node1')).membership()).toMatchObject({ error: expect.stringContaining('the log is gone') });
});

test('a manager that can not write down that it goes on alone stays what it was', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  await change(first, () => [service('kept')]);
  const inTheWay = join(nodes.directory, 'node1', 'swarm', '.member.json.new');
  await expect.poll(() => mkdir(inTheWay).then(() => 'made', String)).toBe('made');
  await expect(first.forceNewCluster(initAt(place), signal)).rejects.toThrow(/directory/);
  await expect(first.init(initAt(place), signal)).rejects.toMatchObject({ code: 'already-in-swarm' });
  await rm(inTheWay, { recursive: true });
  await first.forceNewCluster(initAt(place), signal);
  expect(first.manager()?.view().get('service', 'kept')).toBeDefined();
});
