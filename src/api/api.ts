import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type ApiListener, bind, secureListener } from './http/listeners.ts';
import { standardHeaders } from './http/response-writer.ts';
import { Router } from './http/router.ts';
import { createHttpServer } from './http/server.ts';
import type { ApiPorts } from './ports.ts';
import { backupRoutes } from './swarm/backup.ts';
import { swarmRoutes } from './swarm/cluster/routes.ts';
import { EventJournal } from './swarm/events/journal.ts';
import { eventRoutes } from './swarm/events/routes.ts';
import { logRoutes } from './swarm/logs/routes.ts';
import { networkRoutes } from './swarm/networks/routes.ts';
import { nodeRoutes } from './swarm/nodes.ts';
import { pingRoutes } from './swarm/ping.ts';
import { placementRoutes } from './swarm/placement.ts';
import { pluginRoutes } from './swarm/plugins.ts';
import { storedDataRoutes } from './swarm/secrets-and-configs.ts';
import { serviceRoutes } from './swarm/services/routes.ts';
import { infoRoutes } from './swarm/system.ts';
import { taskRoutes } from './swarm/tasks.ts';
import { unbuiltRoutes } from './swarm/unsupported.ts';
import { versionRoutes } from './swarm/version.ts';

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

export function createApi(ports: ApiPorts): Api {
  const journal = new EventJournal(ports);
  const stopping = new AbortController();
  const router = new Router([
    ...pingRoutes(ports),
    ...versionRoutes(ports),
    ...infoRoutes(ports),
    ...eventRoutes(journal),
    ...swarmRoutes(ports),
    ...backupRoutes(ports),
    ...nodeRoutes(ports),
    ...serviceRoutes(ports),
    ...taskRoutes(ports),
    ...placementRoutes(ports),
    ...logRoutes(ports),
    ...storedDataRoutes(ports),
    ...networkRoutes(ports),
  ]);
  const fallback = new Router([...pluginRoutes, ...unbuiltRoutes()]);
  const standard = standardHeaders(ports.engineInfo.version().version);
  const served: Array<{ readonly server: Server; readonly unbind: () => Promise<void> }> = [];

  return {
    async listen(listener) {
      const server = createHttpServer({
        router,
        fallback,
        log: ports.log,
        standard,
        stopping: stopping.signal,
        ...(ports.passage && { passage: ports.passage }),
        ...(ports.timeRequest && { timeRequest: ports.timeRequest }),
        ...secureListener(listener),
      });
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
