// @slow

import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { issueServerCertificate, newAuthority } from '../../test/support/ca/endpoint.ts';
import { v1 } from '../contract/index.ts';
import { type DaemonAddress, dockerAddress, formatAddress } from './address.ts';
import { callApi, downloadTo, fetchApi, putBytes, streamTransport, upgradeApi, uploadTo } from './api-client.ts';
import { LoginContext } from './context.ts';
import { fingerprintOf } from './endpoint-ca.ts';
import { type FailoverTiming, withFailover, withoutFailover } from './failover.ts';
import { tokenAddress } from './token-address.ts';

const SESSION = '/ruche/v1/session';
const TOKEN = 'ruche_secret';
const authority = await newAuthority();
const ca = authority.certificate;

/** No time limit expires unless a test shortens it. */
const patient = { headStartMs: 60_000, activeHeadStartMs: 60_000, fallbackMs: 60_000, probeTimeoutMs: 60_000 };
const impatient = { headStartMs: 10, activeHeadStartMs: 10, checkIntervalMs: 10 };

async function startManager(name: string, URLs: string[], hosts = ['127.0.0.1'], issuer = authority) {
  const state = {
    hasLeader: true,
    isFrozen: false,
    ready: Promise.resolve(),
    probes: 0,
    serveCa: ((_request, response) => response.end(JSON.stringify({ CACertificate: ca }))) as RequestListener,
    maxProbes: Number.POSITIVE_INFINITY,
    /** The requests other than probes and downloads of the CA. */
    requests: [] as string[],
    tokens: [] as unknown[],
    handle: ((_request, response) => response.end(JSON.stringify(name))) as RequestListener,
  };
  const server = createServer(await issueServerCertificate(issuer, hosts), async (request, response) => {
    await state.ready;
    if (request.headers.authorization !== undefined) state.tokens.push(request.headers.authorization);
    if (request.url === SESSION) state.probes++;
    if (state.isFrozen || state.probes > state.maxProbes) return;
    if (request.url === SESSION) return void response.end(JSON.stringify({ URLs, HasLeader: state.hasLeader }));
    if (request.url === '/ruche/v1/login') return state.serveCa(request, response);
    state.requests.push(`${request.method} ${request.url}`);
    state.handle(request, response);
  });
  server.on('upgrade', (_request, socket) => {
    socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    socket.on('error', () => socket.destroy()).resume();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const stop = () => void server.close().closeAllConnections();
  onTestFinished(stop);
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  URLs.push(`https://${host}`);
  return Object.assign(state, { host, stop });
}

/** Starts the managers `a` and `b`, and logs in to `a`. Each call of `connect` stands for a new command. */
async function startCluster(hosts = ['127.0.0.1']) {
  const URLs: string[] = [];
  const [a, b] = [await startManager('a', URLs, hosts), await startManager('b', URLs, hosts)];
  const env = { DOCKER_CONFIG: await mkdtemp(join(tmpdir(), 'ruche-failover-')) };
  onTestFinished(() => rm(env.DOCKER_CONFIG, { recursive: true }));
  const files = { ca, ...(await issueServerCertificate(authority, ['user'])) };
  const logIn = (host: string, ...others: string[]) =>
    new LoginContext('test', `tcp://${host}`, env).save(
      files,
      others.map((other) => new URL(`tcp://${other}`)),
    );
  logIn(a.host, b.host);
  const notices: string[] = [];
  const stored = () => dockerAddress({ context: 'test' }, env) ?? '';
  const connect = (timing: Partial<FailoverTiming> = {}) =>
    withFailover(stored(), (notice) => notices.push(notice), { ...patient, checkIntervalMs: 60_000, ...timing });
  return { a, b, URLs, notices, connect, logIn, dockerHost: () => formatAddress(stored()) };
}

test('stays with a manager that works, and contacts no other', async () => {
  const { b, connect, notices } = await startCluster();
  const daemon = connect();
  expect([await fetchApi(daemon, '/x'), await fetchApi(daemon, '/x', { body: {} })]).toEqual(['a', 'a']);
  expect([b.requests, notices]).toEqual([[], []]);
});

type Manager = Awaited<ReturnType<typeof startManager>>;

test.each<[string, (manager: Manager) => unknown]>([
  ['has stopped', (manager) => manager.stop()],
  ['is frozen', (manager) => Object.assign(manager, { isFrozen: true })],
  ['has no leader', (manager) => Object.assign(manager, { hasLeader: false })],
])('sends a write to another manager, and repairs the docker context, if the first %s', async (_state, fail) => {
  const { a, b, connect, notices, dockerHost } = await startCluster();
  fail(a);
  expect(await fetchApi(connect(impatient), '/x', { body: {} })).toBe('b');
  expect([a.requests, b.requests, dockerHost()]).toEqual([[], ['POST /x'], `tcp://${b.host}`]);
  expect(notices).toEqual([expect.stringContaining(`Using ${b.host}`), expect.stringContaining('context "test"')]);
});

test('uses a manager without a leader if no other has one, even while another one hangs', async () => {
  const { a, b, connect } = await startCluster();
  a.hasLeader = false;
  b.isFrozen = true;
  expect(await fetchApi(connect({ fallbackMs: 10 }), '/x')).toBe('a');
});

test('names every manager if none responds, and leaves the context alone', async () => {
  const { a, b, connect, dockerHost } = await startCluster();
  a.stop();
  b.stop();
  const { message } = await fetchApi<never>(connect(), '/x').catch((error: Error) => error);
  for (const { host } of [a, b]) expect(message).toContain(`${host}: connect ECONNREFUSED`);
  expect(dockerHost()).toBe(`tcp://${a.host}`);
});

test('learns of a new manager, also with a context that remembers none', async () => {
  const { a, b, URLs, connect, logIn } = await startCluster();
  logIn(a.host);
  await startManager('c', URLs);
  await fetchApi(connect(), '/x');
  a.stop();
  b.stop();
  expect(await fetchApi(connect(), '/x')).toBe('c');
});

test('does not overwrite a login that was made while the command ran', async () => {
  const { a, connect, logIn, dockerHost } = await startCluster();
  const daemon = connect();
  logIn('other.example:2378');
  a.stop();
  expect([await fetchApi(daemon, '/x'), dockerHost()]).toEqual(['b', 'tcp://other.example:2378']);
});

test('accepts a certificate for the name of the login at any manager, but does not give docker that address', async () => {
  const { a, b, connect, logIn, dockerHost } = await startCluster(['localhost']);
  const name = a.host.replace('127.0.0.1', 'localhost');
  logIn(name, b.host);
  a.stop();
  expect([await fetchApi(connect(), '/x'), dockerHost()]).toEqual(['b', `tcp://${name}`]);
});

test('a command for one node does not move', async () => {
  const { a, connect } = await startCluster();
  a.stop();
  await expect(fetchApi(withoutFailover(connect()), '/swarm/leave', { body: {} })).rejects.toThrow('cannot reach');
});

test.each<[string, (manager: Manager) => RequestListener]>([
  ['stops within the response', (manager) => (_request, response) => response.write('"half', manager.stop)],
  ['freezes', (manager) => () => Object.assign(manager, { isFrozen: true })],
  [
    'loses its leader',
    (manager) => (_request, response) => {
      manager.hasLeader = false;
      response.writeHead(503).end('{}');
    },
  ],
])('repeats a read if its manager %s', async (_failure, handler) => {
  const { a, connect } = await startCluster();
  a.handle = handler(a);
  const daemon = connect({ activeHeadStartMs: 10, checkIntervalMs: 10 });
  expect(await fetchApi(daemon, '/x')).toBe('b');
});

test('does not repeat a write whose outcome is unknown', async () => {
  const { a, b, connect } = await startCluster();
  const daemon = connect();
  a.handle = (_request, response) => response.writeHead(503).end('{}');
  expect(await callApi(daemon, '/x', { method: 'DELETE' })).toMatchObject({ status: 503 });
  a.handle = a.stop;
  await expect(fetchApi(daemon, '/x', { body: {} })).rejects.toThrow('may have taken effect');
  expect([a.requests, b.requests]).toEqual([['DELETE /x', 'POST /x'], []]);
});

test('a stream fails when its manager freezes, and the next one opens on another manager', async () => {
  const { a, b, connect } = await startCluster();
  a.handle = (_request, response) => response.write('line');
  const unfreeze = Promise.withResolvers<void>();
  // Until the stream is open, a slow response must not make the client move.
  b.ready = unfreeze.promise;
  const transport = streamTransport(connect({ activeHeadStartMs: 10, checkIntervalMs: 10 }));
  const open = async () => Readable.from((await transport.open('/feed', new AbortController().signal)).chunks);
  const first = await open();
  a.isFrozen = true;
  unfreeze.resolve();
  await expect(text(first)).rejects.toThrow();
  expect(await text(await open())).toBe('"b"');
});

/** Returns a client that probes its only manager often. The probes time out only once `freeze` has been called. */
async function connectWatchfully() {
  const a = await startManager('a', []);
  const timing = { ...patient, checkIntervalMs: 10 };
  const daemon = withFailover((await tokenAddress(variables(a))) ?? '', () => undefined, timing);
  const freeze = () => {
    // A probe that is on its way still has the long deadline.
    a.maxProbes = a.probes + 1;
    timing.probeTimeoutMs = 20;
  };
  return { a, daemon, freeze };
}

const bytes = () => Readable.from([Buffer.from('data')]);

test.each<[string, (daemon: DaemonAddress) => Promise<unknown>]>([
  ['a write without a deadline', (daemon) => fetchApi(daemon, '/x', { body: {}, timeoutMs: 0 })],
  [
    'the upload of a layer',
    (daemon) => putBytes(daemon, v1('PUT /layers/{id}', { id: 'x' }), bytes(), new AbortController().signal),
  ],
  ['the upload of an archive', (daemon) => uploadTo(daemon, '/x', bytes())],
])('%s fails if its manager freezes', async (_request, send) => {
  const { a, daemon, freeze } = await connectWatchfully();
  a.handle = freeze;
  await expect(send(daemon)).rejects.toThrow(/stopped responding.*may have taken effect/);
});

test('a download fails and leaves no file if its manager freezes', async () => {
  const { a, daemon, freeze } = await connectWatchfully();
  const directory = await mkdtemp(join(tmpdir(), 'ruche-download-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  a.handle = (_request, response) => response.write('half', freeze);
  await expect(downloadTo(join(directory, 'file'), daemon, '/x', {})).rejects.toThrow('file was not written');
  expect(await readdir(directory)).toEqual([]);
});

test('an upgraded stream outlasts the leader of its manager, but fails if the manager freezes', async () => {
  const { a, daemon, freeze } = await connectWatchfully();
  const socket = await upgradeApi(daemon, '/exec');
  a.hasLeader = false;
  const { probes } = a;
  await expect.poll(() => a.probes, { timeout: 30_000 }).toBeGreaterThan(probes + 3);
  expect(socket.destroyed).toBe(false);
  freeze();
  await expect(text(socket)).rejects.toThrow('stopped responding');
});

const variables = (...managers: readonly Manager[]) => ({
  RUCHE_URL: managers.map(({ host }) => `https://${host}`).join(),
  RUCHE_TOKEN: `${TOKEN}\n`,
  RUCHE_FINGERPRINT: fingerprintOf(ca),
});
const readWith = async (env: Record<string, string>) =>
  fetchApi(
    withFailover((await tokenAddress(env)) ?? '', () => undefined),
    '/x',
  );

test('the variables of a pipeline reach any of their addresses', async () => {
  const { a, b } = await startCluster();
  a.stop();
  expect(await readWith(variables(a, b))).toBe('b');
  expect(new Set(b.tokens)).toEqual(new Set([`Bearer ${TOKEN}`]));
});

test('a token is never sent to an unverified server', async () => {
  vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
  onTestFinished(() => void vi.unstubAllEnvs());
  const other = await newAuthority();
  const genuine = await startManager('genuine', []);
  // Anyone can serve the cluster's public CA certificate.
  const impostor = await startManager('impostor', [], ['127.0.0.1'], other);
  const misnamed = await startManager('misnamed', [], ['other.example']);
  await expect(readWith(variables(impostor))).rejects.toThrow('the token was not sent');
  await expect(readWith(variables(misnamed))).rejects.toThrow('does not match');
  for (const RUCHE_FINGERPRINT of ['', fingerprintOf(other.certificate)])
    await expect(readWith({ ...variables(genuine), RUCHE_FINGERPRINT })).rejects.toThrow('the token was not sent');
  expect([genuine.tokens, impostor.tokens, misnamed.tokens]).toEqual([[], [], []]);
});

test('a self-signed certificate is reported as unverified, and not as a network problem', async () => {
  const { certificate: cert, privateKey: key } = await newAuthority();
  const server = createServer({ cert, key });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const RUCHE_URL = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await expect(readWith({ RUCHE_URL, RUCHE_TOKEN: TOKEN })).rejects.toThrow('the token was not sent');
});

test('a token does not follow a redirect, or the list of managers, to an unverified server', async () => {
  const { a, b, URLs } = await startCluster();
  const impostor = await startManager('impostor', URLs, ['127.0.0.1'], await newAuthority());
  a.handle = (_request, response) => response.writeHead(307, { location: `https://${impostor.host}/x` }).end();
  const daemon = withFailover((await tokenAddress(variables(a))) ?? '', () => undefined, {
    ...patient,
    checkIntervalMs: 60_000,
  });
  expect(await callApi(daemon, '/x')).toMatchObject({ status: 307 });
  a.stop();
  b.stop();
  await expect(fetchApi(daemon, '/x')).rejects.toThrow(`cannot verify the certificate of tcp://${impostor.host}`);
  expect(impostor.tokens).toEqual([]);
});

test.each([
  ['<html>', 'its response is not JSON'],
  ['null', 'its response is not an object'],
  ['{"CACertificate": "junk"}', 'its CA certificate is invalid'],
  [' '.repeat(100_000), 'its response has more than'],
])('names what is wrong with the response of an unverified server (%#)', async (body, reason) => {
  const server = await startManager('server', []);
  server.serveCa = (_request, response) => response.end(body);
  await expect(readWith(variables(server))).rejects.toThrow(reason);
});

test.each([
  [{ RUCHE_URL: 'a' }, 'RUCHE_TOKEN is empty'],
  [{ RUCHE_TOKEN: TOKEN }, 'RUCHE_URL is empty'],
  [{ RUCHE_ID_TOKEN: 'a.b.c' }, 'RUCHE_URL is empty'],
  [{ RUCHE_URL: 'a', RUCHE_TOKEN: TOKEN, RUCHE_ID_TOKEN: 'a.b.c' }, 'unset one'],
  [{ RUCHE_URL: 'a', RUCHE_AUDIENCE: 'sts.example' }, 'RUCHE_AUDIENCE is invalid'],
  [{ RUCHE_URL: 'a', RUCHE_AUDIENCE: 'ruche:ci:1' }, 'id-token: write'],
  [{ RUCHE_URL: 'http://a', RUCHE_TOKEN: TOKEN }, 'RUCHE_URL is invalid'],
  [{ RUCHE_URL: TOKEN, RUCHE_TOKEN: TOKEN }, 'RUCHE_URL is invalid'],
  [{ RUCHE_URL: 'a', RUCHE_TOKEN: 'a\nb' }, 'RUCHE_TOKEN is invalid'],
  [{ RUCHE_URL: 'a', RUCHE_TOKEN: TOKEN, RUCHE_FINGERPRINT: 'abc' }, 'RUCHE_FINGERPRINT is invalid'],
])('rejects the variables %j', async (env, message) => {
  await expect(tokenAddress(env)).rejects.toThrow(message);
});

test('a job logs in at a manager that has a leader, and not at a server with another CA', async () => {
  const URLs: string[] = [];
  const impostor = await startManager('impostor', [], ['127.0.0.1'], await newAuthority());
  const [a, b] = [await startManager('a', URLs), await startManager('b', URLs)];
  a.serveCa = (_request, response) => response.end(JSON.stringify({ CACertificate: ca, HasLeader: false }));
  b.handle = (_request, response) => response.end(JSON.stringify({ TTLSeconds: 3_600 }));
  await tokenAddress({ ...variables(impostor, a, b), RUCHE_TOKEN: '', RUCHE_ID_TOKEN: 'a.b.c' });
  expect([impostor.requests, a.requests, b.requests]).toEqual([[], [], ['POST /ruche/v1/login/ci']]);
});
