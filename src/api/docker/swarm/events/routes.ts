import { encodeJson, kindNames, kinds, parseUnixNanos } from '../../../../model/index.ts';
import { isEventVisible, redactEvent } from '../../../access/filters.ts';
import { isDiscoveryEvent } from '../../../access/viewer-socket.ts';
import { apiError } from '../../../errors.ts';
import { anyValue, type Filters, hasAllLabels, parseFilters } from '../../../http/filters.ts';
import { type Route, unboundedRoute } from '../../../http/route.ts';
import { requireManager } from '../../../manager/manager-access.ts';
import type { ApiEvent, ApiPorts } from '../../../ports.ts';
import { parseCursor } from './history.ts';
import type { EventJournal } from './journal.ts';
import { extendedEventTypes } from './task-events.ts';

/** `GET /events`: streams cluster events and this node's engine events as newline-delimited JSON. */
export function eventRoutes({ swarm }: ApiPorts, journal: EventJournal): readonly Route[] {
  return [
    unboundedRoute('GET /events', 'event', 'list', async (exchange) => {
      const window = eventWindow(exchange.query);
      const filters = parseFilters(exchange.query);
      const { signal, identity } = exchange;
      const present = (event: ApiEvent) =>
        identity === undefined || identity.permissions.isAdmin
          ? event
          : redactEvent(identity.permissions, requireManager(swarm).view(), event);
      const matches = (event: ApiEvent) =>
        eventMatches(filters, present(event)) &&
        (exchange.caller.kind !== 'viewer' || isDiscoveryEvent(event)) &&
        (identity === undefined || isEventVisible(identity.permissions, requireManager(swarm).view(), event));
      const text = exchange.query.get('cursor');
      const isResumable = text !== null || filters.get('type')?.some((type) => extendedEventTypes.includes(type));
      const from = text ? parseCursor(text) : window.since === undefined ? 'head' : 'oldest';
      const cursor = isResumable ? await journal.startOf(from, signal) : undefined;
      const events = journal.follow({ ...window, cursor, matches, signal });
      return { kind: 'stream', status: 200, contentType: 'application/json', chunks: jsonLines(events, present) };
    }),
  ];
}

async function* jsonLines(
  events: AsyncIterable<ApiEvent>,
  present: (event: ApiEvent) => ApiEvent,
): AsyncGenerator<string> {
  for await (const event of events) {
    const { stack: _, ...presented } = present(event);
    yield `${encodeJson(presented)}\n`;
  }
}

/** Filter keys that select an object by ID or name, or by a prefix of either. */
const objectKeys = [
  'container',
  'image',
  'volume',
  'daemon',
  'plugin',
  ...kindNames.filter((kind) => kinds[kind].events !== undefined),
];

/** Reports whether an event matches `?filters=`. Unknown keys are ignored, as in Docker. */
export function eventMatches(filters: Filters, event: ApiEvent): boolean {
  if (extendedEventTypes.includes(event.Type) && !filters.get('type')?.includes(event.Type)) return false;
  return (
    (event.cursor === undefined || objectMatches(filters, 'task', event)) &&
    matchesExactly(filters, 'type', event.Type) &&
    matchesExactly(filters, 'scope', event.scope) &&
    actionMatches(filters, event.Action) &&
    objectKeys.every((key) => objectMatches(filters, key, event)) &&
    hasAllLabels(filters.get('label'), event.Actor.Attributes)
  );
}

function matchesExactly(filters: Filters, key: string, value: string): boolean {
  return anyValue(filters, key, (candidate) => candidate === value);
}

/** An action matches by the part before its colon too, so the filter `exec_create` matches `exec_create: sh`. */
function actionMatches(filters: Filters, action: string): boolean {
  const colon = action.indexOf(':');
  return (
    matchesExactly(filters, 'event', action) || (colon > 0 && matchesExactly(filters, 'event', action.slice(0, colon)))
  );
}

function objectMatches(filters: Filters, key: string, event: ApiEvent): boolean {
  const values = filters.get(key);
  if (values === undefined || values.length === 0) return true;
  if (extendedEventTypes.includes(event.Type) && key !== event.Type) {
    const related = [event.Actor.Attributes[`${key}.id`], event.Actor.Attributes[`${key}.name`]];
    return values.some((value) => related.some((text) => text?.startsWith(value)));
  }
  const name = event.Actor.Attributes[key === 'image' && event.Type === 'container' ? 'image' : 'name'] ?? '';
  return values.some((value) => event.Actor.ID.startsWith(value) || name.startsWith(value));
}

/** Parses the `since` and `until` parameters of `GET /events` into nanoseconds since the Unix epoch. */
export function eventWindow(query: URLSearchParams): { readonly since?: bigint; readonly until?: bigint } {
  const since = parseEventTime(query.get('since') ?? '');
  const until = parseEventTime(query.get('until') ?? '');
  if (since !== undefined && until !== undefined && since > until) {
    throw apiError('events-since-after-until', { since: query.get('since') ?? '', until: query.get('until') ?? '' });
  }
  return { ...(since !== undefined && { since }), ...(until !== undefined && { until }) };
}

function parseEventTime(value: string): bigint | undefined {
  if (value === '') return undefined;
  const parsed = parseUnixNanos(value);
  if (parsed === undefined) throw apiError('events-bad-time', { value });
  return parsed;
}
