// @slow

import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { DAY } from '../../../test/support/ca/fixtures.ts';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { commitChange, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import {
  certificateEntry,
  clientOptions,
  currentIssuer,
  issueNodeCertificate,
  readKeyFile,
  writeKeyFile,
} from '../../ca/index.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId } from '../../model/index.ts';
import { FrameWriter, frameKinds } from '../../rpc/transport/framing/frames.ts';
import { encodeHello, localVersions } from '../../rpc/transport/framing/hello.ts';
import type { Change, View } from '../../store/index.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();
/** How many 10 ms timers a connection may outlive. Unlike a fixed deadline, this limit grows when the machine is busy. */
const CLOSE_WITHIN_TICKS = 300;

const names = ['node1', 'node2', 'node3', 'node4'];
const addresses = [uniqueListenAddress(), uniqueListenAddress(), uniqueListenAddress()] as const;
let nodes: TestNodes;
/** Three managers and a worker. The second test continues with the cluster that the first one leaves. */
let all: readonly SwarmNode[];
let ids: readonly NodeId[];
const sockets: TLSSocket[] = [];

beforeAll(async () => {
  nodes = await TestNodes.create();
  all = await Promise.all(names.map((name) => nodes.open(name)));
  await nodeAt(0).init(initAt(addresses[0]), signal);
  await joinAs('manager', nodeAt(1), nodeAt(0), addresses[0].address, addresses[1]);
  await joinAs('manager', nodeAt(2), nodeAt(0), addresses[0].address, addresses[2]);
  await joinAs('worker', nodeAt(3), nodeAt(0), addresses[0].address);
  ids = all.map((node) => {
    const membership = node.membership();
    return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
  });
});
afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  await nodes.dispose();
});

const nodeAt = (nodeIndex: number): SwarmNode => all[nodeIndex] ?? expect.unreachable('no such node');
const idOf = (nodeIndex: number): NodeId => ids[nodeIndex] ?? expect.unreachable('no such node');
const nodeOf = (seenBy: SwarmNode, id: NodeId) => seenBy.manager()?.view().get('node', id);
const keyFile = (name = '') => join(nodes.directory, name, 'swarm', 'node.key');

async function waitForManagers(): Promise<void> {
  const reachability = () => ids.map((id) => nodeOf(nodeAt(0), id)?.ManagerStatus?.Reachability);
  await expect.poll(reachability).toEqual(['reachable', 'reachable', 'reachable', undefined]);
}

test('a cluster that was off for 100 days recovers automatically, including its workers', async () => {
  await waitForManagers();
  const { ID: clusterId, ...cluster } = nodeAt(0).manager()?.view().cluster() ?? expect.unreachable('no cluster');
  const validity = { now: wallClock.now() - 100 * DAY, expiryMs: 90 * DAY };
  const old = await Promise.all(
    ids.map((nodeId, nodeIndex) => {
      const role = nodeIndex === 3 ? 'worker' : 'manager';
      return issueNodeCertificate(currentIssuer(cluster), { nodeId, clusterId, role }, validity);
    }),
  );
  // Simulate certificates that were issued back then and never renewed. The current ones stay valid until a manager
  // sees these.
  const withOld = (view: View) =>
    old.map(({ certificate }, nodeIndex) => {
      const node = view.get('node', idOf(nodeIndex)) ?? expect.unreachable('no such node');
      const Certificates = [...(node.Internal.Certificates ?? []), certificateEntry(certificate)];
      return put('node', { ...node, Internal: { ...node.Internal, Certificates } });
    });
  await commitChange(nodeAt(0), withOld);
  const lastOf = (observer: number, id: NodeId) =>
    nodeOf(nodeAt(observer), id)?.Internal.Certificates?.at(-1)?.Fingerprint;
  const lists = () => [0, 1, 2].map((observer) => ids.map((id) => lastOf(observer, id)));
  const expected = old.map(({ certificate }) => certificateEntry(certificate).Fingerprint);
  await expect.poll(lists).toEqual([expected, expected, expected]);
  // Write one more entry, because a restarted manager only knows what was committed before its last entry.
  await commitChange(nodeAt(0), () => [put('service', serviceObject({ id: 'last', replicas: 0 }))]);
  const hasLast = (node: SwarmNode) => node.manager()?.view().get('service', 'last') !== undefined;
  await expect.poll(() => all.slice(0, 3).every(hasLast)).toBe(true);
  await Promise.all(all.map((node) => node.stop()));
  for (const [nodeIndex, certificate] of old.entries()) {
    const keys = (await readKeyFile(keyFile(names[nodeIndex]))) ?? expect.unreachable('no keys');
    await writeKeyFile(keyFile(names[nodeIndex]), {
      ...keys,
      identity: { ...keys.identity, nodeId: idOf(nodeIndex), ...certificate },
    });
  }

  all = await Promise.all(names.map((name) => nodes.open(name)));
  const states = () =>
    ids.map((id) => {
      const node = nodeOf(nodeAt(0), id);
      const isValid = (node?.Internal.Certificates?.at(-1)?.ValidUntil ?? 0) > wallClock.now();
      return `${node?.Status.State}, ${isValid ? 'with a new certificate' : 'with the old one'}`;
    });
  await expect.poll(states).toEqual(ids.map(() => 'ready, with a new certificate'));
});

/**
 * Opens a connection to a manager with a node's key file, as an attacker with the node's disk could, and keeps it open.
 */
async function openAs(nodeIndex: number, manager: number): Promise<TLSSocket> {
  const identity = (await readKeyFile(keyFile(names[nodeIndex])))?.identity ?? expect.unreachable('no certificate');
  const { host, port } = addresses[manager] ?? expect.unreachable('no such manager');
  const socket = connect({ ...clientOptions(identity, identity.rootCertificates ?? []), host, port });
  sockets.push(socket.on('error', () => undefined));
  await once(socket, 'secureConnect');
  const writer = new FrameWriter((bytes) => socket.write(bytes));
  // Use the bulk channel, because the real node has the control connection.
  const hello = encodeHello({ ...localVersions, channel: 'bulk', time: Date.now(), instance: '0'.repeat(16) });
  writer.header(frameKinds.hello, 0, 0, hello.length);
  writer.bytes(hello);
  writer.flush();
  socket.on('data', () => {
    // Respond to everything with a ping frame, so that the connection looks alive.
    writer.header(frameKinds.ping, 1, 0, 0);
    writer.flush();
  });
  await once(socket, 'data');
  return socket;
}

type Condition = (observer: SwarmNode) => boolean;

/**
 * Reports whether a connection closes when the manager applies the change to its node, and neither before nor long
 * after.
 */
async function closeOutcome(socket: TLSSocket, manager: SwarmNode, condition: Condition): Promise<string> {
  const applied = Promise.withResolvers<undefined>();
  manager.watchCommits(() => condition(manager) && applied.resolve(undefined));
  const closed = once(socket, 'close').then(() => 'closed');
  if ((await Promise.race([applied.promise, closed])) !== undefined) return 'closed before';
  for (let tick = 0; tick < CLOSE_WITHIN_TICKS && !socket.closed; tick++) await delay(10);
  return socket.closed ? await closed : 'open';
}

test('a removed or demoted node promptly loses its connections to every manager', async () => {
  await waitForManagers();
  const closeOutcomesAfter = async (
    nodeIndex: number,
    condition: Condition,
    build: (view: View) => readonly Change[],
  ): Promise<string[]> => {
    const others = [0, 1, 2].filter((manager) => manager !== nodeIndex);
    const open = await Promise.all(others.map((manager) => openAs(nodeIndex, manager)));
    const outcomes = open.map((socket, index) => closeOutcome(socket, nodeAt(others[index] ?? 0), condition));
    await commitChange(nodeAt(0), build);
    return await Promise.all(outcomes);
  };
  const [former, worker] = [idOf(2), idOf(3)];
  const removed = await closeOutcomesAfter(
    3,
    (observer) => nodeOf(observer, worker) === undefined,
    () => [{ kind: 'remove', table: 'node', id: worker }],
  );
  expect(removed).toEqual(['closed', 'closed', 'closed']);
  const demoted = await closeOutcomesAfter(
    2,
    (observer) => nodeOf(observer, former)?.Internal.Role === 'worker',
    (view) => {
      const node = view.get('node', former) ?? expect.unreachable('no such node');
      return [put('node', { ...node, Spec: { ...node.Spec, Role: 'worker' } })];
    },
  );
  expect(demoted).toEqual(['closed', 'closed']);
});
