import { engineError, type LocalEngine, type ProcessStream } from '../../../engine/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { flag } from '../../http/query.ts';
import { streamContentType } from '../../http/raw-stream.ts';
import type { ApiResponse } from '../../http/response.ts';
import { parseDetachKeys } from './detach-keys.ts';
import { type HijackOptions, hijack, processOutput } from './hijack.ts';

/** Attaches to a container. Like Docker, it validates the detach keys before looking up the container. */
async function attach(
  engine: LocalEngine,
  exchange: Exchange,
): Promise<HijackOptions & { readonly stream: ProcessStream }> {
  const { query, signal } = exchange;
  const id = exchange.param('id');
  const keys = query.get('detachKeys') ?? '';
  const detachKeys = parseDetachKeys(keys);
  if (detachKeys === undefined) throw apiError('container-detach-keys-invalid', { keys });
  const container = await engine.inspectContainer(id, signal);
  if (container === undefined) throw engineError('api-no-such-container', { id });
  const options = {
    stdin: flag(query, 'stdin'),
    stdout: flag(query, 'stdout'),
    stderr: flag(query, 'stderr'),
    logs: flag(query, 'logs'),
    stream: flag(query, 'stream'),
  };
  const stream = await engine.attachContainer(container.Id, options, signal);
  const { Tty = false, OpenStdin = false, StdinOnce = false } = container.Config;
  const keepsInputOpen = options.stream && options.stdin && OpenStdin && (Tty || !StdinOnce);
  return { stream, isRaw: Tty, detachKeys, keepsInputOpen };
}

/** Attaches over an upgraded connection, as the docker CLI does. */
export async function attachUpgraded(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { stream, ...options } = await attach(engine, exchange);
  return hijack(stream, options, exchange.apiMinor);
}

/** Attaches without an upgrade, as curl does. The request body is the input and the response body is the output. */
export async function attachStreaming(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { query, apiMinor } = exchange;
  const { stream, isRaw } = await attach(engine, exchange);
  const input = exchange.bodyStream();
  // If the process stops reading, the remaining input is discarded so that the client still receives the output.
  if (exchange.hasBody && flag(query, 'stdin')) pipeInput(stream, input).catch(() => input.resume());
  const contentType = streamContentType(isRaw, apiMinor);
  return { kind: 'stream', status: 200, contentType, chunks: processOutput(stream, isRaw) };
}

async function pipeInput(stream: ProcessStream, body: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const bytes of body) await stream.write(bytes);
  stream.endInput();
}
