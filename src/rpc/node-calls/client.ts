/**
 * How a manager calls any node. Each call has its own API tunnel, which closes when the call ends or its signal aborts.
 * The message of an error is a clause about the node, such as "it does not respond".
 */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { addAbortSignal, type Duplex } from 'node:stream';
import { RucheError, type Timers, withTimeout } from '../../base/index.ts';
import { decodeMessages, INVALID_RESPONSE, type NodeEndpoint, type NodeMethod, nodeReason } from './method.ts';

const RESPONSE_TIMEOUT_MS = 20_000;
const UPGRADE_HEADERS = { connection: 'Upgrade', upgrade: 'tcp' };

/** The node to call. */
export interface NodeTarget {
  readonly clock: Timers;
  readonly openTunnel: (signal: AbortSignal) => Promise<Duplex>;
}

/** Calls a method that responds with one message. */
export async function callNode<Request extends object, Message>(
  target: NodeTarget,
  method: NodeMethod<Request, Message>,
  request: NoInfer<Request>,
  signal: AbortSignal,
): Promise<Message> {
  for await (const [message] of streamFromNode(target, method, request, signal))
    if (message !== undefined) return message;
  throw new Error(INVALID_RESPONSE);
}

/** Yields the messages of a method in batches, with back pressure. It throws if the response is cut off. */
export function streamFromNode<Request extends object, Message>(
  target: NodeTarget,
  method: NodeMethod<Request, Message>,
  request: NoInfer<Request>,
  signal: AbortSignal,
): AsyncGenerator<Message[], undefined> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    const { tunnel, response } = await open(target, method, request, signal);
    try {
      yield* response;
    } catch (error) {
      throw tunnel.errored ?? error;
    } finally {
      tunnel.destroy();
    }
  }
  return decodeMessages(chunks(), method, request);
}

/** Returns a raw stream in both directions. The caller must write first, and it must close the stream. */
export async function connectToNode(target: NodeTarget, endpoint: NodeEndpoint, signal: AbortSignal): Promise<Duplex> {
  return (await open(target, endpoint, 'upgrade', signal)).tunnel;
}

/** Resolves when a successful response has started. Otherwise, it closes the tunnel. */
function open(
  { clock, openTunnel }: NodeTarget,
  method: NodeEndpoint,
  request: object | 'upgrade',
  signal: AbortSignal,
) {
  const { endpoint, responseTimeoutMs = RESPONSE_TIMEOUT_MS } = method;
  const deadline = { what: () => new Error('it does not respond'), timeoutMs: responseTimeoutMs, signal };
  return withTimeout(clock, deadline, async (start) => {
    const ended = AbortSignal.any([signal, start]);
    let tunnel: Duplex | undefined;
    try {
      tunnel = addAbortSignal(ended, await openTunnel(ended));
      const response = await send(tunnel, endpoint, request);
      if (response.statusCode === (request === 'upgrade' ? 101 : 200)) return { tunnel, response };
      throw response.statusCode === 404 ? olderVersion(method) : new Error(await reasonOf(response));
    } catch (error) {
      const cause = tunnel?.errored ?? error;
      tunnel?.destroy();
      throw cause instanceof RucheError && cause.code === 'method-unknown' ? olderVersion(method) : cause;
    }
  });
}

function send(tunnel: Duplex, endpoint: string, request: object | 'upgrade'): Promise<IncomingMessage> {
  const [method, pattern = ''] = endpoint.split(' ');
  const isUpgrade = request === 'upgrade';
  const path = method === 'GET' && !isUpgrade ? pathOf(pattern, request) : pattern;
  const body = method === 'POST' && !isUpgrade ? JSON.stringify(request) : undefined;
  return new Promise((resolve, reject) => {
    tunnel.on('error', reject);
    const options = { createConnection: () => tunnel, method, path, headers: isUpgrade ? UPGRADE_HEADERS : {} };
    httpRequest(options, resolve).once('upgrade', resolve).on('error', reject).end(body);
  });
}

function pathOf(pattern: string, request: object): string {
  const query = new URLSearchParams();
  let path = pattern;
  for (const [name, value] of Object.entries(request)) {
    if (pattern.includes(`{${name}}`)) path = path.replace(`{${name}}`, encodeURIComponent(value));
    else query.set(name, value);
  }
  return query.size === 0 ? path : `${path}?${query}`;
}

async function reasonOf(response: IncomingMessage): Promise<string> {
  const decode = (body: unknown) => nodeReason((body as { message?: unknown } | null)?.message);
  for await (const [reason] of decodeMessages(response, { decode }, undefined)) if (reason !== undefined) return reason;
  return `it has responded with status ${response.statusCode}`;
}

function olderVersion({ fallbackAdvice }: NodeEndpoint): Error {
  return new Error(`it or its manager runs an older version of Ruche${fallbackAdvice ? `; ${fallbackAdvice}` : ''}`);
}
