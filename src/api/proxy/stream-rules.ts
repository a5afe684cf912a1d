import { type EngineConnection, memberOf, parseExact, versionText } from '../../engine/docker/index.ts';
import { streamContentType } from '../http/raw-stream.ts';
import { parseDocument } from './body-rules.ts';
import { type Crossing, clientAloneHas, engineAloneHas } from './translation.ts';

/** API 1.42 gave the framed stream a content type of its own; clients of it tell frames from raw bytes by that. */
const MULTIPLEXED_TYPE = 42;

const containerStreams = new Set([
  'GET /containers/{id}/logs',
  'POST /containers/{id}/attach',
  'GET /containers/{id}/attach/ws',
]);
const EXEC_START = 'POST /exec/{id}/start';

/** The content type of a stream of output where the client's version names it otherwise than the engine; else `undefined`. */
export async function bridgedStreamType(
  crossing: Crossing,
  passed: { readonly path: string; readonly body: Buffer | undefined; readonly signal: AbortSignal },
  connection: EngineConnection,
): Promise<string | undefined> {
  const { endpoint: name, client, engine } = crossing;
  if (name !== EXEC_START && !containerStreams.has(name)) return undefined;
  if (engineAloneHas(crossing, MULTIPLEXED_TYPE)) return streamContentType(true, client);
  if (!clientAloneHas(crossing, MULTIPLEXED_TYPE)) return undefined;
  if (name === EXEC_START)
    return streamContentType(memberOf(parseDocument(passed.body ?? Buffer.alloc(0)), 'Tty') === true, client);
  const [, , id = ''] = passed.path.split('/');
  const hasTerminal = await hasContainerTerminal(
    connection,
    `/v${versionText(engine)}/containers/${encodeURIComponent(id)}/json`,
    passed.signal,
  );
  return hasTerminal === undefined ? undefined : streamContentType(hasTerminal, client);
}

async function hasContainerTerminal(
  connection: EngineConnection,
  path: string,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  const { statusCode, body } = await connection.forwardWhole({ method: 'GET', path, headers: {}, body: null, signal });
  // The answer to the request itself will say what is wrong.
  return statusCode === 200
    ? memberOf(memberOf(parseExact(body.toString('utf8')), 'Config'), 'Tty') === true
    : undefined;
}

/** API 1.42 lets `exec` begin with the size of the client's terminal; an older engine is told right after the start. */
const CONSOLE_SIZE = 42;

/** The call that gives a started exec its terminal's size, where the engine did not take it from the body. */
export function resizeAfterStart(crossing: Crossing, path: string, body: Buffer): string | undefined {
  if (crossing.endpoint !== 'POST /exec/{id}/start' || !clientAloneHas(crossing, CONSOLE_SIZE)) return undefined;
  const parsed = parseDocument(body);
  const size = memberOf(parsed, 'ConsoleSize');
  if (memberOf(parsed, 'Tty') !== true || !Array.isArray(size)) return undefined;
  const [height, width] = size.map(Number);
  if (!(Number(height) > 0 && Number(width) > 0)) return undefined;
  const [, , id = ''] = path.split('/');
  return `/v${versionText(crossing.engine)}/exec/${encodeURIComponent(id)}/resize?h=${height}&w=${width}`;
}

/** Resizes. That it failed is no reason to end a stream that runs: the program may have ended already. */
export async function resize(connection: EngineConnection, path: string, signal: AbortSignal): Promise<boolean> {
  try {
    const reply = await connection.forward({ method: 'POST', path, headers: {}, body: null, signal });
    await reply.body.dump();
    return reply.statusCode < 400;
  } catch {
    return false;
  }
}
