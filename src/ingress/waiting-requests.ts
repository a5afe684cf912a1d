// Lets requests wait while a planned change leaves a route without a task or a dependency. See docs/design/ingress.md#releases-without-failed-requests.
import type { Instant } from '../base/index.ts';
import { DEFAULT_ROUTE_WAIT_MS } from '../model/index.ts';
import { type Backend, type ProxyPlan, serversOfBackend } from './plan.ts';
import { WAITED_UPLOAD_BACKEND } from './waited-uploads.ts';

/** Has the longest wait in milliseconds for each backend whose requests must wait. The daemon changes it at runtime. */
export const WAITING_MAP = 'waiting.map';

/** Has the largest body of each route with a limit, in bytes. */
export const MAX_BODY_MAP = 'max-body.map';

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
 * Defines the action `lua.await_task`. It sets `txn.wait` to `over` or `expired`, unless the client has left.
 *
 * The action must not return a value, not even `act.YIELD`. HAProxy would leave it on the Lua stack of the stream, and then
 * silently skip the Lua filters of the backend.
 */
export const LUA_AWAIT_TASK = `
local waiting = Map.new('${WAITING_MAP}', Map._str)

local function await_task(txn)
  local since = txn.f:date(0, 'ms')
  while txn.req:may_recv() or txn.req:input() >= ${SURELY_NOT_FULL_BYTES} do
    local limit_ms = waiting:lookup(txn:get_var('txn.route') or '')
    if not limit_ms or txn.f:stopping() == 1 then return 'over' end
    if txn.f:date(0, 'ms') - since >= tonumber(limit_ms) then return 'expired' end
    act.wake_time(${POLL_MS} + (txn:get_var('txn.waiting_before') or 0) // ${REQUESTS_PER_EXTRA_MS})
    coroutine.yield(true)
  end
end

core.register_action('await_task', { 'http-req' }, function(txn)
  local outcome = await_task(txn)
  if outcome then txn:set_var('txn.wait', outcome) end
end)
`;

/** Defines `lua.await_tls_task`, which is the same action for connections. It must follow `LUA_AWAIT_TASK`. */
export const LUA_AWAIT_TLS_TASK = `
core.register_action('await_tls_task', { 'tcp-req' }, function(txn)
  local outcome = await_task(txn)
  if outcome then txn:set_var('txn.wait', outcome) end
end)
`;

/** Counts the requests that have begun to wait, and have not ended yet. */
export const WAITING_TABLE = {
  name: 'waiting',
  line: 'stick-table type string len 128 size 10k expire 1m store conn_cur',
};

/** Only with this option does HAProxy notice that a client has left. The backend of a route must not have it, because it also aborts half-closed connections. */
export const NOTICE_CLOSED_CLIENTS = 'option abortonclose';

export const IS_WAITING_ROUTE = `{ var(txn.route),map_str(${WAITING_MAP}) -m found }`;
const HAS_OUTCOME = '{ var(txn.wait) -m found }';
/** nginx logs this status for a client that has left. */
const DROP_REQUEST = 'http-request return status 499';

/** Returns the rules that wait unless too many others do. They set `txn.wait` as the action does. */
const waitLines = (ruleSet: string, action: string): readonly string[] => [
  `${ruleSet} track-sc1 var(txn.route) table ${WAITING_TABLE.name}`,
  `${ruleSet} track-sc2 str(all) table ${WAITING_TABLE.name}`,
  `${ruleSet} set-var(txn.waiting_before) sc2_conn_cur`,
  `acl has_no_room sc1_conn_cur gt ${MAX_WAITING_PER_ROUTE}`,
  `acl has_no_room sc2_conn_cur gt ${MAX_WAITING_PER_PROXY}`,
  `${ruleSet} set-var(txn.wait) str(expired) if has_no_room`,
  `${ruleSet} ${action} unless ${HAS_OUTCOME}`,
];

/** The rules that hold a TLS connection of a passthrough route, and close it if its time runs out. */
export const waitingConnectionLines = [
  ...waitLines('tcp-request content', 'lua.await_tls_task'),
  'tcp-request content reject unless { var(txn.wait) -m str over }',
];

/**
 * The last `http-request` rules of the public frontend, after it has set `txn.route`. All but the first apply only to a
 * request that must wait. They can select a backend in `txn.backend`.
 *
 * Requests wait here, and not in their backend, because the servers of a worker cannot change after a reload. A request
 * that no backend has processed yet can still be handed over to the new worker.
 *
 * @param handOverIf Returns the rules that send a request to the current worker.
 */
export const waitingLines = (handOverIf: (condition: string) => readonly string[]): readonly string[] => [
  `http-request allow unless ${IS_WAITING_ROUTE}`,
  // The route refuses an upload that is too large, so it has no reason to wait.
  `http-request set-var(txn.max_body) var(txn.route),map_str_int(${MAX_BODY_MAP})`,
  'http-request allow if { req.hdr(content-length),sub(txn.max_body) -m int gt 0 }',
  // These versions notice the end of an HTTP/1 connection only while its request is at a server, and hand it over in HTTP/2.
  '.if version_atleast(2.8)',
  ...handOverIf('{ fc_http_major eq 1 } !{ so_name -m beg handover- }'),
  '.endif',
  ...waitLines('http-request', 'lua.await_task'),
  `${DROP_REQUEST} unless ${HAS_OUTCOME}`,
  ...handOverIf('{ stopping }'),
  `acl may_have_unread_data req.body_len ge ${SURELY_NOT_FULL_BYTES}`,
  'acl may_have_unread_data internal.htx.has_eom,not -m bool',
  `http-request set-var(txn.backend) str(${WAITED_UPLOAD_BACKEND}) if may_have_unread_data !{ req.hdr(upgrade) -m found }`,
  // The route sends the error page. Through the private frontend, the request would lose its variables, and wait again.
  'http-request set-var(txn.backend) var(txn.route) if { var(txn.wait) -m str expired }',
];

/**
 * The last rules of a route's backend. A request can pass the frontend just before the last task leaves, and then be
 * delayed, for example by its authentication.
 */
export const lateWaitingLines = [
  `http-request lua.await_task if { nbsrv eq 0 } !{ var(txn.wait) -m str expired } ${IS_WAITING_ROUTE}`,
];

/** Decides which routes let their requests wait. */
export class PlannedOutages {
  /** When each backend lost its last task or a dependency. */
  #since = new Map<string, Instant>();

  /** Returns the entries of `WAITING_MAP`. Call it with each new plan, and regularly. */
  update(plan: ProxyPlan, now: Instant): ReadonlyMap<string, string> {
    const { routing, servers, changing, withoutDependency } = plan;
    // A route that has lost its tasks in a crash gets the error page, even during a change of a dependency.
    const mustWait = (backend: Backend) =>
      (serversOfBackend(servers, backend).length === 0 ? changing : withoutDependency).has(backend.serviceId);
    const waiting = changing.size + withoutDependency.size === 0 ? [] : routing.backends.filter(mustWait);
    this.#since = new Map(waiting.map(({ name }) => [name, this.#since.get(name) ?? now]));
    if (waiting.length === 0) return new Map();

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
