import { setMaxListeners } from 'node:events';
import type { Server } from 'node:http';
import type { Server as HttpsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { addAbortSignal } from 'node:stream';
import { EndpointListener } from './access/endpoint-listener.ts';
import { AccessGate } from './access/gate.ts';
import { auditRequests } from './audit/middleware.ts';
import { withRemoteTasks } from './docker/remote/routes.ts';
import { EventJournal } from './docker/swarm/events/journal.ts';
import { delayExitStatus } from './http/exit-status.ts';
import { type ApiListener, bind, checkOrigin, secureListener } from './http/listeners.ts';
import { measureLatency, type Pipeline } from './http/pipeline.ts';
import { standardHeaders } from './http/response-writer.ts';
import { Router } from './http/router.ts';
import { createHttpServer, serveTunnel } from './http/server.ts';
import { ContainerLocator } from './lookup/locator.ts';
import { explainNoLeader } from './manager/no-leader.ts';
import type { ApiPorts } from './ports.ts';
import { routeTable } from './routes.ts';

/** When the API stops, in-flight responses get this long to finish before their connections are closed. */
const STOP_GRACE_MS = 5_000;

/** How often the HTTPS endpoint and its open requests are checked. A timer also notices expiry, snapshots and demotion. */
const ACCESS_CHECK_MS = 1_000;

/** Browsers use the HTTPS endpoint. They must not cache its responses or guess their types. */
const browserHeaders = { 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' };

/** This node's Docker Engine API server. */
export interface Api {
  /**
   * Adds a listener and resolves with its address, in `DOCKER_HOST` format, once it is bound.
   *
   * @throws {RucheError} If the listener would be insecure or its address is in use.
   */
  listen(listener: ApiListener): Promise<string>;
  /** Stops listening, ends streams, and closes all connections after giving responses `graceMs` to finish. */
  close(graceMs?: number): Promise<void>;
}

/**
 * Creates the API server. It serves the HTTPS endpoint while the cluster enables it, and `listen` adds other listeners.
 *
 * @param createRoutes Tests pass a wrapper around the route table to observe which handlers are called.
 */
export function createApi(ports: ApiPorts, createRoutes = routeTable): Api {
  const journal = new EventJournal(ports);
  const stopping = new AbortController();
  // Every open stream listens to this signal.
  setMaxListeners(0, stopping.signal);
  const locator = new ContainerLocator(ports);
  const gate = new AccessGate(ports, locator, stopping.signal);
  const endpoint = new EndpointListener(ports, (tls) => {
    const options = { ...pipeline, standard: { ...standard, ...browserHeaders } };
    return createHttpServer({ ...options, transport: { kind: 'https', tls } }) as HttpsServer;
  });
  const checkAccess = () => {
    cancelCheck = ports.clock.after(ACCESS_CHECK_MS, checkAccess);
    gate.sweep();
    void endpoint.reconcile();
  };
  let cancelCheck = ports.clock.after(ACCESS_CHECK_MS, checkAccess);
  const routes = createRoutes(ports, journal, endpoint).map((route) => withRemoteTasks(ports, locator, route));
  const pipeline: Pipeline = {
    router: new Router([...routes, locator.execs.peerRoute()]),
    middleware: [
      ...(ports.middleware ?? []),
      ...(ports.audit ? [auditRequests(ports, ports.audit)] : []),
      checkOrigin,
      ...(ports.timeRequest ? [measureLatency(ports.timeRequest)] : []),
      gate.middleware,
      delayExitStatus(),
    ],
    explainError: (error, exchange) =>
      explainNoLeader(ports.swarm, gate.concealError(error, exchange), exchange.signal),
    log: ports.log,
    stopping: stopping.signal,
  };
  const standard = standardHeaders(ports.engineInfo.version().version);
  const servers: Array<{ readonly server: Server; readonly unbind: () => Promise<void> }> = [];
  const tunnelServer = createHttpServer({ ...pipeline, standard, transport: { kind: 'node' } });
  ports.tunnels?.acceptTunnels((connection, from) =>
    serveTunnel(tunnelServer, addAbortSignal(stopping.signal, connection), from),
  );

  return {
    async listen(listener) {
      const server = createHttpServer({ ...pipeline, standard, transport: secureListener(listener) });
      servers.push({ server, unbind: await bind(server, listener) });
      return listenerUrl(server, listener);
    },
    async close(graceMs = STOP_GRACE_MS) {
      journal.close();
      stopping.abort();
      cancelCheck();
      await Promise.all([
        endpoint.close(),
        ...servers.splice(0).map(async ({ server, unbind }) => {
          // Close immediately. A client whose exec stream was just cut must not get a response when it requests the exit code.
          await Promise.all([closeServer(server, graceMs), unbind()]);
        }),
      ]);
    },
  };
}

function listenerUrl(server: Server, listener: ApiListener): string {
  if (listener.kind === 'unix') return `unix://${listener.path}`;
  const { port } = server.address() as AddressInfo; // Always an `AddressInfo` for TCP.
  return `tcp://${listener.host.includes(':') ? `[${listener.host}]` : listener.host}:${port}`;
}

function closeServer(server: Server, graceMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => server.closeAllConnections(), graceMs);
    server.close(() => {
      clearTimeout(timer);
      resolve();
    });
    server.closeIdleConnections();
  });
}
