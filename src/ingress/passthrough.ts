// Sends TLS connections to their services unopened, by their server name. See docs/design/ingress.md#tls-passthrough.
import { ACME_CHALLENGE_PATH, type HttpRoute, MAX_ROUTE_WAIT_MS, NO_PATH } from '../model/index.ts';
import { lookUpHost, renderHostMap } from './host-maps.ts';
import { matchClients } from './node-addresses.ts';
import { CLOSED_BACKEND, type Routing } from './plan.ts';
import { redirectToHttps } from './route-options.ts';
import { IS_WAITING_ROUTE, waitingConnectionLines } from './waiting-requests.ts';

/** Has the backend of each server name whose TLS the proxy does not open. */
export const PASSTHROUGH_MAP = 'passthrough.map';

/** The listener at which the public frontend gets all other TLS connections. The end of its name is the scheme. */
export const OPENING_LISTENER = { socket: 'unix@sockets/open-tls', name: 'inner-https' };

/** The socket of the current worker's TLS frontend. */
const HANDOVER_SOCKET = 'unix@sockets/tls';

/** Takes the plain HTTP of a host name that has only a passthrough route. */
export const HTTPS_REDIRECT_BACKEND = 'to-https';

/** A connection without a complete ClientHello counts as one without a server name after this time. */
const HELLO_TIMEOUT = '5s';

/** Let's Encrypt waits about 10 seconds for the response to a challenge. */
const CHALLENGE_WAIT_MS = 8_000;
const POLL_MS = 25;

/**
 * Defines the action `lua.await_server`, which waits until the backend has a server. Caddy and Traefik order their certificates
 * as they start, so a challenge can arrive just before their task is ready, and the next attempt would come a minute later.
 */
export const LUA_AWAIT_SERVER = `
core.register_action('await_server', { 'http-req', 'tcp-req' }, function(txn)
  local deadline = txn.f:date(0, 'ms') + ${CHALLENGE_WAIT_MS}
  while txn.c:nbsrv(txn.f:be_name()) == 0 and txn.f:date(0, 'ms') < deadline do
    act.wake_time(${POLL_MS})
    coroutine.yield(true)
  end
end)
`;

export const hasPassthrough = ({ hosts }: Routing): boolean =>
  [...hosts.values()].some((byPath) => byPath.has(NO_PATH));

export function renderPassthroughMap({ hosts }: Routing): string {
  return renderHostMap(hosts.keys(), (host) => hosts.get(host)?.get(NO_PATH));
}

/**
 * Returns the sections that take over the HTTPS port, by their titles.
 *
 * @param listeners The lines that bind the port and admit its clients.
 */
export function passthroughSections(
  { settings }: Routing,
  listeners: readonly string[],
): ReadonlyArray<readonly [string, readonly string[]]> {
  const hasName = '{ var(txn.host) -m found }';
  const lookup = { ruleSet: 'tcp-request content', variable: 'txn.route', host: 'var(txn.host)', map: PASSTHROUGH_MAP };
  const frontend = [
    'mode tcp',
    ...listeners,
    `bind ${HANDOVER_SOCKET} mode 600 accept-proxy name handover-tls`,
    `tcp-request inspect-delay ${HELLO_TIMEOUT}`,
    // Only a condition waits for more data, and a ClientHello can span several packets.
    'tcp-request content set-var(txn.host) req.ssl_sni,lower,rtrim(.) if { req.ssl_sni -m found }',
    ...lookUpHost({ ...lookup, condition: hasName }),
    `tcp-request content reject if { var(txn.route) -m str ${CLOSED_BACKEND} }`,
    'use_backend open-tls unless { var(txn.route) -m found }',
    `use_backend await-task if { stopping } || ${IS_WAITING_ROUTE}`,
    'use_backend %[var(txn.route)]',
  ];
  // The servers of a worker cannot change after a reload, so a connection that has waited starts again at the current worker.
  const awaitTask = [
    'mode tcp',
    `tcp-request inspect-delay ${2 * MAX_ROUTE_WAIT_MS}`,
    ...waitingConnectionLines,
    `server current ${HANDOVER_SOCKET} send-proxy-v2`,
  ];
  return [
    ['frontend tls', frontend],
    ['backend open-tls', ['mode tcp', `server public ${OPENING_LISTENER.socket} send-proxy-v2`]],
    ['backend await-task', awaitTask],
    [`backend ${HTTPS_REDIRECT_BACKEND}`, [redirectToHttps(settings)]],
  ];
}

/**
 * Refuses a request for a passthrough route that has arrived on another name's TLS connection. Status 421 makes a browser
 * open a new one (RFC 9110, section 15.5.20).
 */
export const misdirectedLines = [
  ...lookUpHost({
    ruleSet: 'http-request',
    variable: 'txn.misdirected',
    host: 'var(txn.host)',
    map: PASSTHROUGH_MAP,
    condition: 'over_tls',
  }),
  'http-request return status 421 if { var(txn.misdirected) -m found }',
];

/**
 * Returns the rules that make a client's address the source of the connection to a task. Tasks have only IPv4 on the ingress
 * network, so an IPv6 client gets an address in the reserved range 240.0.0.0/4, which is a hash of its /64.
 */
function clientSourceLines(ruleSet: string, client: string, sourceAddress: string): readonly string[] {
  const substitute = `${client},ipmask(32,64),crc32,or(${0xf000_0000}),and(${0xffff_fffe})`;
  return [
    // The node's address remains the source of health checks.
    `source ${sourceAddress} usesrc clientip`,
    `${ruleSet} set-var(txn.source) ${client}`,
    `${ruleSet} set-var(txn.source) ${substitute} if { ${client} -m sub : }`,
    `${ruleSet} set-src var(txn.source)`,
  ];
}

/** Returns the lines of a passthrough route's backend, except for its servers. */
export function passthroughBackendLines({ Allow }: HttpRoute, sourceAddress: string): readonly string[] {
  const allowed = matchClients('is_allowed', 'src', Allow);
  return [
    'mode tcp',
    'balance roundrobin',
    ...(Allow.length > 0 ? [...allowed.acls, `tcp-request content reject unless ${allowed.condition()}`] : []),
    `tcp-request inspect-delay ${2 * CHALLENGE_WAIT_MS}`,
    'tcp-request content lua.await_server if { nbsrv eq 0 } { req.ssl_alpn -m str acme-tls/1 }',
    // The proxy cannot tell a request from an idle connection, so a drain treats each one like a stream. See `MARK_STREAMS`.
    'tcp-request content set-nice 1',
    ...clientSourceLines('tcp-request content', 'src', sourceAddress),
  ];
}

/** Whether a route gets the plain HTTP of a host name whose TLS is passed through. */
export function isBesidePassthrough({ Hosts }: HttpRoute, { hosts }: Routing): boolean {
  return Hosts.some((host) => hosts.get(host)?.has(NO_PATH));
}

/** Returns the further lines of such a route's backend. Its service trusts no header of ours, so it gets the client's address too. */
export function plainBackendLines(sourceAddress: string): readonly string[] {
  return [
    // Unlike a variable, the header survives a step through the private frontend.
    ...clientSourceLines('http-request', 'req.hdr_ip(x-real-ip)', sourceAddress),
    `http-request lua.await_server if { nbsrv eq 0 } { path_beg ${ACME_CHALLENGE_PATH} }`,
  ];
}
