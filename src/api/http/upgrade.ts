import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { messageOf, RucheError } from '../../base/index.ts';
import { apiError } from '../errors.ts';
import type { EnginePassage } from '../ports.ts';
import { statusOfKind } from './errors.ts';
import { BODY_TIMEOUT_MS } from './exchange.ts';
import { apiMinorOf, parseTarget } from './path.ts';
import type { AnswerHeaders } from './response.ts';
import type { HttpOptions } from './server.ts';
import { endWithError } from './socket-errors.ts';

/** Bodies before a raw stream are options of `exec` and `attach`. */
const MAX_UPGRADE_BODY_BYTES = 64 * 1024;

/** Hands a connection that becomes a raw stream to the passage. Never rejects. */
export async function serveUpgrade(
  options: HttpOptions & { readonly passage: EnginePassage },
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<void> {
  const abort = new AbortController();
  const stop = () => abort.abort(new Error('the daemon stops'));
  options.stopping.addEventListener('abort', stop, { signal: abort.signal });
  socket.once('close', () => abort.abort(new Error('the client went away')));
  socket.on('error', (error) => abort.abort(error));
  try {
    options.gate?.(request);
    const { path, rawPath, query: sent, version } = parseTarget(request.url ?? '/');
    const apiMinor = apiMinorOf(version);
    const { body, rest } = await readUpgradeBody(request, socket, head);
    const { signal } = abort;
    const query = new URLSearchParams(sent);
    const passed = { request, method: request.method ?? 'POST', path, rawPath, query, apiMinor, signal };
    await options.passage.serveUpgrade(passed, body, socket, rest);
  } catch (error) {
    if (error instanceof RucheError) return refuseUpgrade(socket, error, options.standard);
    options.log.error({ url: request.url, error }, 'api stream failed');
    refuseUpgrade(socket, error, options.standard);
  }
}

/** Answers a request for a raw stream with an error, by hand: its socket has left HTTP. */
export function refuseUpgrade(socket: Duplex, error: unknown, standard: AnswerHeaders): void {
  if (socket.destroyed) return;
  const status = error instanceof RucheError ? statusOfKind[error.kind] : 500;
  const reason = status === 404 ? 'Not Found' : 'Error';
  endWithError(socket, { status: `${status} ${reason}`, message: messageOf(error) }, standard);
}

/** Node leaves the body of an upgrading request in the stream: takes the stated length off it. */
async function readUpgradeBody(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<{ readonly body: Buffer; readonly rest: Buffer }> {
  if (request.headers['transfer-encoding'] !== undefined) throw apiError('upgrade-body-chunked');
  const length = Number(request.headers['content-length'] ?? 0);
  if (length > MAX_UPGRADE_BODY_BYTES) throw apiError('body-too-large', { limitBytes: MAX_UPGRADE_BODY_BYTES });
  let bytes = head;
  while (bytes.length < length) bytes = Buffer.concat([bytes, await nextChunk(socket)]);
  return { body: bytes.subarray(0, length), rest: bytes.subarray(length) };
}

function nextChunk(socket: Duplex): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      end();
      reject(apiError('body-too-slow', { timeoutMs: BODY_TIMEOUT_MS }));
    }, BODY_TIMEOUT_MS);
    const end = () => {
      clearTimeout(timer);
      socket.off('data', onData).off('close', onClose);
      socket.pause();
    };
    const onData = (chunk: Buffer) => {
      end();
      resolve(chunk);
    };
    const onClose = () => {
      end();
      reject(new Error('the client went away within the body'));
    };
    socket.on('data', onData).on('close', onClose);
  });
}
