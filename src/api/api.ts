import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type ApiListener, bind, checkOrigin, secureListener } from './http/listeners.ts';
import { measureLatency, type Pipeline } from './http/pipeline.ts';
import { standardHeaders } from './http/response-writer.ts';
import { Router } from './http/router.ts';
import { createHttpServer } from './http/server.ts';
import type { ApiPorts } from './ports.ts';
import { routeTable } from './routes.ts';
import { EventJournal } from './swarm/events/journal.ts';

/** Answers that are under way have this long to end when the API stops; then they are cut off. */
const STOP_GRACE_MS = 5_000;

/** The Docker Engine API of this node. */
export interface Api {
  /**
   * Serves on one more listener. Resolves with the address in the form of DOCKER_HOST once it is bound; rejects with a `RucheError`
   * for a listener that would not be safe or whose socket is taken.
   */
  listen(listener: ApiListener): Promise<string>;
  /** Stops listening, ends streams, waits for answers under way up to `graceMs`, then cuts them off. */
  close(graceMs?: number): Promise<void>;
}

/** @param createRoutes Tests pass a wrapper around the route table to observe which handlers are called. */
export function createApi(ports: ApiPorts, createRoutes = routeTable): Api {
  const journal = new EventJournal(ports);
  const stopping = new AbortController();
  const pipeline: Pipeline = {
    router: new Router(createRoutes(ports, journal)),
    middleware: [
      ...(ports.middleware ?? []),
      checkOrigin,
      ...(ports.timeRequest ? [measureLatency(ports.timeRequest)] : []),
    ],
    log: ports.log,
    stopping: stopping.signal,
  };
  const standard = standardHeaders(ports.engineInfo.version().version);
  const served: Array<{ readonly server: Server; readonly unbind: () => Promise<void> }> = [];

  return {
    async listen(listener) {
      const server = createHttpServer({ ...pipeline, standard, transport: secureListener(listener) });
      served.push({ server, unbind: await bind(server, listener) });
      return addressOf(server, listener);
    },
    async close(graceMs = STOP_GRACE_MS) {
      journal.close();
      stopping.abort();
      await Promise.all(
        served.splice(0).map(async ({ server, unbind }) => {
          await unbind();
          await closeServer(server, graceMs);
        }),
      );
    },
  };
}

function addressOf(server: Server, listener: ApiListener): string {
  if (listener.kind === 'unix') return `unix://${listener.path}`;
  const { port } = server.address() as AddressInfo; // a TCP listener's address is one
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
