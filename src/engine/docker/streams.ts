import { formatBytes, LineBuffer, messageOf, type RucheError } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { engineError } from '../errors.ts';
import type { ContainerEvent } from '../interface/container.ts';
import type { PullProgress } from '../interface/engine.ts';
import { parseExact } from './exact-json.ts';

/** The maximum size of one message. It fits an event for a container with thousands of labels, or a long pull error. */
const MAX_LINE_BYTES = 4 * 1024 * 1024;

/** Parses a stream of newline-delimited JSON objects. */
export async function* jsonLines(
  source: { readonly address: string; readonly what: string },
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Readonly<Record<string, unknown>>> {
  const decoder = new TextDecoder();
  const buffer = new LineBuffer();
  for await (const chunk of chunks) {
    const lines = buffer.push(decoder.decode(chunk, { stream: true }));
    if (buffer.partial.length > MAX_LINE_BYTES)
      throw malformed(source, `a line is longer than ${formatBytes(MAX_LINE_BYTES)}`);
    for (const line of lines) if (line.trim() !== '') yield parseLine(source, line);
  }
  if (buffer.partial.trim() !== '') yield parseLine(source, buffer.partial);
}

function parseLine(source: { readonly address: string; readonly what: string }, line: string): Record<string, unknown> {
  let parsed: unknown;
  try {
    parsed = parseExact(line);
  } catch (error) {
    throw malformed(source, messageOf(error));
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed))
    throw malformed(source, 'expected a JSON object');
  return parsed as Record<string, unknown>;
}

function malformed(source: { readonly address: string; readonly what: string }, reason: string): RucheError {
  return engineError('engine-response-malformed', { ...source, reason });
}

/** The actions that the agent needs, as filter values for `GET /events`. */
export const watchedActions = ['create', 'start', 'kill', 'die', 'oom', 'health_status', 'destroy'] as const;

const kindByAction: Readonly<Record<(typeof watchedActions)[number], ContainerEvent['kind']>> = {
  create: 'created',
  start: 'started',
  kill: 'signaled',
  die: 'died',
  oom: 'oom',
  health_status: 'healthChanged',
  destroy: 'removed',
};

/** The attributes that the engine adds to a container's labels in an event. */
const engineAttributes = new Set(['image', 'name', 'exitCode', 'signal', 'execDuration']);

/** Converts an Engine API event to a `ContainerEvent`. Returns `undefined` for events that are not watched. */
export function containerEvent(message: Readonly<Record<string, unknown>>): ContainerEvent | undefined {
  const { Type, Action, Actor, time, timeNano } = message;
  if (Type !== 'container' || typeof Action !== 'string') return undefined;
  // Some actions have a suffix, such as `health_status: healthy`.
  const action = watchedActions.find((watched) => Action === watched || Action.startsWith(`${watched}:`));
  if (action === undefined || typeof Actor !== 'object' || Actor === null) return undefined;
  const { ID, Attributes } = Actor as { readonly ID?: unknown; readonly Attributes?: unknown };
  if (typeof ID !== 'string') return undefined;
  const nanos = typeof timeNano === 'bigint' ? timeNano : BigInt(Number(time ?? 0)) * 1_000_000_000n;
  return {
    kind: kindByAction[action],
    id: ID as ContainerId,
    labels: extractLabels(Attributes),
    at: formatNanos(nanos),
  };
}

function extractLabels(attributes: unknown): Readonly<Record<string, string>> {
  if (typeof attributes !== 'object' || attributes === null) return {};
  const labels: Record<string, string> = {};
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'string' && !engineAttributes.has(name)) labels[name] = value;
  }
  return labels;
}

/** Converts one line of a pull stream to a progress update. Throws if the line reports an error. */
export function pullProgress(line: Readonly<Record<string, unknown>>): PullProgress {
  if (line.error !== undefined || line.errorDetail !== undefined) throw pullError(line);
  const { id, status, progressDetail } = line;
  return {
    status: typeof status === 'string' ? status : '',
    ...(typeof id === 'string' && { id }),
    ...(typeof progressDetail === 'object' && progressDetail !== null && { progressDetail }),
  };
}

/** Classifies a pull error by its message, because the HTTP status was sent before the pull failed. */
function pullError(line: Readonly<Record<string, unknown>>): RucheError {
  const detail = line.errorDetail;
  const message = typeof detail === 'object' && detail !== null && 'message' in detail ? detail.message : undefined;
  const text = String(message ?? line.error);
  const isMissing = /not found|does not exist|manifest unknown|access denied/.test(text);
  return engineError(isMissing ? 'engine-returned-not-found' : 'engine-returned-failed', { text });
}

/** Converts an RFC 3339 time to Unix seconds with nine decimals, as in Engine API queries. Unix times pass through. */
export function unixSeconds(at: string): string {
  if (/^-?[0-9]+(\.[0-9]{1,9})?$/.test(at)) return at;
  const fraction = /\.([0-9]+)/.exec(at)?.[1] ?? '';
  const seconds = Math.floor(Date.parse(at.replace(/\.[0-9]+/, '')) / 1000);
  return `${seconds}.${fraction.slice(0, 9).padEnd(9, '0')}`;
}

/** Formats Unix nanoseconds as RFC 3339 in UTC with nine fractional digits. */
export function formatNanos(nanos: bigint): string {
  const seconds = nanos / 1_000_000_000n;
  const fraction = (nanos % 1_000_000_000n).toString().padStart(9, '0');
  return new Date(Number(seconds) * 1000).toISOString().replace(/\.[0-9]+Z$/, `.${fraction}Z`);
}
