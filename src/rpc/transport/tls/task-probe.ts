/**
 * Asks the host of a node that is down whether it may still run that node's tasks. See docs/design/standby.md.
 *
 * The exchange is one line in each direction, without TLS, because a locked daemon cannot read its key. That trusts the
 * network no more than `isHostRunning` does: whoever can forge the response can also drop the probe, and a host that
 * does not respond counts as switched off.
 */
import { connect, createServer, type Socket } from 'node:net';
import type { NodeId } from '../../../model/index.ts';
import { isHostRunning } from './host-probe.ts';
import { parseHostPort } from './network.ts';

/** The port of the managers, which firewalls are most likely to admit. */
export const PROBE_PORT = 2377;
/** The time limit of one exchange, in which the daemon lists its containers. */
const EXCHANGE_TIMEOUT_MS = 2_000;
/** Only the leader asks, so this limit matters only in a flood. */
const MAX_CONNECTIONS = 64;

const requestOf = (nodeId: NodeId) => `RUCHE TASKS ${nodeId}\n`;
const responseOf = (nodeId: NodeId) => `RUCHE NO TASKS ${nodeId}\n`;

/**
 * - `silent`: the host is switched off or cut off.
 * - `idle`: its daemon runs no task of the node, and starts none until it has restarted as a member.
 * - `unknown`: its kernel responds, and nothing is known about its tasks.
 */
export type HostState = 'silent' | 'idle' | 'unknown';

/** Probes the host at an address with a port. Never rejects. */
export async function probeTasks(address: string, nodeId: NodeId): Promise<HostState> {
  if (!(await isHostRunning(address))) return 'silent';
  const socket = connect(parseHostPort(address));
  socket.write(requestOf(nodeId));
  const isIdle = await receives(socket, responseOf(nodeId));
  socket.destroy();
  return isIdle ? 'idle' : 'unknown';
}

export interface TaskProbeResponder {
  /** Resolves when the port is free. */
  close(): Promise<void>;
}

export interface TaskProbeResponderOptions {
  readonly host: string;
  readonly port: number;
  readonly nodeId: NodeId;
  /** Reports whether no task of the node runs. It must not reject. */
  readonly isIdle: () => Promise<boolean>;
}

/** Responds to `probeTasks` for one node, and closes all other connections. Rejects if it cannot listen. */
export async function respondToTaskProbes(options: TaskProbeResponderOptions): Promise<TaskProbeResponder> {
  const { host, port, nodeId, isIdle } = options;
  const sockets = new Set<Socket>();
  const server = createServer(async (socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    if ((await receives(socket, requestOf(nodeId))) && (await isIdle())) socket.end(responseOf(nodeId));
    else socket.destroy();
  });
  server.maxConnections = MAX_CONNECTIONS;
  await new Promise<void>((resolve, reject) => server.on('error', reject).listen({ host, port }, resolve));
  return {
    close() {
      for (const socket of sockets) socket.destroy();
      return new Promise((resolve) => server.close(() => resolve()));
    },
  };
}

/** Reports whether the peer sends exactly this text. The socket is destroyed at the time limit in any case. */
function receives(socket: Socket, expected: string): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => socket.destroy(), EXCHANGE_TIMEOUT_MS);
    let received = '';
    socket.setEncoding('latin1').on('data', (text: string) => {
      received = (received + text).slice(0, expected.length + 1);
      if (received === expected || !expected.startsWith(received)) resolve(received === expected);
    });
    socket.on('error', () => resolve(false));
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(false);
    });
  });
}
