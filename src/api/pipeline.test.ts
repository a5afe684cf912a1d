// @slow

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import https from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { StubEngine, sendJson } from '../../test/support/engine/docker/stub-engine.ts';
import { createRoot, issueNodeCertificate } from '../ca/index.ts';
import type { ClusterId, NodeId } from '../model/index.ts';
import { type Api, createApi } from './api.ts';
import { createEmbeddedBackend } from './docker/engine/index.ts';
import { createDockerProxy } from './docker/proxy/index.ts';
import type { EngineBackend } from './engine-routes.ts';
import type { Caller } from './http/exchange.ts';
import type { Middleware } from './http/pipeline.ts';
import { json } from './http/response.ts';
import type { Route } from './http/route.ts';
import type { ApiPorts } from './ports.ts';
import { routeTable } from './routes.ts';

/** The route table of the API under test, and every handler or dependency that a request has reached. */
const spy = { routes: [] as readonly Route[], reached: [] as string[] };

function recorded<A extends unknown[], R>(name: string, handler: (...args: A) => R): (...args: A) => R {
  return (...args) => {
    spy.reached.push(name);
    return handler(...args);
  };
}

/** The real route table, with handlers that record their calls. */
const recordedRoutes: typeof routeTable = (...args) => {
  spy.routes = routeTable(...args);
  return spy.routes.map((route) => ({
    ...route,
    handle: recorded(`${route.method} ${route.path}`, route.handle),
    ...(route.upgrade && { upgrade: recorded(`upgrade ${route.path}`, route.upgrade) }),
  }));
};

let directory: string;
let dockerEngine: StubEngine;
let api: Api;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-pipeline-'));
  dockerEngine = await StubEngine.start({
    handle: (_call, response) => sendJson(response, 201, {}),
    upgrade: (_call, socket) => socket.end('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n'),
  });
});

afterEach(async () => {
  await api.close(0);
  await dockerEngine.stop();
  await rm(directory, { recursive: true });
});

/** Returns a dependency that records every use of it. Its methods do nothing. */
function recording(name: string): never {
  const get = (_target: object, key: string | symbol) => {
    spy.reached.push(`${name}.${String(key)}`);
    return () => () => undefined;
  };
  return new Proxy({}, { get }) as never;
}

const backends = {
  embedded: () =>
    createEmbeddedBackend(recording('engine'), recording('images'), recording('networks'), recording('aliases')),
  docker: () => createDockerProxy(dockerEngine.connection()),
};

type Client = https.RequestOptions;

/** Each function starts a listener and returns the options to connect to it, and the caller that the pipeline should see. */
const listeners: Record<
  Extract<Caller['kind'], 'unix' | 'tcp' | 'tls'>,
  () => Promise<{ client: Client; caller: unknown }>
> = {
  async unix() {
    const socketPath = join(directory, 'api.sock');
    await api.listen({ kind: 'unix', path: socketPath });
    return { client: { socketPath }, caller: { kind: 'unix' } };
  },
  async tcp() {
    const host = '127.0.0.1';
    const { port } = new URL(await api.listen({ kind: 'tcp', host, port: 0, insecureLoopback: true }));
    return { client: { host, port }, caller: { kind: 'tcp', address: host } };
  },
  async tls() {
    const now = Date.now();
    const root = await createRoot(now);
    const issue = async (nodeId: string) => {
      const identity = { nodeId: nodeId as NodeId, clusterId: 'c1' as ClusterId, role: 'manager' as const };
      const { certificate, privateKey } = await issueNodeCertificate(root, identity, { now, expiryMs: 3_600_000 });
      return { ca: root.certificate, cert: certificate, key: privateKey };
    };
    const host = '127.0.0.1';
    const { port } = new URL(await api.listen({ kind: 'tcp', host, port: 0, tls: await issue('server') }));
    return {
      client: { host, port, servername: 'swarm-manager', ...(await issue('alice')) },
      caller: { kind: 'tls', address: host, subject: expect.stringContaining('CN=alice') },
    };
  },
};

function start(engine: EngineBackend, ...middleware: Middleware[]): void {
  const ports: ApiPorts = {
    clock: new ManualClock(),
    random: new SeededRandom(1),
    log: recording('log'),
    swarm: recording('swarm'),
    logs: recording('logs'),
    backup: () => Promise.reject(new Error('unexpected backup')),
    usage: recording('usage'),
    engineInfo: {
      info: recorded('info', async () => ({ Name: 'node' })),
      version: () => ({ version: '0.0.0' }) as never,
    },
    engine,
    middleware,
  };
  api = createApi(ports, recordedRoutes);
  // Creating the API reads the version and subscribes to events.
  spy.reached.length = 0;
}

const upgradeHeaders = { Connection: 'Upgrade', Upgrade: 'tcp' };

/** Sends a request and returns the status of the response. */
async function send(client: Client, request: Client, body?: string): Promise<number | undefined> {
  const sent = (client.cert === undefined ? http : https).request({ ...client, ...request }).end(body);
  const [response, socket] = await Promise.race([once(sent, 'response'), once(sent, 'upgrade')]);
  if (socket === undefined) await text(response);
  else socket.destroy();
  return response.statusCode;
}

/** Requests that no handler serves: method, URL, and the resource and verb that the pipeline should see. */
const irregularRequests = [
  ['GET', '/v1.51/nosuch', 'unknown', 'unknown'],
  ['PATCH', '/containers/x/json', 'unknown', 'unknown'],
  ['TRACE', '/info', 'unknown', 'unknown'],
  ['OPTIONS', '/containers/json', 'unknown', 'unknown'],
  ['OPTIONS', '*', 'unknown', 'unknown'],
  ['GET', '/containers/%zz/json', 'unknown', 'unknown'],
  ['GET', '//containers/json', 'unknown', 'unknown'],
  ['POST', '/exec/../exec/x/start', 'unknown', 'unknown'],
  ['POST', '/containers/x/checkpoints', 'container', 'unknown'],
  ['POST', '/v1.99/exec/x/start', 'container', 'exec'],
  ['POST', '/%65xec/x/start', 'container', 'exec'],
  ['POST', 'http://docker/v1.41/exec/x/start', 'unknown', 'unknown'],
] as const;

describe.each(['embedded', 'docker'] as const)('with the %s engine', (backend) => {
  test.each(['unix', 'tcp', 'tls'] as const)('no request on a %s listener bypasses the middleware', async (kind) => {
    const seen: unknown[] = [];
    start(backends[backend](), ({ route, caller }) => {
      seen.push({ path: route.path, resource: route.resource, verb: route.verb, caller });
      return json({ message: 'denied' }, 403);
    });
    const { client, caller } = await listeners[kind]();
    const expectDenied = async (method: string, path: string, expected: object) => {
      for (const headers of [{}, upgradeHeaders]) {
        const request = { method, path, headers };
        const status = await send(client, request);
        expect({ request, status, seen: seen.splice(0) }).toMatchObject({
          status: 403,
          seen: [{ ...expected, caller }],
        });
      }
    };

    expect(spy.routes.length).toBeGreaterThan(100);
    for (const { method, path, resource, verb } of spy.routes) {
      // Checking `path` also proves that no earlier route shadows this one.
      const url = path.replace(/\{\w+:\.\*\}/g, 'a/b').replace(/\{\w+\}/g, 'x');
      await expectDenied(method, `/v1.51${url}`, { path, resource, verb });
    }
    for (const [method, url, resource, verb] of irregularRequests) await expectDenied(method, url, { resource, verb });

    expect(spy.reached).toEqual([]);
    expect(dockerEngine.calls).toEqual([]);
  });
});

test('allowed requests reach the Docker Engine, and middleware sees the status of each response', async () => {
  const statuses: number[] = [];
  start(backends.docker(), async (_exchange, next) => {
    const response = await next();
    statuses.push(response.status);
    return response;
  });
  const { client } = await listeners.unix();
  const received = [
    await send(client, { method: 'POST', path: '/containers/x/start' }),
    await send(client, { method: 'GET', path: '/containers/x/logs' }),
    await send(client, { method: 'POST', path: '/exec/x/start', headers: upgradeHeaders }),
    await send(client, { method: 'GET', path: '/nosuch' }),
  ];
  expect(received).toEqual([201, 201, 101, 404]);
  expect(statuses).toEqual(received);
  expect(spy.reached).toEqual(['POST /containers/{id}/start', 'GET /containers/{id}/logs', 'upgrade /exec/{id}/start']);
  expect(dockerEngine.endpointCalls().map(({ path }) => path)).toEqual([
    // The mount check inspects a container before its start.
    '/containers/x/json',
    '/containers/x/start',
    '/containers/x/logs',
    '/exec/x/start',
  ]);
});

test('routes that return cluster credentials have the verb export', () => {
  start(backends.docker());
  const exported = spy.routes.filter(({ resource, verb }) => resource === 'cluster' && verb === 'export');
  expect(exported.map(({ path }) => path)).toEqual(['/swarm', '/swarm/unlockkey', '/ruche/backup']);
});

test('a body that middleware has read still reaches the Docker Engine', async () => {
  const bodies: string[] = [];
  start(backends.docker(), async (exchange, next) => {
    bodies.push(String(await exchange.readBody(1024)));
    return next();
  });
  const { client } = await listeners.unix();
  const sent = ['{"Memory":1}', '{"Tty":true}'];
  await send(client, { method: 'POST', path: '/containers/x/update' }, sent[0]);
  await send(client, { method: 'POST', path: '/exec/x/start', headers: upgradeHeaders }, sent[1]);
  expect(bodies).toEqual(sent);
  expect(dockerEngine.endpointCalls().map(({ body }) => body)).toEqual(sent);
});
