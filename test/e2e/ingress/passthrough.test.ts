// Passthrough routes and challenges, on the machine's HAProxy and on that of Debian 13. Servers on loopback stand in for the tasks.

import { once } from 'node:events';
import { chmod, mkdtemp, readFile, rm } from 'node:fs/promises';
import http from 'node:http';
import https from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import tls from 'node:tls';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { certificateIssuer } from '../../../src/ingress/acme/issuer.ts';
import { IngressProxy } from '../../../src/ingress/index.ts';
import { parseProcesses, sendCommand } from '../../../src/ingress/runtime-api.ts';
import { isAlive, systemClock } from '../../../src/os/index.ts';
import { createApp } from '../../support/ingress/app.ts';
import { send, startLoad, statusOf, type Target } from '../../support/ingress/client.ts';
import { INSTALL_TIMEOUT_MS, installHaproxy3, requiresMmdebstrap } from '../../support/ingress/debian-haproxy.ts';
import { freePorts } from '../../support/ingress/ports.ts';
import { IngressRecords, NODE_ID } from '../../support/ingress/records.ts';

const THUMBPRINT = 'T'.repeat(43);
const VISITOR = '127.0.0.77';
const CAP_NET_RAW = 1n << 13n;

const issuer = certificateIssuer(Date);
const ca = await issuer.createCa();
const issue = (host: string) => issuer.issue(ca, host, 86_400_000);

let parent: string;
let program: string;
let ports: { HttpPort: number; HttpsPort: number };
let records: IngressRecords;
let proxy: IngressProxy;

const plain = (name: string, path = '/'): Target => ({
  name,
  host: '127.0.0.1',
  port: ports.HttpPort,
  path,
  localAddress: VISITOR,
});
const secure = (name: string): Target => ({ ...plain(name), port: ports.HttpsPort, ca: ca.certificate });

function apply(): Promise<void> {
  proxy.update(records.map, NODE_ID);
  return proxy.applied();
}

async function listen(server: http.Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

const tellClient: http.RequestListener = ({ socket }, response) => response.end(socket.remoteAddress);

/** Adds the service `own`, whose task has a certificate for `host`. */
async function addOwnProxy(labels: Record<string, string | number> = {}, host = 'own.test'): Promise<void> {
  const { certificate: cert, privateKey: key } = await issue(host);
  const port = await listen(https.createServer({ cert, key }, tellClient));
  records.putService('own', { host, port, tls: 'passthrough', ...labels }, 'own');
  records.putTask('own1', 'own', '127.0.0.1');
}

async function addOrdinary(host = 'web.test', labels: Record<string, string> = {}): Promise<void> {
  const { certificate, privateKey } = await issue(host);
  proxy.updateCertificates({ put: [{ Host: host, Pem: `${certificate}\n${privateKey}` }] });
  records.putService('web', { host, port: await listen(createApp('web')), ...labels });
  records.putTask('web1', 'web', '127.0.0.1');
}

async function canUseRawSockets(): Promise<boolean> {
  const { worker } = parseProcesses(await sendCommand(join(parent, 'proxy/sockets/master'), 'show proc'));
  const [, effective] = /CapEff:\s+(\w+)/.exec(await readFile(`/proc/${worker}/status`, 'utf8')) ?? [];
  return (BigInt(`0x${effective}`) & CAP_NET_RAW) !== 0n;
}

function testPassthrough(): void {
  beforeEach(async () => {
    const [HttpPort = 0, HttpsPort = 0] = await freePorts(2);
    ports = { HttpPort, HttpsPort };
    records = new IngressRecords({ ...ports, AcmeThumbprint: THUMBPRINT });
    proxy = new IngressProxy({
      directory: join(parent, 'proxy'),
      program,
      publishAddresses: ['127.0.0.1'],
      sourceAddress: '127.0.0.1',
      supportsOverlay: true,
      unreachableNodes: () => [],
      clock: systemClock(),
      log: { info: () => undefined, warn: (fields, message) => console.error(message, fields) },
      onReport: () => undefined,
    });
  });

  afterEach(async () => {
    await proxy.leave();
    proxy.close();
  });

  test("shares the port with an ordinary route, and both see the visitor's address", async () => {
    await addOwnProxy({
      'plain.host': 'own.test',
      'plain.tls': 'off',
      'plain.port': await listen(http.createServer(tellClient)),
    });
    await addOrdinary();
    await apply();
    expect((await send(secure('own.test'))).body).toBe(VISITOR);
    expect((await send({ ...plain('own.test'), headers: { 'x-real-ip': '127.0.0.9' } })).body).toBe(VISITOR);
    const { echo } = await send(secure('web.test'));
    expect(echo?.headers).toMatchObject({ 'x-forwarded-for': VISITOR, 'x-forwarded-proto': 'https' });
  });

  test('redirects plain HTTP without a route, and refuses a request on the connection of another name', async () => {
    await addOwnProxy();
    await addOrdinary();
    await apply();
    expect((await send(plain('own.test', '/a?b'))).headers.location).toBe(`https://own.test:${ports.HttpsPort}/a?b`);
    expect(await statusOf({ ...secure('web.test'), headers: { host: 'own.test' } })).toBe(421);
  });

  test('an exact host name hides a wildcard', async () => {
    await addOwnProxy({}, '*.apps.test');
    await addOrdinary('web.apps.test');
    await apply();
    expect((await send(secure('Other.apps.test'))).body).toBe(VISITOR);
    expect((await send(secure('web.apps.test'))).echo?.name).toBe('web');
  });

  test('applies an allowlist to connections', async () => {
    await addOwnProxy({ allow: VISITOR });
    await apply();
    expect(await statusOf(secure('own.test'))).toBe(200);
    expect(await statusOf({ ...secure('own.test'), localAddress: '127.0.0.78' })).toBe(0);
  });

  test('gets its capability with the first such route, and fails no request for that', async () => {
    await addOrdinary();
    await apply();
    await expect.poll(() => statusOf(secure('web.test'))).toBe(200);
    expect(await canUseRawSockets()).toBe(false);
    const previous = JSON.parse(await readFile(join(parent, 'proxy/master.json'), 'utf8'));
    const load = startLoad([secure('web.test')], 0);
    await addOwnProxy();
    await apply();
    expect(await canUseRawSockets()).toBe(true);
    expect((await send(secure('own.test'))).body).toBe(VISITOR);
    records.putService('own', { host: 'own.test', port: 1, tls: 'off' }, 'own');
    await apply();
    expect((await load.stop()).failures).toEqual([]);
    await expect.poll(() => isAlive(previous)).toBe(false);
  });

  test('serves a connection that it has accepted before the last such route was removed', async () => {
    await addOwnProxy();
    await addOrdinary();
    await apply();
    const socket = connect(ports.HttpsPort, '127.0.0.1');
    onTestFinished(() => void socket.destroy());
    await once(socket, 'connect');
    records.putService('own', { host: 'own.test', port: 80, tls: 'off' }, 'own');
    await apply();
    const client = tls.connect({ socket, servername: 'web.test', ca: ca.certificate });
    client.write('GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n');
    expect(await text(client)).toMatch(/^HTTP\/1.1 200/);
  });

  test('holds a connection during a planned change, also across a reload', async () => {
    await addOwnProxy();
    await apply();
    records.setChanging('own', true);
    records.putTask('own1', 'own', '127.0.0.1', false);
    await apply();
    const reply = send(secure('own.test'));
    await addOrdinary();
    await apply();
    expect(await Promise.race([reply, delay(200, 'waiting')])).toBe('waiting');
    records.putTask('own2', 'own', '127.0.0.1');
    await apply();
    expect((await reply).body).toBe(VISITOR);
  });

  test("holds a CA's challenges until the first task is ready", async () => {
    const port = await listen(http.createServer(tellClient));
    await addOwnProxy({ 'plain.host': 'own.test', 'plain.tls': 'off', 'plain.port': port });
    records.putTask('own1', 'own', '127.0.0.1', false);
    await apply();
    const overHttp = statusOf(plain('own.test', '/.well-known/acme-challenge/token'));
    const overTls = statusOf({ ...secure('own.test'), ALPNProtocols: ['acme-tls/1', 'http/1.1'] });
    expect([await statusOf(plain('own.test')), await statusOf(secure('own.test'))]).toEqual([503, 0]);
    records.putTask('own1', 'own', '127.0.0.1');
    await apply();
    expect([await overHttp, await overTls]).toEqual([200, 200]);
  });

  test('closes a connection whose wait has run out', async () => {
    await addOwnProxy({ wait: '200ms' });
    records.setChanging('own', true);
    records.putTask('own1', 'own', '127.0.0.1', false);
    await apply();
    await expect(send(secure('own.test'))).rejects.toMatchObject({ code: 'ECONNRESET' });
  });

  test('leaves the challenges of a name to its route, unless the cluster may order its certificate', async () => {
    const port = await listen(http.createServer((_request, response) => response.end('own proof')));
    records.putService('mail', { host: 'mail.test,*.apps.test', port, tls: 'off' }, 'mail');
    records.putTask('mail1', 'mail', '127.0.0.1');
    await addOrdinary('web.apps.test');
    await apply();
    const proofFor = async (name: string) => (await send(plain(name, '/.well-known/acme-challenge/token'))).body;
    for (const name of ['mail.test', 'MAIL.test:80', 'other.apps.test']) expect(await proofFor(name)).toBe('own proof');
    for (const name of ['web.apps.test', 'new.test']) expect(await proofFor(name)).toBe(`token.${THUMBPRINT}`);
  });
}

beforeAll(async () => {
  parent = await mkdtemp(join(tmpdir(), 'ruche-passthrough-'));
  await chmod(parent, 0o755);
});
afterAll(() => rm(parent, { recursive: true, force: true }));

describe("the machine's HAProxy", () => {
  beforeAll(() => {
    program = '/usr/sbin/haproxy';
  });
  testPassthrough();
});

describe("Debian 13's HAProxy", requiresMmdebstrap, () => {
  beforeAll(async () => {
    program = await installHaproxy3(join(parent, 'haproxy-3'));
  }, INSTALL_TIMEOUT_MS);
  testPassthrough();
});
