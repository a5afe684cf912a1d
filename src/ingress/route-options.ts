// The rules of a backend that redirect, refuse or rewrite a request. See docs/decisions/96-route-options.md.
import type { BasicAuthUser, HttpRoute, ProxySettings } from '../model/index.ts';
import { respondWithPage } from './error-pages.ts';
import type { Routing } from './plan.ts';

/** The cost of a hash grows with the length of the password. This fits the longest user name and password in base64. */
const MAX_AUTHORIZATION_LENGTH = 300;

/** Returns the rules in their order. Redirects come first, so that a browser never sends a password before it uses TLS. */
export function routeOptionLines(route: HttpRoute, { settings, users }: Routing): readonly string[] {
  const redirects = redirectLines(route, settings);
  if (route.Maintenance) return [...redirects, respondWithPage('maintenance')];
  return [...redirects, ...basicAuthLines(route, users), ...stripPrefixLines(route)];
}

function redirectLines({ Tls, Redirect }: HttpRoute, { HttpsPort }: ProxySettings): readonly string[] {
  const redirectTo = (origin: string) => `http-request redirect location ${origin}%[pathq] code 308`;
  const secureOrigin = (host: string) => `https://${host}${HttpsPort === 443 ? '' : `:${HttpsPort}`}`;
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
    } else lines.push(`${redirectTo(secureOrigin(Redirect.To))} if ${isRedirected}`);
  }
  if (Tls !== 'off')
    lines.push(`${redirectTo(secureOrigin('%[var(txn.host)]'))} unless { var(txn.scheme) -m str https }`);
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

/** Returns a line of a `userlist` section. Every byte of the password is escaped, so none has a meaning for HAProxy. */
export function userLine({ name, password, isHashed }: BasicAuthUser): string {
  const escaped = Buffer.from(password, 'latin1').toString('hex').replaceAll(/../g, '\\x$&');
  return `user ${name} ${isHashed ? 'password' : 'insecure-password'} ${escaped}`;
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
  ];
}
