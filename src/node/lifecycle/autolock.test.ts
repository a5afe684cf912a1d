import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { change, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { createUnlockKey, readKeyFile } from '../../ca/index.ts';
import { systemRandom } from '../../daemon/system.ts';
import type { NodeId } from '../../model/index.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.make();
});
afterEach(() => nodes.dispose());

const clusterOf = (node: SwarmNode) => node.manager()?.view().cluster() ?? expect.unreachable('no cluster');
const keyOf = (node: SwarmNode) => clusterOf(node).Internal.UnlockKey ?? expect.unreachable('no unlock key');
const keyFile = (hostname: string) => join(nodes.directory, hostname, 'swarm', 'node.key');

/** How a key file stands there, or why it does not open. */
async function stateOf(hostname: string, unlockKey?: string): Promise<string> {
  try {
    const keys = await readKeyFile(keyFile(hostname), unlockKey);
    const state = keys?.lock?.unlockKey === undefined ? 'clear' : 'locked';
    return keys?.olderDataKeys === undefined ? state : `${state}, with older keys`;
  } catch (error) {
    return String(error);
  }
}

/** As `docker swarm update --autolock` and `docker swarm unlock-key --rotate` do. */
async function lockManagers(by: SwarmNode, AutoLockManagers: boolean, isRotated = false): Promise<void> {
  await change(by, (view) => {
    const cluster = view.cluster() ?? expect.unreachable('no cluster');
    const wanted = { ...cluster, Spec: { ...cluster.Spec, EncryptionConfig: { AutoLockManagers } } };
    const object = by.changeUnlockKey(wanted, isRotated);
    return [{ kind: 'put', table: 'cluster', object, newVersion: true }];
  });
}

test('a locked manager starts when it gets its unlock key, and with no other', async () => {
  const init = initAt(ownPlace());
  const before = await nodes.open('node1');
  await before.init({ ...init, request: { ...init.request, AutoLockManagers: true } }, signal);
  const web = put('service', serviceObject({ id: 'web', replicas: 0 }));
  await change(before, () => [web]);
  const unlockKey = keyOf(before);
  await before.stop();
  expect(await readFile(keyFile('node1'), 'utf8')).not.toMatch(/PRIVATE|dataKeys/);

  const node = await nodes.open('node1');
  expect([node.membership(), node.manager()]).toEqual([{ kind: 'locked' }, undefined]);
  await expect(node.init(init, signal)).rejects.toThrow('already part of a swarm');
  await expect(node.unlock('x', signal)).rejects.toThrow('invalid key string');
  const wrong = createUnlockKey(systemRandom);
  await expect(node.unlock(wrong, signal)).rejects.toThrow('invalid key provided');
  expect(node.membership()).toEqual({ kind: 'locked' });
  await node.unlock(unlockKey, signal);
  expect(node.membership()).toMatchObject({ kind: 'active', role: 'manager' });
  expect(node.manager()?.view().get('service', 'web')).toBeDefined();
  await expect(node.unlock(unlockKey, signal)).rejects.toThrow('swarm is not locked');
});

test('a locked manager can leave its swarm without the key', async () => {
  const init = initAt(ownPlace());
  const before = await nodes.open('node1');
  await before.init({ ...init, request: { AutoLockManagers: true } }, signal);
  await before.stop();
  const node = await nodes.open('node1');
  await node.leave(signal);
  expect(node.membership()).toEqual({ kind: 'inactive' });
});

test('every manager locks its keys when the swarm wants it, with new ones, and follows each change', async () => {
  const place = ownPlace();
  const first = await nodes.open('node1');
  await first.init(initAt(place), signal);
  const second = await nodes.open('node2');
  await joinAs('manager', second, first, place.address);
  const both = (unlockKey?: string) => () =>
    Promise.all(['node1', 'node2'].map((hostname) => stateOf(hostname, unlockKey)));
  expect(await both()()).toEqual(['clear', 'clear']);
  const inClear = await readKeyFile(keyFile('node2'));

  await lockManagers(first, true);
  const unlockKey = keyOf(first);
  // Without the data keys that stood there in clear, too.
  await expect.poll(both(unlockKey)).toEqual(['locked', 'locked']);
  const sealed = async () => await readKeyFile(keyFile('node2'), unlockKey);
  await expect.poll(async () => (await sealed())?.identity?.isExposed).toBeUndefined();
  const locked = await sealed();
  expect(locked?.dataKey).not.toEqual(inClear?.dataKey);
  expect(locked?.identity?.privateKey).not.toBe(inClear?.identity?.privateKey);

  await lockManagers(first, true, true);
  const rotated = keyOf(first);
  expect(rotated).not.toBe(unlockKey);
  await expect.poll(both(rotated)).toEqual(['locked', 'locked']);
  await second.stop();
  const again = await nodes.open('node2');
  await expect(again.unlock(unlockKey, signal)).rejects.toThrow('invalid key provided');
  await again.unlock(rotated, signal);

  const id = again.membership().kind === 'active' ? (again.membership() as { nodeId: NodeId }).nodeId : undefined;
  await change(first, (view) => {
    const node = (id && view.get('node', id)) ?? expect.unreachable('no such node');
    return [put('node', { ...node, Spec: { ...node.Spec, Role: 'worker' } })];
  });
  // A worker starts without a key.
  await expect.poll(() => stateOf('node2')).toBe('clear');
  expect(await stateOf('node1')).toContain('needs to be unlocked');
  await lockManagers(first, false);
  await expect.poll(() => stateOf('node1')).toBe('clear');
});
