// @slow

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { commitChange, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { createUnlockKey, readKeyFile } from '../../ca/index.ts';
import { systemRandom } from '../../daemon/system.ts';
import type { NodeId } from '../../model/index.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.create();
});
afterEach(() => nodes.dispose());

const clusterOf = (node: SwarmNode) => node.manager()?.view().cluster() ?? expect.unreachable('no cluster');
const keyOf = (node: SwarmNode) => clusterOf(node).Internal.UnlockKey ?? expect.unreachable('no unlock key');
const keyFile = (hostname: string) => join(nodes.directory, hostname, 'swarm', 'node.key');

/** Describes the state of a key file, or returns the error from opening it. */
async function stateOf(hostname: string, unlockKey?: string): Promise<string> {
  try {
    const keys = await readKeyFile(keyFile(hostname), unlockKey);
    const state = keys?.lock?.unlockKey === undefined ? 'clear' : 'locked';
    return keys?.olderDataKeys === undefined ? state : `${state}, with older keys`;
  } catch (error) {
    return String(error);
  }
}

/** Makes the change that `docker swarm update --autolock` or `docker swarm unlock-key --rotate` would make. */
async function lockManagers(manager: SwarmNode, AutoLockManagers: boolean, isRotated = false): Promise<void> {
  await commitChange(manager, (view) => {
    const cluster = view.cluster() ?? expect.unreachable('no cluster');
    const updated = { ...cluster, Spec: { ...cluster.Spec, EncryptionConfig: { AutoLockManagers } } };
    const object = manager.changeUnlockKey(updated, isRotated);
    return [{ kind: 'put', table: 'cluster', object, newVersion: true }];
  });
}

test('a locked manager starts only with the correct unlock key', async () => {
  const init = initAt(uniqueListenAddress());
  const before = await nodes.open('node1');
  await before.init({ ...init, request: { ...init.request, AutoLockManagers: true } }, signal);
  const web = put('service', serviceObject({ id: 'web', replicas: 0 }));
  await commitChange(before, () => [web]);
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

test('a locked manager can leave the swarm without the unlock key', async () => {
  const init = initAt(uniqueListenAddress());
  const before = await nodes.open('node1');
  await before.init({ ...init, request: { AutoLockManagers: true } }, signal);
  await before.stop();
  const node = await nodes.open('node1');
  await node.leave(signal);
  expect(node.membership()).toEqual({ kind: 'inactive' });
});

test('every manager rotates and locks its keys when autolock is enabled, and follows later changes', async () => {
  const listen = uniqueListenAddress();
  const first = await nodes.open('node1');
  await first.init(initAt(listen), signal);
  const second = await nodes.open('node2');
  await joinAs('manager', second, first, listen.address);
  const both = (unlockKey?: string) => () =>
    Promise.all(['node1', 'node2'].map((hostname) => stateOf(hostname, unlockKey)));
  expect(await both()()).toEqual(['clear', 'clear']);
  const plaintextKeys = await readKeyFile(keyFile('node2'));

  await lockManagers(first, true);
  const unlockKey = keyOf(first);
  // The data keys that were stored in plaintext must be gone too.
  await expect.poll(both(unlockKey)).toEqual(['locked', 'locked']);
  const readLockedKeys = async () => await readKeyFile(keyFile('node2'), unlockKey);
  await expect.poll(async () => (await readLockedKeys())?.identity?.isExposed).toBeUndefined();
  const locked = await readLockedKeys();
  expect(locked?.dataKey).not.toEqual(plaintextKeys?.dataKey);
  expect(locked?.identity?.privateKey).not.toBe(plaintextKeys?.identity?.privateKey);

  await lockManagers(first, true, true);
  const rotated = keyOf(first);
  expect(rotated).not.toBe(unlockKey);
  await expect.poll(both(rotated)).toEqual(['locked', 'locked']);
  await second.stop();
  const restarted = await nodes.open('node2');
  await expect(restarted.unlock(unlockKey, signal)).rejects.toThrow('invalid key provided');
  await restarted.unlock(rotated, signal);

  const id =
    restarted.membership().kind === 'active' ? (restarted.membership() as { nodeId: NodeId }).nodeId : undefined;
  await commitChange(first, (view) => {
    const node = (id && view.get('node', id)) ?? expect.unreachable('no such node');
    return [put('node', { ...node, Spec: { ...node.Spec, Role: 'worker' } })];
  });
  // A worker must start without an unlock key.
  await expect.poll(() => stateOf('node2')).toBe('clear');
  expect(await stateOf('node1')).toContain('needs to be unlocked');
  await lockManagers(first, false);
  await expect.poll(() => stateOf('node1')).toBe('clear');
});
