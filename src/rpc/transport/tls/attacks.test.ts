import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { clusterWithRoot, DAY, foreignRoot, HOUR, member } from '../../../../test/support/ca/fixtures.ts';
import { bytesOf, echo, talk, textOf } from '../../../../test/support/rpc/sample-methods.ts';
import { type Identity, idOf, serving, tlsCluster } from '../../../../test/support/rpc/tls-cluster.ts';
import { clientOptions } from '../../../ca/index.ts';
import type { ClusterId } from '../../../model/index.ts';
import { judgeByRoot } from '../../../node/identity/peer-authorization.ts';
import { certificateRenew } from '../../protocol/cluster-methods.ts';
import { FrameWriter, frameKinds } from '../framing/frames.ts';
import { encodeHello, ownVersions } from '../framing/hello.ts';
import type { Peers } from '../peers/peers.ts';
import { HANDSHAKE_TIMEOUT_MS, STRANGER_TIMEOUT_MS } from './connection-limiter.ts';
import { listenTls } from './listen.ts';

const x = bytesOf('x');
const m = idOf('m');

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let manager: Peers;
const sockets: Socket[] = [];

beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', n: 'manager', w: 'worker' });
  manager = cluster.node('m');
  manager.answer(echo, (request) => request);
  manager.accept(talk, async (stream) => {
    for await (const message of stream) await stream.send(message);
  });
  manager.answer(certificateRenew, () => ({ certificate: 'new', rootCertificates: [] }));
  await cluster.listen('m', manager);
});
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await cluster.close();
});

const port = (): number => cluster.ports.get(m) ?? 0;

/** A daemon that is what its certificate says, and believes whoever answers. */
function daemonOf(identity: Identity): Peers {
  return cluster.daemon(identity, { judge: () => 'manager' });
}

/** What the manager told its log, once it has. */
async function refusals(count: number) {
  while (cluster.refusals.length < count) await new Promise((resolve) => setImmediate(resolve));
  return cluster.refusals;
}

async function rawTls(): Promise<TLSSocket> {
  const socket = connectTls({ host: '127.0.0.1', port: port(), rejectUnauthorized: false });
  sockets.push(socket);
  socket.on('error', () => undefined);
  await once(socket, 'secureConnect');
  return socket;
}

function hello(lane: 'control' | 'bulk' = 'control'): Uint8Array {
  return framed(frameKinds.hello, 0, encodeHello({ ...ownVersions, lane, time: 0, instance: '0'.repeat(16) }));
}

function framed(kind: number, stream: number, body: Uint8Array): Uint8Array {
  const pieces: Uint8Array[] = [];
  const writer = new FrameWriter((bytes) => pieces.push(bytes));
  writer.head(kind, 0, stream, body.length);
  writer.bytes(body);
  writer.flush();
  return Buffer.concat(pieces);
}

test('nodes of the cluster are served', async () => {
  const worker = cluster.node('w');
  expect(textOf(await worker.call(m, echo, x))).toBe('x');
  expect(cluster.refusals).toEqual([]);
});

describe('refused, told why, and told to the log', () => {
  const now = Date.now();
  const subject = `O=${'c'.repeat(25)}, OU=swarm-manager, CN=${idOf('n')}`;
  const certificates: ReadonlyArray<readonly [string, () => Promise<Identity>, string]> = [
    [
      'of another root',
      async () => await member(await clusterWithRoot(now), 'n', 'manager', now),
      'is not, or no more',
    ],
    ['signed by itself', async () => ({ own: await foreignRoot(now, { subject }), roots: [] }), 'is not, or no more'],
    ['of no node', async () => ({ own: await foreignRoot(now), roots: [] }), 'it is no node’s'],
    ['of another cluster under the same root', async () => await ofCluster('d'.repeat(25)), 'of the cluster ddd'],
    ['of a time to come', async () => await listed(now + 2 * HOUR), 'Set the clock that is wrong'],
  ];
  test.each(certificates)('a certificate %s', async (_name, make, problem) => {
    const attacker = daemonOf(await make());
    await expect(attacker.call(m, echo, x)).rejects.toThrow(problem);
    const [event] = await refusals(1);
    expect(event).toMatchObject({ address: '127.0.0.1', code: 'certificate-refused' });
    expect(event?.reason).toContain(problem);
  });

  const ofCluster = (id: string) => member({ ...cluster.cluster, ID: id as ClusterId }, 'n', 'manager', now);
  const listed = async (issuedAt: number): Promise<Identity> => {
    const made = await member(cluster.cluster, 'n', 'manager', issuedAt);
    cluster.nodes.set(made.node.ID, made.node);
    return made;
  };

  test('a certificate that has run out, but for a new one', async () => {
    const late = daemonOf(await listed(now - 100 * DAY));
    await expect(late.call(m, echo, x)).rejects.toThrow('may be called by manager, worker, not by expired');
    expect(await late.call(m, certificateRenew, { request: 'pem' })).toEqual({
      certificate: 'new',
      rootCertificates: [],
    });
    expect(await refusals(1)).toMatchObject([{ nodeId: idOf('n'), method: 'test.echo', code: 'method-forbidden' }]);
  });

  test('a machine without a certificate', async () => {
    const stranger = daemonOf({ roots: [] });
    await expect(stranger.call(m, echo, x)).rejects.toThrow('not by stranger');
    await expect(stranger.call(m, certificateRenew, { request: 'pem' })).rejects.toThrow('not by stranger');
    expect(await refusals(2)).toMatchObject([{ method: 'test.echo' }, { method: 'certificate.renew' }]);
  });

  test('a worker that calls what is for managers, whatever its certificate says', async () => {
    const made = await member(cluster.cluster, 'w', 'manager', now);
    const { Internal } = made.node;
    cluster.nodes.set(made.node.ID, { ...made.node, Internal: { ...Internal, Role: 'worker' } });
    const stream = await daemonOf(made).open(m, talk, x);
    await expect(stream.receive()).rejects.toThrow('may be called by manager, not by worker');
    expect(await refusals(1)).toMatchObject([{ nodeId: idOf('w'), method: 'test.talk', code: 'method-forbidden' }]);
  });

  test('a node that was removed', async () => {
    cluster.nodes.delete(idOf('w'));
    await expect(cluster.node('w').call(m, echo, x)).rejects.toThrow('not by removed');
    expect(await refusals(1)).toMatchObject([{ nodeId: idOf('w'), code: 'method-forbidden' }]);
  });

  test('another program', async () => {
    const socket = connectTcp({ host: '127.0.0.1', port: port() });
    sockets.push(socket);
    socket.on('error', () => undefined);
    socket.write('GET / HTTP/1.1\r\nHost: example\r\n\r\n');
    const [event] = await refusals(1);
    expect(event).toMatchObject({ address: '127.0.0.1', code: 'handshake-failed' });
  });

  test('another program that speaks TLS', async () => {
    const socket = await rawTls();
    socket.write('GET / HTTP/1.1\r\nHost: example\r\n\r\n');
    await once(socket, 'close');
    expect(await refusals(1)).toMatchObject([{ address: '127.0.0.1', code: 'frame-refused' }]);
  });

  test('TLS of another version', async () => {
    const socket = connectTls({ host: '127.0.0.1', port: port(), rejectUnauthorized: false, maxVersion: 'TLSv1.2' });
    sockets.push(socket);
    await expect(once(socket, 'secureConnect')).rejects.toThrow('protocol version');
    expect(await refusals(1)).toMatchObject([{ code: 'handshake-failed' }]);
  });
});

test('a manager that is behind learns what there is before it turns away who has a certificate of the cluster, and for nobody else', async () => {
  const [w, n] = [idOf('w'), idOf('n')];
  const { node } = cluster.memberOf('w');
  let asked = 0;
  const behind = cluster.node('n', {
    learn: async () => {
      asked++;
      cluster.nodes.set(w, node);
    },
  });
  behind.answer(echo, (request) => request);
  await cluster.listen('n', behind);
  cluster.nodes.delete(w);
  expect(textOf(await cluster.node('w').call(n, echo, x))).toBe('x');
  expect([asked, cluster.refusals]).toEqual([1, []]);
  const stranger = await member(await clusterWithRoot(Date.now()), 'x', 'manager', Date.now());
  await expect(daemonOf(stranger).call(n, echo, x)).rejects.toThrow('there is no such node');
  expect(asked).toBe(1);
});

test('a server of another root in the place of the manager gets no call', async () => {
  const posing = await member(await clusterWithRoot(Date.now()), 'm', 'manager', Date.now());
  const attacker = daemonOf(posing);
  const calls: Uint8Array[] = [];
  attacker.answer(echo, (request) => {
    calls.push(request);
    return request;
  });
  const listener = await listenTls({ ...serving(posing, cluster.clock), peers: attacker });
  cluster.ports.set(m, listener.port);
  const worker = cluster.node('w', { judge: judgeByRoot(cluster.cluster.ID, cluster.clock) });
  await expect(worker.call(m, echo, x)).rejects.toThrow('no root that this node trusts certifies it as a manager');
  expect(calls).toEqual([]);
  expect(cluster.refusals).toMatchObject([{ nodeId: m, code: 'certificate-refused' }]);
  attacker.close('the test is over');
  await listener.close();
});

describe('who keeps a place without showing who he is', () => {
  const silent = async (): Promise<Socket> => {
    const socket = connectTcp({ host: '127.0.0.1', port: port() });
    sockets.push(socket);
    socket.on('error', () => undefined);
    await once(socket, 'connect');
    return socket;
  };
  const turns = async (): Promise<void> => {
    for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
  };

  test('loses it when the time for the handshake is over', async () => {
    const gone = once(await silent(), 'close');
    await turns();
    cluster.clock.advance(HANDSHAKE_TIMEOUT_MS);
    await gone;
    expect(await refusals(1)).toMatchObject([{ address: '127.0.0.1', code: 'handshake-failed' }]);
  });

  test('loses it though he has another from the same port, to another address of this machine', async () => {
    const { port } = await cluster.listen('m', manager, { host: '0.0.0.0' });
    const from = { localAddress: '127.0.0.1', localPort: 0 };
    const gone: Promise<unknown>[] = [];
    for (const host of ['127.0.0.1', '127.0.0.2']) {
      const socket = connectTcp({ host, port, ...from });
      sockets.push(socket);
      socket.on('error', () => undefined);
      gone.push(once(socket, 'close'));
      await once(socket, 'connect');
      from.localPort = socket.localPort ?? 0;
    }
    await turns();
    cluster.clock.advance(HANDSHAKE_TIMEOUT_MS);
    await Promise.all(gone);
  });

  test('loses it when the time for strangers is over, though he answers', async () => {
    const socket = await rawTls();
    socket.on('data', () => socket.write(framed(frameKinds.ping, 0, Buffer.alloc(0))));
    socket.write(hello());
    const gone = once(socket, 'close');
    await once(socket, 'data');
    for (let passedMs = 0; passedMs < STRANGER_TIMEOUT_MS; passedMs += 1_000) {
      await turns();
      cluster.clock.advance(1_000);
    }
    await gone;
    expect(cluster.refusals).toMatchObject([{ code: 'handshake-failed', reason: expect.stringContaining('60000 ms') }]);
  });

  test('loses it to others when there are too many, and nodes come through meanwhile', async () => {
    const peers = cluster.node('n');
    peers.answer(echo, (request) => request);
    const listener = await cluster.listen('n', peers, { limits: { unknown: 20, unknownOfOne: 10 } });
    const closed: number[] = [];
    for (let at = 0; at < 30; at++) {
      const socket = connectTcp({ host: '127.0.0.1', port: listener.port });
      sockets.push(socket);
      socket.on('error', () => undefined).on('close', () => closed.push(at));
      await once(socket, 'connect');
    }
    const worker = cluster.node('w');
    expect(textOf(await worker.call(idOf('n'), echo, x))).toBe('x');
    // The oldest; of two that are closed together either may hear of it first, and the last some time after the worker is through.
    const oldest = Array.from({ length: 21 }, (_, at) => at);
    await expect.poll(() => closed.toSorted((a, b) => a - b)).toEqual(oldest);
    await turns();
    expect(closed).toHaveLength(oldest.length);
  });
});

test('a side that asks and never reads is cut before it fills the memory', async () => {
  const worker = cluster.node('w');
  await worker.call(m, echo, x);
  const socket = await rawTls();
  socket.pause();
  socket.write(hello());
  while (manager.connectionCount < 2) await new Promise((resolve) => setImmediate(resolve));
  const flood = Buffer.concat(Array.from({ length: 2_000 }, () => framed(frameKinds.ping, 0, Buffer.alloc(0))));
  const gone = once(socket, 'close');
  const write = (): void => {
    if (socket.writable) socket.write(flood, () => setImmediate(write));
  };
  write();
  while (manager.connectionCount > 1) await new Promise((resolve) => setImmediate(resolve));
  socket.destroy();
  await gone;
  expect(textOf(await worker.call(m, echo, x))).toBe('x');
});

test('a connection proves its key anew: none is resumed', async () => {
  const first = await rawTls();
  const sessions: Buffer[] = [];
  first.on('session', (session: Buffer) => sessions.push(session));
  first.write(hello());
  await once(first, 'data');
  const session = sessions.at(-1);
  const again = connectTls({ host: '127.0.0.1', port: port(), rejectUnauthorized: false, ...(session && { session }) });
  sockets.push(again);
  await once(again, 'secureConnect');
  expect(again.isSessionReused()).toBe(false);
});

test('a worker has few connections that have not greeted: they would take the places of others', async () => {
  const { own, roots } = cluster.memberOf('w');
  const open: TLSSocket[] = [];
  for (let at = 0; at < 40; at++) {
    const socket = connectTls({ ...clientOptions(own, roots), host: '127.0.0.1', port: port() });
    sockets.push(socket);
    open.push(socket.on('error', () => undefined));
    await once(socket, 'secureConnect');
  }
  while (open.filter(({ destroyed }) => !destroyed).length > 8) await new Promise((resolve) => setImmediate(resolve));
  expect(manager.connectionCount).toBeLessThanOrEqual(8);
  expect(textOf(await cluster.node('w').call(m, echo, x))).toBe('x');
});

test('a daemon that has closed tells of nobody any more: it would not end for that', async () => {
  manager.close('the daemon stops');
  cluster.clock.advance(1_000);
  const socket = connectTcp({ host: '127.0.0.1', port: port() });
  sockets.push(socket);
  socket.on('error', () => undefined).write('GET / HTTP/1.1\r\n\r\n');
  await once(socket, 'close');
  expect(cluster.refusals).toEqual([]);
});

test('a connection with a certificate that was replaced ends, and others of the node stay', async () => {
  const old = cluster.node('w');
  const renewed = await member(cluster.cluster, 'w', 'worker', Date.now());
  await old.call(m, echo, x);
  const { Internal, ...node } = renewed.node;
  const { Certificates: before = [] } = cluster.memberOf('w').node.Internal;
  const { Certificates: after = [] } = Internal;
  cluster.nodes.set(idOf('w'), { ...node, Internal: { ...Internal, Certificates: [...before, ...after] } });
  manager.disconnectRefused(idOf('w'));
  expect(manager.connectionCount).toBe(1);
  cluster.nodes.set(idOf('w'), renewed.node);
  manager.disconnectRefused(idOf('w'));
  expect(manager.connectionCount).toBe(0);
  const current = cluster.daemon(renewed, { nodeId: idOf('w') });
  await current.call(m, echo, x);
  manager.disconnectRefused(idOf('w'));
  expect(manager.connectionCount).toBe(1);
});

test('a node that is removed loses its connection at once, and what it had open', async () => {
  const worker = cluster.node('w');
  manager.answer(echo, () => new Promise(() => undefined));
  const call = worker.call(m, echo, x);
  const error = call.catch(({ message }) => message);
  while (manager.greetingOf(idOf('w')) === undefined) await new Promise((resolve) => setImmediate(resolve));
  manager.disconnect(idOf('w'), 'it was removed');
  expect(manager.connectionCount).toBe(0);
  expect(await error).toContain('it was removed');
});
