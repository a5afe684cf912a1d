import { connect } from 'node:net';
import { type BackendServer, type ProxyPlan, type Server, serversOfBackend } from './plan.ts';
import type { WorkerServers } from './servers.ts';

/** In milliseconds. The wait delays a pass of the proxy, and the next pass tries again. */
const CONNECT_TIMEOUT_MS = 500;

/**
 * Returns the plan in which each running server keeps its port until its new port accepts connections. A wrong port in a
 * label therefore does not break a route that works.
 */
export async function withKeptPorts(
  plan: ProxyPlan,
  running: WorkerServers,
  sourceAddress: string,
): Promise<ProxyPlan> {
  const moves = plan.routing.backends.flatMap((backend) =>
    serversOfBackend(plan.servers, backend).flatMap((server) => {
      const port = running.portOf(backend.name, server.name);
      return port === undefined || port === server.target.Port ? [] : { backend: backend.name, server, port };
    }),
  );
  const isOpen = await Promise.all(moves.map(({ server }) => acceptsConnections(server, sourceAddress)));
  const refused = moves.filter((_move, index) => !isOpen[index]);
  if (refused.length === 0) return plan;
  const byServer = Map.groupBy(refused, ({ server }) => server.name);
  const keep = (server: Server): Server => ({
    ...server,
    keptPorts: new Map(byServer.get(server.name)?.map(({ backend, port }) => [backend, port])),
  });
  return { ...plan, servers: new Map(Array.from(plan.servers, ([id, servers]) => [id, servers.map(keep)])) };
}

function acceptsConnections({ address, target }: BackendServer, localAddress: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: target.Port, localAddress, timeout: CONNECT_TIMEOUT_MS });
    const finish = (isOpen: boolean) => () => {
      socket.destroy();
      resolve(isOpen);
    };
    socket.on('connect', finish(true)).on('error', finish(false)).on('timeout', finish(false));
  });
}
