import { engineError, type LocalEngine, type ProcessStream } from '../../engine/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from '../http/exchange.ts';
import { flag } from '../http/query.ts';
import { streamContentType } from '../http/raw-stream.ts';
import type { ApiResponse } from '../http/response.ts';
import { hijack, processOutput } from './hijack.ts';

/** Attaches as the query says. Refuses keys that are none before it looks for the container, as Docker does. */
async function attach(
  engine: LocalEngine,
  exchange: Exchange,
): Promise<{ readonly stream: ProcessStream; readonly isRaw: boolean }> {
  const { query, signal } = exchange;
  const id = exchange.param('id');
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
  if (exchange.hasBody && flag(query, 'stdin')) feed(stream, input).catch(() => input.resume());
  const contentType = streamContentType(isRaw, apiMinor);
  return { kind: 'stream', status: 200, contentType, chunks: processOutput(stream, isRaw) };
}

async function feed(stream: ProcessStream, body: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const bytes of body) await stream.write(bytes);
  stream.endInput();
}

/**
 * Whether `text` names keys as Docker's clients do: separated by commas, each one character, or `ctrl-` with a letter or one of
 * `@ [ \ ] ^ _`. Clients look for the keys themselves; of a server it is asked only that wrong ones are refused.
 */
export function areDetachKeys(text: string): boolean {
  return text.split(',').every((key) => [...key].length === 1 || /^ctrl-[a-z@[\\\]^_]$/.test(key));
}
