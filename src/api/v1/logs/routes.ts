import { jsonLineChunks } from '../../../base/index.ts';
import { JSON_LINES, type LogMessage } from '../../../contract/index.ts';
import type { LogScan, TaskLogs } from '../../../engine/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { type Route, route, unboundedRoute } from '../../http/route.ts';
import { tryCatchUp } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { followLines } from './follow.ts';
import { LIST_PATH, SCAN_PATH } from './node-client.ts';
import { parseLogQuery } from './query.ts';
import { LogSearch } from './search.ts';

/** A search starts a process on each node that has its logs. One user must not use all that a node allows. */
const MAX_SEARCHES_PER_USER = 6;
/** Enough for the largest list of logs. */
const MAX_NODE_REQUEST_BYTES = 2 * 1024 ** 2;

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
      const query = parseLogQuery(exchange.query);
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

/** The routes through which managers search this node's logs. For every other caller, they do not exist. */
export function nodeLogRoutes({ taskLogs }: ApiPorts): readonly Route[] {
  const readRequest = async <Request>(exchange: Exchange): Promise<readonly [TaskLogs, Request]> => {
    if (exchange.caller.kind !== 'node' || taskLogs === undefined) throw apiError('page-not-found');
    // Only managers can open a tunnel, and they are trusted.
    return [taskLogs, JSON.parse((await exchange.readBody(MAX_NODE_REQUEST_BYTES)).toString()) as Request];
  };
  return [
    route(`POST ${LIST_PATH}`, 'node', 'export', async (exchange) => {
      const [logs, services] = await readRequest<readonly string[]>(exchange);
      return json(await logs.list(services, exchange.signal));
    }),
    unboundedRoute(`POST ${SCAN_PATH}`, 'node', 'export', async (exchange) => {
      const [logs, scan] = await readRequest<LogScan>(exchange);
      return { kind: 'stream', status: 200, contentType: JSON_LINES, chunks: logs.scan(scan, exchange.signal) };
    }),
  ];
}
