// What a probe sends, and how it parses the response. No text from the container leaves this directory.
import type { ProbeRequest } from '../../../agent/index.ts';

const MAX_HEAD_BYTES = 16_384;
const INFORMATIONAL_RESPONSE = /^HTTP\/1\.[01] 1\d\d.*?\n\r?\n/s;
const FINAL_STATUS = /^HTTP\/1\.[01] ([2-5]\d\d)\s/;
const OTHER_FIRST_LINE = /^(?!HTTP\/1\.[01] 1)[^\n]*\n/;

/** The connection preface of HTTP/2 ends with a SETTINGS frame, and the server's starts with one (RFC 9113, section 3.4). */
const SETTINGS_FRAME = '\x04';
const FRAME_TYPE_OFFSET = 3;
const HTTP2_PREFACE = `PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0${SETTINGS_FRAME}\0\0\0\0\0`;

const REDIRECT_STATUSES: readonly number[] = [301, 302, 303, 307, 308];
const END_OF_HEAD = /\n\r?\n/;
const LOCATION = /^location:[ \t]*([^\r\n]+)/im;
/** The name and the value allow only visible ASCII characters, so they cannot end the header that sends them back. */
const SET_COOKIE = /^set-cookie:[ \t]*([\w!#$%&'*+.^`|~-]+)=([!-:<-~]*)/gim;

type Cookie = readonly [name: string, value: string];

/** A probe that connects to a port. */
export type PortRequest = Omit<ProbeRequest, 'target'> & {
  readonly target: Extract<ProbeRequest['target'], { readonly port: number }>;
  /** The cookies to send. Only a request that has this list follows redirects, so only its reply can be a `Redirect`. */
  readonly cookies?: readonly Cookie[];
};

export interface Redirect {
  readonly status: number;
  readonly location: string;
  readonly cookies: readonly Cookie[];
}

/** An HTTP status code, a redirect to follow, or what happened instead. */
export type Reply = number | Redirect | 'connected' | 'invalid' | 'closed' | 'timeout';

export interface Exchange {
  readonly request: string;
  /** Gets all that has been received, as Latin-1 text. Returns `undefined` if it needs more. */
  readonly parse: (received: string) => Reply | undefined;
}

/** Returns `undefined` for a probe that only connects. */
export function exchangeOf({ target, origin, cookies }: PortRequest): Exchange | undefined {
  if (target.protocol === 'h2c') return { request: HTTP2_PREFACE, parse: parseHttp2 };
  if (target.protocol !== 'http') return undefined;
  const hostHeaders = origin
    ? [`Host: ${origin.Host}`, `X-Forwarded-Host: ${origin.Host}`, `X-Forwarded-Proto: ${origin.Scheme}`]
    : [`Host: localhost:${target.port}`];
  const prefixHeaders = origin?.Prefix === undefined ? [] : [`X-Forwarded-Prefix: ${origin.Prefix}`];
  const headers = [...hostHeaders, ...prefixHeaders, 'User-Agent: ruche-probe', 'Accept: */*', 'Connection: close'];
  if (cookies?.length) headers.push(`Cookie: ${cookies.map(([name, value]) => `${name}=${value}`).join('; ')}`);
  const request = `GET ${target.path} HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`;
  return { request, parse: (received) => parseHttp(received, cookies !== undefined) };
}

function parseHttp(received: string, followsRedirects: boolean): Reply | undefined {
  let head = received;
  while (INFORMATIONAL_RESPONSE.test(head)) head = head.replace(INFORMATIONAL_RESPONSE, '');
  const digits = FINAL_STATUS.exec(head)?.[1];
  const isTooLong = received.length >= MAX_HEAD_BYTES;
  if (digits === undefined) return isTooLong || OTHER_FIRST_LINE.test(head) ? 'invalid' : undefined;
  const status = Number(digits);
  if (!followsRedirects || !REDIRECT_STATUSES.includes(status)) return status;
  const end = head.search(END_OF_HEAD);
  if (end < 0) return isTooLong ? status : undefined;
  const headers = head.slice(0, end);
  const location = LOCATION.exec(headers)?.[1];
  if (location === undefined) return status;
  const cookies = Array.from(headers.matchAll(SET_COOKIE), ([, name = '', value = '']): Cookie => [name, value]);
  // Browsers read the bytes of this header as UTF-8.
  return { status, location: Buffer.from(location, 'latin1').toString(), cookies };
}

function parseHttp2(received: string): Reply | undefined {
  if (received.length <= FRAME_TYPE_OFFSET) return undefined;
  return received[FRAME_TYPE_OFFSET] === SETTINGS_FRAME ? 'connected' : 'invalid';
}
