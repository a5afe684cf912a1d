/** The real HTTP API of a simulated manager. Only its calls to the nodes and to a registry are simulated. */
import { hash } from 'node:crypto';
import { type Duplex, Readable } from 'node:stream';
import { EndpointListener } from '../../../src/api/access/endpoint-listener.ts';
import type { Caller } from '../../../src/api/http/exchange.ts';
import { type ApiPorts, createApi, type EngineBackend } from '../../../src/api/index.ts';
import { V1_PREFIX } from '../../../src/contract/index.ts';
import type { ImageResolver } from '../../../src/control/index.ts';
import type { Cluster } from '../../../src/model/index.ts';
import { StandbyMonitor } from '../../../src/volumes/index.ts';
import { createClock, randomStream } from '../../sim/virtual/index.ts';
import { simulatedVolumesPort } from '../../sim/world/volume-api.ts';
import type { RunningManager, World } from '../../sim/world/world.ts';
import type { Application } from './application.ts';

// Simulated connections need no port and no certificate.
EndpointListener.prototype.reconcile = async () => undefined;

/** The world counts each request under this prefix and its endpoint. */
export const CALLED = 'called ';

/** Tags never move. */
export const registry: ImageResolver = {
  findInCluster: (query, signal) => registry.resolve(query, signal),
  resolve: async ({ reference }) => ({ Source: 'registry', Digest: `sha256:${hash('sha256', reference)}` }),
};

/** Serves a connection. With a token, it counts as one to the HTTPS endpoint, and otherwise as one to the socket. */
export type Accept = (connection: Duplex, token: string | undefined) => void;

export function startApi(world: World, application: Application, { host, manager, process }: RunningManager): Accept {
  const clock = createClock(process, host.wall);
  const random = randomStream(world.scenario.seed, `api ${host.name} ${host.startedAt}`);
  const nodeVolumes = simulatedVolumesPort(world, clock, random);
  const standbys = new StandbyMonitor(clock, nodeVolumes);
  const tokens = new WeakMap<Duplex, string>();
  const { promise: never } = Promise.withResolvers<never>();
  let serve: (connection: Duplex, caller: Caller) => void = () => undefined;

  const ports = {
    clock,
    random,
    log: {
      warn: (_fields: object, event: string) => world.trace.record(host.name, event),
      error: ({ error }: { error?: Error }, event: string) =>
        world.fail('no-uncaught-error', `${event}: ${error?.stack}`),
    },
    swarm: {
      manager: () => manager,
      membership: () => ({ kind: 'active', role: 'manager', nodeId: host.nodeId, nodeAddr: '', remoteManagers: [] }),
      changeRoot: async (cluster: Cluster) => cluster,
      changeUnlockKey: (cluster: Cluster) => cluster,
      watchCommits: (listener: () => void) => manager.watch(listener),
    },
    middleware: [
      (exchange, next) => {
        world.count(`${CALLED}${exchange.route.method} ${exchange.route.path.replace(V1_PREFIX, '')}`);
        const token = tokens.get(exchange.socket);
        if (token !== undefined) exchange.request.headers.authorization = `Bearer ${token}`;
        return next();
      },
    ] satisfies ApiPorts['middleware'],
    tunnels: {
      acceptTunnels: (accept: typeof serve) => {
        serve = accept;
      },
      openTunnel: () => never,
    },
    images: registry,
    imageCopies: () => ({ settingsOf: async () => ({ volumes: [] }), changedPaths: async () => [] }),
    examiner: application,
    volumes: {
      ...nodeVolumes,
      readStandbys: () => standbys.read(manager.view()),
      adoptAnonymous: async () => false,
      findPaths: async () => [],
      findDatabases: async () => [],
      ulimitCeilings: async () => ({}),
    },
    logs: { taskLogs: () => Readable.from([]) },
    usage: { queryUsage: async () => ({ points: [], latest: [] }) },
    engineInfo: { info: async () => ({ Name: host.name }), version: () => ({ version: '0.0.0', components: [] }) },
    engine: oneOffTasks(world),
  };
  // The commands of the explorer use no other ports.
  createApi(ports as unknown as ApiPorts);
  return (connection, token) => {
    if (token !== undefined) tokens.set(connection, token);
    serve(connection, token === undefined ? { kind: 'unix' } : { kind: 'https', address: '', fingerprint: undefined });
  };
}

/** The two requests with which `ruche run` follows a container on any host. Containers print nothing. */
function oneOffTasks(world: World): EngineBackend {
  const nextExit = (name: string) =>
    new Promise<void>((resolve) => {
      world.observers.push({
        onContainerEvent(host, { kind, id }) {
          if (kind === 'died' && [id, host.engine.container(id)?.name].includes(name)) resolve();
        },
      });
    });
  async function* waitResult(exit: Promise<void>) {
    yield ' ';
    await exit;
    yield '{}';
  }
  const handlers: Record<string, ReturnType<EngineBackend['handlersFor']>> = {
    'POST /containers/{id}/wait': {
      handle: ({ params: { id = '' } }) => ({ kind: 'stream', status: 200, chunks: waitResult(nextExit(id)) }),
    },
    'POST /containers/{id}/attach': {
      handle: () => ({ kind: 'empty', status: 400 }),
      upgrade: async ({ params: { id = '' } }) => ({
        ...{ kind: 'upgrade', status: 101, statusText: 'UPGRADED' },
        headers: { Connection: 'Upgrade', Upgrade: 'tcp' },
        takeOver: (socket) => nextExit(id).then(() => void socket.end()),
      }),
    },
  };
  return { handlersFor: (endpoint) => handlers[endpoint] };
}
