import { messageOf, type RucheError } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { engineError } from '../errors.ts';
import type { ContainerEvent } from '../port/container.ts';
import type { PullProgress } from '../port/engine.ts';
import { parseExact } from './exact-json.ts';

/** One message of a stream: an event of a container with thousands of labels, a pull's error text. */
const MAX_LINE_BYTES = 4 * 1024 * 1024;

/** The documents of a stream of JSON, one a line. */
export async function* jsonLines(
  source: { readonly address: string; readonly what: string },
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Readonly<Record<string, unknown>>> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of chunks) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_BYTES) throw malformed(source, `a line is longer than ${MAX_LINE_BYTES} bytes`);
    for (const line of lines) if (line.trim() !== '') yield parseLine(source, line);
  }
  if (rest.trim() !== '') yield parseLine(source, rest);
}

function parseLine(source: { readonly address: string; readonly what: string }, line: string): Record<string, unknown> {
  let parsed: unknown;
  try {
    parsed = parseExact(line);
  } catch (error) {
    throw malformed(source, messageOf(error));
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed))
    throw malformed(source, 'it is no object');
  // An object that is no list has string keys.
  return parsed as Record<string, unknown>;
}

function malformed(source: { readonly address: string; readonly what: string }, why: string): RucheError {
  return engineError('engine-answer-malformed', { ...source, why });
}

/** The actions that the agent needs, as `GET /events` filters them. */
export const watchedActions = ['create', 'start', 'die', 'oom', 'health_status', 'destroy'] as const;

const kindOfAction: Readonly<Record<(typeof watchedActions)[number], ContainerEvent['kind']>> = {
  create: 'created',
  start: 'started',
  die: 'died',
  oom: 'oom',
  health_status: 'healthChanged',
  destroy: 'removed',
};

/** What the engine mixes with a container's labels in an event's attributes. */
const ownAttributes = new Set(['image', 'name', 'exitCode', 'signal', 'execDuration']);

/** An event of the Engine API as the port has it; `undefined` for those that nobody asked for. */
export function containerEvent(message: Readonly<Record<string, unknown>>): ContainerEvent | undefined {
  const { Type, Action, Actor, time, timeNano } = message;
  if (Type !== 'container' || typeof Action !== 'string') return undefined;
  // `health_status: healthy`
  const action = watchedActions.find((known) => Action === known || Action.startsWith(`${known}:`));
  if (action === undefined || typeof Actor !== 'object' || Actor === null) return undefined;
  const { ID, Attributes } = Actor as { readonly ID?: unknown; readonly Attributes?: unknown };
  if (typeof ID !== 'string') return undefined;
  const nanos = typeof timeNano === 'bigint' ? timeNano : BigInt(Number(time ?? 0)) * 1_000_000_000n;
  // Brands the engine's id.
  return { kind: kindOfAction[action], id: ID as ContainerId, labels: labelsIn(Attributes), at: timeOfNanos(nanos) };
}

function labelsIn(attributes: unknown): Readonly<Record<string, string>> {
  if (typeof attributes !== 'object' || attributes === null) return {};
  const labels: Record<string, string> = {};
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'string' && !ownAttributes.has(name)) labels[name] = value;
  }
  return labels;
}

/** One line of a pull's stream, as progress. Throws the engine's error when the line is one. */
export function pullProgress(line: Readonly<Record<string, unknown>>): PullProgress {
  if (line.error !== undefined || line.errorDetail !== undefined) throw pullError(line);
  const { id, status, progressDetail } = line;
  return {
    status: typeof status === 'string' ? status : '',
    ...(typeof id === 'string' && { id }),
    ...(typeof progressDetail === 'object' && progressDetail !== null && { progressDetail }),
  };
}

/** The stream's status was sent before the pull failed: the text alone tells what kind of failure it was. */
function pullError(line: Readonly<Record<string, unknown>>): RucheError {
  const detail = line.errorDetail;
  const message = typeof detail === 'object' && detail !== null && 'message' in detail ? detail.message : undefined;
  const text = String(message ?? line.error);
  const isMissing = /not found|does not exist|manifest unknown|access denied/.test(text);
  return engineError(isMissing ? 'engine-said-not-found' : 'engine-said-failed', { text });
}

/** An instant as the Engine API takes it in queries: Unix seconds with nine decimals. Times of that form pass; others are RFC 3339. */
export function unixSeconds(at: string): string {
  if (/^-?[0-9]+(\.[0-9]{1,9})?$/.test(at)) return at;
  const fraction = /\.([0-9]+)/.exec(at)?.[1] ?? '';
  const seconds = Math.floor(Date.parse(at.replace(/\.[0-9]+/, '')) / 1000);
  return `${seconds}.${fraction.slice(0, 9).padEnd(9, '0')}`;
}

/** RFC 3339 in UTC with nine digits of a second. */
export function timeOfNanos(nanos: bigint): string {
  const seconds = nanos / 1_000_000_000n;
  const fraction = (nanos % 1_000_000_000n).toString().padStart(9, '0');
  return new Date(Number(seconds) * 1000).toISOString().replace(/\.[0-9]+Z$/, `.${fraction}Z`);
}
