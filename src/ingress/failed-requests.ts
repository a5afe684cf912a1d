// What the proxy does if a task ends its connection without a response. See docs/design/ingress.md#failed-requests.
import type { HttpRoute } from '../model/index.ts';
import { pageFile } from './error-pages.ts';

/**
 * Defines two actions for `tcp-response` rules. `lua.respond STATUS` responds in place of the task. `lua.wait TIMEOUT_MS`
 * waits until the task responds, its connection ends, or the request is that old. It does not notice an invalid response.
 */
export const LUA_ACTIONS = String.raw`local function read_body(path)
  local file = assert(io.open(path))
  local response = file:read('a')
  file:close()
  return response:match('\r\n\r\n(.*)')
end

local bodies = { ['502'] = read_body('${pageFile('bad-gateway')}'), ['504'] = read_body('${pageFile('timeout')}') }

local function respond(txn, status)
  local headers = { ['content-type'] = { 'text/html; charset=utf-8' }, ['cache-control'] = { 'no-store' } }
  txn:done({ status = tonumber(status), headers = headers, body = bodies[status] })
end

core.register_action('respond', { 'tcp-res' }, respond, 1)

core.register_action('wait', { 'tcp-res' }, function(txn, timeout_ms)
  local remaining_ms = txn:get_var('txn.started_at') + tonumber(timeout_ms) - txn.f:date(0, 'ms')
  if remaining_ms <= 0 or txn.res:input() > 0 or not txn.res:may_recv() then return act.CONTINUE end
  act.wake_time(remaining_ms)
  return act.YIELD
end, 1)
`;

/**
 * Makes the proxy close idle connections before the task does, which takes 2 seconds with Gunicorn. A request that arrives
 * just as the task closes its connection looks like one that has crashed the task.
 */
export const IDLE_CONNECTION_OPTION = 'pool-purge-delay 250ms';

/**
 * Takes a server out of service after three failed connections in a row, until it accepts one again. The fourth and last attempt of
 * a request then gets status 503. If that attempt timed out instead, HAProxy would refuse the stream without a response.
 */
export const PASSIVE_CHECK_OPTIONS = [
  'observe layer4 error-limit 3 on-error mark-down',
  // A working server needs no checks, but HAProxy cannot turn them off.
  'check inter 1h fastinter 250ms downinter 250ms rise 1',
].join(' ');

/** HAProxy's timers and its date can differ slightly. */
const CLOCK_TOLERANCE_MS = 10;

/**
 * Returns the lines of a backend that repeat a safe request at most once, and otherwise respond with status 502 or 504. By
 * default, HAProxy refuses the HTTP/2 stream or closes the keep-alive connection, and clients then repeat even a POST.
 */
export function failedRequestLines({ TimeoutMs }: HttpRoute): readonly string[] {
  const hasTimedOut = `{ date(0,ms),sub(txn.started_at) ge ${TimeoutMs - CLOCK_TOLERANCE_MS} }`;
  return [
    'retry-on conn-failure empty-response',
    'acl is_safe method GET HEAD OPTIONS',
    'acl has_body req.hdr(content-length) -m int gt 0',
    'acl has_body req.hdr(transfer-encoding) -m found',
    // The request may have crashed its task, so it must not reach the only other one. A single task has nothing more to lose.
    'http-request set-var(txn.attempt) int(0) if is_safe !has_body !{ nbsrv eq 2 }',
    'http-request disable-l7-retry unless { var(txn.attempt) -m found }',
    'http-request set-var(txn.started_at) date(0,ms)',
    'http-request set-var(txn.length) req.hdr(content-length)',
    'http-request set-var(txn.is_uploading) bool(true) unless is_safe !has_body || { req.body_len,sub(txn.length) eq 0 }',
    // This is about the longest delay that HAProxy accepts. The route's timeout still applies.
    'tcp-response inspect-delay 24d',
    // These rules run for each attempt. Only the last attempt may wait in them, because HAProxy 2.6 cannot retry afterward.
    'tcp-response content set-var(txn.attempt) var(txn.attempt),add(1)',
    'tcp-response content accept if { var(txn.attempt) -m int eq 1 }',
    // While the next rule waits, HAProxy loses the response if the client sends data just as the task closes its connection.
    `tcp-response content lua.wait ${TimeoutMs} if { var(txn.is_uploading) -m found }`,
    // This rule waits until the task responds or its connection ends.
    'tcp-response content accept if { status -m found }',
    // A request that the client has canceled must not count as an error of the service.
    'tcp-response content set-var-fmt(txn.termination) %ts',
    'tcp-response content accept if { var(txn.termination) -i -m beg C }',
    `tcp-response content lua.respond 504 if ${hasTimedOut}`,
    'tcp-response content lua.respond 502',
  ];
}
