/** The routes that serve `rpc/node-calls`. For every caller but a manager with a tunnel, they do not exist. */
import type { Duplex } from 'node:stream';
import { jsonLineChunks } from '../../base/index.ts';
import { JSON_LINES } from '../../contract/index.ts';
import type { NodeEndpoint, NodeMethod } from '../../rpc/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from './exchange.ts';
import { json } from './response.ts';
import { failWith, type Route, route, unboundedRoute } from './route.ts';

/** Enough for a scan of the largest list of logs. */
const MAX_REQUEST_BYTES = 2 * 1024 ** 2;

/** Batches of messages, or their lines if a helper process has already encoded them. */
type Batches<Message> = AsyncIterable<readonly Message[] | Uint8Array>;

const notFound = () => apiError('page-not-found');

/** Serves `callNode`. */
export function nodeRoute<Request, Message>(
  { endpoint }: NodeMethod<Request, Message>,
  handle: NoInfer<(request: Request, signal: AbortSignal) => Message | Promise<Message>>,
): Route {
  return route(endpoint, 'node', 'export', async (exchange) =>
    json(await handle(await requestOf(exchange), exchange.signal)),
  );
}

/** Serves `streamFromNode`. */
export function nodeStreamRoute<Request, Message>(
  { endpoint }: NodeMethod<Request, Message>,
  handle: NoInfer<(request: Request, signal: AbortSignal) => Batches<Message>>,
): Route {
  return unboundedRoute(endpoint, 'node', 'export', async (exchange) => {
    const batches = handle(await requestOf(exchange), exchange.signal);
    return { kind: 'stream', status: 200, contentType: JSON_LINES, chunks: encode(batches) };
  });
}

/** Serves `connectToNode`. `accept` throws to refuse a connection, or it returns the function that serves it. */
export function nodeConnectionRoute(
  { endpoint }: NodeEndpoint,
  accept: () => (connection: Duplex) => Promise<void>,
): Route {
  return {
    ...unboundedRoute(endpoint, 'node', 'export', failWith(notFound)),
    async upgrade({ caller }) {
      if (caller.kind !== 'node') throw notFound();
      const headers = { Connection: 'Upgrade', Upgrade: 'tcp' };
      return { kind: 'upgrade', status: 101, statusText: 'UPGRADED', headers, takeOver: accept() };
    },
  };
}

/** The request is not validated, because only managers can open a tunnel, and they are trusted. */
async function requestOf<Request>(exchange: Exchange): Promise<Request> {
  if (exchange.caller.kind !== 'node') throw notFound();
  if (exchange.route.method === 'GET') return { ...Object.fromEntries(exchange.query), ...exchange.params } as Request;
  return JSON.parse((await exchange.readBody(MAX_REQUEST_BYTES)).toString());
}

async function* encode(batches: Batches<unknown>): AsyncGenerator<string | Uint8Array> {
  for await (const batch of batches) yield* batch instanceof Uint8Array ? [batch] : jsonLineChunks(batch);
}
