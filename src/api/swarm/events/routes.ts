import { encodeJson } from '../../../model/index.ts';
import { parseFilters } from '../../http/filters.ts';
import { type Route, unboundedRoute } from '../../http/route.ts';
import { eventMatches } from './event-filter.ts';
import type { EventJournal } from './journal.ts';
import { eventWindow } from './times.ts';

/** `GET /events`: what happens in the cluster and on this node's engine, one JSON object a line. */
export function eventRoutes(journal: EventJournal): readonly Route[] {
  return [
    unboundedRoute('GET /events', 'event', 'list', (exchange) => {
      const window = eventWindow(exchange.query);
      const filters = parseFilters(exchange.query);
      const { signal } = exchange;
      const events = journal.follow({ ...window, matches: (event) => eventMatches(filters, event), signal });
      return { kind: 'stream', status: 200, contentType: 'application/json', chunks: lines(events) };
    }),
  ];
}

async function* lines(events: AsyncIterable<unknown>): AsyncGenerator<string> {
  for await (const event of events) yield `${encodeJson(event)}\n`;
}
