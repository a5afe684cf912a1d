import { type EngineConnection, formatApiVersion, getField, parseExact } from '../../../engine/docker/index.ts';
import { streamContentType } from '../../http/raw-stream.ts';
import { parseDocument } from './body-rules.ts';
import { onlyClientHas, onlyEngineHas, type Translation } from './translation.ts';

/** API 1.42 introduced a content type that lets clients distinguish multiplexed streams from raw ones. */
const MULTIPLEXED_TYPE = 42;

const containerStreams = new Set([
  'GET /containers/{id}/logs',
  'POST /containers/{id}/attach',
  'GET /containers/{id}/attach/ws',
]);
const EXEC_START = 'POST /exec/{id}/start';

/** Returns the stream content type that the client expects, or `undefined` if the engine's needs no translation. */
export async function translatedStreamType(
  translation: Translation,
  request: { readonly path: string; readonly body: Buffer | undefined; readonly signal: AbortSignal },
  connection: EngineConnection,
): Promise<string | undefined> {
  const { endpoint: name, client, engine } = translation;
  if (name !== EXEC_START && !containerStreams.has(name)) return undefined;
  if (onlyEngineHas(translation, MULTIPLEXED_TYPE)) return streamContentType(true, client);
  if (!onlyClientHas(translation, MULTIPLEXED_TYPE)) return undefined;
  if (name === EXEC_START)
    return streamContentType(getField(parseDocument(request.body ?? Buffer.alloc(0)), 'Tty') === true, client);
  const [, , id = ''] = request.path.split('/');
  const hasTerminal = await hasContainerTerminal(
    connection,
    `/v${formatApiVersion(engine)}/containers/${encodeURIComponent(id)}/json`,
    request.signal,
  );
  return hasTerminal === undefined ? undefined : streamContentType(hasTerminal, client);
}

async function hasContainerTerminal(
  connection: EngineConnection,
  path: string,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  const { statusCode, body } = await connection.forwardBuffered({
    method: 'GET',
    path,
    headers: {},
    body: null,
    signal,
  });
  // If the inspect fails, the proxied request reports the error.
  return statusCode === 200
    ? getField(getField(parseExact(body.toString('utf8')), 'Config'), 'Tty') === true
    : undefined;
}

/** API 1.42 added the initial terminal size to `exec`. With an older engine, the proxy resizes after the start. */
const CONSOLE_SIZE = 42;

/** Returns the path of the resize request to send after an exec starts, or `undefined` if none is needed. */
export function resizeAfterStart(translation: Translation, path: string, body: Buffer): string | undefined {
  if (translation.endpoint !== EXEC_START || !onlyClientHas(translation, CONSOLE_SIZE)) return undefined;
  const parsed = parseDocument(body);
  const size = getField(parsed, 'ConsoleSize');
  if (getField(parsed, 'Tty') !== true || !Array.isArray(size)) return undefined;
  const [height, width] = size.map(Number);
  if (!(Number(height) > 0 && Number(width) > 0)) return undefined;
  const [, , id = ''] = path.split('/');
  return `/v${formatApiVersion(translation.engine)}/exec/${encodeURIComponent(id)}/resize?h=${height}&w=${width}`;
}

/** Returns whether the resize succeeded. A failure must not end the stream, because the process may have exited. */
export async function resize(connection: EngineConnection, path: string, signal: AbortSignal): Promise<boolean> {
  try {
    const reply = await connection.forward({ method: 'POST', path, headers: {}, body: null, signal });
    await reply.body.dump();
    return reply.statusCode < 400;
  } catch {
    return false;
  }
}
