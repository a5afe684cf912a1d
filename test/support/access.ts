import { EventEmitter, once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { Agent, type RequestOptions, request } from 'node:https';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Exchange } from '../../src/api/http/exchange.ts';
import { json } from '../../src/api/http/response.ts';
import type { Route } from '../../src/api/http/route.ts';
import { type ApiPorts, createApi } from '../../src/api/index.ts';
import { requireManager } from '../../src/api/manager/manager-access.ts';
import type { ApiEvent } from '../../src/api/ports.ts';
import { routeTable } from '../../src/api/routes.ts';
import { assert } from '../../src/base/index.ts';
import type { ContainerInspect } from '../../src/engine/index.ts';
import { History } from '../../src/history/history.ts';
import { AuditLog } from '../../src/history/index.ts';
import { type Grant, type NodeId, STACK_LABEL } from '../../src/model/index.ts';
import { OneNodeSwarm } from '../conformance/harness/one-node-swarm.ts';
import { createRequester } from '../conformance/harness/request.ts';
import { createPorts } from '../conformance/harness/start-api.ts';
import { ManualClock } from './base/manual-clock.ts';
import { SeededRandom } from './base/seeded-random.ts';
import { waitFor } from './command.ts';

export const PASSWORD = 'correct horse battery';
export const inStack = (stack: string) => ({ [STACK_LABEL]: stack });
export const bearer = (token: string): RequestOptions => ({ headers: { authorization: `Bearer ${token}` } });

/** Returns the spec of a service whose stack is the first part of its name. */
export function stackService(Name: string, container: object = {}, task: object = {}) {
  const ContainerSpec = { Image: 'busybox:latest', Args: ['sleep', '1000'], Env: ['KEY=confidential'], ...container };
  return { Name, Labels: inStack(Name.split('_')[0] ?? ''), TaskTemplate: { ContainerSpec, ...task } };
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

export type AccessApi = Awaited<ReturnType<typeof startAccessApi>>;

/**
 * Starts the real API and its HTTPS endpoint over an in-memory manager. The stacks `shop` and `blog` each have a service
 * `_web`, a network `_net`, and a secret and a config `_data`. The engine has a standalone container named `solo`.
 */
export async function startAccessApi(wrapRoute = (route: Route) => route, extraPorts: Partial<ApiPorts> = {}) {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-access-'));
  const clock = new ManualClock();
  const random = new SeededRandom(1);
  const history = await History.open({
    directory: join(directory, 'history'),
    nodeId: 'vm' as NodeId,
    clock,
    log: { warn: (fields, event) => assert(false, event, { fields }) },
    replaceFile: writeFile,
    readTail: async ({ ID }) => [`log of ${ID}`],
    fetchExcerpt: () => Promise.reject(new Error('there is no other manager')),
  });
  const swarm = Object.assign(new OneNodeSwarm(clock, random, 'vm'), { history: () => history });
  swarm.onApplied = (commit, view) => history.record(commit, view);
  const state = {
    routes: [] as readonly Route[],
    last: undefined as Exchange | undefined,
    skewMs: 0,
    engineResponse: {} as unknown,
  };
  const solo = { Id: 'solo', Name: '/solo', Config: { Labels: inStack('shop') } } as unknown as ContainerInspect;
  const log = { info: () => undefined, warn: (fields: object, event: string) => assert(false, event, { fields }) };
  const audit = new AuditLog({ directory: join(directory, 'audit'), clock, log });
  let denials = 0;
  /** Throws unless the stored audit records account for every denial so far. */
  const checkAudited = async () => {
    const records = await audit.query(({ Result }) => Result === 'denied', denials + 1);
    const recorded = records.reduce((sum, { Count = 1 }) => sum + Count, 0);
    assert(recorded === denials, 'every denied request is audited', { recorded, denials });
  };
  const basePorts = createPorts(swarm, random, []);
  const engineEvents = new EventEmitter();
  const ports: ApiPorts = {
    audit,
    ...basePorts,
    ...extraPorts,
    engineInfo: {
      ...basePorts.engineInfo,
      watchEvents(listener) {
        engineEvents.on('event', listener);
        return () => void engineEvents.off('event', listener);
      },
    },
    clock,
    wall: { now: () => Date.now() + state.skewMs },
    containers: {
      inspect: async (name) => (name === 'solo' ? solo : undefined),
      listByAlias: async () => [],
      connect: () => Promise.reject(new Error('no port is open')),
    },
    engine: {
      handlersFor: (endpoint) => ({
        handle: () =>
          endpoint === 'POST /containers/{id}/exec'
            ? json({ Id: Buffer.from(random.bytes(32)).toString('hex') }, 201)
            : json(state.engineResponse),
      }),
    },
    middleware: [
      async (exchange, next) => {
        state.last = exchange;
        const response = await next();
        if (exchange.denial !== undefined || [401, 403, 429].includes(response.status)) denials++;
        return response;
      },
    ],
  };
  const api = createApi(ports, (...args) => {
    state.routes = routeTable(...args);
    return state.routes.map(wrapRoute);
  });
  const socket = join(directory, 'api.sock');
  await api.listen({ kind: 'unix', path: socket });
  /** Sends a request through the local socket and returns its body. It throws if the request fails. */
  const root = async (method: string, path: string, document?: unknown) => {
    const { status, body } = await createRequester(socket)(method, path, document);
    assert(status < 300, `${method} ${path} failed`, body);
    return body;
  };
  const deploy = async (spec: { readonly Name: string }) => {
    const { ID } = await root('POST', '/services/create', spec);
    await waitFor(
      'the task runs',
      async () => [...(swarm.manager()?.view().tasksOfService(ID) ?? [])][0]?.Status.State === 'running',
    );
  };
  await root('POST', '/swarm/init', { ListenAddr: '127.0.0.1:2377', AdvertiseAddr: '127.0.0.1' });
  history.start(requireManager(swarm));
  const enableEndpoint = async (): Promise<{ port: number; ca: string }> => {
    const Port = await freePort();
    const endpoint = await root('POST', '/ruche/v1/endpoint', { Enabled: true, Port });
    // Another process can take the port before the endpoint listens on it.
    if (endpoint.Error?.includes('EADDRINUSE')) return await enableEndpoint();
    assert(endpoint.Error === undefined, 'the endpoint listens', endpoint);
    return { port: Port, ca: endpoint.CACertificate };
  };
  const { port, ca } = await enableEndpoint();
  for (const stack of ['shop', 'blog']) {
    const Labels = inStack(stack);
    await root('POST', '/networks/create', { Name: `${stack}_net`, Driver: 'overlay', Labels });
    for (const kind of ['secrets', 'configs'])
      await root('POST', `/${kind}/create`, { Name: `${stack}_data`, Labels, Data: btoa('confidential') });
    await deploy(stackService(`${stack}_web`));
  }

  const agent = new Agent({ keepAlive: true });
  /** Resolves when the response headers have arrived. A string is sent as it is. */
  const open = (client: RequestOptions, method: string, path: string, body?: unknown) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = request({ agent, host: '127.0.0.1', port, ca, method, path, ...client }, resolve);
      outgoing.on('error', reject).end(typeof body === 'string' ? body : JSON.stringify(body));
    });
  return {
    state,
    clock,
    swarm,
    port,
    ca,
    socket,
    root,
    deploy,
    open,
    /** Publishes an event of the engine. */
    emit: (event: ApiEvent) => engineEvents.emit('event', event),
    /** Sends a request to the HTTPS endpoint. The result includes the denial that outer middleware sees. */
    async send(...args: Parameters<typeof open>) {
      const response = await open(...args);
      const raw = await text(response);
      const body = /^[[{]/.test(raw) ? JSON.parse(raw) : raw;
      return { status: response.statusCode, headers: response.headers, raw, body, denial: state.last?.denial };
    },
    /** Creates a user, and returns the options for requests with a token of that user. */
    async user(Name: string, ...Grants: readonly Grant[]): Promise<RequestOptions> {
      await root('POST', '/ruche/v1/users', { Name, Grants });
      return bearer(
        (await root('POST', '/ruche/v1/credentials', { Name: 'test', User: Name, TTLSeconds: 3_600 })).Token,
      );
    },
    /** Adds the listener of a socket that containers mount, and returns a function that sends requests to it. */
    async socketFor(caller: 'mounted' | 'viewer') {
      const path = join(directory, caller);
      await api.listen({ kind: 'unix', path, caller });
      return createRequester(path);
    },
    /** Stops the API. It throws if any denied request is missing from the audit log. */
    async stop() {
      agent.destroy();
      await swarm.leave();
      await api.close(0);
      await audit.close();
      await history.close();
      await checkAudited().finally(() => rm(directory, { recursive: true }));
    },
  };
}
