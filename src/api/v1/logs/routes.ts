import { jsonLineChunks } from '../../../base/index.ts';
import { JSON_LINES, type LogMessage } from '../../../contract/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { nodeRoute, nodeStreamRoute } from '../../http/node-route.ts';
import type { Route } from '../../http/route.ts';
import { tryCatchUp } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { followLines } from './follow.ts';
import { logListMethod, logScanMethod } from './node-client.ts';
import { parseLogQuery } from './query.ts';
import { LogSearch } from './search.ts';

/** A search starts a process on each node that has its logs. One user must not use all that a node allows. */
const MAX_SEARCHES_PER_USER = 6;

export function logSearchHandlers(ports: ApiPorts) {
  const searchesByUser = new Map<string, number>();
  const countSearch = (exchange: Exchange) => {
    const user = exchange.identity?.user.ID;
    if (user === undefined || exchange.isClosed) return;
    const count = searchesByUser.get(user) ?? 0;
    if (count >= MAX_SEARCHES_PER_USER) throw apiError('log-searches-too-many', { limit: MAX_SEARCHES_PER_USER });
    searchesByUser.set(user, count + 1);
    exchange.once('close', () => {
      const remaining = (searchesByUser.get(user) ?? 1) - 1;
      if (remaining === 0) searchesByUser.delete(user);
      else searchesByUser.set(user, remaining);
    });
  };
  return {
    'GET /logs': async (exchange) => {
      const query = parseLogQuery(exchange.queryParams);
      countSearch(exchange);
      // A search also works without a leader, because logs matter most during an incident.
      await tryCatchUp(ports.swarm, exchange.signal);
      const { identity } = exchange;
      const searcher = identity && { userId: identity.user.ID, permissions: identity.permissions };
      const search = new LogSearch(ports, query, searcher, exchange.signal);
      await search.listAll();
      return { kind: 'stream', status: 200, contentType: JSON_LINES, chunks: respond(search) };
    },
  } satisfies Handlers;
}

async function* respond(search: LogSearch): AsyncGenerator<string> {
  yield* encode(search.existingLines());
  if (search.query.follow) yield* encode(followLines(search));
}

async function* encode(batches: AsyncIterable<readonly LogMessage[]>): AsyncGenerator<string> {
  for await (const messages of batches) yield* jsonLineChunks(messages);
}

/** The routes through which managers search this node's logs. */
export function nodeLogRoutes({ taskLogs }: ApiPorts): readonly Route[] {
  if (taskLogs === undefined) return [];
  return [
    nodeRoute(logListMethod, (services, signal) => taskLogs.list(services, signal)),
    nodeStreamRoute(logScanMethod, (scan, signal) => taskLogs.scan(scan, signal)),
  ];
}
