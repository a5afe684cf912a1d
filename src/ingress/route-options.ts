// The rules of a backend that redirect, refuse or rewrite a request, or change its response. See docs/design/ingress.md#route-options.
import { type BasicAuthUser, type HttpRoute, type ProxySettings, ratePeriods } from '../model/index.ts';
import { respondWithPage } from './error-pages.ts';
import { forwardAuthLines } from './forward-auth.ts';
import type { Backend, Routing } from './plan.ts';
import { rememberPrefixLines } from './stripped-redirects.ts';

/** The cost of a hash grows with the length of the password. This fits the longest user name and password in base64. */
const MAX_AUTHORIZATION_LENGTH = 300;

/** HAProxy can measure a body only while it is in the buffer. */
const MEASURABLE_BYTES = 16 * 1024;

/** A table forgets its oldest clients beyond this number. A full one takes about 50 MB. */
const MAX_TRACKED_CLIENTS = 200_000;

/**
 * Returns the rules in their order. Redirects come first, so that a browser never sends a password before it uses TLS. The rate limit
 * precedes authentication, so that it also limits guesses.
 */
export function routeOptionLines(backend: Backend, { settings, users }: Routing): readonly string[] {
  const { route } = backend;
  const redirects = redirectLines(route, settings);
  if (route.Maintenance) return [...redirects, respondWithPage('maintenance'), ...headerLines(route)];
  return [
    ...redirects,
    ...rateLimitLines(backend),
    ...basicAuthLines(route, users),
    ...forwardAuthLines(backend),
    ...maxBodyLines(route),
    ...stripPrefixLines(route),
    ...taskPortLines(),
    ...headerLines(route),
  ];
}

/** The routes with the same period share a table, so that the memory does not grow with their number. */
export const rateTables = Object.entries(ratePeriods).map(([period, seconds]) => ({
  name: `rate-${period}`,
  // The rate is estimated from the current period and the previous one.
  line: `stick-table type binary len 20 size ${MAX_TRACKED_CLIENTS} expire ${2 * seconds}s store gpc0_rate(${seconds}s)`,
}));

function rateLimitLines({ name, route: { RateLimit } }: Backend): readonly string[] {
  if (RateLimit === undefined) return [];
  const { Requests, Period } = RateLimit;
  const isLimited = '{ var(txn.is_limited) -m found }';
  return [
    // An IPv6 client can choose any address in its /64.
    `http-request track-sc0 var(txn.client),ipmask(32,64),concat(@${name}),sha1 table rate-${Period}`,
    `http-request set-var(txn.is_limited) bool(true) if { sc0_gpc0_rate ge ${Requests} }`,
    `${respondWithPage('too-many-requests')} if ${isLimited}`,
    // Only admitted requests count, so a client that keeps trying is not locked out.
    'http-request sc-inc-gpc0(0)',
    `http-after-response set-header Retry-After ${ratePeriods[Period]} if ${isLimited}`,
  ];
}

function maxBodyLines({ MaxBodyBytes }: HttpRoute): readonly string[] {
  if (MaxBodyBytes === undefined) return [];
  const hasNoLength = '!{ req.hdr(content-length) -m found }';
  return [
    // `req.hdr_val` would keep only the lowest 32 bits of the length.
    `${respondWithPage('too-large')} if { req.hdr(content-length) -m int gt ${MaxBodyBytes} }`,
    // The wait ends when the body is complete or has this size, or when the buffer is full.
    `http-request wait-for-body time 10s at-least ${MEASURABLE_BYTES} if ${hasNoLength}`,
    `${respondWithPage('too-large')} if { req.body_size gt ${MaxBodyBytes} }`,
    // No stable sample tells whether the body is complete. A version without this one rejects the route, which the status shows.
    `${respondWithPage('length-required')} if ${hasNoLength} !{ internal.htx.has_eom -m bool }`,
  ];
}

/**
 * Corrects a redirect to the route's own host that has the task's port, at which no visitor can reach it. nginx sends one when it adds
 * the slash to the name of a directory. The port comes from the connection, so that a change of it needs no reload.
 */
function taskPortLines(): readonly string[] {
  const location = 'res.fhdr(location)';
  const hasPort = `{ ${location} -i -m reg '^https?://[^/:@]+:[0-9]+([/?#]|$)' }`;
  const hasTaskPort = `{ var(res.task_port) -m found } { ${location},field(3,:),sub(res.task_port) eq 0 }`;
  const hasOwnHost = `{ ${location},field(3,/),field(1,:),lower,strcmp(txn.host) eq 0 }`;
  const origin = '%[var(txn.scheme)]://%[var(txn.authority)]';
  return [
    'http-request set-var(txn.authority) req.fhdr(host)',
    `http-response set-var(res.task_port) bc_dst_port if ${hasPort}`,
    `http-response replace-header Location '^[^/]+//[^:]+:[0-9]+(.*)' '${origin}\\1' if ${hasTaskPort} ${hasOwnHost}`,
  ];
}

/** These rules also apply to the proxy's own responses for the route. */
function headerLines({ Headers = [] }: HttpRoute): readonly string[] {
  return Headers.map(({ Name, Value }) => {
    if (Value === '') return `http-after-response del-header ${Name}`;
    // The value is a format, in which `%[...]` would be an expression.
    return `http-after-response set-header ${Name} ${escapeBytes(Value.replaceAll('%', '%%'))}`;
  });
}

/** Escapes every byte, so that none has a meaning for the parser of the configuration. */
function escapeBytes(text: string): string {
  return Buffer.from(text, 'latin1').toString('hex').replaceAll(/../g, '\\x$&');
}

const redirectTo = (origin: string) => `http-request redirect location ${origin}%[pathq] code 308`;

/** Returns the rule that redirects a request to HTTPS, by default with its own host name. */
export function redirectToHttps({ HttpsPort }: ProxySettings, host = '%[var(txn.host)]'): string {
  return redirectTo(`https://${host}${HttpsPort === 443 ? '' : `:${HttpsPort}`}`);
}

function redirectLines({ Tls, Redirect }: HttpRoute, settings: ProxySettings): readonly string[] {
  const lines: string[] = [];
  if (Redirect !== undefined) {
    const isRedirected = `{ var(txn.host) -m str ${Redirect.From.join(' ')} }`;
    if (Tls === 'off') {
      // A load balancer may be in front, so the client keeps its scheme and its port.
      const origin = `%[var(txn.scheme)]://${Redirect.To}`;
      lines.push(
        `${redirectTo(`${origin}:%[req.fhdr(host),field(2,:)]`)} if ${isRedirected} { req.fhdr(host) -m sub : }`,
        `${redirectTo(origin)} if ${isRedirected}`,
      );
    } else lines.push(`${redirectToHttps(settings, Redirect.To)} if ${isRedirected}`);
  }
  if (Tls !== 'off') lines.push(`${redirectToHttps(settings)} unless { var(txn.scheme) -m str https }`);
  return lines;
}

function basicAuthLines({ BasicAuth }: HttpRoute, users: Routing['users']): readonly string[] {
  if (BasicAuth === undefined) return [];
  // The route stays closed until the node has its password file.
  if (!users?.has(BasicAuth)) return [respondWithPage('unavailable')];
  const isShort = `{ req.fhdr_cnt(authorization) eq 1 } { req.fhdr(authorization),length le ${MAX_AUTHORIZATION_LENGTH} }`;
  return [
    `http-request auth realm Restricted unless ${isShort} { http_auth(${BasicAuth}) }`,
    'http-request del-header authorization',
  ];
}

/** Returns a line of a `userlist` section. */
export function userLine({ name, password, isHashed }: BasicAuthUser): string {
  return `user ${name} ${isHashed ? 'password' : 'insecure-password'} ${escapeBytes(password)}`;
}

function stripPrefixLines({ StripPrefix }: HttpRoute): readonly string[] {
  if (StripPrefix === undefined) return [];
  const prefix = `(?i)^${StripPrefix.replaceAll('.', '[.]').replaceAll('/', '/+')}`;
  return [
    // The route also matches spellings such as `/%61pi`, which must not reach the task with their prefix.
    `${respondWithPage('invalid-path')} unless { path -m reg '${prefix}(/|$)' }`,
    // The result starts with a single slash, because URL parsers read `//x` and `/\x` as the host `x`.
    String.raw`http-request replace-path '${prefix}[/\\]*(.*)' '/\1'`,
    `http-request set-header X-Forwarded-Prefix ${StripPrefix}`,
    ...rememberPrefixLines(StripPrefix),
  ];
}
