import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { DAY } from '../../../test/support/ca/fixtures.ts';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { change, initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { clientOptions, issueNodeCertificate, issuerOf, listed, readKeyFile, writeKeyFile } from '../../ca/index.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId } from '../../model/index.ts';
import { FrameWriter, frameKinds } from '../../rpc/transport/framing/frames.ts';
import { encodeHello, ownVersions } from '../../rpc/transport/framing/hello.ts';
import type { Change, View } from '../../store/index.ts';
import type { SwarmNode } from './swarm-node.ts';

const { signal } = new AbortController();
/** How many 10 ms timers a connection may outlive. Unlike a fixed deadline, this limit grows when the machine is busy. */
const CLOSE_WITHIN_TICKS = 300;

const names = ['node1', 'node2', 'node3', 'node4'];
const places = [ownPlace(), ownPlace(), ownPlace()] as const;
let nodes: TestNodes;
/** Three managers at their places, and a worker. The second test goes on with what the first one left. */
let all: readonly SwarmNode[];
let ids: readonly NodeId[];
const sockets: TLSSocket[] = [];

beforeAll(async () => {
  nodes = await TestNodes.make();
  all = await Promise.all(names.map((name) => nodes.open(name)));
  await at(0).init(initAt(places[0]), signal);
  await joinAs('manager', at(1), at(0), places[0].address, places[1]);
  await joinAs('manager', at(2), at(0), places[0].address, places[2]);
  await joinAs('worker', at(3), at(0), places[0].address);
  ids = all.map((node) => {
    const membership = node.membership();
    return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
  });
});
afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  await nodes.dispose();
});

const at = (which: number): SwarmNode => all[which] ?? expect.unreachable('no such node');
const idOf = (which: number): NodeId => ids[which] ?? expect.unreachable('no such node');
const nodeOf = (seenBy: SwarmNode, id: NodeId) => seenBy.manager()?.view().get('node', id);
const keyFile = (name = '') => join(nodes.directory, name, 'swarm', 'node.key');

async function untilManagers(): Promise<void> {
  const reach = () => ids.map((id) => nodeOf(at(0), id)?.ManagerStatus?.Reachability);
  await expect.poll(reach).toEqual(['reachable', 'reachable', 'reachable', undefined]);
}

test('a cluster that was off for 100 days comes back by itself, its workers too', async () => {
  await untilManagers();
  const { ID: clusterId, ...cluster } = at(0).manager()?.view().cluster() ?? expect.unreachable('no cluster');
  const validity = { now: wallClock.now() - 100 * DAY, expiryMs: 90 * DAY };
  const old = await Promise.all(
    ids.map((nodeId, which) => {
      const role = which === 3 ? 'worker' : 'manager';
      return issueNodeCertificate(issuerOf(cluster), { nodeId, clusterId, role }, validity);
    }),
  );
  // As if they had got them then, and nobody had renewed them since: those that they have now are good until these are seen.
  const withOld = (view: View) =>
    old.map(({ certificate }, which) => {
      const node = view.get('node', idOf(which)) ?? expect.unreachable('no such node');
      const Certificates = [...(node.Internal.Certificates ?? []), listed(certificate)];
      return put('node', { ...node, Internal: { ...node.Internal, Certificates } });
    });
  await change(at(0), withOld);
  const lastOf = (by: number, id: NodeId) => nodeOf(at(by), id)?.Internal.Certificates?.at(-1)?.Fingerprint;
  const lists = () => [0, 1, 2].map((by) => ids.map((id) => lastOf(by, id)));
  const wanted = old.map(({ certificate }) => listed(certificate).Fingerprint);
  await expect.poll(lists).toEqual([wanted, wanted, wanted]);
  // A manager that starts knows what was agreed before the last entry that it wrote.
  await change(at(0), () => [put('service', serviceObject({ id: 'last', replicas: 0 }))]);
  const hasLast = (node: SwarmNode) => node.manager()?.view().get('service', 'last') !== undefined;
  await expect.poll(() => all.slice(0, 3).every(hasLast)).toBe(true);
  await Promise.all(all.map((node) => node.stop()));
  for (const [which, own] of old.entries()) {
    const keys = (await readKeyFile(keyFile(names[which]))) ?? expect.unreachable('no keys');
    await writeKeyFile(keyFile(names[which]), { ...keys, identity: { ...keys.identity, nodeId: idOf(which), ...own } });
  }

  all = await Promise.all(names.map((name) => nodes.open(name)));
  const states = () =>
    ids.map((id) => {
      const node = nodeOf(at(0), id);
      const isGood = (node?.Internal.Certificates?.at(-1)?.ValidUntil ?? 0) > wallClock.now();
      return `${node?.Status.State}, ${isGood ? 'with a new certificate' : 'with the old one'}`;
    });
  await expect.poll(states).toEqual(ids.map(() => 'ready, with a new certificate'));
});

/** What somebody who has a node's disk opens with a manager, and keeps open. */
async function openAs(which: number, manager: number): Promise<TLSSocket> {
  const identity = (await readKeyFile(keyFile(names[which])))?.identity ?? expect.unreachable('no certificate');
  const { host, port } = places[manager] ?? expect.unreachable('no such manager');
  const socket = connect({ ...clientOptions(identity, identity.rootCertificates ?? []), host, port });
  sockets.push(socket.on('error', () => undefined));
  await once(socket, 'secureConnect');
  const writer = new FrameWriter((bytes) => socket.write(bytes));
  // The control connection is the node's own.
  const hello = encodeHello({ ...ownVersions, lane: 'bulk', time: Date.now(), instance: '0'.repeat(16) });
  writer.head(frameKinds.hello, 0, 0, hello.length);
  writer.bytes(hello);
  writer.flush();
  socket.on('data', () => {
    // It is there still, whatever was asked.
    writer.head(frameKinds.ping, 1, 0, 0);
    writer.flush();
  });
  await once(socket, 'data');
  return socket;
}

type Is = (by: SwarmNode) => boolean;

/** Whether a connection ends when this manager hears that its node is not what it was, and neither before nor long after. */
async function endOf(socket: TLSSocket, manager: SwarmNode, isSo: Is): Promise<string> {
  const heard = Promise.withResolvers<undefined>();
  manager.watchCommits(() => isSo(manager) && heard.resolve(undefined));
  const closed = once(socket, 'close').then(() => 'closed');
  if ((await Promise.race([heard.promise, closed])) !== undefined) return 'closed before';
  for (let tick = 0; tick < CLOSE_WITHIN_TICKS && !socket.closed; tick++) await delay(10);
  return socket.closed ? await closed : 'open';
}

test('who is removed, or no manager any more, promptly loses its connections with every manager', async () => {
  await untilManagers();
  const loses = async (which: number, isSo: Is, build: (view: View) => readonly Change[]): Promise<string[]> => {
    const others = [0, 1, 2].filter((manager) => manager !== which);
    const open = await Promise.all(others.map((manager) => openAs(which, manager)));
    const ends = open.map((socket, index) => endOf(socket, at(others[index] ?? 0), isSo));
    await change(at(0), build);
    return await Promise.all(ends);
  };
  const [former, worker] = [idOf(2), idOf(3)];
  const removed = await loses(
    3,
    (by) => nodeOf(by, worker) === undefined,
    () => [{ kind: 'remove', table: 'node', id: worker }],
  );
  expect(removed).toEqual(['closed', 'closed', 'closed']);
  const demoted = await loses(
    2,
    (by) => nodeOf(by, former)?.Internal.Role === 'worker',
    (view) => {
      const node = view.get('node', former) ?? expect.unreachable('no such node');
      return [put('node', { ...node, Spec: { ...node.Spec, Role: 'worker' } })];
    },
  );
  expect(demoted).toEqual(['closed', 'closed']);
});
