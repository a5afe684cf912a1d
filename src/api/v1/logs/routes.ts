import { jsonLineChunks, wallTime } from '../../../base/index.ts';
import {
  JSON_LINES,
  type LogMessage,
  MAX_TAIL_LINES,
  maxUsageWindowSeconds,
  type SlowPaths,
} from '../../../contract/index.ts';
import { fixedTimestampOf, hasHttpRoutes, proxySettings } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { nodeRoute, nodeStreamRoute } from '../../http/node-route.ts';
import { json } from '../../http/response.ts';
import type { Route } from '../../http/route.ts';
import { latestView, tryCatchUp } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { parseWindowSeconds } from '../usage/routes.ts';
import { followLines } from './follow.ts';
import { logListMethod, logScanMethod } from './node-client.ts';
import { type LogQuery, parseLogQuery } from './query.ts';
import { LogSearch } from './search.ts';
import { slowestPaths } from './slow-paths.ts';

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
      const search = await startSearch(ports, exchange, query);
      return { kind: 'stream', status: 200, contentType: JSON_LINES, chunks: respond(search) };
    },
    'GET /stacks/{name}/slow-paths': async (exchange) => {
      const seconds = parseWindowSeconds(exchange.queryParams.get('window'), maxUsageWindowSeconds.service);
      countSearch(exchange);
      return json(await findSlowPaths(ports, exchange, seconds));
    },
  } satisfies Handlers;
}

async function startSearch(ports: ApiPorts, { identity, signal }: Exchange, query: LogQuery): Promise<LogSearch> {
  const searcher = identity && { userId: identity.user.ID, permissions: identity.permissions };
  const search = new LogSearch(ports, query, searcher, signal);
  await search.listAll();
  return search;
}

async function findSlowPaths(ports: ApiPorts, exchange: Exchange, windowSeconds: number): Promise<SlowPaths> {
  const view = await latestView(ports.swarm, exchange.signal);
  const ofStack = [...view.find('service', 'stack', exchange.param('name'))];
  const services = ofStack.filter(({ Spec }) => hasHttpRoutes(Spec.Labels)).map(({ ID }) => ID);
  if (services.length === 0) return { Paths: [], Requests: 0, Problems: [] };
  const settings = proxySettings(view.cluster()?.Spec);
  if (settings === undefined || settings.AccessLog === 'off')
    return { Paths: [], Requests: 0, Problems: ['the access log is off'] };

  const since = fixedTimestampOf(wallTime(ports.clock) - 1_000 * windowSeconds);
  const selection = { services, since, tail: MAX_TAIL_LINES, access: true };
  const rest = { task: undefined, until: undefined, match: {}, previous: false, follow: false };
  const search = await startSearch(ports, exchange, { ...selection, ...rest });
  const messages = (await Array.fromAsync(search.existingLines())).flat();
  const lines = messages.flatMap((message) => (message.Type === 'line' ? message.Text : []));
  const Problems = messages.flatMap((message) =>
    message.Type === 'missing' ? [message.Node, message.Error].filter(Boolean).join(': ') : [],
  );
  return { Paths: slowestPaths(lines), Requests: lines.length, Problems };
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
