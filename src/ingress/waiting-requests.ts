// Lets requests wait while a planned change leaves a route without a task. See docs/decisions/162-seamless-releases.md.
import type { Instant } from '../base/index.ts';
import { DEFAULT_ROUTE_WAIT_MS } from '../model/index.ts';
import { type Backend, type ProxyPlan, serversOfBackend } from './plan.ts';

/** Has the longest wait in milliseconds for each backend whose requests must wait. The daemon changes it at runtime. */
export const WAITING_MAP = 'waiting.map';

/** Each waiting request takes up to 100 KiB of buffers. */
export const MAX_WAITING_PER_ROUTE = 2_000;
const MAX_WAITING_PER_PROXY = 4_000;

const POLL_MS = 25;
/** A request polls less often by one millisecond for this many that were waiting before it, which bounds the CPU time. */
const REQUESTS_PER_EXTRA_MS = 10;

/** A buffer with less than this is not full, so it can only refuse data because its client has left. */
const SURELY_NOT_FULL_BYTES = 16 * 1024;

/** A route that has had no task for this long, and for twice its wait, is down. Its visitors get the error page immediately. */
const MAX_PLANNED_OUTAGE_MS = 120_000;

/**
 * Defines the action `lua.await_task`. HAProxy calls it again after each yield. It sets `txn.wait` to `over` or `expired`,
 * unless the client has left.
 */
export const LUA_AWAIT_TASK = `
local waiting = Map.new('${WAITING_MAP}', Map._str)

core.register_action('await_task', { 'http-req' }, function(txn)
  if not txn.req:may_recv() and txn.req:input() < ${SURELY_NOT_FULL_BYTES} then return act.CONTINUE end
  local now = txn.f:date(0, 'ms')
  local limit_ms = waiting:lookup(txn:get_var('txn.route') or '')
  local since = txn:get_var('txn.waits_since') or now
  if not limit_ms or txn.f:stopping() == 1 then return txn:set_var('txn.wait', 'over') end
  if now - since >= tonumber(limit_ms) then return txn:set_var('txn.wait', 'expired') end
  txn:set_var('txn.waits_since', since)
  act.wake_time(${POLL_MS} + (txn:get_var('txn.waiting_before') or 0) // ${REQUESTS_PER_EXTRA_MS})
  return act.YIELD
end)
`;

/** Counts the requests that have begun to wait, and have not ended yet. */
export const WAITING_TABLE = {
  name: 'waiting',
  line: 'stick-table type string len 128 size 10k expire 1m store conn_cur',
};

/** Only with this option does HAProxy notice that a client has left. The backend of a route must not have it, because it also aborts half-closed connections. */
export const NOTICE_CLOSED_CLIENTS = 'option abortonclose';

const IS_WAITING_ROUTE = `{ var(txn.route),map_str(${WAITING_MAP}) -m found }`;
const HAS_OUTCOME = '{ var(txn.wait) -m found }';
/** nginx logs this status for a client that has left. */
const DROP_REQUEST = 'http-request return status 499';

/**
 * The rules of the public frontend, after it has set `txn.route`.
 *
 * Requests wait here, and not in their backend, because the servers of a worker cannot change after a reload. A request
 * that no backend has processed yet can still be handed over to the new worker.
 *
 * @param handOverIf Returns the rules that send a request to the current worker, over HTTP/2.
 */
export const waitingLines = (handOverIf: (condition: string) => readonly string[]): readonly string[] => [
  `http-request set-var(txn.must_wait) bool(true) if ${IS_WAITING_ROUTE}`,
  'acl must_wait var(txn.must_wait) -m found',
  // These versions notice the end of an HTTP/1 connection only while its request is at a server.
  '.if version_atleast(2.8)',
  ...handOverIf('must_wait { fc_http_major eq 1 } !{ so_name -m beg handover- }'),
  '.endif',
  `http-request track-sc1 var(txn.route) table ${WAITING_TABLE.name} if must_wait`,
  `http-request track-sc2 str(all) table ${WAITING_TABLE.name} if must_wait`,
  'http-request set-var(txn.waiting_before) sc2_conn_cur if must_wait',
  `acl has_no_room sc1_conn_cur gt ${MAX_WAITING_PER_ROUTE}`,
  `acl has_no_room sc2_conn_cur gt ${MAX_WAITING_PER_PROXY}`,
  'http-request set-var(txn.wait) str(expired) if must_wait has_no_room',
  `http-request lua.await_task if must_wait !${HAS_OUTCOME}`,
  `${DROP_REQUEST} if must_wait !${HAS_OUTCOME}`,
  ...handOverIf('must_wait { stopping }'),
];

/** The route sends the error page. Through the private frontend, the request would lose its variables, and wait again. */
export const SELECT_EXPIRED_WAIT = 'use_backend %[var(txn.route)] if { var(txn.wait) -m str expired }';

/**
 * The last rules of a route's backend. A request can pass the frontend just before the last task leaves, and then be
 * delayed, for example by its authentication.
 */
export const lateWaitingLines = [
  `http-request lua.await_task if { nbsrv eq 0 } !{ var(txn.wait) -m str expired } ${IS_WAITING_ROUTE}`,
];

/** Decides which routes let their requests wait. */
export class PlannedOutages {
  /** When each backend lost its last task. */
  #since = new Map<string, Instant>();

  /** Returns the entries of `WAITING_MAP`. Call it with each new plan, and regularly. */
  update({ routing, servers, changing }: ProxyPlan, now: Instant): ReadonlyMap<string, string> {
    const isEmpty = (backend: Backend) =>
      changing.has(backend.serviceId) && serversOfBackend(servers, backend).length === 0;
    const empty = changing.size === 0 ? [] : routing.backends.filter(isEmpty);
    this.#since = new Map(empty.map(({ name }) => [name, this.#since.get(name) ?? now]));
    if (empty.length === 0) return new Map();

    const entries = new Map<string, string>();
    for (const { name, route, authBackend = name } of routing.backends) {
      const { WaitMs = DEFAULT_ROUTE_WAIT_MS, Maintenance } = route;
      // A route cannot admit a request without its authentication service.
      const since = this.#since.get(name) ?? this.#since.get(authBackend);
      if (since === undefined || WaitMs === 0 || Maintenance) continue;
      if (now - since < Math.max(MAX_PLANNED_OUTAGE_MS, 2 * WaitMs)) entries.set(name, String(WaitMs));
    }
    return entries;
  }
}
