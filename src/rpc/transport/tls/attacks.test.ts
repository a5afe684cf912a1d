// @slow

import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { clusterWithRoot, DAY, foreignRoot, HOUR, member } from '../../../../test/support/ca/fixtures.ts';
import { byteStream, bytesOf, echo, textOf } from '../../../../test/support/rpc/sample-methods.ts';
import { type Identity, idOf, listenOptionsFor, tlsCluster } from '../../../../test/support/rpc/tls-cluster.ts';
import { clientOptions } from '../../../ca/index.ts';
import type { ClusterId } from '../../../model/index.ts';
import { rootAuthorizer } from '../../../node/identity/peer-authorization.ts';
import { certificateRenew } from '../../protocol/cluster-methods.ts';
import { FrameWriter, frameKinds } from '../framing/frames.ts';
import { encodeHello, localVersions } from '../framing/hello.ts';
import type { Peers } from '../peers/peers.ts';
import { HANDSHAKE_TIMEOUT_MS, UNAUTHENTICATED_TIMEOUT_MS } from './connection-limiter.ts';
import { listenTls } from './listen.ts';

const x = bytesOf('x');
const m = idOf('m');

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let manager: Peers;
const sockets: Socket[] = [];

beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', n: 'manager', w: 'worker' });
  manager = cluster.node('m');
  manager.handleCall(echo, (request) => request);
  manager.handleStream(byteStream, async (stream) => {
    for await (const message of stream) await stream.send(message);
  });
  manager.handleCall(certificateRenew, () => ({ certificate: 'new', rootCertificates: [] }));
  await cluster.listen('m', manager);
});
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await cluster.close();
});

const port = (): number => cluster.ports.get(m) ?? 0;

/** Creates a daemon with this identity that trusts any server. */
function daemonOf(identity: Identity): Peers {
  return cluster.daemon(identity, { authorize: () => 'manager' });
}

/** Waits until the manager has logged this many rejections, and returns them. */
async function waitForRejections(count: number) {
  while (cluster.rejections.length < count) await new Promise((resolve) => setImmediate(resolve));
  return cluster.rejections;
}

async function rawTls(): Promise<TLSSocket> {
  const socket = connectTls({ host: '127.0.0.1', port: port(), rejectUnauthorized: false });
  sockets.push(socket);
  socket.on('error', () => undefined);
  await once(socket, 'secureConnect');
  return socket;
}

function hello(channel: 'control' | 'bulk' = 'control'): Uint8Array {
  return framed(frameKinds.hello, 0, encodeHello({ ...localVersions, channel, time: 0, instance: '0'.repeat(16) }));
}

function framed(kind: number, stream: number, body: Uint8Array): Uint8Array {
  const chunks: Uint8Array[] = [];
  const writer = new FrameWriter((bytes) => chunks.push(bytes));
  writer.header(kind, 0, stream, body.length);
  writer.bytes(body);
  writer.flush();
  return Buffer.concat(chunks);
}

test('serves nodes of the cluster', async () => {
  const worker = cluster.node('w');
  expect(textOf(await worker.call(m, echo, x))).toBe('x');
  expect(cluster.rejections).toEqual([]);
});

describe('rejects and logs', () => {
  const now = Date.now();
  const subject = `O=${'c'.repeat(25)}, OU=swarm-manager, CN=${idOf('n')}`;
  const certificates: ReadonlyArray<readonly [string, () => Promise<Identity>, string]> = [
    [
      'from another root',
      async () => await member(await clusterWithRoot(now), 'n', 'manager', now),
      'was not issued to this node',
    ],
    [
      'that is self-signed',
      async () => ({ credentials: await foreignRoot(now, { subject }), roots: [] }),
      'was not issued to this node',
    ],
    [
      'that is not a node certificate',
      async () => ({ credentials: await foreignRoot(now), roots: [] }),
      'it is not a node certificate',
    ],
    ['from another cluster with the same root', async () => await ofCluster('d'.repeat(25)), 'belongs to cluster ddd'],
    ['that is not valid yet', async () => await registeredMember(now + 2 * HOUR), 'Correct the clock that is wrong'],
  ];
  test.each(certificates)('a certificate %s', async (_name, create, problem) => {
    const attacker = daemonOf(await create());
    await expect(attacker.call(m, echo, x)).rejects.toThrow(problem);
    const [event] = await waitForRejections(1);
    expect(event).toMatchObject({ address: '127.0.0.1', code: 'certificate-rejected' });
    expect(event?.reason).toContain(problem);
  });

  const ofCluster = (id: string) => member({ ...cluster.cluster, ID: id as ClusterId }, 'n', 'manager', now);
  const registeredMember = async (issuedAt: number): Promise<Identity> => {
    const created = await member(cluster.cluster, 'n', 'manager', issuedAt);
    cluster.nodes.set(created.node.ID, created.node);
    return created;
  };

  test('an expired certificate, except for renewal', async () => {
    const expired = daemonOf(await registeredMember(now - 100 * DAY));
    await expect(expired.call(m, echo, x)).rejects.toThrow('may be called by manager, worker, not by expired');
    expect(await expired.call(m, certificateRenew, { request: 'pem' })).toEqual({
      certificate: 'new',
      rootCertificates: [],
    });
    expect(await waitForRejections(1)).toMatchObject([
      { nodeId: idOf('n'), method: 'test.echo', code: 'method-forbidden' },
    ]);
  });

  test('a host without a certificate', async () => {
    const outsider = daemonOf({ roots: [] });
    await expect(outsider.call(m, echo, x)).rejects.toThrow('not by anonymous');
    await expect(outsider.call(m, certificateRenew, { request: 'pem' })).rejects.toThrow('not by anonymous');
    expect(await waitForRejections(2)).toMatchObject([{ method: 'test.echo' }, { method: 'certificate.renew' }]);
  });

  test('a worker that calls a manager-only method, even with a manager certificate', async () => {
    const created = await member(cluster.cluster, 'w', 'manager', now);
    const { Internal } = created.node;
    cluster.nodes.set(created.node.ID, { ...created.node, Internal: { ...Internal, Role: 'worker' } });
    const stream = await daemonOf(created).open(m, byteStream, x);
    await expect(stream.receive()).rejects.toThrow('may be called by manager, not by worker');
    expect(await waitForRejections(1)).toMatchObject([
      { nodeId: idOf('w'), method: 'test.talk', code: 'method-forbidden' },
    ]);
  });

  test('a removed node', async () => {
    cluster.nodes.delete(idOf('w'));
    await expect(cluster.node('w').call(m, echo, x)).rejects.toThrow('not by removed');
    expect(await waitForRejections(1)).toMatchObject([{ nodeId: idOf('w'), code: 'method-forbidden' }]);
  });

  test('a client that does not speak TLS', async () => {
    const socket = connectTcp({ host: '127.0.0.1', port: port() });
    sockets.push(socket);
    socket.on('error', () => undefined);
    socket.write('GET / HTTP/1.1\r\nHost: example\r\n\r\n');
    const [event] = await waitForRejections(1);
    expect(event).toMatchObject({ address: '127.0.0.1', code: 'handshake-failed' });
  });

  test('a TLS client that speaks another protocol', async () => {
    const socket = await rawTls();
    socket.write('GET / HTTP/1.1\r\nHost: example\r\n\r\n');
    await once(socket, 'close');
    expect(await waitForRejections(1)).toMatchObject([{ address: '127.0.0.1', code: 'protocol-violation' }]);
  });

  test('an older TLS version', async () => {
    const socket = connectTls({ host: '127.0.0.1', port: port(), rejectUnauthorized: false, maxVersion: 'TLSv1.2' });
    sockets.push(socket);
    await expect(once(socket, 'secureConnect')).rejects.toThrow('protocol version');
    expect(await waitForRejections(1)).toMatchObject([{ code: 'handshake-failed' }]);
  });
});

test('a stale manager catches up before rejecting a peer, but only if the peer has a certificate from this cluster', async () => {
  const [w, n] = [idOf('w'), idOf('n')];
  const { node } = cluster.memberOf('w');
  let catchUps = 0;
  const stale = cluster.node('n', {
    catchUp: async () => {
      catchUps++;
      cluster.nodes.set(w, node);
    },
  });
  stale.handleCall(echo, (request) => request);
  await cluster.listen('n', stale);
  cluster.nodes.delete(w);
  expect(textOf(await cluster.node('w').call(n, echo, x))).toBe('x');
  expect([catchUps, cluster.rejections]).toEqual([1, []]);
  const outsider = await member(await clusterWithRoot(Date.now()), 'x', 'manager', Date.now());
  await expect(daemonOf(outsider).call(n, echo, x)).rejects.toThrow('the node does not exist or was removed');
  expect(catchUps).toBe(1);
});

test('sends no call to a server that impersonates the manager with another root', async () => {
  const impostor = await member(await clusterWithRoot(Date.now()), 'm', 'manager', Date.now());
  const attacker = daemonOf(impostor);
  const calls: Uint8Array[] = [];
  attacker.handleCall(echo, (request) => {
    calls.push(request);
    return request;
  });
  const listener = await listenTls({ ...listenOptionsFor(impostor, cluster.clock), peers: attacker });
  cluster.ports.set(m, listener.port);
  const worker = cluster.node('w', { authorize: rootAuthorizer(cluster.cluster.ID, cluster.clock) });
  await expect(worker.call(m, echo, x)).rejects.toThrow('the server has no manager certificate from a trusted root');
  expect(calls).toEqual([]);
  expect(cluster.rejections).toMatchObject([{ nodeId: m, code: 'certificate-rejected' }]);
  attacker.close('the test is over');
  await listener.close();
});

describe('an unauthenticated connection', () => {
  const connectSilently = async (): Promise<Socket> => {
    const socket = connectTcp({ host: '127.0.0.1', port: port() });
    sockets.push(socket);
    socket.on('error', () => undefined);
    await once(socket, 'connect');
    return socket;
  };
  const settle = async (): Promise<void> => {
    for (let tick = 0; tick < 20; tick++) await new Promise((resolve) => setImmediate(resolve));
  };

  test('is closed after the handshake timeout', async () => {
    const socketClosed = once(await connectSilently(), 'close');
    await settle();
    cluster.clock.advance(HANDSHAKE_TIMEOUT_MS);
    await socketClosed;
    expect(await waitForRejections(1)).toMatchObject([{ address: '127.0.0.1', code: 'handshake-failed' }]);
  });

  test('is closed even if another connection from the same port goes to a different local address', async () => {
    const { port } = await cluster.listen('m', manager, { host: '0.0.0.0' });
    const from = { localAddress: '127.0.0.1', localPort: 0 };
    const socketClosed: Promise<unknown>[] = [];
    for (const host of ['127.0.0.1', '127.0.0.2']) {
      const socket = connectTcp({ host, port, ...from });
      sockets.push(socket);
      socket.on('error', () => undefined);
      socketClosed.push(once(socket, 'close'));
      await once(socket, 'connect');
      from.localPort = socket.localPort ?? 0;
    }
    await settle();
    cluster.clock.advance(HANDSHAKE_TIMEOUT_MS);
    await Promise.all(socketClosed);
  });

  test('is closed after the unauthenticated timeout, even if it responds to pings', async () => {
    const socket = await rawTls();
    socket.on('data', () => socket.write(framed(frameKinds.ping, 0, Buffer.alloc(0))));
    socket.write(hello());
    const socketClosed = once(socket, 'close');
    await once(socket, 'data');
    for (let passedMs = 0; passedMs < UNAUTHENTICATED_TIMEOUT_MS; passedMs += 1_000) {
      await settle();
      cluster.clock.advance(1_000);
    }
    await socketClosed;
    expect(cluster.rejections).toMatchObject([{ code: 'handshake-failed', reason: expect.stringContaining('60 s') }]);
  });

  test('is evicted when there are too many, while nodes can still connect', async () => {
    const peers = cluster.node('n');
    peers.handleCall(echo, (request) => request);
    const listener = await cluster.listen('n', peers, { limits: { maxUnauthenticated: 20, maxPerSource: 10 } });
    const closed: number[] = [];
    for (let at = 0; at < 30; at++) {
      const socket = connectTcp({ host: '127.0.0.1', port: listener.port });
      sockets.push(socket);
      socket.on('error', () => undefined).on('close', () => closed.push(at));
      await once(socket, 'connect');
    }
    const worker = cluster.node('w');
    expect(textOf(await worker.call(idOf('n'), echo, x))).toBe('x');
    // The oldest connections are evicted. Their close events may arrive in any order, and the last may follow the
    // worker's call.
    const oldest = Array.from({ length: 21 }, (_, at) => at);
    await expect.poll(() => closed.toSorted((a, b) => a - b)).toEqual(oldest);
    await settle();
    expect(closed).toHaveLength(oldest.length);
  });
});

test('disconnects a peer that sends requests without reading, before it exhausts memory', async () => {
  const worker = cluster.node('w');
  await worker.call(m, echo, x);
  const socket = await rawTls();
  socket.pause();
  socket.write(hello());
  while (manager.connectionCount < 2) await new Promise((resolve) => setImmediate(resolve));
  const flood = Buffer.concat(Array.from({ length: 2_000 }, () => framed(frameKinds.ping, 0, Buffer.alloc(0))));
  const socketClosed = once(socket, 'close');
  const write = (): void => {
    if (socket.writable) socket.write(flood, () => setImmediate(write));
  };
  write();
  while (manager.connectionCount > 1) await new Promise((resolve) => setImmediate(resolve));
  socket.destroy();
  await socketClosed;
  expect(textOf(await worker.call(m, echo, x))).toBe('x');
});

test('never resumes a TLS session', async () => {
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

test("limits a worker's connections that have not sent a hello", async () => {
  const { credentials, roots } = cluster.memberOf('w');
  const open: TLSSocket[] = [];
  for (let at = 0; at < 40; at++) {
    const socket = connectTls({ ...clientOptions(credentials, roots), host: '127.0.0.1', port: port() });
    sockets.push(socket);
    open.push(socket.on('error', () => undefined));
    await once(socket, 'secureConnect');
  }
  while (open.filter(({ destroyed }) => !destroyed).length > 8) await new Promise((resolve) => setImmediate(resolve));
  expect(manager.connectionCount).toBeLessThanOrEqual(8);
  expect(textOf(await cluster.node('w').call(m, echo, x))).toBe('x');
});

test('logs no rejections after closing, because their timers would keep the daemon running', async () => {
  manager.close('the daemon is stopping');
  cluster.clock.advance(1_000);
  const socket = connectTcp({ host: '127.0.0.1', port: port() });
  sockets.push(socket);
  socket.on('error', () => undefined).write('GET / HTTP/1.1\r\n\r\n');
  await once(socket, 'close');
  expect(cluster.rejections).toEqual([]);
});

test("closes connections that use a replaced certificate and keeps the node's other connections", async () => {
  const old = cluster.node('w');
  const renewed = await member(cluster.cluster, 'w', 'worker', Date.now());
  await old.call(m, echo, x);
  const { Internal, ...node } = renewed.node;
  const { Certificates: before = [] } = cluster.memberOf('w').node.Internal;
  const { Certificates: after = [] } = Internal;
  cluster.nodes.set(idOf('w'), { ...node, Internal: { ...Internal, Certificates: [...before, ...after] } });
  manager.disconnectUnauthorized(idOf('w'));
  expect(manager.connectionCount).toBe(1);
  cluster.nodes.set(idOf('w'), renewed.node);
  manager.disconnectUnauthorized(idOf('w'));
  expect(manager.connectionCount).toBe(0);
  const current = cluster.daemon(renewed, { nodeId: idOf('w') });
  await current.call(m, echo, x);
  manager.disconnectUnauthorized(idOf('w'));
  expect(manager.connectionCount).toBe(1);
});

test("immediately closes a removed node's connection and fails its calls", async () => {
  const worker = cluster.node('w');
  manager.handleCall(echo, () => new Promise(() => undefined));
  const call = worker.call(m, echo, x);
  const error = call.catch(({ message }) => message);
  while (manager.helloOf(idOf('w')) === undefined) await new Promise((resolve) => setImmediate(resolve));
  manager.disconnect(idOf('w'), 'it was removed');
  expect(manager.connectionCount).toBe(0);
  expect(await error).toContain('it was removed');
});
