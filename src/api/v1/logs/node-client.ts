/** A manager's requests for the logs of one node. Workers are not trusted, so every response is bounded and validated. */
import { type IncomingMessage, request } from 'node:http';
import { addAbortSignal } from 'node:stream';
import * as Type from 'typebox';
import { RucheError, sanitizeLine, withTimeout } from '../../../base/index.ts';
import type { LogScan, ScanMessage, TaskLogList } from '../../../engine/index.ts';
import { findViolation, type NodeId } from '../../../model/index.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

export const LIST_PATH = '/ruche/v1/node-logs/list';
export const SCAN_PATH = '/ruche/v1/node-logs/scan';

const LIST_TIMEOUT_MS = 10_000;
/** A scan shows a sign of life every second. The node reports a stalled one sooner than this. */
const SILENCE_TIMEOUT_MS = 20_000;
/** A record has up to 1 MiB, and JSON needs up to six characters for a byte. */
const MAX_MESSAGE_CHARACTERS = 7 * 1024 ** 2;
/** A full archive, its lost logs and the containers of a busy node. */
const MAX_LISTED_LOGS = 10_000;
const MAX_REASON_CHARACTERS = 500;
const OLDER_VERSION = 'it or its manager runs an older version of Ruche; use docker service logs';
const INVALID = 'its response is invalid';

const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/;
const time = Type.String({ pattern: TIME.source });
/** The other strings are used only if the store or a signature confirms them. */
const listSchema = Type.Object({
  now: time,
  logs: Type.Array(
    Type.Object({
      containerId: Type.String({ pattern: '^[0-9a-f]{64}$' }),
      taskId: Type.String(),
      slot: Type.Integer(),
      serviceId: Type.String(),
      serviceName: Type.String(),
      signature: Type.Optional(Type.String()),
      createdAt: time,
      endedAt: Type.Optional(time),
      loss: Type.Optional(Type.Enum(['size-limit', 'disk-pressure', 'failure'])),
    }),
    { maxItems: MAX_LISTED_LOGS },
  ),
});

export type NodePorts = Pick<ApiPorts, 'swarm' | 'tunnels' | 'taskLogs' | 'clock'>;

/** Lists a node's logs of the services with these names. The message of an error says why the node did not answer. */
export function listLogs(
  ports: NodePorts,
  nodeId: NodeId,
  services: readonly string[],
  signal: AbortSignal,
): Promise<TaskLogList> {
  const what = () => new Error(`it did not respond within ${LIST_TIMEOUT_MS / 1_000} seconds`);
  return withTimeout(ports.clock, { what, timeoutMs: LIST_TIMEOUT_MS, signal }, async (inner) => {
    const local = localLogs(ports, nodeId);
    if (local !== undefined) return local.list(services, inner);
    for await (const [line] of splitLines(post(ports, nodeId, LIST_PATH, services, inner))) {
      if (line === undefined) continue;
      const list = parse(line);
      if (findViolation(listSchema, list) === undefined) return list as TaskLogList;
      break;
    }
    throw new Error(INVALID);
  });
}

/** Yields the messages of a scan, except for the last. A batch can be empty. It throws unless the scan is complete. */
export async function* scanLogs(
  ports: NodePorts,
  nodeId: NodeId,
  scan: LogScan,
  signal: AbortSignal,
): AsyncGenerator<Exclude<ScanMessage, { kind: 'end' }>[]> {
  const finished = new AbortController();
  const stopped = AbortSignal.any([signal, finished.signal]);
  const chunks = localLogs(ports, nodeId)?.scan(scan, stopped) ?? post(ports, nodeId, SCAN_PATH, scan, stopped);
  const batches = splitLines(chunks);
  // An abort must also release a scan whose reader has stopped reading.
  const release = () => void Promise.allSettled([batches.return(undefined)]);
  stopped.addEventListener('abort', release, { once: true });
  const limit = { what: () => new Error('it has stopped responding'), timeoutMs: SILENCE_TIMEOUT_MS, signal };
  try {
    for (;;) {
      const next = await withTimeout(ports.clock, limit, () => batches.next());
      if (next.done) throw new Error('its response has ended early');
      const messages = next.value.map((line) => toMessage(parse(line), scan.logs.length));
      yield messages.flatMap((message) => (isEnd(message) ? [] : [message]));
      const end = messages.find(isEnd);
      if (end?.error !== undefined) throw new Error(end.error);
      if (end !== undefined) return;
    }
  } finally {
    finished.abort();
  }
}

const isEnd = (message: ScanMessage): message is Extract<ScanMessage, { kind: 'end' }> =>
  'kind' in message && message.kind === 'end';

function localLogs({ swarm, taskLogs }: NodePorts, nodeId: NodeId) {
  const membership = swarm.membership();
  return 'nodeId' in membership && membership.nodeId === nodeId ? taskLogs : undefined;
}

/** Sends a request through a tunnel of its own, and yields the body of a successful response. */
async function* post(
  { swarm, tunnels }: NodePorts,
  nodeId: NodeId,
  path: string,
  body: object,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const node = requireManager(swarm).view().get('node', nodeId);
  if (node === undefined || tunnels === undefined) throw new Error('it is not in the swarm');
  if (node.Status.State === 'down') throw new Error('it is down');
  try {
    const tunnel = await tunnels.openTunnel(node, signal);
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request({ createConnection: () => tunnel, method: 'POST', path }, resolve)
          .on('error', reject)
          .end(JSON.stringify(body));
        addAbortSignal(signal, tunnel.on('error', reject));
      });
      if (response.statusCode === 404) throw new Error(OLDER_VERSION);
      if (response.statusCode !== 200) throw new Error(await errorOf(response));
      yield* response;
    } catch (error) {
      throw tunnel.errored ?? error;
    } finally {
      tunnel.destroy();
    }
  } catch (error) {
    throw error instanceof RucheError && error.code === 'method-unknown' ? new Error(OLDER_VERSION) : error;
  }
}

async function errorOf(response: IncomingMessage): Promise<string> {
  for await (const [line] of splitLines(response))
    if (line !== undefined) return reasonOf((parse(line) as { message?: unknown } | null)?.message);
  return `it has responded with status ${response.statusCode}`;
}

/** Yields the lines that each chunk completes, without empty ones. */
async function* splitLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string[], undefined> {
  const decoder = new TextDecoder();
  let partial = '';
  for await (const chunk of chunks) {
    // Splitting only the new text keeps the work for a long line linear.
    const lines = decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = partial + lines[0];
    partial = lines.pop() ?? '';
    if (partial.length > MAX_MESSAGE_CHARACTERS) throw new Error('its response is too large');
    yield lines.filter(Boolean);
  }
}

/** An honest response has far fewer brackets outside its strings. Millions of them would take long to parse. */
const MAX_BRACKETS = 2 * MAX_LISTED_LOGS;
const MAX_UNCHECKED_CHARACTERS = 128 * 1024;

function parse(line: string): unknown {
  if (line.length > MAX_UNCHECKED_CHARACTERS && countBrackets(line) > MAX_BRACKETS) throw new Error(INVALID);
  try {
    return JSON.parse(line);
  } catch (cause) {
    throw new Error(INVALID, { cause });
  }
}

function countBrackets(json: string): number {
  let count = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    const character = json[at];
    if (character === '\\') at++;
    else if (character === '"') isInString = !isInString;
    else if (!isInString && (character === '[' || character === '{')) count++;
  }
  return count;
}

function toMessage(value: unknown, logCount: number): ScanMessage {
  const isLog = (log: unknown): log is number => Number.isInteger(log) && Number(log) >= 0 && Number(log) < logCount;
  if (Array.isArray(value)) {
    const [log, at, stream, text] = value as unknown[];
    const hasTime = typeof at === 'string' && TIME.test(at);
    // With a line break, a node could imitate the lines of other tasks.
    const hasText = typeof text === 'string' && !text.includes('\n');
    if (isLog(log) && hasTime && (stream === 'stdout' || stream === 'stderr') && hasText)
      return [log, at, stream, text];
  } else if (typeof value === 'object' && value !== null) {
    const { kind, log, reason, error, before } = value as Record<string, unknown>;
    if (kind === 'problem') return { kind, ...(isLog(log) && { log }), reason: reasonOf(reason) };
    if (kind === 'cut' && isLog(log) && typeof before === 'string' && TIME.test(before)) return { kind, log, before };
    if (kind === 'complete' && isLog(log)) return { kind, log };
    if (kind === 'end') return { kind, ...(error !== undefined && { error: reasonOf(error) }) };
  }
  throw new Error(INVALID);
}

function reasonOf(text: unknown): string {
  return typeof text === 'string' ? sanitizeLine(text.slice(0, MAX_REASON_CHARACTERS)) : INVALID;
}
