import { hash } from 'node:crypto';
import {
  HEALTH_PATH,
  isPassthrough,
  MAX_RESPONSE_HEADER_BYTES,
  MAX_ROUTE_TIMEOUT_MS,
  NO_PATH,
  type ProxySettings,
} from '../model/index.ts';
import {
  AMBIGUOUS_PATH_CONDITIONS,
  CANONICAL_HOST,
  CANONICAL_PATH,
  INVALID_PATH,
  INVALID_PATH_CONDITIONS,
} from './canonical-request.ts';
import { challengeRules } from './challenges.ts';
import {
  COMPRESSION_MAP,
  compressingBackends,
  compressionLines,
  privateFrontendLines,
  renderCompressionMap,
  SELECT_COMPRESSION,
} from './compression.ts';
import { errorFileLines, renderErrorPages, respondWithPage } from './error-pages.ts';
import { failedRequestLines, IDLE_CONNECTION_OPTION, LUA_ACTIONS, PASSIVE_CHECK_OPTIONS } from './failed-requests.ts';
import { authFrontendLines, authServiceLines, LUA_AUTHENTICATE } from './forward-auth.ts';
import { matchClients, NODE_LIST, renderNodeList } from './node-addresses.ts';
import {
  HTTPS_REDIRECT_BACKEND,
  hasPassthrough,
  isBesidePassthrough,
  LUA_AWAIT_SERVER,
  misdirectedLines,
  OPENING_LISTENER,
  PASSTHROUGH_MAP,
  passthroughBackendLines,
  passthroughSections,
  plainBackendLines,
  renderPassthroughMap,
} from './passthrough.ts';
import {
  type Backend,
  type BackendServer,
  CLOSED_BACKEND,
  type ProxyPlan,
  parseRanges,
  type Routing,
  serversOfBackend,
} from './plan.ts';
import { IS_GRPC, withProtocols } from './protocols.ts';
import {
  ATTEMPT_TABLE,
  attemptLines,
  otherVersionLines,
  repeatingBackends,
  repeatLines,
  VERSIONS_MAP,
} from './repeated-assets.ts';
import { rateTables, routeOptionLines, userLine } from './route-options.ts';
import { MARK_STREAMS } from './runtime-api.ts';
import { restorePrefixLines } from './stripped-redirects.ts';
import { LUA_UPLOAD_FILTER, UPLOAD_BACKEND, UPLOAD_LIST, uploadBackendLines, uploadLines } from './uploads.ts';
import { LUA_LAST_BYTE_FILTER, WAITED_UPLOAD_BACKEND, waitedUploadBackendLines } from './waited-uploads.ts';
import {
  LUA_AWAIT_TASK,
  LUA_AWAIT_TLS_TASK,
  lateWaitingLines,
  MAX_BODY_MAP,
  NOTICE_CLOSED_CLIENTS,
  WAITING_MAP,
  WAITING_TABLE,
  waitingLines,
} from './waiting-requests.ts';

/** The paths in HAProxy's directory. They are relative, so the configuration needs no quoting for them. */
export const paths = {
  configuration: 'haproxy.cfg',
  luaActions: 'actions.lua',
  hosts: 'hosts.map',
  wildcards: 'wildcards.map',
  prefixes: 'prefixes.map',
  restricted: 'restricted.map',
  health: 'health.map',
  /** Exists until HAProxy has been given its first certificates, so that a daemon that restarts knows that too. */
  starting: 'starting',
  certificateList: 'certificates.list',
  certificates: 'certificates',
  defaultCertificateList: 'default.list',
  defaultCertificate: 'default.pem',
  /** Only the daemon reads this file. */
  passwordFiles: 'passwords.json',
  /** The worker's process ID, and the time of its last line that a daemon has read. */
  accessLogPosition: 'access-log-position',
  /** The certificates or the configuration that are being checked. */
  candidates: 'candidates',
  /** The only directory in which HAProxy can write. */
  sockets: 'sockets',
  masterSocket: 'sockets/master',
  workerSocket: 'sockets/worker',
} as const;

/** The name in the fallback certificate. RFC 2606 reserves its domain. */
export const FALLBACK_HOST = 'default.invalid';

/** The socket of the local syslog daemon or journal. */
export const SYSLOG_SOCKET = '/dev/log';

/** The buffer from which the daemon reads the requests. It holds about 20,000, which also bridges a restart of the daemon. */
export const ACCESS_LOG_RING = 'requests';
const ACCESS_LOG_RING_BYTES = 4 * 1024 ** 2;
/** No line is this long, because HAProxy logs only 1,024 bytes of a request line, and escaping at most doubles them. */
const MAX_LOG_LINE_BYTES = 4_096;

/** An old worker runs until its last connection ends, or until this many reloads have followed. */
const MAX_OLD_WORKERS = 100;

/** HAProxy derives its connection limit from this number. It allows about 100,000 clients. */
const MAX_FILE_DESCRIPTORS = 200_000;

/** The room for the headers that the proxy adds: those of a route, and an identity or two full cookies from forward authentication. */
const RESERVED_BYTES = MAX_RESPONSE_HEADER_BYTES + 9 * 1024;
/** A buffer must hold 32 KiB of headers, HAProxy's index of them, and the headers that the proxy adds. */
const BUFFER_BYTES = 39 * 1024 + RESERVED_BYTES;
const MAX_HEADERS = 256;

/** An upload over HTTP/2 sends this much in each round trip. The default is 64 KiB. */
const HTTP2_WINDOW_BYTES = 1024 * 1024;

/** The maximum number of trusted proxies that a request may have passed through. */
const MAX_TRUSTED_HOPS = 4;

/** Patterns for the headers that never reach a task. The dots also match underscores, which CGI programs treat as hyphens. */
const REMOVED_HEADERS = [
  'forwarded(.for)?',
  'x.(original.)?forwarded(.(for|host|port|proto|protocol|scheme|ssl))?',
  // Several frameworks prefer these to X-Forwarded-For.
  'x.real.ip',
  '(true.|x.|x.cluster.)?client.ip',
  // A proxy inside the task would remove the headers that this one names, including ours.
  'connection',
  // CGI programs read this one as the variable HTTP_PROXY.
  'proxy',
];

/** Patterns for the headers that reach a task only from a trusted proxy. */
const PROXY_HEADERS = [
  'x.forwarded..*',
  // CDNs and hosting platforms report the client's address in these, and libraries look for all of them.
  '(cf|do).connecting.ip(v6)?',
  'cf.pseudo.ipv4',
  '(fastly|fly|(wl.)?proxy).client.ip',
  'cloudfront.(viewer.address|forwarded.proto)',
  'x.(appengine.user|originating|proxyuser|remote).ip',
  'x.(appengine.)?remote.addr',
  'x.azure.(client|socket)ip',
  'x.envoy.(external.address|internal|original.path)',
  // Some frameworks prefer these to the real URL, which would evade the allowlist of a path.
  'x.(original|rewrite).(url|uri|host|proto|for|prefix)',
  'x.(host|http.host.override|replaced.path)',
  '(x.)?script.name',
  // These claim a scheme.
  'x.(url.)?scheme',
  'cf.visitor',
  'front.end.https',
];

/** A host name with an optional port. Applications build URLs from the header, so `a.test:@b.test` must match no route. */
const HOST_HEADER = '^[A-Za-z0-9_-]+([.][A-Za-z0-9_-]+)*[.]?(:[0-9]+)?$';

/** What the configuration depends on besides the cluster's state. */
export interface HostOptions {
  readonly hasIpv6: boolean;
  /** The address from which the proxy connects to tasks. */
  readonly sourceAddress: string;
  /** The addresses or subnets at which clients may connect, besides loopback. If empty, all addresses are served. */
  readonly publishAddresses: readonly string[];
  /**
   * Set if the running HAProxy has had a passthrough route. Its old workers may have accepted connections whose ClientHello is still
   * on its way. They send those to `OPENING_LISTENER`, so that listener must outlast the last such route.
   */
  readonly hadPassthrough?: boolean;
}

const hasOpeningListener = (routing: Routing, host: HostOptions) => host.hadPassthrough || hasPassthrough(routing);

/** Identifies a configuration apart from its servers and certificates. HAProxy reports it as its description. */
export interface ConfigurationId {
  readonly digest: string;
  /** The HTTP and HTTPS ports. */
  readonly ports: readonly number[];
}

export function configurationId(routing: Routing, host: HostOptions): ConfigurationId {
  const files = render({ routing, servers: new Map() }, host, 'none');
  // A worker reports the ports of its servers, but not their protocols. See `WorkerServers.hasOutdatedPort`.
  const withHttp2 = routing.backends.filter(({ route }) => route.Protocol === 'h2c').map(({ name }) => name);
  const { HttpPort, HttpsPort } = routing.settings;
  return { digest: hash('sha256', [...files.values(), ...withHttp2].join('\0')), ports: [HttpPort, HttpsPort] };
}

/** Parses the description of a running HAProxy. */
export function parseConfigurationId(description: string): ConfigurationId {
  const [digest = '', ...ports] = description.split(' ');
  return { digest, ports: ports.slice(0, 2).map((port) => Number.parseInt(port, 10) || 0) };
}

/** Returns the contents of the configuration file and of the files that it loads, by path. `CertificateStore` renders the certificate list. */
export function renderConfiguration(
  plan: Pick<ProxyPlan, 'routing' | 'servers'>,
  host: HostOptions,
): ReadonlyMap<string, string> {
  const { digest, ports } = configurationId(plan.routing, host);
  return render(plan, host, [digest, ...ports].join(' '));
}

function render({ routing, servers }: Pick<ProxyPlan, 'routing' | 'servers'>, host: HostOptions, description: string) {
  const { settings, backends, users = [] } = routing;
  const isShared = hasPassthrough(routing);
  const challenges = challengeRules(routing);
  const sections = [
    section('global', globalLines(description, isShared)),
    section(`ring ${ACCESS_LOG_RING}`, ['format iso', `size ${ACCESS_LOG_RING_BYTES}`, `maxlen ${MAX_LOG_LINE_BYTES}`]),
    ...[...users].map(([secret, ofSecret]) => section(`userlist ${secret}`, ofSecret.map(userLine))),
    section('defaults', [...defaultLines, NOTICE_CLOSED_CLIENTS]),
    section('frontend ingress', publicFrontendLines(routing, host, challenges.lines)),
    ...['http', 'https'].map((scheme) => section(`backend handover-${scheme}`, handoverBackendLines(scheme))),
    section('defaults', defaultLines),
    ...(isShared ? sharedPortSections(routing, host) : []),
    section('frontend private', [
      ...privateFrontendLines,
      ...attemptLines,
      ...restorePrefixLines(paths),
      'use_backend %[var(txn.route)]',
      `default_backend ${CLOSED_BACKEND}`,
      ...accessLogLines(settings),
    ]),
    ...[...compressingBackends, ...repeatingBackends].map(({ name, lines }) => section(`backend ${name}`, lines)),
    section(`backend ${UPLOAD_BACKEND}`, uploadBackendLines),
    section(`backend ${WAITED_UPLOAD_BACKEND}`, waitedUploadBackendLines),
    section('frontend auth', authFrontendLines),
    ...[...rateTables, WAITING_TABLE, ATTEMPT_TABLE].map(({ name, line }) => section(`backend ${name}`, [line])),
    section('backend no-route', [respondWithPage('no-route')]),
    section(`backend ${CLOSED_BACKEND}`, [respondWithPage('unavailable')]),
    ...backends.map((backend) =>
      section(`backend ${backend.name}`, backendLines(backend, serversOfBackend(servers, backend), routing, host)),
    ),
  ];
  const actions = [LUA_ACTIONS, LUA_UPLOAD_FILTER, LUA_LAST_BYTE_FILTER, LUA_AUTHENTICATE, LUA_AWAIT_TASK];
  if (isShared) actions.push(LUA_AWAIT_TLS_TASK, LUA_AWAIT_SERVER);
  return new Map([
    [paths.configuration, sections.join('\n')],
    [paths.luaActions, actions.join('')],
    // The filter keeps the names in the default certificate from hiding other certificates.
    [paths.defaultCertificateList, `${paths.defaultCertificate} ${FALLBACK_HOST}\n`],
    ...renderErrorPages(settings.ErrorPage),
    ...renderMaps(routing),
    ...challenges.files,
    ...(isShared ? [[PASSTHROUGH_MAP, renderPassthroughMap(routing)] as const] : []),
  ]);
}

function sharedPortSections(routing: Routing, host: HostOptions): readonly string[] {
  const binds = publicBinds(host, (bind) => [`${bind(routing.settings.HttpsPort)} name https`]);
  const sections = passthroughSections(routing, [...binds, ...admissionLines(routing.settings, host)]);
  return sections.map(([title, lines]) => section(title, lines));
}

function publicFrontendLines(
  routing: Routing,
  host: HostOptions,
  challengeLines: readonly string[],
): readonly string[] {
  const { settings } = routing;
  const isShared = hasPassthrough(routing);
  return [
    ...listenerLines(routing, host),
    ...accessLogLines(settings),
    ...handoverLines,
    ...(hasOpeningListener(routing, host) ? [`acl over_tls so_name -m str ${OPENING_LISTENER.name}`] : []),
    ...handOverIf('{ stopping }'),
    ...clientLines(settings),
    ...upgradeLines,
    ...challengeLines,
    ...healthLines,
    SET_HOST,
    ...(isShared ? misdirectedLines : []),
    ...routingLines,
    ...restorePrefixLines(paths),
  ];
}

function section(title: string, lines: readonly string[]): string {
  return `${[title, ...lines].join('\n  ')}\n`;
}

function respond(status: number, text: string): string {
  return `http-request return status ${status} content-type text/plain string "${text}\\n"`;
}

/** Defines an ACL with one line for each range, because a line can have only 64 words. */
function rangeAcl(name: string, sample: string, ranges: readonly string[]): readonly string[] {
  return ranges.map((range) => `acl ${name} ${sample} -m ip ${range}`);
}

function globalLines(description: string, handsOverListeners: boolean): readonly string[] {
  return [
    `description ${description}`,
    // See `Haproxy.replaceWithTransparent`.
    `stats socket unix@${paths.workerSocket} mode 600 level admin${handsOverListeners ? ' expose-fd listeners' : ''}`,
    `mworker-max-reloads ${MAX_OLD_WORKERS}`,
    `fd-hard-limit ${MAX_FILE_DESCRIPTORS}`,
    `tune.bufsize ${BUFFER_BYTES}`,
    `tune.maxrewrite ${RESERVED_BYTES}`,
    `tune.http.maxhdr ${MAX_HEADERS}`,
    `tune.h2.initial-window-size ${HTTP2_WINDOW_BYTES}`,
    `lua-load-per-thread ${paths.luaActions}`,
    // Otherwise, another HAProxy on the host could bind the same ports and take half of the connections.
    'noreuseport',
    // A reload tells clients to close their HTTP/2 connections, and Firefox then drops the WebSockets in them. With this
    // option, browsers open WebSockets over HTTP/1.1.
    'h2-workaround-bogus-websocket-clients',
    ...tlsLines,
  ];
}

const tlsLines = [
  'ssl-default-bind-options ssl-min-ver TLSv1.2',
  'ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20',
  'ssl-load-extra-files none',
  // This applies only to HAProxy's built-in HTTP client, which Ruche never uses. By default, HAProxy parses all of the
  // system's certificates for it at each check and reload. Remove this line before you use that client over TLS.
  'httpclient.ssl.verify none',
];

/** Returns a configuration for `haproxy -c` that only loads these certificate files, as the proxy would. */
export function renderCertificateCheck(files: readonly string[]): string {
  const binds = files.map((file) => `bind unix@${paths.sockets}/unused ssl crt ${file}`);
  return section('global', tlsLines) + section('frontend check', binds);
}

const defaultLines = [
  'mode http',
  'timeout connect 2s',
  // Without this, the connection of a check would have the whole interval.
  'timeout check 2s',
  'timeout http-request 10s',
  // Cloud load balancers keep idle connections for 60 seconds, and they must be the ones to close them.
  'timeout http-keep-alive 75s',
  // A silent response is limited by the timeout of its route.
  `timeout client ${MAX_ROUTE_TIMEOUT_MS}`,
  `timeout server ${MAX_ROUTE_TIMEOUT_MS}`,
  'timeout client-fin 30s',
  'timeout tunnel 1h',
  // By default, a reload closes idle connections, which fails the requests that are already on their way.
  'option idle-close-on-response',
  'retries 3',
  'option redispatch 1',
  ...errorFileLines,
];

function listenerLines(routing: Routing, host: HostOptions): readonly string[] {
  const { settings } = routing;
  // The first certificate is the default one, which must not be that of an arbitrary stack.
  const tls = `ssl crt-list ${paths.defaultCertificateList} crt-list ${paths.certificateList}`;
  const isShared = hasPassthrough(routing);
  const lines = publicBinds(host, (bind) => [
    `${bind(settings.HttpPort)} name http`,
    ...(isShared ? [] : withProtocols(`${bind(settings.HttpsPort)} name https ${tls}`)),
  ]);
  const { socket, name } = OPENING_LISTENER;
  if (hasOpeningListener(routing, host))
    lines.push(...withProtocols(`bind ${socket} mode 600 accept-proxy name ${name} ${tls}`));
  return [...lines, ...admissionLines(settings, host)];
}

/** Calls `linesOf` for each address family, with a function that returns the start of a `bind` line. */
function publicBinds({ hasIpv6 }: HostOptions, linesOf: (bind: (port: number) => string) => readonly string[]) {
  const ipv6 = hasIpv6 ? linesOf((port) => `bind :::${port} v6only`) : [];
  return [...linesOf((port) => `bind 0.0.0.0:${port}`), ...ipv6];
}

/** Returns the rules for the new connections of the public listeners. */
function admissionLines(settings: ProxySettings, { publishAddresses }: HostOptions): readonly string[] {
  const lines: string[] = [];
  const published = parseRanges(publishAddresses.concat(settings.FloatingAddress ?? []));
  if (publishAddresses.length > 0)
    lines.push(
      ...rangeAcl('is_published', 'dst', ['127.0.0.0/8', '::1/128', ...published]),
      'tcp-request connection reject if { so_name -m str http https } !is_published',
    );
  const fromProxy = matchClients('from_proxy', 'src', settings.TrustedProxies);
  lines.push(...fromProxy.acls);
  if (settings.ProxyProtocol && settings.TrustedProxies.length > 0)
    lines.push(`tcp-request connection expect-proxy layer4 if ${fromProxy.condition('{ so_name -m str http https }')}`);
  return lines;
}

/** The fields of the access log. It omits the query, which often contains credentials. */
const ACCESS_LOG_FORMAT = [
  'client=%[var(txn.client)] scheme=%[var(txn.scheme)] method=%{+Q,+E}HM host=%{+Q,+E}[var(txn.host),bytes(0,253)] path=%{+Q,+E}HPO',
  // Without the flag M, a missing value prints nothing instead of a dash.
  '%{-M}[var(txn.auth_error)]%{-M}[var(txn.repeated)]status=%ST bytes=%B duration_ms=%Ta route=%b task=%s termination=%ts response_ms=%Tr',
].join(' ');

function accessLogLines({ AccessLog = 'on' }: ProxySettings): readonly string[] {
  // Even if it stores no line, the daemon takes the response times from the buffer.
  const targets = [`ring@${ACCESS_LOG_RING}`];
  if (AccessLog === 'local') targets.push(SYSLOG_SOCKET);
  if (AccessLog.startsWith('udp://')) targets.push(AccessLog.replace('udp://', 'udp@'));
  return [
    ...targets.map((target) => `log ${target} len ${MAX_LOG_LINE_BYTES} local0 info`),
    'log-tag ruche-ingress',
    `log-format '${ACCESS_LOG_FORMAT}'`,
    'option dontlognull',
  ];
}

/**
 * After a reload, the old worker still serves the connections that it had, but its servers can no longer be changed. It
 * would send requests to tasks that have stopped. It therefore hands every new request over to the current worker.
 */
const handoverLines = [
  `bind unix@${paths.sockets}/http mode 600 accept-proxy name handover-http`,
  `bind unix@${paths.sockets}/https mode 600 accept-proxy name handover-https`,
  'acl over_tls so_name -m str https handover-https',
  'acl is_handover var(txn.backend) -m beg handover-',
];

function handOverIf(condition: string): readonly string[] {
  return [
    // The variable keeps the decision stable if the reload happens between two rules.
    `http-request set-var-fmt(txn.backend) handover-%[so_name,field(-1,-)] if ${condition}`,
    // The current worker logs the request.
    'http-request set-log-level silent if is_handover',
    'http-request allow if is_handover',
  ];
}

function handoverBackendLines(scheme: string): readonly string[] {
  const server = `unix@${paths.sockets}/${scheme} send-proxy-v2`;
  return [
    'http-reuse never',
    `server current ${server} proto h2 ws h1`,
    // A step over HTTP/2 would make a body that was cut look complete. Later versions need that step for waiting requests.
    '.if version_before(2.8)',
    `server http1 ${server} weight 0`,
    `use-server http1 unless ${IS_GRPC}`,
    '.endif',
  ];
}

/** Determines the client's address and scheme, and replaces the headers in which a client could claim others. */
function clientLines({ TrustedProxies }: ProxySettings): readonly string[] {
  const lines = [
    'http-request set-var(txn.client) src',
    'http-request set-var(txn.scheme) str(http)',
    'http-request set-var(txn.scheme) str(https) if over_tls',
  ];
  if (TrustedProxies.length > 0) {
    const fromProxy = matchClients('from_proxy', 'src', TrustedProxies);
    const isProxy = matchClients('client_is_proxy', 'var(txn.client)', TrustedProxies);
    lines.push(
      `http-request set-var(txn.scheme) str(https) if ${fromProxy.condition('{ req.hdr(x-forwarded-proto,-1) -m str https }')}`,
      ...isProxy.acls,
    );
    // Each proxy appends the address of its peer. The client is the last entry that is not a trusted proxy.
    for (let hop = 1; hop <= MAX_TRUSTED_HOPS; hop++)
      lines.push(`http-request set-var(txn.client) req.hdr_ip(x-forwarded-for,-${hop}) if ${isProxy.condition()}`);
    lines.push(`${removeHeaders(PROXY_HEADERS)} unless ${fromProxy.condition()}`, removeHeaders(REMOVED_HEADERS));
  } else lines.push(removeHeaders([...PROXY_HEADERS, ...REMOVED_HEADERS]));
  return [
    ...lines,
    'http-request add-header X-Forwarded-For %[var(txn.client)]',
    'http-request add-header X-Real-IP %[var(txn.client)]',
    'http-request add-header X-Forwarded-Proto %[var(txn.scheme)]',
    'http-request add-header X-Forwarded-Host %[req.fhdr(host)]',
  ];
}

function removeHeaders(patterns: readonly string[]): string {
  return `http-request del-header '^(${patterns.join('|')})$' -m reg`;
}

/**
 * An upgraded connection is a tunnel. If it could carry HTTP, a client could send the task requests that have passed no
 * allowlist, with any address in their headers.
 */
const upgradeLines = [
  // Any successful response to CONNECT opens a tunnel too, and many applications ignore the method.
  `${respondWithPage('bad-request')} if METH_CONNECT`,
  'http-request del-header upgrade if { req.hdr(upgrade) -i -m beg h2 http/ tls/ }',
  'http-request add-header Connection upgrade if { req.hdr(upgrade) -m found }',
];

/** `ruche-ingress-monitor` changes the map's only entry, which affects no other request. */
const HEALTH = `str(state),map_str(${paths.health})`;

const healthLines = [
  `acl is_health_check path ${HEALTH_PATH}`,
  `${respond(503, 'This node reaches no other node.')} if is_health_check { ${HEALTH} -m str isolated }`,
  `${respond(503, 'This node is shutting down.')} if is_health_check { ${HEALTH} -m str stopping }`,
  `${respond(503, 'This node has no daemon, and its routes are outdated.')} if is_health_check { ${HEALTH} -m str outdated }`,
  `${respond(503, 'This node is waiting for its certificates.')} if is_health_check { ${HEALTH} -m str starting }`,
  `${respond(200, 'OK')} hdr Ruche-Proxy-State %[${HEALTH}] if is_health_check`,
];

/** In the maps of host names, this character starts a key of the map of prefixes. Other values are names of backends. */
const HAS_PREFIXES = '@';

/** In the map of restricted paths, this value keeps the backend that the map of prefixes has selected. */
const UNRESTRICTED = '-';

const SET_HOST = `http-request set-var(txn.host) ${CANONICAL_HOST} if { req.fhdr(host) -m reg '${HOST_HEADER}' }`;

/** Selects the backend with at most four lookups, regardless of the number of routes. */
const routingLines = [
  `http-request set-var(txn.route) var(txn.host),map_str(${paths.hosts})`,
  `http-request set-var(txn.route) var(txn.host),field(2,.,0),map_str(${paths.wildcards}) unless { var(txn.route) -m found }`,
  `acl has_prefixes var(txn.route) -m beg ${HAS_PREFIXES}`,
  `http-request set-var(txn.path) ${CANONICAL_PATH} if has_prefixes`,
  ...INVALID_PATH_CONDITIONS.map((condition) => `${INVALID_PATH} if has_prefixes ${condition}`),
  // Express and ASP.NET ignore case, so `/Admin` must not evade an allowlist or a password either.
  `http-request set-var(txn.restricted) var(txn.route),concat(,txn.path),lower,map_beg(${paths.restricted}) if has_prefixes`,
  'acl has_restriction var(txn.restricted) -m found',
  ...AMBIGUOUS_PATH_CONDITIONS.map((condition) => `${INVALID_PATH} if has_restriction ${condition}`),
  `http-request set-var(txn.route) var(txn.route),concat(,txn.path),map_beg(${paths.prefixes},no-route) if has_prefixes`,
  `http-request set-var(txn.route) var(txn.restricted) if has_restriction !{ var(txn.restricted) -m str -- ${UNRESTRICTED} }`,
  ...compressionLines,
  ...waitingLines(handOverIf),
  // A handover and a wait can select the backend.
  'use_backend %[var(txn.backend)] if { var(txn.backend) -m found }',
  ...repeatLines,
  SELECT_COMPRESSION,
  ...uploadLines,
  'use_backend %[var(txn.route)]',
  'default_backend no-route',
];

/** Whether a client would gain anything if its request took another route to the same task. */
function isRestricted({ route }: Backend): boolean {
  const { Allow, BasicAuth, ForwardAuth, RateLimit, MaxBodyBytes } = route;
  return Allow.length > 0 || [BasicAuth, ForwardAuth, RateLimit, MaxBodyBytes].some((option) => option !== undefined);
}

/** Returns the backends that get the requests of a host name, by path. A passthrough route gets none. */
function requestBackends(byPath: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  if (!byPath.has(NO_PATH)) return byPath;
  return new Map([['/', HTTPS_REDIRECT_BACKEND], ...[...byPath].filter(([path]) => path !== NO_PATH)]);
}

function renderMaps(routing: Routing): ReadonlyArray<readonly [string, string]> {
  const { hosts, backends } = routing;
  const restrictedBackends = new Set([CLOSED_BACKEND, ...backends.filter(isRestricted).map(({ name }) => name)]);
  const exact: string[] = [];
  const wildcards: string[] = [];
  const prefixes: string[] = [];
  const restricted: string[] = [];
  for (const [host, claimed] of hosts) {
    const backendsByPath = requestBackends(claimed);
    const onlyBackend = backendsByPath.size === 1 ? backendsByPath.get('/') : undefined;
    const value = onlyBackend ?? `${HAS_PREFIXES}${host}`;
    if (host.startsWith('*.')) wildcards.push(`${host.slice(2)} ${value}\n`);
    else exact.push(`${host} ${value}\n`);
    if (onlyBackend !== undefined) continue;
    const hasRestriction = [...backendsByPath.values()].some((backend) => restrictedBackends.has(backend));
    // The keys end with a slash, so that `/api` does not match `/apiary`. The longest one comes first.
    for (const [path, backend] of [...backendsByPath].sort(([a], [b]) => b.length - a.length)) {
      const key = `${value}${path === '/' ? '' : path}/`;
      prefixes.push(`${key} ${backend}\n`);
      if (hasRestriction)
        restricted.push(`${key.toLowerCase()} ${restrictedBackends.has(backend) ? backend : UNRESTRICTED}\n`);
    }
  }
  const unrestricted = backends.filter(({ name, route }) => !restrictedBackends.has(name) && !route.Maintenance);
  const bodyLimits = backends.flatMap(({ name, route: { MaxBodyBytes } }) =>
    MaxBodyBytes === undefined ? [] : `${name} ${MaxBodyBytes}\n`,
  );
  return [
    [MAX_BODY_MAP, bodyLimits.join('')],
    [UPLOAD_LIST, unrestricted.map(({ name }) => `${name}\n`).join('')],
    [NODE_LIST, renderNodeList(routing)],
    [COMPRESSION_MAP, renderCompressionMap(backends)],
    [paths.health, 'state ok\n'],
    [WAITING_MAP, ''],
    [VERSIONS_MAP, ''],
    [paths.hosts, exact.join('')],
    [paths.wildcards, wildcards.join('')],
    [paths.prefixes, prefixes.join('')],
    [paths.restricted, restricted.join('')],
  ];
}

function backendLines(
  backend: Backend,
  servers: readonly BackendServer[],
  routing: Routing,
  { sourceAddress }: HostOptions,
): readonly string[] {
  const { name, route, cookieKey = name } = backend;
  const serverLines = servers.map((server) => `server ${server.name} ${serverOptions(server)}`);
  if (isPassthrough(route)) return [...passthroughBackendLines(route, sourceAddress), ...serverLines];
  const lines = [
    'balance roundrobin',
    ...(isBesidePassthrough(route, routing) ? plainBackendLines(sourceAddress) : [`source ${sourceAddress}`]),
    `timeout server ${route.TimeoutMs}`,
    ...failedRequestLines(route),
    MARK_STREAMS,
    ...(backend.isAuthService ? authServiceLines : []),
  ];
  const allowed = matchClients('is_allowed', 'var(txn.client)', route.Allow);
  if (route.Allow.length > 0) lines.push(...allowed.acls, `http-request deny unless ${allowed.condition()}`);
  lines.push(...routeOptionLines(backend, routing), ...lateWaitingLines, ...otherVersionLines(route.Sticky));
  if (route.Sticky) {
    // The value is a hash of the key and the task's address and port, so all nodes agree on it.
    const cookie = `ruche-${hash('sha256', cookieKey).slice(0, 8)}`;
    const secure = route.Tls === 'off' ? '' : ' secure';
    lines.push(
      `cookie ${cookie} insert indirect nocache dynamic httponly${secure} attr SameSite=Lax`,
      `dynamic-cookie-key ${cookieKey}`,
    );
  }
  return [...lines, ...serverLines];
}

/** Returns what follows the name of a server, both in the configuration and in the command `add server`. */
export function serverOptions({ address, target }: BackendServer): string {
  const protocol = target.Protocol === 'h2c' ? ' proto h2' : '';
  return `${address}:${target.Port} ${IDLE_CONNECTION_OPTION} ${PASSIVE_CHECK_OPTIONS}${protocol}`;
}
