import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import https from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { createRoot, issueNodeCertificate } from '../ca/index.ts';
import type { ClusterId, NodeId } from '../model/index.ts';
import { type Api, createApi } from './api.ts';
import type { ApiEvent, ApiPorts } from './ports.ts';

let directory = '';
let api: Api | undefined;
let publish: (event: ApiEvent) => void = () => undefined;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-api-'));
  api = createApi(ports());
});

afterEach(async () => {
  await api?.close(0);
  await rm(directory, { recursive: true });
});

function ports(): ApiPorts {
  const version = { version: '0.0.0', gitCommit: '', buildTime: '', kernelVersion: '', arch: '', runtime: '' };
  const unused = () => {
    throw new Error('not used by these tests');
  };
  return {
    clock: new ManualClock(),
    random: new SeededRandom(1),
    log: { warn: unused, error: unused },
    swarm: {
      membership: () => ({ kind: 'inactive' }),
      manager: () => undefined,
      init: unused,
      forceNewCluster: unused,
      hasLostManagers: unused,
      join: unused,
      leave: unused,
      changeRoot: unused,
      changeUnlockKey: unused,
      unlock: unused,
      newJoinToken: unused,
      interfaces: () => [],
      watchCommits: () => () => undefined,
    },
    logs: { taskLogs: unused },
    backup: unused,
    usage: { queryUsage: () => Promise.reject(new Error('unexpected usage query')) },
    engineInfo: {
      info: async () => ({ Name: 'hive-1', Warnings: ['mind the gap'] }),
      version: () => ({ ...version, components: [] }),
      watchEvents: (listener) => {
        publish = listener;
        return () => undefined;
      },
    },
  };
}

const event: ApiEvent = {
  Type: 'container',
  Action: 'start',
  Actor: { ID: 'c1', Attributes: {} },
  scope: 'local',
  time: 1,
  timeNano: 1,
};

function get(options: https.RequestOptions, isTls = false): Promise<http.IncomingMessage> {
  return new Promise((resolve, reject) => {
    (isTls ? https : http).get({ agent: false, ...options }, resolve).once('error', reject);
  });
}

async function readText(response: http.IncomingMessage): Promise<string> {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) text += chunk;
  return text;
}

test('serves the same API on several listeners', async () => {
  const sockets = [join(directory, 'a.sock'), join(directory, 'b.sock')];
  for (const path of sockets) expect(await api?.listen({ kind: 'unix', path })).toBe(`unix://${path}`);
  for (const socketPath of sockets) {
    expect(JSON.parse(await readText(await get({ socketPath, path: '/info' })))).toMatchObject({
      Name: 'hive-1',
      Swarm: { LocalNodeState: 'inactive', NodeID: '', RemoteManagers: null },
      Warnings: ['mind the gap'],
    });
  }
});

test('streams engine events and ends the stream when the API stops', async () => {
  const socketPath = join(directory, 'api.sock');
  await api?.listen({ kind: 'unix', path: socketPath });
  const response = await get({ socketPath, path: '/events' });
  response.setEncoding('utf8');
  publish(event);
  const [line] = await once(response, 'data');
  expect(JSON.parse(line)).toEqual(event);
  const ended = once(response, 'end');
  await api?.close();
  await ended;
  await expect(get({ socketPath, path: '/_ping' })).rejects.toThrow('ENOENT');
});

test('a TLS listener serves only clients with a certificate from the CA', async () => {
  const now = Date.now();
  const root = await createRoot(now);
  const identity = { nodeId: 'n1' as NodeId, clusterId: 'c1' as ClusterId, role: 'manager' as const };
  const credentials = await issueNodeCertificate(root, identity, { now, expiryMs: 3_600_000 });
  const tls = { ca: root.certificate, cert: credentials.certificate, key: credentials.privateKey };
  const address = await api?.listen({ kind: 'tcp', host: '127.0.0.1', port: 0, tls });
  const { port } = new URL(address ?? '');
  const target = { host: '127.0.0.1', port, servername: 'swarm-manager', ca: root.certificate, path: '/_ping' };
  const response = await get({ ...target, cert: credentials.certificate, key: credentials.privateKey }, true);
  expect(await readText(response)).toBe('OK');
  await expect(get(target, true)).rejects.toThrow(/certificate required|ECONNRESET|socket hang up|EPROTO/);
  const otherRoot = await createRoot(now);
  const foreign = await issueNodeCertificate(otherRoot, identity, { now, expiryMs: 3_600_000 });
  await expect(get({ ...target, cert: foreign.certificate, key: foreign.privateKey }, true)).rejects.toThrow();
});

test('a plain loopback listener rejects requests from web pages', async () => {
  const address = await api?.listen({ kind: 'tcp', host: '127.0.0.1', port: 0, insecureLoopback: true });
  const { port } = new URL(address ?? '');
  const request = async (headers: Record<string, string>) =>
    (await get({ host: '127.0.0.1', port, path: '/_ping', headers })).statusCode;
  expect(await request({})).toBe(200);
  expect(await request({ host: 'evil.example' })).toBe(403);
  expect(await request({ origin: 'https://evil.example' })).toBe(403);
});

test.each([
  ['GET', '/plugins/privileges?remote=foo'],
  ['POST', '/plugins/pull?remote=foo'],
  ['POST', '/plugins/create'],
  ['POST', '/plugins/foo/enable'],
  ['DELETE', '/plugins/foo'],
])('%s %s fails with 501 and names the feature', async (method, path) => {
  const socketPath = join(directory, 'api.sock');
  await api?.listen({ kind: 'unix', path: socketPath });
  const response = await get({ socketPath, path, method });
  expect([response.statusCode, JSON.parse(await readText(response)).message]).toEqual([
    501,
    'managing plugins (docker plugin) is not implemented yet',
  ]);
});

test('lists no plugins and returns 404 for a plugin name', async () => {
  const socketPath = join(directory, 'api.sock');
  await api?.listen({ kind: 'unix', path: socketPath });
  const request = async (path: string) => {
    const response = await get({ socketPath, path });
    return [response.statusCode, JSON.parse(await readText(response))];
  };
  expect(await request('/plugins')).toEqual([200, []]);
  expect(await request('/plugins/vieux/sshfs:latest/json')).toEqual([
    404,
    { message: 'plugin "vieux/sshfs:latest" not found' },
  ]);
});

test('finds the predefined networks on any node and returns 404 for an unknown one', async () => {
  const socketPath = join(directory, 'api.sock');
  await api?.listen({ kind: 'unix', path: socketPath });
  const request = async (name: string) => {
    const response = await get({ socketPath, path: `/networks/${name}?scope=swarm` });
    const { message, Id } = JSON.parse(await readText(response));
    return [response.statusCode, message ?? Id];
  };
  expect(await request('host')).toEqual([200, 'host']);
  expect(await request('bridge')).toEqual([200, 'bridge']);
  expect(await request('nope')).toEqual([404, 'network nope not found']);
});
