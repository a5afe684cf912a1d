import { engineError, type LocalEngine, type ProcessStream } from '../../engine/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from '../http/exchange.ts';
import { flag } from '../http/query.ts';
import { streamContentType } from '../http/raw-stream.ts';
import type { ApiResponse } from '../http/response.ts';
import { hijack, processOutput } from './hijack.ts';

/** Attaches to a container. Like Docker, it validates the detach keys before looking up the container. */
async function attach(
  engine: LocalEngine,
  exchange: Exchange,
): Promise<{ readonly stream: ProcessStream; readonly isRaw: boolean }> {
  const { query, signal } = exchange;
  const id = exchange.param('id');
  const keys = query.get('detachKeys') ?? '';
  if (keys !== '' && !isValidDetachKeys(keys)) throw apiError('container-detach-keys-invalid', { keys });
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
  return { stream, isRaw: container.Config.Tty === true };
}

/** Attaches over an upgraded connection, as the docker CLI does. */
export async function attachUpgraded(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { stream, isRaw } = await attach(engine, exchange);
  return hijack(stream, isRaw, exchange.apiMinor);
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

/**
 * Returns whether `text` is a valid Docker detach key sequence: a comma-separated list of single characters, or of
 * `ctrl-` followed by a letter or one of `@ [ \ ] ^ _`. Clients detect the sequence themselves, so the server only
 * validates it.
 */
export function isValidDetachKeys(text: string): boolean {
  return text.split(',').every((key) => [...key].length === 1 || /^ctrl-[a-z@[\\\]^_]$/.test(key));
}
