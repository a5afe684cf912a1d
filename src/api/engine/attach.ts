import { engineError, type LocalEngine, type ProcessStream } from '../../engine/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from '../http/exchange.ts';
import { flag } from '../http/query.ts';
import { streamContentType } from '../http/raw-stream.ts';
import type { Answer } from '../http/response.ts';
import type { Route } from '../http/router.ts';
import { areDetachKeys } from './detach-keys.ts';
import { processOutput } from './hijack.ts';

/** An attachment to a container, as a client asks for it. */
export interface Attachment {
  readonly stream: ProcessStream;
  /** Not framed, for there is a terminal. */
  readonly isRaw: boolean;
}

/** Attaches as the query says. Refuses keys that are none before it looks for the container, as Docker does. */
export async function attach(
  engine: LocalEngine,
  id: string,
  query: URLSearchParams,
  signal: AbortSignal,
): Promise<Attachment> {
  const keys = query.get('detachKeys') ?? '';
  if (keys !== '' && !areDetachKeys(keys)) throw apiError('container-detach-keys-invalid', { keys });
  const found = await engine.inspectContainer(id, signal);
  if (found === undefined) throw engineError('api-no-such-container', { id });
  const options = {
    stdin: flag(query, 'stdin'),
    stdout: flag(query, 'stdout'),
    stderr: flag(query, 'stderr'),
    logs: flag(query, 'logs'),
    stream: flag(query, 'stream'),
  };
  const stream = await engine.attachContainer(found.Id, options, signal);
  return { stream, isRaw: found.Config.Tty === true };
}

/** Attaching without an upgrade, as by hand with curl: the body is the input, the answer the output. With one: `passage.ts`. */
export function attachRoutes(engine: LocalEngine): readonly Route[] {
  return [
    {
      method: 'POST',
      path: '/containers/{id}/attach',
      deadline: 'unbounded',
      handle: async (exchange) => plain(engine, exchange),
    },
  ];
}

async function plain(engine: LocalEngine, exchange: Exchange): Promise<Answer> {
  const { request, query, apiMinor } = exchange;
  const { stream, isRaw } = await attach(engine, exchange.param('id'), query, exchange.signal);
  const hasBody = request.headers['transfer-encoding'] !== undefined || Number(request.headers['content-length']) > 0;
  // What the process reads no more goes nowhere; its output is what the client waits for.
  if (hasBody && flag(query, 'stdin')) feed(stream, request).catch(() => request.resume());
  const contentType = streamContentType(isRaw, apiMinor);
  return { kind: 'stream', status: 200, contentType, chunks: processOutput(stream, isRaw) };
}

async function feed(stream: ProcessStream, body: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const bytes of body) await stream.write(bytes);
  stream.endInput();
}
