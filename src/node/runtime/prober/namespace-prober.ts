import { statSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import type { ProbeRequest, ProbeResult, Prober } from '../../../agent/index.ts';
import { formatMs, messageOf, unreachable } from '../../../base/index.ts';
import { isRouteHost } from '../../../model/index.ts';
import {
  errorCode,
  type FilterInstruction,
  NativeSocket,
  reachablePorts,
  readListeners,
  SystemCallError,
} from '../../../os/index.ts';
import { type Exchange, exchangeOf, type PortRequest, type Reply } from './exchange.ts';
import { describeListeners, portsWithoutWildcard } from './listeners.ts';
import { type SendRequest, visitSite } from './redirects.ts';
import { type Channel, openTls } from './tls-channel.ts';

/**
 * Accepts only packets from the loopback device. No other machine can then complete a connection, even if the task changes its routes
 * or adds NAT rules. SO_BINDTODEVICE would lose the resets of closed ports.
 */
const LOOPBACK_ONLY: readonly FilterInstruction[] = [
  [0x20, 0, 0, 0xfffff008], // Load the index of the packet's device.
  [0x15, 0, 1, 1], // Skip the next instruction unless it is 1.
  [0x06, 0, 0, 0xffffffff], // Accept.
  [0x06, 0, 0, 0], // Drop.
];

const USES_NODE_NETWORK = "the task uses the node's network";

const READ_BYTES = 2_048;
/** The limit for a head, and again for a body. A server that sends single bytes must not keep the daemon busy. */
const MAX_READS = 64;
const BODY_WAIT_MS = 1_000;

type Sandbox = NonNullable<ProbeRequest['sandbox']>;

/** Runs probes through sockets inside the network namespaces of tasks. See docs/design/tasks.md#probes. */
export class NamespaceProber implements Prober {
  /** The sockets of the probes since the last `release` that have no result yet. */
  #sockets = new Set<NativeSocket>();

  async probe(request: ProbeRequest): Promise<ProbeResult> {
    const { sandbox, target } = request;
    if (sandbox === undefined || !sandbox.path.startsWith('/') || !isIPv4(sandbox.address))
      return error('the engine reports no network namespace for the task');
    if (target.protocol === 'listener') return await findListeners(sandbox);
    if (target.protocol === 'site')
      return await visitSite(request, target.request, (each) => this.#connect(each, sandbox));
    return await this.#connect({ ...request, target }, sandbox);
  }

  async #connect(request: PortRequest, sandbox: Sandbox): ReturnType<SendRequest> {
    const { origin } = request;
    if (origin !== undefined && !isRouteHost(origin.Host)) return error('the host name of the route is invalid');
    const sockets = this.#sockets;
    let socket: NativeSocket | undefined;
    try {
      if (isNodeNetwork(sandbox)) return error(USES_NODE_NETWORK);
      socket = await NativeSocket.open({ family: 'ipv4', type: 'stream', namespace: sandbox.path });
      socket.attachFilter(LOOPBACK_ONLY);
    } catch (cause) {
      socket?.close();
      return error(`cannot open a socket in the task's network namespace: ${messageOf(cause)}`);
    }
    sockets.add(socket);
    const result = await runProbe(socket, sandbox, request).then(
      (reply) => describeReply(request, reply),
      (cause: unknown) => describeError(request, sandbox, cause),
    );
    sockets.delete(socket);
    return sockets === this.#sockets ? result : error('the probe was canceled');
  }

  release(): void {
    for (const socket of this.#sockets) socket.close();
    this.#sockets = new Set();
  }
}

/** Throws if the namespace is gone. */
function isNodeNetwork({ path }: Sandbox): boolean {
  return statSync(path).ino === statSync('/proc/self/ns/net').ino;
}

async function findListeners(sandbox: Sandbox): Promise<ProbeResult> {
  try {
    if (isNodeNetwork(sandbox)) return error(USES_NODE_NETWORK);
    const listeners = await readListeners(sandbox.path);
    const ports = reachablePorts(listeners);
    const singleAddressPorts = portsWithoutWildcard(listeners);
    if (ports.length === 0)
      return { ...failure('the task listens on no port that others can reach'), singleAddressPorts };
    return { outcome: 'success', message: `the task listens on port ${ports[0]}`, ports, singleAddressPorts };
  } catch (cause) {
    return error(`cannot list the sockets in the task's network namespace: ${messageOf(cause)}`);
  }
}

/** Takes ownership of the socket. The timeout applies to the connection, and again to the response. */
async function runProbe(socket: NativeSocket, sandbox: Sandbox, request: PortRequest): Promise<Reply> {
  const { target, origin, timeoutMs } = request;
  const exchange = exchangeOf(request);
  let reply: Reply | undefined;
  let channel: Channel = socket;
  try {
    socket.bind({ host: '127.0.0.1', port: 0 });
    socket.closeAfter(timeoutMs);
    await socket.connect({ host: sandbox.address, port: target.port });
    if (exchange === undefined) return 'connected';
    socket.closeAfter(timeoutMs);
    if (origin?.UsesTls) channel = await openTls(socket, origin.Host);
    await channel.write([Buffer.from(exchange.request)]);
    reply = await readReply(channel, exchange);
    return reply;
  } catch (cause) {
    if (socket.isClosed) return 'timeout';
    throw cause;
  } finally {
    if (typeof reply === 'number' || typeof reply === 'object') void discardBody(socket, channel);
    else socket.close();
  }
}

async function readReply(channel: Channel, { parse }: Exchange): Promise<Reply> {
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  let received = '';
  for (let reads = 0; reads < MAX_READS; reads++) {
    const length = await channel.read(buffer);
    if (length === 0) return 'closed';
    received += buffer.toString('latin1', 0, length);
    const reply = parse(received);
    if (reply !== undefined) return reply;
  }
  return 'invalid';
}

/** Servers log an error if the client disconnects before the end of the response. */
async function discardBody(socket: NativeSocket, channel: Channel): Promise<void> {
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  socket.closeAfter(BODY_WAIT_MS);
  for (let reads = 0; reads < MAX_READS; reads++) {
    // The status has decided the probe, so an error only ends the body.
    const length = await channel.read(buffer).catch(() => 0);
    if (length === 0) break;
  }
  socket.close();
}

function describeReply(request: PortRequest, reply: Reply): Awaited<ReturnType<SendRequest>> {
  if (typeof reply === 'object') return { ...describeReply(request, reply.status), redirect: reply };
  const { port, protocol } = request.target;
  if (typeof reply === 'number')
    return { outcome: reply < 400 ? 'success' : 'failure', message: `HTTP status ${reply}`, status: reply };
  if (reply === 'connected') return { outcome: 'success', message: `port ${port} accepts connections` };
  if (protocol === 'h2c')
    return failure(
      `port ${port} does not respond with HTTP/2; if it serves HTTP/1.1, remove the protocol h2c from the route`,
    );
  return { ...failure(describeSilence(request, reply)), ...(protocol === 'http' && { isSilent: true }) };
}

function describeSilence(
  { target: { port }, timeoutMs }: PortRequest,
  reply: 'invalid' | 'closed' | 'timeout',
): string {
  switch (reply) {
    case 'invalid':
      return `the response from port ${port} is not HTTP/1.1`;
    case 'closed':
      return `port ${port} closed the connection without an HTTP response`;
    case 'timeout':
      return `no response from port ${port} within ${formatMs(timeoutMs)}`;
    default:
      return unreachable(reply);
  }
}

async function describeError(request: PortRequest, sandbox: Sandbox, cause: unknown): Promise<ProbeResult> {
  const { port, protocol } = request.target;
  if (!(cause instanceof SystemCallError))
    return request.origin?.UsesTls ? describeTlsError(port, cause) : error(messageOf(cause));
  const reason = `${cause.reason} on port ${port}`;
  const namesListeners = protocol === 'h2c' || request.namesListeners;
  // The listeners are only a hint, and the namespace may be gone by now.
  const listeners = namesListeners ? await readListeners(sandbox.path).catch(() => undefined) : undefined;
  return failure(listeners === undefined ? reason : `${reason}; ${describeListeners(listeners, port)}`);
}

function describeTlsError(port: number, cause: unknown): ProbeResult {
  if (!String(errorCode(cause)).includes('_ALERT_'))
    return failure(`the response from port ${port} is not TLS, or ends early`);
  const message = `port ${port} refuses the TLS handshake; check that it has a certificate for this host name`;
  return { ...failure(message), isHandshakeRefused: true };
}

function error(message: string): ProbeResult {
  return { outcome: 'error', message };
}

function failure(message: string): ProbeResult {
  return { outcome: 'failure', message };
}
