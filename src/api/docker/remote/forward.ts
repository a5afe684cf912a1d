import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { messageOf, RucheError, sanitizeText } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { FrameAligner, failureFrame, isMultiplexed } from '../../http/raw-stream.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import { pickHeaders, send } from '../../http/tunnel-request.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { bridge } from './bridge.ts';

/** The size limit for a response that is not a stream. */
const MAX_DOCUMENT_BYTES = 8 * 1024 * 1024;

/** The size limit for an error response. */
const MAX_ERROR_BYTES = 64 * 1024;

/** A worker must not serve a page or a script from the manager's origin either. */
const SAFE_CONTENT_TYPE = /^application\/(json|jsonl|x-ndjson|x-tar|vnd\.docker\.[a-z-]+)$/;

export interface ForwardOptions {
  /** Whether a successful response is passed on as it arrives. Otherwise the result has the kind `bytes`. */
  readonly isStream: boolean;
  /** The body of an upgrade request. */
  readonly upgradeBody: Buffer | undefined;
  /** Called when a stream has ended, with the error if it was cut off. The client learns of the end after this call. */
  readonly onStreamEnd: (failure: Error | undefined) => void;
}

/**
 * Sends a request to the API of another node through a tunnel of its own, and returns that node's response.
 *
 * @throws {RucheError} `task-node-unreachable` if the node is down or does not respond.
 */
export async function forward(
  { swarm, tunnels }: Pick<ApiPorts, 'swarm' | 'tunnels'>,
  nodeId: NodeId,
  exchange: Exchange,
  { isStream, upgradeBody, onStreamEnd }: ForwardOptions,
): Promise<ApiResponse> {
  const found = requireManager(swarm).view().get('node', nodeId);
  const node = found?.Description?.Hostname ?? nodeId;
  const unreachable = (reason: string) => apiError('task-node-unreachable', { node, reason });
  if (found === undefined || tunnels === undefined) throw unreachable('it is not in the swarm');
  if (found.Status.State === 'down') throw unreachable('it is down');

  const { signal } = exchange;
  let tunnel: Duplex | undefined;
  const close = () => void tunnel?.destroy(new Error('the request has ended'));
  const lost = (error: unknown) => apiError('task-node-lost', { node, reason: messageOf(tunnel?.errored ?? error) });
  try {
    tunnel = await tunnels.openTunnel(found, signal);
    signal.throwIfAborted();
    signal.addEventListener('abort', close);
    const response = await send(tunnel, exchange, upgradeBody);
    const { statusCode: status = 500 } = response;
    if (status < 200 && (status !== 101 || upgradeBody === undefined)) throw new Error(`it sent the status ${status}`);
    const headers = pickHeaders(response.headers);
    if (!SAFE_CONTENT_TYPE.test(headers['content-type'] ?? '')) headers['content-type'] = 'application/octet-stream';

    if (status === 101) {
      signal.removeEventListener('abort', close);
      const upgraded = tunnel;
      // Any other kind of error means that the client has left.
      const onClose = () => onStreamEnd(upgraded.errored instanceof RucheError ? lost(upgraded.errored) : undefined);
      if (upgraded.closed) onClose();
      else upgraded.once('close', onClose);
      // The node does not see the subprotocols, because one of them is the browser's session key.
      if (exchange.header('sec-websocket-protocol')?.split(/, */).includes('ruche'))
        headers['sec-websocket-protocol'] = 'ruche';
      return bridge(exchange, upgraded, headers, lost);
    }
    if (isStream && status === 200 && upgradeBody === undefined) {
      const fail = (error: unknown) => {
        signal.throwIfAborted();
        const failure = lost(error);
        onStreamEnd(failure);
        return failure;
      };
      // The signal is also aborted when a streamed response is complete, which closes the tunnel.
      return { kind: 'stream', status, headers, chunks: streamBody(response, exchange.route.path, fail) };
    }
    const body = await readBody(response);
    close();
    if (status >= 400) return json({ message: errorMessage(body) }, status);
    return { kind: 'bytes', status, headers, body };
  } catch (error) {
    close();
    const isOlder = error instanceof RucheError && error.code === 'method-unknown';
    if (isOlder && found.Description?.Engine?.EngineVersion === 'simulated')
      throw unreachable('it is a simulated worker, which has no containers or volumes');
    throw unreachable(isOlder ? 'it or its manager runs an older version of Ruche' : messageOf(error));
  }
}

async function readBody(response: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response) {
    length += chunk.length;
    if (length > MAX_DOCUMENT_BYTES) throw new Error('its response is too large');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Returns the message of a node's error response without control characters, because clients print it. */
function errorMessage(body: Buffer): string {
  const text = body.toString('utf8', 0, MAX_ERROR_BYTES);
  try {
    const message: unknown = JSON.parse(text)?.message;
    return sanitizeText(typeof message === 'string' ? message : text);
  } catch {
    return sanitizeText(text); // The response is plain text, which clients print as it is.
  }
}

/** Passes a body on. A failure is reported inside the stream if its format allows that, and aborts it otherwise. */
async function* streamBody(
  response: IncomingMessage,
  path: string,
  fail: (error: unknown) => Error,
): AsyncGenerator<Buffer | string> {
  const frames = isMultiplexed(response.headers['content-type']) ? new FrameAligner() : undefined;
  try {
    for await (const chunk of response) yield frames?.push(chunk) ?? chunk;
    if (frames?.isAtBoundary === false) throw new Error('its response ended within a frame');
  } catch (error) {
    const failure = fail(error);
    // `docker attach` gets its exit status from this endpoint.
    if (path.endsWith('/wait')) yield `${JSON.stringify({ StatusCode: 125, Error: { Message: failure.message } })}\n`;
    else if (frames !== undefined) yield failureFrame(failure.message, false);
    else throw failure;
  }
}
