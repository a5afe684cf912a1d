import { Semaphore } from '../../../base/index.ts';
import {
  type Coverage,
  type Gap,
  type HistoryKind,
  type HistoryRecord,
  type HistoryReport,
  historyKinds,
  historyLimit,
  lastTimeOf,
  type WarningDetail,
} from '../../../contract/index.ts';
import { stackOf, visibleView } from '../../../control/index.ts';
import {
  excerptMethod,
  type Group,
  groupOfKind,
  groups,
  type History,
  type IndexRange,
  lastIndexOf,
  MAX_AGE_MS,
  mergeRecords,
  mostRecent,
  parseShareKey,
  type Share,
} from '../../../history/index.ts';
import { clockOffsetMs, nameOf, type Permissions, parseInstant, stackId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { nodeStreamRoute } from '../../http/node-route.ts';
import type { QueryParams } from '../../http/query.ts';
import { json } from '../../http/response.ts';
import type { Route } from '../../http/route.ts';
import { requireManager, tryCatchUp } from '../../manager/manager-access.ts';
import type { ApiPorts, SwarmControl } from '../../ports.ts';
import type { Handlers, ParameterOf } from '../handlers.ts';
import { runInSlices } from '../slices.ts';

/** A query can hold a whole history in memory. */
const MAX_CONCURRENT_QUERIES = 2;
/** The length of the IDs that the docker CLI prints. */
const SHORT_ID_LENGTH = 12;
/** Times are compared as strings, which works only for years with four digits. */
const LATEST_TIME = '9999-12-31T23:59:59.999Z';

interface Query {
  readonly service: string | undefined;
  readonly stack: string | undefined;
  readonly node: string | undefined;
  readonly kinds: readonly HistoryKind[];
  readonly since: string;
  readonly until: string;
  /** False if the query asks for whatever the history has. */
  readonly hasPeriod: boolean;
  readonly limit: number;
}

type Period = HistoryReport['Incomplete'][number];

export function historyHandlers({ swarm }: ApiPorts) {
  const queries = new Semaphore(MAX_CONCURRENT_QUERIES);
  return {
    'GET /history': async (exchange) => json(await report(swarm, exchange, queries)),
  } satisfies Handlers;
}

/** Returns the route from which another manager copies the records that it has missed. */
export function historyTransferRoute({ swarm }: ApiPorts): Route {
  return nodeStreamRoute(excerptMethod, ({ after, through }) =>
    readExcerpt(requireHistory(swarm), { After: Number(after), Through: Number(through) }),
  );
}

async function* readExcerpt(history: History, { After, Through }: IndexRange) {
  yield [history.coverage];
  for await (const records of history.read(groups))
    yield records.filter((record) => lastIndexOf(record) > After && record.Index <= Through);
}

/** Returns a warning for `ruche status` if this manager cannot store its history. */
export function historyWarnings(swarm: SwarmControl): WarningDetail[] {
  const error = swarm.history?.()?.health.writeError;
  if (error === undefined) return [];
  return [
    {
      Code: 'history',
      Subject: 'cluster',
      Message: `this manager cannot write its history (${error}): check the disk of its state directory`,
    },
  ];
}

function requireHistory(swarm: SwarmControl): History {
  const view = requireManager(swarm).view();
  const history = swarm.history?.();
  if (history === undefined) throw apiError('manager-not-ready');
  history.noticeSnapshot(view);
  return history;
}

/** Responds from this manager's files. It needs no leader, because the history matters most during an incident. */
async function report(
  swarm: SwarmControl,
  exchange: Exchange<ParameterOf<'GET /history'>>,
  queries: Semaphore,
): Promise<HistoryReport> {
  const { signal, identity } = exchange;
  const manager = requireManager(swarm);
  const query = parseQuery(exchange.queryParams, manager.view(), manager.storeNow() + clockOffsetMs(manager.view()));
  const hasLeader = await tryCatchUp(swarm, signal);
  const history = requireHistory(swarm);
  const selected = [...new Set(query.kinds.map((kind) => groupOfKind[kind]))];
  // The gaps are taken before the records and the discarded periods after them, because both can change in between.
  const { Gaps, Time } = history.coverage;
  const gaps = Gaps.map((gap) => describeGap(gap, history.isCopying));
  const matching = await queries.run(() => search(history, selected, query, identity?.permissions, signal), signal);
  const Entries = mostRecent(matching, query.limit);
  const Omitted = matching.length - Entries.length;

  const view = visibleView(manager.view(), identity?.permissions);
  const isSelected = shareFilter(view, query, matching, identity?.permissions);
  const periods: Period[] = [
    ...discardedPeriods(history.coverage, isSelected),
    ...gaps,
    ...(hasLeader ? [] : [{ From: Time, Reason: 'this manager has no leader' }]),
  ];
  // What is missing does not matter before the oldest entry that fits, or before the service with this ID existed.
  const createdMs = parseInstant(view.get('service', query.service ?? '')?.CreatedAt ?? '');
  const starts = [query.since, Omitted > 0 ? (Entries[0]?.Time ?? '') : '', isoTime(createdMs ?? 0)];
  const relevant = periods.filter(
    ({ From = '', Until = LATEST_TIME }) => From <= query.until && starts.every((start) => Until >= start),
  );
  const Incomplete: Period[] = query.hasPeriod ? relevant.map(({ IsStart: _isStart, ...period }) => period) : relevant;
  if (Entries.length === 0 && Incomplete.every(({ IsStart }) => IsStart))
    requireKnownNames(view, query, identity?.permissions);
  return { Entries, Omitted, Incomplete };
}

async function search(
  history: History,
  selected: readonly Group[],
  query: Query,
  permissions: Permissions | undefined,
  signal: AbortSignal,
): Promise<HistoryRecord[]> {
  const found: HistoryRecord[] = [];
  for await (const records of history.read(selected, JSON.stringify(query.service ?? query.stack ?? '').slice(1, -1))) {
    signal.throwIfAborted();
    for (const record of records) if (isVisible(record, permissions) && matches(record, query)) found.push(record);
  }
  const merged = await runInSlices(mergeRecords(found), signal);
  // A loop is selected as a whole, because its failures are not counted by node.
  return merged.filter(({ Nodes = [] }) => query.node === undefined || Nodes.includes(query.node));
}

/** A record belongs to the stack that its service had at the time, whoever uses the name now. Everyone sees nodes. */
function isVisible({ Kind, Stack }: HistoryRecord, permissions: Permissions | undefined): boolean {
  return permissions === undefined || groupOfKind[Kind] === 'nodes' || permissions.views(Stack);
}

function matches(record: HistoryRecord, { service, stack, kinds, since, until }: Query): boolean {
  if (service !== undefined && !refersTo(service, record.Service, record.ServiceID)) return false;
  if (stack !== undefined && record.Stack !== stack) return false;
  return kinds.includes(record.Kind) && lastTimeOf(record) >= since && record.Time <= until;
}

function refersTo(reference: string, name: string | undefined, id = ''): boolean {
  return reference === name || (reference.length >= SHORT_ID_LENGTH && id.startsWith(reference));
}

/** The first gap is the start of the history once every other manager has confirmed that it has nothing older. */
function describeGap({ After, From, Until }: Gap, isCopying: boolean): Period {
  if (After > 0 || isCopying)
    return {
      From,
      Until,
      Reason: 'this manager did not record that period, and it could not copy it from another one',
    };
  const Reason = 'no current manager recorded that period, as is normal after a restore';
  return { From, Until, Reason, IsStart: true };
}

/** Returns a function that reports whether a share can have entries that the query selects and the user may see. */
function shareFilter(
  view: View,
  { service, stack, node, kinds }: Query,
  matching: readonly HistoryRecord[],
  permissions: Permissions | undefined,
): (share: Share) => boolean {
  const services = service === undefined ? [] : [...view.byName('service', service), view.get('service', service)];
  const knownStacks = new Set([
    ...services.flatMap((found) => (found === undefined ? [] : (stackOf(found) ?? ''))),
    ...matching.map(({ Stack = '' }) => Stack),
  ]);
  return ({ group, owner }) => {
    if (!kinds.some((kind) => groupOfKind[kind] === group)) return false;
    if (group === 'nodes' && (service !== undefined || stack !== undefined)) return false;
    if (owner === undefined) return true;
    if (group === 'nodes') return node === undefined || node === owner;
    if (permissions?.views(owner || undefined) === false || (stack !== undefined && stack !== owner)) return false;
    // A service that has left no trace may have belonged to any stack.
    return service === undefined || knownStacks.size === 0 || knownStacks.has(owner);
  };
}

function discardedPeriods({ Discarded }: Coverage, isSelected: (share: Share) => boolean): Period[] {
  return Object.entries(Discarded).flatMap(([key, Until]) => {
    const share = parseShareKey(key);
    if (!isSelected(share)) return [];
    return {
      Until,
      Reason: `older ${describeShare(share)} were deleted to limit the size of the history`,
      IsStart: true,
    };
  });
}

function describeShare({ group, owner }: Share): string {
  if (group === 'nodes') return owner === undefined ? 'changes of nodes' : `changes of node ${owner}`;
  if (owner === undefined) return group;
  return owner === '' ? `${group} outside stacks` : `${group} of stack ${owner}`;
}

/** A misspelled name must not look like a quiet night. Hidden objects get the same error as missing ones. */
function requireKnownNames(view: View, { service, stack, node }: Query, permissions: Permissions | undefined): void {
  const isKnown = {
    service: (name: string) =>
      [...view.byName('service', name), ...view.byIdPrefix('service', name)].some(({ ID, Spec }) =>
        refersTo(name, Spec.Name, ID),
      ),
    stack: (name: string) =>
      (permissions?.views(name) ?? true) &&
      (view.get('stack', stackId(name)) !== undefined || [...view.find('service', 'stack', name)].length > 0),
    node: (name: string) => view.byName('node', name).some((found) => nameOf('node', found) === name),
  };
  for (const [object, name] of [
    ['service', service],
    ['stack', stack],
    ['node', node],
  ] as const)
    if (name !== undefined && !isKnown[object](name)) throw apiError('history-name-unknown', { object, name });
}

const isoTime = (instantMs: number) => new Date(Math.min(instantMs, Date.parse(LATEST_TIME))).toISOString();

function parseQuery(query: QueryParams<ParameterOf<'GET /history'>>, view: View, nowMs: number): Query {
  const invalid = (name: ParameterOf<'GET /history'>, expected: string) =>
    apiError('query-invalid', { name, value: query.get(name) ?? '', expected });
  const [sinceMs = 0, untilMs = Number.POSITIVE_INFINITY] = (['since', 'until'] as const).map((name) => {
    const text = query.get(name);
    const instant = text ? parseInstant(text) : undefined;
    if (text && instant === undefined) throw invalid(name, 'an RFC 3339 time');
    return instant;
  });
  const oldestMs = nowMs - MAX_AGE_MS;
  if (untilMs < sinceMs) throw invalid('until', 'a time after since');
  if (untilMs < oldestMs) throw invalid('until', 'a time in the last 30 days, because older entries are not kept');
  const kindNames = query.get('kind')?.split(',').filter(Boolean) ?? [];
  const kinds = historyKinds.filter((kind) => kindNames.length === 0 || kindNames.includes(kind));
  if (kindNames.some((name) => !kinds.some((kind) => kind === name)))
    throw invalid('kind', `a list of ${historyKinds.join(', ')}`);
  const limit = Number(query.get('limit') ?? historyLimit.default);
  if (!Number.isInteger(limit) || limit < 1 || limit > historyLimit.maximum)
    throw invalid('limit', `a number from 1 to ${historyLimit.maximum}`);
  const [service, stack, node] = (['service', 'stack', 'node'] as const).map((name) => query.get(name) || undefined);
  const nodeById = view.get('node', node ?? '');
  return {
    service,
    stack,
    node: (nodeById && nameOf('node', nodeById)) || node,
    kinds,
    since: isoTime(Math.max(sinceMs, oldestMs)),
    until: isoTime(untilMs),
    hasPeriod: Boolean(query.get('since') || query.get('until')),
    limit,
  };
}
